"""Sweeps follow the subject's claim, favour swarms, and are green only for runs that tested something."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from harness.backends.kind import Finding
from harness.backends.local import disks
from harness.fit.fit import Where, needs, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import campaign_from, read_campaign
from harness.search.loop import Course, Until, Work, search
from harness.search.timed_sweep import _favour_swarms, _NewSeeds, _rank
from harness.subjects.subject import read_subject

EXAMPLES = Path(__file__).parents[3] / "docs" / "examples"


def example(name, backend="sim", **fields):
    return Where(backend, replace(read_subject(EXAMPLES / name / "subject.toml"), **fields))


def campaign(name):
    return read_campaign(bundled()[name])


def swept(campaign, where, seeds):
    work = Work([Course(campaign, where, iter(seeds), len(seeds))], inline=True)
    list(search(work, Until()))
    return work.swept


@pytest.mark.parametrize(
    ("where", "majority"),
    [
        (example("raft"), True),
        (example("quorum-register"), True),
        (example("gossip-log", offers=("leader",)), True),
        (example("gossip-log"), False),
        (example("gossip-log", majority=True), True),
        (example("raft", majority=False), False),
    ],
)
def test_the_claim_chooses_the_campaigns(where, majority):
    names = ("swarm-consensus", "swarm-gossip", "backlog", "lossy", "distant-pair")
    reasons = {name: needs(campaign(name), where, source=name) for name in names}
    assert [name for name in names if not reasons[name]] == list(names[:1] if majority else names[1:])
    assert all("majority" in reason[0] for reason in reasons.values() if reason)


@pytest.mark.parametrize(
    ("name", "round_s", "factor"),
    [("swarm-consensus", 2, 4), ("swarm-consensus", 0.25, 0.5), ("halves", 2, 2), ("halves", 0.25, 1)],
)
def test_times_scale_with_the_round(name, round_s, factor):
    usual, scaled = (plan_for(campaign(name), 1, example("raft", round_s=s), source=name) for s in (None, round_s))
    assert scaled.load_ns == pytest.approx(factor * usual.load_ns)
    assert scaled.faults[-1].start.at_ns == pytest.approx(factor * usual.faults[-1].start.at_ns)
    assert len(scaled.operations) == pytest.approx(len(usual.operations), rel=0.02)


def test_a_subject_without_messages_gets_no_faults_of_links():
    assert needs(campaign("halves"), example("unique-ids"), source="-") == ["unique-ids has networked = false"]
    assert swept(campaign("swarm-gossip"), example("unique-ids"), range(3)).exit_code == 0


def test_swarms_have_their_share_from_the_first_seconds():
    courses = [Course(campaign(name), Where(), iter(())) for name in ("halves", "kills", "crash", "swarm-gossip")]
    _favour_swarms(courses)
    work = _NewSeeds(courses, seconds=5)
    for turn in range(20):
        work.choose(courses).spent_s += 0.25
        assert turn >= 10 or not any(course.spent_s for course in courses[:-1])
    assert courses[-1].spent_s == 4 and all(course.spent_s for course in courses)


def test_a_long_run_of_another_campaign_leaves_the_second_worker_to_the_swarms():
    courses = [Course(campaign(name), Where(), iter(())) for name in ("halves", "kills", "swarm-gossip")]
    _favour_swarms(courses)
    work = _NewSeeds(courses, seconds=5)
    courses[-1].spent_s = 100
    assert work.choose(courses) is courses[0]
    courses[0].busy = 1
    assert work.choose(courses) is courses[-1]


def test_ten_minutes_of_one_real_cluster_reach_the_campaigns_that_find_most():
    general = [one for one in map(campaign, bundled()) if not one.swarm and not one.fit.keep_types]
    campaigns = sorted([*general, campaign("swarm-consensus")], key=_rank)
    courses = [Course(one, Where("local"), iter(())) for one in campaigns]
    _favour_swarms(courses)
    work, order = _NewSeeds(courses, seconds=600), []
    for _ in range(10):
        course = work.choose(courses)
        course.spent_s, course.begun = course.spent_s + 60, course.begun + 1
        order.append(course.campaign.name)
    assert order == ["swarm-consensus", "lagging-follower", "long-splits", "outages", *["swarm-consensus"] * 6]
    assert {course.weight for course in courses if course.campaign.fit.first} == {8}


def with_swarm(type, **swarm):
    tables = {"name": "x", "shows": "-", "load": {"duration_s": 3}, "workloads": [{"type": type}], "swarm": swarm}
    return campaign_from(tables | {"fit": {"enabled": True, "round_s": 0.5}}, source="x")


def test_a_sweep_is_unknown_if_no_fault_took_effect():
    found = swept(with_swarm("gset", kinds=["partition"]), example("unique-ids", networked=True), range(2))
    assert (found.passed, found.exit_code, found.untested) == (2, 2, ["no fault took effect in any run"])


def test_a_sweep_is_unknown_if_its_swarm_leaves_the_clients_no_time():
    always = dict.fromkeys(("start_s", "gap_s", "calm_s"), 0.01)
    found = swept(with_swarm("register", kinds=["kill"], targets=["all"], **always), example("raft"), range(3))
    assert (found.idle, found.seeds, found.exit_code) == (3, 0, 2) and "round_s" in found.untested[0]


def test_any_node_can_lose_power_if_the_fault_aims_at_the_leader(monkeypatch):
    monkeypatch.setattr(disks, "disk_images", lambda: Finding(True, "disk images", "yes"))
    plan = plan_for(with_swarm("register", kinds=["power-loss"], targets=["leader"]), 0, example("raft"), source="x")
    assert {fault.fault.nodes for fault in plan.faults} == {(0,)} and disks.nodes_with_images(plan) == [0, 1, 2, 3]


def test_a_correct_raft_whose_followers_refuse_is_valid_under_dense_faults(tmp_path):
    taken = "        self.take_request(request)\n"
    refusing = f"        if self.role != LEADER:\n            return [node.Refuse(request, 'not the leader')]\n{taken}"
    (tmp_path / "refusing_raft.py").write_text((EXAMPLES / "raft/raft.py").read_text().replace(taken, refusing))
    where = example("raft", python="refusing_raft:Node", file=tmp_path / "subject.toml", invariants=())
    assert swept(campaign("swarm-consensus"), where, [2, 3, 15, 17, 127]).passed == 5
    assert swept(campaign("deposed-leader"), where, [0, 1]).passed == 2


def test_a_leader_that_reads_without_a_quorum_is_found_when_it_is_deposed(tmp_path):
    code = (EXAMPLES / "raft/raft.py").read_text()
    (tmp_path / "lone_raft.py").write_text(code.replace("reads.append((self.round + 1,", "reads.append((0,"))
    where = example("raft", python="lone_raft:Node", file=tmp_path / "subject.toml", invariants=())
    assert swept(campaign("deposed-leader"), where, [0]).failed == {"invalid": 1}
