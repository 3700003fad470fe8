"""A user's action that is refused in the end is valid only if the same requests cause that without faults."""

import pytest

import knhk
from checkers.compose import check
from checkers.service.lasting_refusals import CONTROL
from harness.fit.fit import RunTarget, plan_for
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from tests.harness.aio.programs_here import a_program
from tests.harness.run.test_recovery import result_of

WORKLOADS = """
import knhk

def operations(shares, random, values):
    for value in values:
        yield "order", value
        yield "rate", value

PLAIN = knhk.Workload(type="shop", operations=operations)
READING = knhk.Workload(type="shop", operations=operations, reads=["rate"])
DECLARED = knhk.Workload(type="shop", operations=operations, refusable=["rate"])
"""
SHOP = """
import asyncio, collections, time, knhk

async def start(node):
    return Shop()

def refuse_if(condition, why):
    if condition:
        raise knhk.Refused(why)

class Shop:
    def __init__(self):
        self.orders, self.was_paused, self.began = collections.Counter(), False, time.monotonic()
        self.watcher = asyncio.create_task(self.watch())

    async def watch(self):
        while not self.was_paused:
            before = time.monotonic()
            await asyncio.sleep(0.1)
            self.was_paused = time.monotonic() - before > 0.3

    async def order(self, key, value):
        {order}
        self.orders[key] += 1

    async def rate(self, key, value):
        {rate}
"""
PAUSE = {"fault": "pause", "nodes": [0], "start_s": 1, "duration_s": 0.5}
SOLD_OUT = "refuse_if(self.orders[key] >= 3, 'sold out')"


@pytest.fixture
def run(tmp_path, monkeypatch):
    def run(order, rate="pass", workload="PLAIN"):
        type = f"own_shop:{workload}"
        workloads = [{"type": type, "rate": 40, "objects": 2, "clients": 2}]
        load = {"duration_s": 3}
        campaign = knhk.campaign("x", workloads=workloads, cluster={"nodes": 1}, load=load, faults=[PAUSE])
        subject = read_subject(a_program(tmp_path, SHOP.format(order=order, rate=rate), type=type))
        return execute(plan_for(campaign, 1, RunTarget(subject=subject), source="x"), subject=subject, repeat=False)

    monkeypatch.chdir(tmp_path)
    (tmp_path / "own_shop.py").write_text(WORKLOADS)
    return run


@pytest.mark.parametrize(
    "order",
    [
        SOLD_OUT,
        "refuse_if(self.orders.total() >= 25, f'no stock for order {value}')",  # only after the fault has begun
    ],
)
def test_a_refusal_that_the_requests_cause_is_valid_and_named(run, order):
    outcome = run(order)
    assert outcome.verdict.validity == check(outcome.history).validity == "valid"
    assert [remark.actions for remark in result_of(outcome, "recovery").remarks] == [("order",)]


@pytest.mark.parametrize(
    "order",
    [
        "refuse_if(self.was_paused, 'sold out')",
        "refuse_if(time.monotonic() - self.began > 1, 'sold out')",
        "refuse_if(self.was_paused or value % 3 == 0 and value < 1000, 'busy')",
        f"refuse_if(self.was_paused, 'read-only'); {SOLD_OUT}",
    ],
)
def test_a_refusal_that_a_fault_or_the_time_causes_is_unknown(run, order):
    assert result_of(run(order), "recovery").validity == "unknown"


@pytest.mark.parametrize(
    ("rate", "validity"), [("assert not self.was_paused", "invalid"), ("refuse_if(self.was_paused, 'no')", "unknown")]
)
def test_a_right_refusal_hides_no_broken_action(run, rate, validity):
    assert result_of(run(SOLD_OUT, rate), "recovery").validity == validity


@pytest.mark.parametrize("body", ["refuse_if(True, 'sold out')", "raise RuntimeError"])
def test_a_system_that_never_serves_is_not_valid(run, body):
    assert run(body, body).verdict.validity != "valid"


def test_a_workload_with_refusable_decides_itself(run):
    outcome = run(SOLD_OUT, workload="DECLARED")
    assert outcome.verdict.validity == "unknown" and not any(outcome.evidence.told(CONTROL))


def test_a_refused_value_is_followed_by_others(run):
    outcome = run("refuse_if(value % 4 == 0, 'this one is reserved')")
    recovery = result_of(outcome, "recovery")
    assert recovery.validity == "valid" and not recovery.remarks
    assert {op.outcome for op in outcome.evidence.recovery if op.action == "order"} == {"ok", "fail"}


LONG_POLL = "await asyncio.sleep(2 if value > 1000 else 0)"
"""Only the requests after the load have such values."""


@pytest.mark.parametrize(
    ("rate", "workload", "validity"),
    [
        (LONG_POLL, "PLAIN", "valid"),
        (LONG_POLL, "READING", "valid"),
        (f"if self.was_paused: {LONG_POLL}", "PLAIN", "unknown"),
        ("await asyncio.sleep(2 if time.monotonic() - self.began > 2.9 else 0)", "PLAIN", "unknown"),
        ("await asyncio.sleep(1000 if value > 1000 else 0)", "READING", "invalid"),
    ],
)
def test_a_late_answer_is_valid_only_if_the_requests_cause_it(run, rate, workload, validity):
    assert result_of(run("pass", rate, workload), "recovery").validity == validity
