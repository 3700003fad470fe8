"""After the heal, a node must serve if others of its role do, and a follower must come back from its restart."""

import shutil
from pathlib import Path

import pytest
from msgspec.structs import replace

import knhk
from checkers.compose import check
from harness.fit.fit import RunTarget, plan_for
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from tests.harness.aio.programs_here import a_program
from tests.harness.namespaces.servers_here import needs_namespaces

PROGRAM = """
from one_copy import *

class Subject(OneCopy):
    async def admit(self, action):
        node, restarted = self.node, self.restarted
        {admit}

async def start(node):
    restarted = (node.data / "ran").exists()
    (node.data / "ran").touch()
    {start}
    subject = await Subject.on(node)
    subject.restarted = restarted
    return subject
"""
EARLY_KILL = {"fault": "kill", "nodes": [2], "start_s": 0, "duration_s": 0.01}
LATE_KILL = EARLY_KILL | {"start_s": 0.5}
REFUSE, HANG = "raise Refused('not now')", "await asyncio.Event().wait()"
ONLY_THE_LEADER = f"if node.number: {REFUSE}"


def run(directory, admit, *, start="pass", fault=EARLY_KILL, toml="", backend="sim", **workload):
    shutil.copy(Path(__file__).with_name("one_copy.py"), directory)
    subject = read_subject(a_program(directory, PROGRAM.format(admit=admit, start=start), type="register", toml=toml))
    campaign = knhk.campaign(
        "x",
        cluster={"nodes": 3, "deadline_s": 2},
        load={"duration_s": 1.5},
        workloads=[{"type": "register", "rate": 100, "objects": 1, **workload}],
        faults=[fault],
    )
    plan = plan_for(campaign, 1, RunTarget(backend, subject), source="x")
    return execute(plan, backend=backend, subject=subject, repeat=False)


def blamed(verdict):
    anomalies = [anomaly for result in verdict.results for anomaly in result.anomalies]
    return {(anomaly.name, *anomaly.data["nodes"]) for anomaly in anomalies}


@pytest.mark.parametrize(
    "admit",
    [f"if restarted and action != 'read': {REFUSE}", f"if restarted: {REFUSE}", f"if restarted: {HANG}"],
    ids=["refuses writes", "refuses all", "answers nothing"],
)
def test_a_node_that_never_serves_beside_others_is_invalid(tmp_path, admit):
    assert blamed(run(tmp_path, admit).verdict) == {("not-recovered", 2)}


@pytest.mark.parametrize(
    ("admit", "start"),
    [(ONLY_THE_LEADER, f"if restarted: {HANG}"), (f"if restarted: {HANG}\n        {ONLY_THE_LEADER}", "pass")],
    ids=["start never returns", "answers nothing"],
)
def test_a_follower_that_never_comes_back_is_invalid(tmp_path, admit, start):
    assert blamed(run(tmp_path, admit, start=start, fault=LATE_KILL).verdict) == {("not-recovered", 2)}


@pytest.mark.parametrize("error", [HANG, "raise OSError('stuck')"], ids=["hangs", "raises"])
def test_a_follower_that_stops_answering_writes_is_invalid(tmp_path, error):
    admit = f"if node.number == 2 and self.now > 1 and action != 'read': {error}\n        {ONLY_THE_LEADER}"
    assert blamed(run(tmp_path, admit, fault=LATE_KILL | {"fault": "pause"}).verdict) == {("not-recovered", 2)}


@needs_namespaces
@pytest.mark.parametrize(("start", "expected"), [(f"if restarted: {HANG}", {("not-recovered", 2)}), ("pass", set())])
def test_a_real_follower_must_come_back(tmp_path, start, expected):
    result = run(tmp_path, ONLY_THE_LEADER, start=start, fault=LATE_KILL, backend="local")
    assert blamed(result.verdict) == expected or result.verdict.load


READ_ONLY = f"if node.number == 2 and action != 'read': {REFUSE}"
CORRECT = {
    "serves late": (f"if restarted and action != 'read' and self.now < 2.5: {REFUSE}", {}),
    "followers refuse": (ONLY_THE_LEADER, {}),
    "followers never answer a write": (f"if node.number and action != 'read': {HANG}", {}),
    "a follower starts late": (ONLY_THE_LEADER, {"start": "await asyncio.sleep(2 * restarted)", "fault": LATE_KILL}),
    "the load spares a node": (READ_ONLY, {"nodes": [0, 1]}),
    "another role": (READ_ONLY, {"toml": "roles = { writer = { nodes = 2 }, reader = { nodes = 1 } }"}),
}


@pytest.mark.parametrize(("admit", "options"), CORRECT.values(), ids=CORRECT)
def test_a_correct_subject_has_recovered(tmp_path, admit, options):
    verdict = run(tmp_path, admit, **options).verdict
    assert [result.validity for result in verdict.results if result.checker == "recovery"] == ["valid"]


def test_a_history_that_ended_before_the_deadline_blames_no_such_node(tmp_path):
    history = run(tmp_path, f"if restarted and action != 'read': {REFUSE}").history
    history.header = replace(history.header, deadline=replace(history.header.deadline, total_ns=60 * 10**9))
    assert not blamed(check(history))


def test_the_final_reads_wait_for_a_follower_that_is_still_starting(tmp_path):
    outcome = run(tmp_path, ONLY_THE_LEADER, start="await asyncio.sleep(2 * restarted)", fault=LATE_KILL)
    assert {op.complete.error for op in outcome.evidence.operations if op.final and op.node == 2} == {"not now"}
