"""A service with fronts and one store in memory: what a restart excuses, and how long the final reads wait."""

from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from checkers.evidence.evidence import Evidence
from harness.explain.render import failing_anomalies
from harness.explain.summary import hits_on_subject
from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import campaign_from
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from tests.further_cases import nightly

ADAPTER = Path(__file__).with_name("memory_service.py")
KILL = {"fault": "kill", "role": "store", "start_s": 0.5, "duration_s": 0.2}
POWER_LOSS = {**KILL, "disk": "lose-unsynced"}
DEADLINE_S = 3


@pytest.fixture
def run(tmp_path):
    def run(*faults, type="gset", durable=True, options="", network=None, change=lambda plan: plan):
        (tmp_path / "service.py").write_text(ADAPTER.read_text())
        (tmp_path / "subject.toml").write_text(
            f'name = "service"\nadapter = "service.py"\ntypes = ["{type}"]\ndurable = {str(durable).lower()}\n'
            f'[options]\ntype = "{type}"\n{options}\n[roles.front]\nnodes = 2\n[roles.store]\nload = false\n'
        )
        subject = read_subject(tmp_path / "subject.toml")
        tables = {
            "name": "x",
            "shows": "x",
            "cluster": {"nodes": 3, "deadline_s": DEADLINE_S},
            "network": network or {},
            "load": {"duration_s": 1.5},
            "workloads": [{"type": type, "rate": 30, "reads": 0.5}],
            "faults": list(faults),
            "checks": [{"name": "counter", "options": {"stale_reads": True}}] if type == "gcounter" else [],
        }
        plan = plan_for(campaign_from(tables, source="test"), 1, RunTarget("sim", subject), source="test")
        return execute(change(plan), subject=subject, repeat=False)

    return run


def waited_s(outcome):
    """The time from the heal to the final reads."""
    begun = {phase.phase: phase.t for _, phase in Evidence(outcome.history).phases}
    return (begun["final"] - begun["heal"]) / 1e9


@pytest.mark.parametrize("fault", [KILL, POWER_LOSS])
@pytest.mark.parametrize(
    ("type", "anomaly"),
    [("gset", "durability/lost-write"), *nightly(("gcounter", "counter/out-of-bounds"))],
)
def test_a_restart_may_lose_data_only_without_the_claim_of_durability(run, fault, type, anomaly):
    assert anomaly in failing_anomalies(run(fault, type=type).verdict)
    assert run(fault, type=type, durable=False).verdict.validity == "valid"


def test_a_write_after_the_last_restart_is_not_excused(run):
    assert "durability/lost-write" in failing_anomalies(run(KILL, durable=False, options="drops = 3").verdict)


def test_a_register_in_memory_is_judged_until_the_first_restart(run):
    late_kill = {**KILL, "start_s": 1.4}
    assert failing_anomalies(run(late_kill, type="register").verdict) == ["linearizable/not-linearizable"]
    assert failing_anomalies(run(late_kill, type="register", durable=False).verdict) == []
    assert failing_anomalies(run(late_kill, type="register", durable=False, options="drops = 2").verdict) != []


def test_a_service_in_memory_meets_silent_connections(run):
    assert run(KILL, durable=False, options="listens = true").verdict.validity == "valid"
    assert "durability/stuck" in failing_anomalies(run(POWER_LOSS, durable=False, options="listens = true").verdict)


def test_a_power_loss_that_lost_a_write_took_effect(run):
    assert list(hits_on_subject(run(POWER_LOSS).verdict).values()) == [1]


@pytest.mark.parametrize("type", ["gset", "gcounter"])
def test_the_final_reads_wait_for_an_outbox_and_no_longer(run, type):
    outcome = run(type=type, options="batch_s = 2.5")
    assert outcome.verdict.validity == "valid"
    assert 0.9 < waited_s(outcome) < 1.3


def test_a_service_with_all_writes_is_not_waited_for(run):
    assert waited_s(run()) < 0.1


@pytest.mark.parametrize(("options", "anomaly"), [("batch_s = 6", "late"), ("batch_s = 0.4\ndrops = 5", "lost-write")])
def test_a_write_that_misses_the_deadline_is_late_or_lost(run, options, anomaly):
    outcome = run(options=options)
    assert f"durability/{anomaly}" in failing_anomalies(outcome.verdict)
    assert DEADLINE_S <= waited_s(outcome) < DEADLINE_S + 0.5


def deadline_notes(outcome):
    return [note for note in outcome.verdict.notes if "deadline_s" in note]


@pytest.mark.parametrize(("type", "anomaly"), [("gset", "lost-write"), ("gcounter", "out-of-bounds")])
def test_a_wait_that_reached_the_deadline_is_told_with_its_length(run, type, anomaly):
    def as_stored(plan):
        return replace(plan, recovery=replace(plan.recovery, long_wait=msgspec.UNSET))

    outcome = run(type=type, options="batch_s = 6", change=as_stored)
    (note,) = deadline_notes(outcome)
    assert anomaly in note and f"found {waited_s(outcome):.1f} s after the heal" in note


def test_the_deadline_is_not_named_if_the_wait_ended_early(run):
    outcome = run(KILL, type="register")
    assert outcome.verdict.validity == "invalid" and not deadline_notes(outcome)


SLOW_WORKER = "batch_s = 0.6\nper_batch = 1"


def test_the_deadline_begins_again_while_a_backlog_is_worked_off(run):
    outcome = run(options=SLOW_WORKER)
    assert outcome.verdict.validity == "valid"
    assert waited_s(outcome) > DEADLINE_S
    assert any("still arriving" in note for result in outcome.verdict.results for note in result.notes)


def test_a_worker_on_a_slow_network_may_show_nothing_for_longer(run):
    assert run(options="batch_s = 6", network={"latency_ms": 50}).verdict.validity == "valid"


def test_a_backlog_hides_no_lost_write(run):
    assert "durability/lost-write" in failing_anomalies(run(options=f"{SLOW_WORKER}\ndrops = 5").verdict)


def test_the_wait_for_a_backlog_has_a_limit(run, monkeypatch):
    monkeypatch.setattr("harness.run.after_heal.observer.BACKLOGS_MAX", 0)
    monkeypatch.setattr("harness.run.forked._has_code_of_user", lambda plan: True)  # keeps the runner in this process
    assert "durability/late" in failing_anomalies(run(options=SLOW_WORKER).verdict)
