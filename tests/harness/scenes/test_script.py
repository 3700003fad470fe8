"""What the seed draws for the scenes of a subject."""

from random import Random
from typing import get_args

import pytest
from msgspec.structs import replace

from faults.kinds import kind_of
from faults.kinds.scene_script import ROW_OF, End, Event, FaultKind, Means, Victim, draw_scenes
from harness.fit.faults.scenes import SCENE_CAPABILITIES
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.plan import encode_plan
from harness.plan.stored_plan import read_plan
from harness.subjects.subject import REFERENCE, read_subject
from harness.support.places import ROOT
from tests.harness.scenes.plans import drawn_plan, script_of

ALL = Means(frozenset(SCENE_CAPABILITIES), ("defragment", "hand_over"), deletes=True)


def scenes_of(means, runs=40):
    return [scene for seed in range(runs) for scene in draw_scenes(Random(seed), 40, means)]


def faults_of(subject, campaign="swarm-scenes"):
    return {scene.fault for seed in range(8) for scene in script_of(drawn_plan(subject, seed, campaign))}


def server(directory, keys=""):
    (directory / "adapter.py").write_text("def command(node): ...")
    (directory / "subject.toml").write_text(f'name = "x"\ntypes = ["register"]\nadapter = "adapter.py"\n{keys}')
    return read_subject(directory / "subject.toml")


def test_each_event_meets_each_victim_and_each_fault_each_end():
    scenes = scenes_of(ALL, runs=80)
    assert len({(scene.event, scene.victim) for scene in scenes}) == len(get_args(Event)) * len(get_args(Victim))
    assert len({(scene.fault, scene.end) for scene in scenes}) == len(get_args(FaultKind)) * len(get_args(End))


def test_delays_and_lengths_reach_from_microseconds_to_several_elections():
    scenes = [scene for scene in scenes_of(ALL) if not scene.steps]
    for times in ([scene.delay for scene in scenes], [scene.length for scene in scenes]):
        assert {len(f"{int(time * 1e5)}") for time in times} == {1, 2, 3, 4, 5, 6}


def test_no_scene_comes_twice_and_most_runs_have_no_load():
    scenes = scenes_of(ALL)
    assert len({replace(scene, seed=0) for scene in scenes}) == len(scenes)
    assert 0.5 < sum(scene.rate == 0 for scene in scenes) / len(scenes) < 0.85


@pytest.mark.parametrize("capabilities", [{"pause"}, {"cut", "latency"}, {"kill-keep", "crash-points"}])
def test_scenes_need_exactly_what_they_may_use(capabilities):
    scenes = scenes_of(Means(frozenset(capabilities)), runs=5)
    assert set().union(*(scene.needs() for scene in scenes)) == capabilities
    assert not any(scene.deletes for scene in scenes)


def test_a_subject_gets_the_faults_that_it_must_tolerate(tmp_path):
    assert faults_of(server(tmp_path, 'operator_actions = ["defragment"]')) == set(ROW_OF)
    assert faults_of(server(tmp_path, "durable = false")) == set(ROW_OF) - {"operator", "power-loss"}
    assert faults_of(server(tmp_path), "swarm-single-scenes") == set(ROW_OF) - {"operator", "partition", "reset"}
    assert faults_of(REFERENCE) == {"pause", "kill", "power-loss", "partition", "skew"}
    assert faults_of(read_subject(ROOT / "docs/examples/maelstrom/subject.toml")) == {"pause", "thread", "partition"}


def test_a_server_may_stop_under_the_skew_of_a_scene(tmp_path):
    plans = [drawn_plan(server(tmp_path), seed) for seed in range(8)]
    assert {(plan.may_stop_under_skew, "skew-offset" in plan.faults[0].fault.needs()) for plan in plans} == {
        (True, True),
        (False, False),
    }


def test_real_nodes_have_no_scenes_and_keep_an_action_with_its_crash(tmp_path):
    subject = server(tmp_path, 'operator_actions = ["defragment"]')
    assert any("scenes" in reason for reason in plan_obstacles(drawn_plan(subject, 0), "local", subject))

    def kinds_in_swarm(backend):
        campaign = read_campaign(bundled()["swarm-consensus"])
        plans = [
            plan_for(campaign, seed, RunTarget(backend, subject), source="test", outline=True) for seed in range(6)
        ]
        return {kind_of(planned.fault) for plan in plans for planned in plan.faults}

    assert "operator" in kinds_in_swarm("local")
    assert "operator" not in kinds_in_swarm("sim")


def test_a_stored_plan_has_its_scenes(tmp_path):
    plan = drawn_plan(REFERENCE, 3)
    (tmp_path / "plan.json").write_bytes(encode_plan(plan))
    assert script_of(read_plan(tmp_path / "plan.json")) == script_of(plan)
