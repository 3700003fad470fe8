"""A run that judges latency sends its load on time, and adds no delays of its own."""

from types import SimpleNamespace

import pytest

from harness.plan.plan import encode_plan
from harness.run.execution import execute
from harness.run.load.clients import SPARE_CLIENTS_MAX, Clients
from harness.shrink.same_load import without_each_fault
from harness.support.errors import BadInput
from tests.harness.latency.timed_subjects import latency_of, own_plan, service

BURST = {"fault": "burst", "factor": 5, "start_s": 1, "duration_s": 0.5}


def run(subject, **plan):
    return execute(own_plan(subject, **plan), subject=subject, repeat=False)


def test_an_open_load_gets_as_many_clients_as_it_needs(tmp_path):
    done = run(service(tmp_path, "wait_ms = 30"), budget={"max_ms": 31})
    sent = [op for op in done.evidence.operations if op.invoke.by_client]
    assert done.verdict.validity == "valid" and all(op.start_ns == op.invoke.intended for op in sent)
    assert 4 <= len({op.process for op in sent}) <= 7


def test_a_workload_that_names_its_clients_gets_no_others(tmp_path):
    done = run(service(tmp_path, "wait_ms = 30"), budget={"max_ms": 31}, clients=1)
    assert latency_of(done).validity == "unknown" and "`clients`" in latency_of(done).notes[0]


def test_spare_clients_have_a_limit(tmp_path):
    plan = own_plan(service(tmp_path), budget={"max_ms": 50}, rate=1000, duration_s=0.6)
    sent = []
    silent = SimpleNamespace(now=lambda: 0, call_at=lambda at, call: at < 0.6e9 and call(), invoke=lambda *_: None)
    Clients(plan, silent, SimpleNamespace(record=sent.append, objects={})).schedule(plan.operations)
    assert len(sent) == 1 + SPARE_CLIENTS_MAX < len(plan.operations)


def test_other_plans_keep_their_clients_and_their_late_wake_ups(tmp_path):
    plan = own_plan(service(tmp_path))
    assert plan.machines.late_loops and b"any_client" not in encode_plan(plan) and not plan.punctual


@pytest.mark.parametrize("options", ["wait_ms = 2", "wait_ms = 2, in_threads = true"])
def test_the_simulator_delays_no_loop_and_no_thread(tmp_path, options):
    assert latency_of(run(service(tmp_path, options), budget={"max_ms": 4, "percentile": 100})).validity == "valid"


def test_a_burst_multiplies_the_rate_while_it_lasts(tmp_path):
    done = run(service(tmp_path), budget={"max_ms": 50, "window": "faulted"}, faults=[BURST])
    starts = [op.start_ns / 1e9 for op in done.evidence.operations if op.invoke.by_client]
    assert done.verdict.validity == "valid"
    assert sum(1 <= start < 1.5 for start in starts) == pytest.approx(250, rel=0.1)
    assert sum(start >= 1.5 for start in starts) == pytest.approx(50, rel=0.15)


def test_a_deleted_burst_takes_its_requests_with_it(tmp_path):
    subject = service(tmp_path)
    ((_, smaller),) = without_each_fault(own_plan(subject, faults=[BURST]))
    assert not smaller.faults and smaller.operations == own_plan(subject).operations


@pytest.mark.parametrize(
    ("fault", "workload", "place"),
    [
        ({"fault": "burst"}, {}, "faults[0].duration_s"),
        (BURST | {"factor": 1}, {}, "faults[0].factor"),
        (BURST | {"factor": 1000}, {"rate": 5000}, "faults[0].factor"),
        (BURST | {"start_s": None, "after": {"after": "send", "node": 0, "count": 1}}, {}, "faults[0].after"),
        (BURST, {"closed": True}, "faults[0]"),
    ],
)
def test_an_impossible_burst_is_refused(tmp_path, fault, workload, place):
    with pytest.raises(BadInput) as raised:
        own_plan(service(tmp_path), faults=[fault], **workload)
    assert raised.value.place == place
