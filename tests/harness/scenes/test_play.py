"""Scenes find planted bugs, pass the correct variants, and leave a run that shrinks."""

import pytest
from msgspec.structs import replace

import knhk
from checkers.history import FaultEvent, Invoke
from faults.kinds.kill import Kill
from faults.kinds.scene_script import Scene
from faults.planned import At, PlannedFault
from faults.roles import Role
from harness.explain.event_words import EventWords
from harness.explain.render import failing_anomalies
from harness.explain.schedule import schedule_lines, size
from harness.fit.fit import RunTarget
from harness.plan.limits import SECOND
from harness.plan.plan import PlannedOperation
from harness.run.execution import execute
from harness.shrink.frozen import frozen, is_reactive
from harness.shrink.shrink import Shrinker
from harness.subjects.subject import REFERENCE, read_subject
from harness.support.errors import BadInput
from harness.support.places import ROOT
from tests.further_cases import nightly
from tests.harness.ambush.rafts import raft
from tests.harness.ambush.test_traps import courier
from tests.harness.scenes.plans import drawn_plan, first_failure, notes_of, strikes_of, with_script

STALE = "linearizable/not-linearizable"
PAUSED_LEADER = Scene(
    seed=1, wait=0.1, event="read", victim="leader", fault="pause", length=3, writes_meanwhile=True,
    end="inward-first", gap=0.02,
)  # fmt: skip
HARMLESS = Scene(seed=2, event="write", node=1, delay=0.01, victim="node", fault="pause", length=0.01)
KILLED_WRITER = Scene(seed=3, event="write", node=1, delay=0.05, victim="all", fault="kill", length=0.1)


def short(plan, seconds=6):
    return replace(plan, load_ns=seconds * SECOND)


@pytest.mark.parametrize(("bug", "anomalies"), [("read-without-quorum", [STALE]), ("", [])])
def test_a_request_waits_at_a_leader_that_wakes(tmp_path, bug, anomalies):
    subject = raft(tmp_path, bug=bug)
    run = execute(with_script(drawn_plan(subject, 0), [PAUSED_LEADER]), subject=subject)
    assert failing_anomalies(run.verdict) == anomalies
    pause, *held = strikes_of(run)
    (leader,) = pause.nodes
    assert [target == leader for entry in held for _, target in entry.links] == [True, True, False, False]
    lifted = [event.fault for _, event in run.evidence.faults if event.stage == "lifted"]
    assert lifted[:5] == [entry.id for entry in (pause, *held)]


def test_drawn_scenes_find_a_stale_read_and_a_loss_that_the_next_write_would_hide(tmp_path):
    assert failing_anomalies(first_failure(raft(tmp_path, bug="read-without-quorum"), range(10)).verdict) == [STALE]
    idle = first_failure(courier(tmp_path, "IdleCourier"), range(5))
    assert "convergence/diverged" in failing_anomalies(idle.verdict)


@pytest.mark.parametrize(("of_raft", "of_gossip"), [([0], [0]), *nightly((range(1, 6), range(1, 3)))])
def test_drawn_scenes_pass_a_correct_raft_and_a_correct_gossip(tmp_path, of_raft, of_gossip):
    assert first_failure(raft(tmp_path), of_raft) is None
    assert first_failure(courier(tmp_path, "Courier"), of_gossip) is None


@pytest.mark.parametrize(("name", "is_found"), [("IdleCourier", True), ("Courier", False)])
def test_nodes_that_stay_apart_get_no_later_write_or_fault(tmp_path, name, is_found):
    subject = courier(tmp_path, name)
    run = execute(with_script(drawn_plan(subject, 0), [KILLED_WRITER, *[HARMLESS] * 6]), subject=subject)
    assert ("convergence/diverged" in failing_anomalies(run.verdict)) == is_found
    assert len(strikes_of(run)) == (1 if is_found else 7)
    assert ("the nodes differ" in notes_of(run)[-1]) == is_found


def test_each_node_is_read_between_the_end_of_a_scene_and_the_next_write():
    plan = with_script(drawn_plan(REFERENCE, 0), [KILLED_WRITER, HARMLESS])
    events = execute(plan).history.events
    ended = next(at for at, event in enumerate(events) if isinstance(event, FaultEvent) and event.stage == "lifted")
    requests = [event for event in events[ended:] if isinstance(event, Invoke) and event.object]
    next_write = next(at for at, request in enumerate(requests) if request.action != "read")
    assert {request.node for request in requests[:next_write]} == set(plan.core)


def test_a_crash_comes_inside_a_write_to_the_disk(tmp_path):
    scene = Scene(seed=0, event="write", steps=1, awaited="file", victim="node", fault="power-loss", length=0.1)
    subject = raft(tmp_path)
    plan = with_script(drawn_plan(subject, 0), [scene])
    (kill,) = frozen(plan, execute(plan, subject=subject).history).faults
    assert (kill.start.after, kill.start.node) == ("persist", *kill.fault.nodes)


def test_a_role_gets_only_the_faults_that_it_allows(tmp_path):
    subject = courier(tmp_path, "Courier")
    hit = set()
    for seed in range(3):
        plan = short(drawn_plan(subject, seed))
        others = tuple(range(1, plan.cluster.nodes))
        roles = (Role(name="worker", nodes=(0,), faults=("kill",)), Role(name="store", nodes=others, faults=()))
        hit |= {entry.what for entry in strikes_of(execute(replace(plan, roles=roles), subject=subject, repeat=False))}
    assert {what.partition(" after")[0] for what in hit} == {"kill node 0"}


def test_a_type_without_reads_keeps_its_planned_load():
    subject = read_subject(ROOT / "docs/examples/queue/subject.toml")
    plan = drawn_plan(subject, 0)
    run = execute(with_script(plan, [HARMLESS, KILLED_WRITER]), subject=subject, repeat=False)
    assert run.verdict.validity == "valid"
    assert len(strikes_of(run)) == 2
    assert {op.invoke.op for op in run.evidence.operations if op.invoke.by_client} <= {op.id for op in plan.operations}


def test_operations_after_an_early_end_were_not_left_waiting():
    plan = drawn_plan(REFERENCE, 0)
    late_reads = [PlannedOperation(9000 + n, 15 * SECOND, "late", 0, "gset0", "gset", "read") for n in range(99)]
    dead = PlannedFault(id="kill", fault=Kill(nodes=(0, 1, 2)), start=At(SECOND // 10))
    plan = with_script(replace(plan, operations=tuple(late_reads)), [HARMLESS] * 30)
    run = execute(replace(plan, faults=(*plan.faults, dead)))
    assert "the load ends here" in notes_of(run)[-1]
    assert run.verdict.validity == "valid"


def test_a_campaign_of_a_user_can_have_scenes(tmp_path):
    campaign = knhk.campaign(
        "mine", load={"duration_s": 3}, workloads=[{"type": "gset"}], faults=[{"fault": "scenes", "round_s": 0.2}]
    )
    run = knhk.run(campaign, store=tmp_path)
    assert run.verdict.validity == "valid"
    assert len(notes_of(run)) > 4


@pytest.mark.parametrize("kind", ["scenes", "ambush", "crash-points"])
def test_a_script_is_told_that_such_a_fault_needs_a_table(kind):
    with pytest.raises(BadInput, match=r"use a \[\[faults\]\] table"), knhk.Cluster() as cluster:
        cluster.fault(kind)


@pytest.mark.parametrize("seed", range(3))
def test_the_fixed_steps_have_the_run_of_the_scenes(tmp_path, seed):
    subject = raft(tmp_path)
    plan = short(drawn_plan(subject, seed))
    run = execute(plan, subject=subject)
    fixed = frozen(plan, run.history)
    assert not is_reactive(fixed)
    assert execute(fixed, subject=subject).trace_hash == run.trace_hash


def test_shrinking_deletes_scenes_and_the_schedule_tells_each(tmp_path):
    subject = raft(tmp_path, bug="read-without-quorum")
    plan = with_script(drawn_plan(subject, 0), [*[HARMLESS] * 4, PAUSED_LEADER, *[KILLED_WRITER] * 3])
    run = execute(plan, subject=subject)
    lines = schedule_lines(plan, EventWords(run.history))
    assert sum("scene " in line for line in lines) == 8
    assert any("scene 5: " in line and "pause on node" in line and "the inward ones first" in line for line in lines)

    shrinker = Shrinker(plan, STALE, where=RunTarget("sim", subject), stored=run)
    list(shrinker.steps())
    assert not is_reactive(shrinker.plan)
    assert size(shrinker.plan) <= 6
