"""The clusters that bundled campaigns give a subject that tolerates Byzantine nodes."""

import pytest
from msgspec.structs import replace

from faults.kinds.failover import Failover
from faults.kinds.leave import Leave
from harness.cli.parser import main
from harness.fit.cluster.byzantine_quorums import size_for, why_no_quorum_stays
from harness.fit.fit import SIMULATOR, RunTarget, plan_for
from harness.plan.bundled import bundled, bundled_file
from harness.plan.campaign import read_campaign
from harness.plan.plan import byzantine_seats, nodes_under
from harness.shrink.simpler import without_last_node
from harness.subjects.claims import claims_of
from harness.subjects.subject import REFERENCE, read_subject, subject_obstacles
from tests.harness.decisions.subjects import class_file, run


def subject_of(directory, **keys):
    return read_subject(class_file(directory, **{"tolerates": ["byzantine"], **keys}))


def planned(name, where, seed=0):
    return plan_for(read_campaign(bundled_file(name)), seed, where, source=name, outline=True)


def test_the_size_is_rounded_down_but_to_at_least_four(tmp_path):
    subject = subject_of(tmp_path)
    assert [size_for(subject, nodes) for nodes in (2, 3, 4, 6, 7, 9, 10, 24)] == [4, 4, 4, 4, 7, 7, 10, 22]


def test_each_bundled_campaign_has_3f_plus_1_nodes_and_leaves_a_quorum(tmp_path):
    subject = subject_of(tmp_path, majority=True, tolerates=["byzantine", "leaves", "lost-disks"])
    runnable = set()
    for name in bundled():
        for seed in range(8 if name.startswith("swarm") else 1):
            plan = planned(name, RunTarget("sim", subject), seed)
            if subject_obstacles(plan, subject):
                continue
            runnable.add(name)
            faulty, rest = divmod(plan.cluster.nodes - 1, 3)
            assert faulty and (not rest or name.startswith("swarm")), name  # only a swarm draws other sizes
            assert len({*byzantine_seats(plan), *nodes_under((Leave, Failover), plan.faults)}) <= faulty, name
    assert {"swarm-consensus", "swarm-ambush"} <= runnable
    assert all(runnable.intersection(claim.runs) for claim in claims_of(subject) if claim.runs)


def test_the_nodes_still_know_only_their_seeds(tmp_path):
    plan = planned("opening-discovery", RunTarget("sim", subject_of(tmp_path, offers=["discovery"])))
    assert (plan.cluster.nodes, plan.unsuited) == (4, "") and plan.cluster.seeds


def test_other_subjects_keep_their_sizes(tmp_path):
    assert not REFERENCE.has_byzantine_quorums
    for where, nodes in [
        (SIMULATOR, 3),
        (RunTarget("local"), 3),
        (RunTarget("sim", subject_of(tmp_path, tolerates=[])), 3),
        (RunTarget("sim", subject_of(tmp_path, nodes=5)), 5),
    ]:
        assert planned("opening-partition", where).cluster.nodes == nodes


def test_three_fixed_nodes_cannot_have_a_byzantine_one(tmp_path):
    where = RunTarget("sim", subject_of(tmp_path, nodes=3))
    for name in ("opening-twins", "opening-altered-frames"):
        assert planned(name, where).unsuited == "the file of mine fixes 3 nodes, and a Byzantine node needs at least 4"
    assert not planned("opening-partition", where).unsuited


def test_a_leaving_node_and_a_byzantine_one_are_too_many_for_four(tmp_path):
    subject = subject_of(tmp_path, tolerates=["byzantine", "leaves"])
    twins, leave = (planned(name, RunTarget("sim", subject)) for name in ("opening-twins", "opening-leave"))
    (byzantine,) = byzantine_seats(twins)
    for node, is_too_much in [(byzantine, False), ((byzantine + 1) % 4, True)]:
        leaving = replace(leave.faults[0], fault=replace(leave.faults[0].fault, nodes=(node,)))
        assert bool(why_no_quorum_stays(replace(twins, faults=(*twins.faults, leaving)), subject)) == is_too_much


@pytest.mark.parametrize(("tolerates", "shrinks"), [([], True), (["byzantine"], False)])
def test_a_failure_is_not_shrunk_to_fewer_nodes(tmp_path, tolerates, shrinks):
    plan = replace(run(class_file(tmp_path, tolerates=tolerates)).plan, operations=())
    assert (without_last_node(plan) is not None) == shrinks


def test_check_subject_starts_four_nodes_and_tries_the_decisions(tmp_path, capsys):
    assert main(["check-subject", str(class_file(tmp_path, tolerates=["byzantine"]))]) == 0
    said = capsys.readouterr().out
    assert "4 nodes" in said and "heights compared" in said
