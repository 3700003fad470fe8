"""The audit finds broken rules inside the nodes of the reference mesh, and changes no run."""

import pytest
from msgspec.structs import replace

from checkers.history import NodeEvent
from harness.backends.simulator.audit import drills, run_audit
from harness.backends.simulator.audit.rules.selection import Selection
from harness.fit.fit import SIMULATOR, plan_for
from harness.plan.bundled import bundled_file
from harness.plan.campaign import Campaign, Cluster, Load, WorkloadSpec, read_campaign
from harness.plan.compiler import compile_campaign
from harness.plan.settings import Setting
from harness.run.execution import execute
from harness.shrink.smallest import find_smallest
from knhk_mesh.convergence import Convergence
from knhk_mesh.ledger.reconcile import HeadTable
from knhk_mesh.quorum.enrolment import Enrolment
from knhk_mesh.security.validator import ByzantineValidator
from tests.further_cases import nightly


def short_plan(**cluster):
    campaign = Campaign(
        name="test",
        shows="a test",
        cluster=Cluster(nodes=4, **cluster),
        load=Load(duration_s=1.0),
        workloads=(WorkloadSpec(type="gset", rate=20.0),),
    )
    return compile_campaign(campaign, 1, source="test")


def anomalies(outcome):
    return {f"{found.checker}/{anomaly.name}" for found in outcome.verdict.results for anomaly in found.anomalies}


@pytest.fixture
def all_drills(monkeypatch):
    monkeypatch.setattr(drills, "DRILLS_A_RUN", len(drills.DRILLS))


@pytest.mark.parametrize("cluster", [{}, {"roster": True}, {"seeds": (0,)}], ids=str)
def test_the_correct_mesh_passes_each_drill_and_runs_as_without_the_audit(cluster, all_drills, monkeypatch):
    audited = execute(short_plan(**cluster))
    assert audited.verdict.validity == "valid"
    monkeypatch.setattr(run_audit, "FOLLOWED_MAX", 0)
    assert execute(short_plan(**cluster)).trace_hash == audited.trace_hash


@pytest.mark.parametrize("campaign", ["opening-power-loss", *nightly("restarted-voters", "all-types", "equivocators")])
def test_checkpoints_change_no_frame_and_no_journal_write(campaign):
    plan = replace(plan_for(read_campaign(bundled_file(campaign)), 0, SIMULATOR, source=campaign), settings=())
    tiny = (Setting(("checkpoint_bytes",), 300, 1 << 20), Setting(("cache_bytes",), 1, 4 << 20))
    compacted = execute(replace(plan, settings=tiny))
    assert compacted.verdict.validity == "valid" and compacted.trace_hash == execute(plan).trace_hash


def test_a_broken_rule_is_named_shrunk_and_replayed(monkeypatch):
    monkeypatch.setattr(HeadTable, "lacks_any", lambda self, comparison: False)
    plan = short_plan()
    outcome = execute(plan)
    assert anomalies(outcome) == {"audit/wrong-gossip"}
    (anomaly,) = outcome.verdict.results[-1].anomalies
    assert 'broke the rule "a pull gets a pull back if it has an unknown head"' in anomaly.message
    smallest = find_smallest(plan, ["audit/wrong-gossip"], where=SIMULATOR, jobs=1)
    assert len(smallest.outcome.plan.operations) <= 2
    assert anomalies(execute(smallest.outcome.plan)) == {"audit/wrong-gossip"}


def test_a_run_without_a_restart_shows_what_a_restart_would_forget(monkeypatch):
    monkeypatch.setattr(Enrolment, "recover", lambda self, data: None)
    assert anomalies(execute(short_plan(roster=True))) == {"audit/forgotten-at-restart"}


def test_a_drill_reaches_a_quota_that_the_run_does_not(all_drills, monkeypatch):
    monkeypatch.setattr(ByzantineValidator, "may_push", lambda self, now, peer: True)
    (anomaly,) = execute(short_plan()).verdict.results[-1].anomalies
    assert anomaly.name == "wrong-quota" and anomaly.message.startswith("a copy of node")


def test_six_consecutive_seeds_have_all_drills():
    assert {name for seed in range(7, 13) for name in drills.drills_of("test", seed)} == set(drills.DRILLS)


def test_only_a_plan_with_waits_has_them(monkeypatch):
    monkeypatch.setattr(drills, "DRILLS_A_RUN", 0)
    assert execute(replace(short_plan(), waits=True)).verdict.validity == "valid"
    monkeypatch.setattr(Convergence, "_are_enough", lambda self, done, peers: bool(done))
    assert anomalies(execute(short_plan())) == set()
    assert anomalies(execute(replace(short_plan(), waits=True))) == {"audit/wait-ends-early"}


@pytest.mark.parametrize(("campaign", "has_waits"), [("restores", True), ("baseline", False)])
def test_a_plan_with_a_restore_has_waits(campaign, has_waits):
    assert plan_for(read_campaign(bundled_file(campaign)), 0, SIMULATOR, source=campaign).waits is has_waits


def test_an_error_of_the_audit_makes_the_run_unknown_and_crashes_no_node(monkeypatch):
    monkeypatch.setattr(Selection, "after_gossip_timer", lambda self, step: {}["missing"])
    outcome = execute(short_plan())
    assert outcome.verdict.validity == "unknown"
    assert not any(isinstance(event, NodeEvent) and event.name == "crashed" for event in outcome.history.events)


def test_an_error_of_the_mesh_in_a_drill_is_a_finding(monkeypatch):
    monkeypatch.setattr(Convergence, "_needs_new_commit", None)
    (anomaly,) = execute(short_plan()).verdict.results[-1].anomalies
    assert anomaly.data["cause"] == "the mesh raises no error"
