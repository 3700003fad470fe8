"""A user's workload can do all that a bundled one can."""

import shutil
from pathlib import Path

import pytest
from msgspec.structs import replace

import knhk
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.plan import encode_plan
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from tests.further_cases import nightly
from tests.harness.aio.programs_here import a_program
from tests.harness.run.test_key_runs import subject as key_subject

OWN = "tests.harness.run.own_workloads"
REGISTER = """
from one_copy import *
class Subject(OneCopy):
    async def read(self, key):
        {read}
async def start(node):
    return await Subject.on(node)
"""
LISTS = """
import asyncio
class Lists(dict):
    async def txn(self, key, steps):
        [(kind, name, value)] = steps
        if asyncio.get_running_loop().time() - self.started < self.silent_s:
            await asyncio.sleep(60)
        return {result}
    async def take(self, key):
        return self.setdefault(len(self), len(self) + 100)
    async def finish(self, key, job):
        pass
async def start(node):
    lists = Lists()
    lists.started, lists.silent_s, lists.number = asyncio.get_running_loop().time(), {silent_s}, node.number
    return lists
"""


def run(campaign, subject):
    return execute(plan_for(campaign, 1, RunTarget(subject=subject), source="x"), subject=subject, repeat=False)


def seen(outcome):
    """Return each operation with its answer, and the verdict.  The names of objects and checkers have the type's."""
    objects = {entry.name: index for index, entry in enumerate(outcome.plan.objects)}
    operations = [
        (op.process, op.node, objects[op.object], op.action, op.value, op.outcome, op.result, op.start_ns)
        for op in (*outcome.evidence.operations, *outcome.evidence.recovery)
    ]
    anomalies = sorted((found.name, found.events) for result in outcome.verdict.results for found in result.anomalies)
    options = sorted(str(check.options) for check in outcome.plan.checks)
    return operations, outcome.verdict.validity, [name for name, _ in anomalies], options, outcome.plan.faults


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("campaign", "read", "validity"),
    [
        ("halves", "return await super().read(key)", "valid"),
        ("baseline", "return self.values.get(key)", "invalid"),
    ],
)
def test_a_copy_of_register_gives_the_same_run(tmp_path, campaign, read, validity):
    shutil.copy(Path(__file__).with_name("one_copy.py"), tmp_path)
    subject = read_subject(a_program(tmp_path, REGISTER.format(read=read), type="register"))
    campaign = read_campaign(bundled()[campaign])
    ours, copy = (run(campaign, replace(subject, types=(name,))) for name in ("register", f"{OWN}:REGISTER"))
    assert seen(copy) == seen(ours) and copy.verdict.validity == validity
    assert any(copy.evidence.ops("cas", outcome="ok")) and copy.evidence.recovery


@pytest.mark.parametrize(
    ("read", "validity"), [("return await super().read(key)", "valid"), ("return self.values.get(key)", "invalid")]
)
def test_a_model_with_several_next_states_judges_a_run(tmp_path, read, validity):
    shutil.copy(Path(__file__).with_name("one_copy.py"), tmp_path)
    subject = read_subject(a_program(tmp_path, REGISTER.format(read=read), type=f"{OWN}:LOSSY_REGISTER"))
    workloads = [{"type": f"{OWN}:LOSSY_REGISTER"}]
    outcome = run(knhk.campaign("x", cluster={"nodes": 3}, load={"duration_s": 1}, workloads=workloads), subject)
    [result] = [result for result in outcome.verdict.results if "LOSSY_REGISTER" in result.checker]
    assert result.validity == validity


@pytest.mark.parametrize(
    ("campaign", "subject", "validity"),
    [
        ("power-cuts", key_subject(), "valid"),
        ("halves", key_subject("IgnoresDeletes"), "invalid"),
        *nightly(("restarts", key_subject(durable=True), "invalid")),
    ],
)
def test_a_copy_of_owned_keys_gives_the_same_run(campaign, subject, validity):
    campaign = read_campaign(bundled()[campaign])
    ours, copy = run(campaign, subject), run(campaign, replace(subject, types=(f"{OWN}:KEYS",)))
    assert seen(copy) == seen(ours) and copy.verdict.validity == validity
    assert copy.verdict.notes == ours.verdict.notes


def own(directory, name, *, result="[]", silent_s=0, nodes=1):
    subject = a_program(directory, LISTS.format(result=result, silent_s=silent_s), type=f"{OWN}:{name}")
    load = {"duration_s": 3, "operation_timeout_ms": 100}
    campaign = knhk.campaign("x", cluster={"nodes": nodes}, load=load, workloads=[{"type": f"{OWN}:{name}"}])
    return run(campaign, read_subject(subject))


def test_the_next_operation_follows_from_earlier_answers_and_the_seed(tmp_path):
    outcome, again = own(tmp_path, "JOBS"), own(tmp_path, "JOBS")
    assert outcome.trace_hash == again.trace_hash and encode_plan(outcome.plan) == encode_plan(again.plan)
    held, finished = [], []
    for op in outcome.evidence.ops(outcome="ok"):
        if op.action == "take":
            held.append(op.result)
        else:
            held.remove(op.value)
            finished.append(op.value)
    assert len(finished) > 10 and finished != sorted(finished)
    no_takes = replace(outcome.plan, operations=tuple(op for op in outcome.plan.operations if op.action == "finish"))
    assert not any(execute(no_takes, subject=read_subject(tmp_path / "subject.toml"), repeat=False).evidence.ops())


def test_a_transaction_that_only_reads_fails_without_an_answer(tmp_path):
    outcome = own(tmp_path, "TRANSACTIONS", silent_s=1)
    assert {(op.value[0][0], op.outcome) for op in outcome.evidence.ops() if not op.ok} == {
        ("r", "fail"),
        ("append", "info"),
    }
    assert outcome.verdict.validity == "valid"


@pytest.mark.parametrize(("result", "diverged"), [("[name]", 0), ("[name == 'y' and self.number]", 1)])
def test_final_reads_take_arguments_and_each_is_compared_with_its_like(tmp_path, result, diverged):
    outcome = own(tmp_path, "TRANSACTIONS", result=result, nodes=2)
    finals = {(op.node, op.value[0][1]) for op in outcome.evidence.ops() if op.final}
    assert finals == {(0, "x"), (0, "y"), (1, "x"), (1, "y")}
    assert [found.name for result in outcome.verdict.results for found in result.anomalies] == ["diverged"] * diverged


def test_a_checker_returns_figures(tmp_path):
    outcome = own(tmp_path, "TRANSACTIONS")
    [result] = [result for result in outcome.verdict.results if ":" in result.checker]
    assert result.figures == {"transactions": len([*outcome.evidence.ops(outcome="ok")]), "keys": True}


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("RAISES", r"RAISES: chooses: TypeError: .*own_workloads.py:\d+"),
        ("NO_CHOICE", "seen: is only for a workload with `chooses`"),
        ("NO_CHECKER", 'no checker "nothing"'),
    ],
)
def test_a_mistake_in_a_workload_is_named(tmp_path, name, message):
    with pytest.raises(knhk.BadInput, match=message):
        own(tmp_path, name)
