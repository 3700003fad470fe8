"""Twins whose sides change: what a scene connects, what scenes find, and how they shrink."""

import json
import shutil
from pathlib import Path

import msgspec
import pytest

import knhk
from faults.kinds.twin_scenes import Scene
from harness.explain.render import failing_anomalies
from harness.explain.schedule import schedule_lines
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled_file
from harness.plan.campaign import read_campaign
from harness.plan.plan import byzantine_seats
from harness.plan.stored_plan import read_plan
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput

EXAMPLES = Path(__file__).parents[3] / "docs" / "examples"
SECOND = 1_000_000_000
FIXED = {"fault": "twins", "nodes": [0], "side": [1], "start_s": 0.1, "duration_s": 2.5}


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """All tests share it, because a process can import the subject's module from only one place."""
    return tmp_path_factory.mktemp("slots")


@pytest.fixture(autouse=True)
def in_the_folder(folder, monkeypatch):
    monkeypatch.chdir(folder)


def slots(node_class):
    shutil.copy(Path(__file__).with_name("slots.py"), "twinned_slots.py")
    keys = f'python = "twinned_slots:{node_class}"\ntypes = ["twinned_slots:SLOTS"]\ntolerates = ["byzantine"]'
    Path(f"{node_class}.toml").write_text(f'name = "slots"\n{keys}')
    return f"{node_class}.toml"


def some_campaign(twins, type="gset", **fields):
    workloads = [{"type": type, "rate": 30, "reads": 0.4}]
    return knhk.campaign("some", faults=[twins], load={"duration_s": 3}, workloads=workloads, **fields)


def with_scenes(plan, *scenes):
    [planned] = plan.faults
    twins = msgspec.structs.replace(planned.fault, scenes=scenes)
    return msgspec.structs.replace(plan, faults=(msgspec.structs.replace(planned, fault=twins),))


def test_scenes_find_a_node_that_votes_twice_and_shrink_to_few():
    subject = slots("Generous")
    runs = (knhk.run("swarm-twins", seed=seed, subject=subject) for seed in range(10))
    failed = next(run for run in runs if run.verdict.validity == "invalid")
    assert list(failing_anomalies(failed.verdict)) == ["twinned_slots:SLOTS/fork"]
    smallest = knhk.shrink(failed).plan
    [twins] = [planned.fault for planned in smallest.faults]
    assert 1 <= len(twins.scenes) <= 2
    assert sum("new scene: twins with" in line for line in schedule_lines(smallest)) == len(twins.scenes)


def test_a_fixed_partition_misses_that_bug():
    subject, campaign = slots("Generous"), some_campaign(FIXED, "twinned_slots:SLOTS")
    assert all(knhk.run(campaign, seed=seed, subject=subject).as_expected for seed in range(5))


def test_a_node_that_votes_once_is_valid():
    subject = slots("Voter")
    assert all(knhk.run("swarm-twins", seed=seed, subject=subject).as_expected for seed in range(10))


@pytest.mark.parametrize(
    ("side", "others", "split", "deciding"),
    [
        ((1,), (2, 3), True, {2, 3}),
        ((1, 2), (3,), True, {1, 2}),
        ((1, 2), (2, 3), True, {1, 2, 3}),
        ((), (1,), True, set()),
        ((), (), False, {1, 2, 3}),
    ],
)
def test_the_nodes_decide_that_a_scene_gives_a_quorum(side, others, split, deciding):
    subject = slots("Voter")
    first = knhk.run(some_campaign(FIXED, "twinned_slots:SLOTS"), subject=subject)
    plan = with_scenes(first.plan, Scene(at_ns=SECOND // 2, side=side, others=others, split=split))
    evidence = execute(plan, subject=read_subject(Path(subject))).evidence
    begin = next(event.t for _, event in evidence.faults) // (SECOND // 10)
    in_scene = range(begin + 7, begin + 23)
    reads = evidence.ops("read", outcome="ok")
    assert {op.node for op in reads if any(slot in in_scene for slot, _ in op.result)} == deciding


def test_no_link_is_surely_cut_or_surely_open_during_scenes():
    result = knhk.run(some_campaign({**FIXED, "scene_s": 0.2}, cluster={"roster": True}))
    assert result.as_expected, result.verdict
    assert execute(result.plan).trace_hash == result.trace_hash
    reach = result.evidence.reach
    middle = next(event.t for _, event in result.evidence.faults) + SECOND
    assert not any(barrier.held for barrier in reach.barriers())
    assert not any(span.begin <= middle < span.end for span in reach.connected(3)[1])


def test_a_plan_from_before_scenes_keeps_its_faults_and_replays():
    stored = Path(__file__).with_name("twins_of_0_5_0.json")
    plan = read_plan(stored)
    assert json.loads(msgspec.json.encode(plan.faults)) == json.loads(stored.read_bytes())["faults"]
    assert execute(plan, subject=read_subject(Path(slots("Voter")))).as_expected


def test_the_swarm_has_f_twins_and_is_skipped_without_the_claim():
    swarm = read_campaign(bundled_file("swarm-twins"))
    plans = [plan_for(swarm, seed, RunTarget(), source="x", outline=True) for seed in range(60)]
    assert {(plan.cluster.nodes, len(byzantine_seats(plan))) for plan in plans} == {(4, 1), (7, 2)}
    with pytest.raises(knhk.Unsupported, match="tolerates"):
        knhk.run("swarm-twins", subject=EXAMPLES / "gossip-log" / "subject.toml")


def test_an_asyncio_program_goes_through_scenes():
    result = knhk.run("opening-twins", subject=EXAMPLES / "async-set" / "subject.toml", backend="sim")
    assert result.plan.faults[0].fault.scenes
    assert result.verdict.validity == "valid", result.verdict


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"fault": "twins", "pick": 1, "scene_s": 0.5}, "needs duration_s"),
        ({**FIXED, "scene_s": 0}, "scene_s"),
        ({**FIXED, "scene_s": 3}, "at most duration_s"),
        ({**FIXED, "scene_s": 0.001}, "at least duration_s / 1000"),
    ],
)
def test_impossible_scenes_are_refused(fields, message):
    with pytest.raises(BadInput, match=message):
        knhk.run(some_campaign(fields))
