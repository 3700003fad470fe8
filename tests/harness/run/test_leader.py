"""Faults that aim at the current leader."""

import pytest

from harness.fit.fit import RunTarget
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.plan import encode_plan
from harness.plan.stored_plan import read_plan
from harness.run.faults.leader import elected_leader
from harness.run.records.header import contradiction
from harness.run.target import where_to
from harness.shrink.shrink import Shrinker
from harness.support.errors import BadInput
from tests.harness.run.led_runs import planned, result_of, run, subject


def at_leader(fault, **fields):
    return {"fault": fault, "leader": True, "start_s": 1, **fields}


def succession(result):
    return [node.index for node in sorted(result.history.header.nodes, key=lambda node: node.agent, reverse=True)]


@pytest.mark.parametrize("kind", ["kill", "pause"])
def test_a_fault_waits_for_the_next_leader_and_replays(kind, tmp_path):
    result = run(planned(at_leader(kind), at_leader(kind, start_s=1.1)))
    assert result.verdict.validity == "valid" and contradiction(result.history.header) is None
    for entry, leader in zip(result.evidence.header.faults, succession(result)[:2], strict=True):
        assert entry.nodes == (leader,) and f"node {leader} leads" in entry.what
    (tmp_path / "plan.json").write_bytes(encode_plan(result.plan))
    assert run(read_plan(tmp_path / "plan.json")).trace_hash == result.trace_hash


@pytest.mark.parametrize(
    ("fields", "lost"),
    [({}, 4), ({"shape": "isolate-one"}, 4), ({"shape": "majority-minority"}, 3), ({"links": [[0, 1]]}, 1)],
)
@pytest.mark.parametrize("seed", range(2))
def test_the_leader_is_on_the_small_side(fields, lost, seed):
    result = run(planned(at_leader("partition", **fields), seed=seed))
    (entry,) = result.evidence.header.faults
    assert [source for source, _ in entry.links].count(succession(result)[0]) == lost
    assert result.verdict.validity == "valid"


@pytest.mark.parametrize(("fields", "hit"), [({"pick": 2}, True), ({"nodes": [1, 2]}, False)])
def test_followers_are_counted_from_the_leader(fields, hit):
    result = run(planned(at_leader("kill", **fields)))
    (entry,) = result.evidence.header.faults
    assert len(entry.nodes) == 2 and (succession(result)[0] in entry.nodes) == hit


def test_without_a_leader_the_fault_is_not_in_force():
    plan = planned(at_leader("kill"))
    result = run(plan, "Leaderless")
    assert result.verdict.validity == "unknown" and "no leader was found" in result_of(result, "exposure").notes[0]
    assert plan_obstacles(plan, "sim", subject(offers=())) == ["led does not offer leader"]


@pytest.mark.parametrize(
    ("named", "leader"), [({0: 0, 1: 2, 2: 2}, 2), ({1: 0, 2: 0}, None), ({0: 0, 1: 1}, None), ({1: 1}, 1), ({}, None)]
)
def test_deposed_and_dead_leaders_do_not_count(named, leader):
    assert elected_leader(named) == leader


@pytest.mark.parametrize("kind", ["leave", "join", "twins", "stranger"])
def test_some_faults_cannot_aim(kind):
    with pytest.raises(BadInput, match="leader"):
        planned(at_leader(kind))


def test_each_wipe_of_a_leader_counts():
    with pytest.raises(BadInput, match="wipe 2 nodes"):
        planned(at_leader("kill", disk="wipe", duration_s=1, every_s=2, times=2))


def test_a_shrunk_plan_names_the_node_that_was_hit():
    where = RunTarget("sim", subject("LosesWhenAlone"))
    shrinker = Shrinker(planned(at_leader("partition"), cluster={"nodes": 3}), "durability/lost-write", where=where)
    assert list(shrinker.steps())[-1] == 2
    (fault,) = shrinker.plan.faults
    assert not fault.leader and fault.what == fault.fault.describe("")


def test_a_class_keeps_its_offers_in_the_simulator(tmp_path):
    (tmp_path / "s.toml").write_text('name = "s"\npython = "led_set:Node"\noffers = ["leader", "members"]')
    assert where_to("sim", tmp_path / "s.toml").subject.offers == ("leader", "members")
