"""Sweeps follow the subject's claim, and are green only for runs that tested something."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from harness.backends.kind import Finding
from harness.backends.local import disks
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import campaign_obstacles
from harness.outcome.conclusion import NO_EFFECT, conclude
from harness.plan.bundled import bundled
from harness.plan.campaign import campaign_from, read_campaign
from harness.search.search import search
from harness.search.work import CampaignProgress, Until, Work
from harness.subjects.subject import read_subject

EXAMPLES = Path(__file__).parents[3] / "docs" / "examples"


def example(name, backend="sim", **fields):
    return RunTarget(backend, replace(read_subject(EXAMPLES / name / "subject.toml"), **fields))


ASYNC_SET = example("async-set")


def campaign(name):
    return read_campaign(bundled()[name])


def totals(campaign, where, seeds):
    work = Work([CampaignProgress(campaign, where, iter(seeds), len(seeds))], inline=True)
    list(search(work, Until()))
    return work.totals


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
    reasons = {name: campaign_obstacles(campaign(name), where, source=name) for name in names}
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
    assert campaign_obstacles(campaign("halves"), example("unique-ids"), source="-") == [
        "unique-ids has networked = false"
    ]
    assert totals(campaign("swarm-gossip"), example("unique-ids"), range(3)).exit_code == 0


def with_swarm(type, **swarm):
    tables = {"name": "x", "shows": "-", "load": {"duration_s": 3}, "workloads": [{"type": type}], "swarm": swarm}
    return campaign_from(tables | {"fit": {"enabled": True, "round_s": 0.5}}, source="x")


@pytest.mark.parametrize(
    ("where", "needs"),
    [
        (example("raft"), {"kill-torn", "disk-sync"}),
        (example("raft", "local"), {"kill-lose-unsynced"}),
        (example("raft", durable=False), {"kill-lose-unsynced"}),
    ],
)
def test_a_swarm_draws_only_the_faults_of_disks_that_can_show_something(monkeypatch, where, needs):
    monkeypatch.setattr(disks, "disk_images", lambda: Finding(True, "disk images", "yes"))
    plan = plan_for(with_swarm("register", kinds=["torn", "failed-sync"], gap_s=0.1), 0, where, source="x")
    assert {name for planned in plan.faults for name in planned.fault.needs()} == needs


def test_a_sweep_is_unknown_if_no_fault_took_effect():
    found = totals(with_swarm("gset", kinds=["partition"]), example("unique-ids", networked=True), range(2))
    assert (found.passed, found.exit_code) == (2, 2)
    assert [reason.words for reason in conclude(found.ledger).reasons] == [NO_EFFECT]


def test_a_sweep_is_unknown_if_its_swarm_leaves_the_clients_no_time():
    always = dict.fromkeys(("start_s", "gap_s", "calm_s"), 0.01)
    found = totals(with_swarm("register", kinds=["kill"], targets=["all"], **always), example("raft"), range(3))
    assert (found.ledger.left_out["too-few-answers"], found.seeds, found.exit_code) == (3, 0, 2)


def test_any_node_can_lose_power_if_the_fault_aims_at_the_leader(monkeypatch):
    monkeypatch.setattr(disks, "disk_images", lambda: Finding(True, "disk images", "yes"))
    plan = plan_for(with_swarm("register", kinds=["power-loss"], targets=["leader"]), 0, example("raft"), source="x")
    assert {fault.fault.nodes for fault in plan.faults} == {(0,)} and disks.nodes_with_images(plan) == [0, 1, 2, 3]


def test_a_correct_raft_whose_followers_refuse_is_valid_under_dense_faults(tmp_path):
    taken = "        self.take_request(request)\n"
    refusing = f"        if self.role != LEADER:\n            return [node.Refuse(request, 'not the leader')]\n{taken}"
    (tmp_path / "refusing_raft.py").write_text((EXAMPLES / "raft/raft.py").read_text().replace(taken, refusing))
    where = example("raft", python="refusing_raft:Node", file=tmp_path / "subject.toml", invariants=())
    assert totals(campaign("swarm-consensus"), where, [2, 3, 15, 17, 127]).passed == 5
    assert totals(campaign("deposed-leader"), where, [0, 1]).passed == 2


def test_a_leader_that_reads_without_a_quorum_is_found_when_it_is_deposed(tmp_path):
    code = (EXAMPLES / "raft/raft.py").read_text()
    (tmp_path / "lone_raft.py").write_text(code.replace("reads.append((self.round + 1,", "reads.append((0,"))
    where = example("raft", python="lone_raft:Node", file=tmp_path / "subject.toml", invariants=())
    assert totals(campaign("deposed-leader"), where, [0]).failed == {"invalid": 1}


@pytest.mark.parametrize(("faults", "skipped"), [([{"fault": "pause", "pick": 3, "start_s": 0.5}], True), ([], False)])
def test_a_bundled_campaign_is_skipped_if_its_faults_make_an_adapters_clients_wait(faults, skipped):
    """Without a fault, one client is simply too slow for this rate, and the run stays unknown."""
    workload = {"type": "gset", "rate": 40 if faults else 20_000, "clients": 1, "objects": 1}
    load = {"duration_s": 3 if faults else 0.05, "operation_timeout_ms": 500}
    tables = {"name": "x", "shows": "-", "cluster": {"nodes": 3}, "load": load, "workloads": [workload]}
    where = example("async-set", tolerates=())  # with "byzantine", a fourth node would go on serving
    written = campaign_from(tables | {"faults": faults, "fit": {"enabled": True}}, source="x")
    found = totals(replace(written, is_bundled=True), where, [0])
    assert (found.ledger.left_out.total(), found.failed["unknown"]) == ((1, 0) if skipped else (0, 1))


def test_a_swarms_run_without_any_acknowledged_write_is_skipped_for_a_set_too():
    tables = {"name": "x", "shows": "-", "load": {"duration_s": 1}, "workloads": [{"type": "gset"}]}
    tables["faults"] = [{"fault": "pause", "nodes": [0, 1, 2, 3], "required": False}]
    found = totals(campaign_from(tables | {"swarm": {}, "fit": {"enabled": True}}, source="x"), ASYNC_SET, [0])
    assert (found.ledger.left_out["too-few-answers"], found.seeds, found.exit_code) == (1, 0, 2)
