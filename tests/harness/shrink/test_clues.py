"""The shrinker uses what a failed run shows before it searches, and a schedule shows what matters of that run."""

import pytest
from msgspec.structs import replace

from faults.kinds.cut import CutSpec
from faults.kinds.kill import Kill, KillSpec
from faults.planned import At, PlannedFault
from faults.schedule import compile_faults
from faults.words import node_words
from harness.explain.leaders import without_questions
from harness.explain.render import failing_anomalies
from harness.explain.schedule import fingerprint, size
from harness.explain.steps import Step, step_lines
from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import campaign_from
from harness.run.execution import execute
from harness.shrink import clues
from harness.shrink.other_leader import endings, turned, without_a_fault
from harness.shrink.shrink import Shrinker
from harness.shrink.smallest import find_smallest, found_lines
from harness.subjects.subject import read_subject

TARGET = "linearizable/not-linearizable"
ADAPTER = """
import time
from knhk import Refused


async def start(node):
    return Registers(node)


class Registers:
    # The nodes lead in turn, for two seconds each, and share nothing.
    def __init__(self, node):
        self.node, self.values, self.born = node, {}, time.monotonic()

    def leader(self):
        return self.node.nodes[min(int(time.monotonic() - self.born) // 2, 2)].name

    def read(self, key):
        if self.leader() != self.node.name:
            raise Refused("not the leader")
        return self.values.get(key)

    def write(self, key, value):
        self.read(key)
        self.values[key] = value
"""


@pytest.fixture(scope="module")
def where(tmp_path_factory):
    folder = tmp_path_factory.mktemp("turns")
    (folder / "adapter.py").write_text(ADAPTER)
    (folder / "s.toml").write_text('name = "turns"\nadapter = "adapter.py"\ntypes = ["register"]\noffers = ["leader"]')
    return RunTarget("sim", read_subject(folder / "s.toml"))


def failed_run(where):
    tables = {
        "cluster": {"nodes": 3},
        "load": {"duration_s": 6},
        "workloads": [{"type": "register", "objects": 3, "clients": 9, "rate": 60, "reads": 0.6}],
        "faults": [{"fault": "partition", "leader": True, "start_s": 2.01, "duration_s": 0.5, "required": False}],
    }
    campaign = campaign_from({"name": "x", "shows": "x", **tables}, source="x")
    run = execute(plan_for(campaign, 1, where, source="x"), subject=where.subject, repeat=False)
    assert TARGET in failing_anomalies(run.verdict)
    return run


@pytest.fixture(scope="module")
def run(where):
    return failed_run(where)


def test_the_load_ends_with_the_first_anomaly(run):
    cited = clues.cited_operations(run, clues.first_anomaly(run, TARGET))
    plan = clues.until_anomaly(run.plan, run, TARGET)
    assert 0 < plan.load_ns - max(op.end_ns for op in cited) <= 1_000_000 and plan.load_ns < run.plan.load_ns


def test_only_the_object_of_the_anomaly_stays(run):
    (name,) = {op.object for op in clues.only_its_objects(run.plan, run, TARGET).operations}
    assert f'key "{name}"' in clues.first_anomaly(run, TARGET).message


def test_refused_operations_go(run):
    served = {op.invoke.op for op in run.evidence.operations if op.invoke.by_client and op.outcome != "fail"}
    assert {op.id for op in clues.without_refused(run.plan, run, TARGET).operations} == served
    assert len(served) < len(run.plan.operations) / 2


def test_a_fault_at_the_leader_gets_the_links_that_it_has_cut(run):
    (fault,) = clues.as_faults_hit(run.plan, run, TARGET).faults
    assert not fault.leader and fault.what == fault.fault.describe("")
    assert set(fault.fault.links) == {(0, 1), (1, 0), (1, 2), (2, 1)}


def test_one_candidate_removes_most_of_the_plan(run, where):
    shrinker = Shrinker(run.plan, TARGET, where=where)
    assert next(shrinker.steps()) < 20 < 300 < size(run.plan) and shrinker.runs == 2


def test_a_schedule_has_the_failing_read_and_the_leaders(run, where):
    found = find_smallest(run.plan, [TARGET], where=where)
    texts = [line.split("  ")[-1] for line in found_lines(found)[1:]]
    name = found.outcome.plan.objects[0].name
    reader = without_questions(found.outcome.plan).operations[-1].node
    assert texts[:2] == ["(node 0 has become leader)", f"node 0: write 1 to {name}: done"]
    assert texts[reader + 1 : reader + 3] == [f"(node {reader} has become leader)", f"node {reader}: read {name}: null"]
    plan = found.outcome.plan
    assert size(plan) == 2 < len(plan.operations)
    assert fingerprint(plan, found.outcome.verdict) == f"{TARGET}: write, read"
    assert Shrinker(plan, TARGET, where=where).plan == without_questions(plan)


def test_a_step_that_stands_alone_is_not_folded():
    steps = [Step(at, f"read {at}", "read", 0, "x", stands_alone=at == 70) for at in range(100)]
    assert [line.split("  ")[-1][:14] for line in step_lines(steps)] == ["read 0; and 98", "read 70"]


@pytest.mark.parametrize(
    ("spec", "where"),
    [
        (KillSpec(nodes=(0, 1), leader=True, disk="lose-unsynced"), node_words([0, 2])),
        (KillSpec(nodes=(1, 2)), node_words([0, 1])),
        (CutSpec(shape="halves", leader=True), "halves"),
        (CutSpec(groups=((0,), (1, 2)), leader=True), ""),
        (CutSpec(groups=((0,), (1, 2)), by="filter"), ""),
    ],
)
def test_the_text_of_a_fault_follows_its_nodes(spec, where):
    (planned,) = compile_faults([spec], nodes=3, regions=[""] * 3, seed=0, load_ns=10**9)
    assert turned(planned, 2, 3).what == planned.fault.describe(where)


def test_the_steps_after_a_fault_are_tried_on_each_node(run):
    first, last = (replace(op, node=0, at_ns=at_ns) for op, at_ns in zip(run.plan.operations, (100, 900), strict=False))
    kill = PlannedFault(id="f", fault=Kill(nodes=(0,)), start=At(200), duration_ns=10)
    plan = replace(run.plan, operations=(first, last), faults=(kill,))
    plans = [*endings(plan), *without_a_fault(plan)]
    assert [[(op.at_ns, op.node) for op in plan.operations] for plan in plans if not plan.faults] == [
        *([(100, node)] for node in range(3)),
        *([(100, 0), (900, node)] for node in (1, 2)),
    ]
