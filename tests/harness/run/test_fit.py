"""Bundled campaigns fit themselves to a subject, and a user's campaigns stay as written."""

import json
import pickle
from pathlib import Path

import pytest
from msgspec.structs import replace

from harness.fit.fit import SIMULATOR, RunTarget, fault_kinds, plan_for
from harness.fit.replay.changed_keys import with_recorded_keys
from harness.fit.runnable.abilities import skipped_faults
from harness.fit.runnable.obstacles import (
    campaign_obstacles,
    fault_support,
    plan_obstacles,
    runnable_campaigns,
    situations_for,
)
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.compiler import compile_campaign
from harness.plan.plan import encode_plan
from harness.plan.stored_plan import read_plan
from harness.plan.workloads import WORKLOADS
from harness.run.execution import execute
from harness.subjects.subject import REFERENCE, Subject
from knhk_dev.mutants import planted
from tests.further_cases import nightly


def only(type, node="Node", backend="sim", **fields):
    subject = Subject(name="mine", python=f"any_type_mesh:{node}", types=(type,), file=Path(__file__), **fields)
    return RunTarget(backend, subject)


def fitted(name, where, seed=0):
    return plan_for(pickle.loads(pickle.dumps(read_campaign(bundled()[name]))), seed, where, source=name)


def validity(name, where):
    return execute(fitted(name, where), subject=where.subject).verdict.validity


def options(plan, name):
    return next(check.options for check in plan.checks if check.name == name)


@pytest.mark.parametrize("type", ["gcounter", *nightly("gset")])
def test_one_type_is_enough_for_every_campaign_whose_point_needs_no_more(type):
    campaigns, skipped = runnable_campaigns(bundled().values(), only(type))
    assert len(campaigns) >= 29 and "anything" in {campaign.name for campaign, _ in campaigns}
    assert dict(skipped)["registers"] == "mine has no lwwregister"
    assert all(reason.startswith("mine ") for _, reason in skipped)


@pytest.mark.parametrize(
    "type",
    [type if type in ("gset", "lwwregister") else pytest.param(type, marks=pytest.mark.nightly) for type in WORKLOADS],
)
def test_an_early_acknowledgement_is_found_with_one_type(type):
    assert validity("power-cuts", only(type)) == "valid"
    assert validity("power-cuts", only(type, "Hasty")) == "invalid"


@pytest.mark.parametrize("type", ["gset", *nightly("gcounter", "ewflag")])
def test_a_peer_that_was_given_up_is_found_with_one_type(type):
    assert validity("long-absence", only(type)) == "valid"
    assert validity("long-absence", only(type, "GivesUp")) == "invalid"


@pytest.mark.parametrize(
    "where",
    [
        only("orset", backend="local", transports=("tcp",), offers=("peers",)),
        *nightly(only("gcounter"), RunTarget("local")),
    ],
)
def test_every_seed_of_anything_can_run(where, monkeypatch):
    monkeypatch.setattr("harness.backends.local.hosts.missing_here", lambda plan: [])
    kinds = set()
    for seed in range(30):
        plan = fitted("anything", where, seed)
        assert (
            plan_obstacles(plan, where.backend, where.subject)
            == skipped_faults(plan, where.backend, where.subject)
            == []
        )
        kinds.update(*fault_kinds(plan).values())
    assert (
        {"partition", "kill", "pause"} <= kinds <= {kind for kind, why in fault_support(where).items() if why is None}
    )


@pytest.mark.parametrize("name", ["kills", *nightly("all-types")])
def test_a_correct_class_with_types_of_last_writes_is_valid(name):
    types = ("ewflag", "mvregister", "ormap", "rwset", "twopset")
    assert validity(name, RunTarget("sim", replace(only("gset").subject, types=types))) == "valid"


def test_a_sweep_must_reach_only_possible_situations():
    campaign = read_campaign(bundled()["anything"])
    assert situations_for(campaign, SIMULATOR) == campaign.requires.situations
    assert situations_for(campaign, only("gset")) == ("crash-between-writes", "killed-after-wipe", "one-victim")
    assert "killed-after-wipe" not in situations_for(campaign, only("register"))  # it need not survive a lost disk


def test_a_bundled_campaign_demands_no_situation_of_a_subject_for_which_it_drops_faults():
    subject = Subject(name="mine", maelstrom=("./node",), types=("echo",), file=Path(__file__))
    for name in ("anything", "early-power-cut"):
        assert situations_for(read_campaign(bundled()[name]), RunTarget("sim", subject)) == ()


def test_a_stored_plan_says_what_was_changed(tmp_path):
    plan = fitted("halves", only("orset", deadline_s=30))
    assert plan.fitted[0] == "orset instead of gset, which mine does not have"
    assert plan.cluster.deadline_ns == 30e9 and any(op.action == "remove" for op in plan.operations)
    (tmp_path / "plan.json").write_bytes(encode_plan(plan))
    assert read_plan(tmp_path / "plan.json") == plan


def test_budgets_of_the_reference_mesh_judge_only_it_and_its_planted_bugs(tmp_path):
    assert options(fitted("baseline", only("gset")), "footprint") == {}
    assert options(fitted("baseline", only("gset")), "availability") == {"ok_min": 1.0}
    assert options(fitted("kills", only("gset")), "availability") == {"ok_min": 0.3, "calm_ok_min": 0.6}
    written = compile_campaign(read_campaign(bundled()["baseline"]), 0, source="baseline")
    assert replace(fitted("baseline", SIMULATOR), start_date=written.start_date) == written
    assert fitted("baseline", RunTarget("local", planted("leak", tmp_path, "local"))) == written
    assert json.loads(encode_plan(written)).keys() == set(written.__struct_fields__) - {
        "absent_actions",
        "start_date",
        "waits",
        "warm_up_ns",
        "awaits_backlog",
        "fault_writes",
        "listed",
        "settings",
        "enough_ns",
        "corrections",
        "quick_disks_after_load",
        "subject_deadline_ns",
        "subject_keys",
        "quiet",
        "punctual",
        "log_groups",
        "spares_disks",
        "quick_set_up",
        "scheduling",
        "kill_loses",
        "may_fill_machine",
        "may_stop_under_skew",
        "decisions_every_ns",
        "keeps_size",
        "takes",
        "fitted",
        "tolerates",
        "unsuited",
        "invariants",
        "damage",
        "adapter",
        "python_path",
        "roles",
        "commands",
    }


def test_a_copy_stays_as_written_unless_it_asks_to_fit(tmp_path):
    copy, where = tmp_path / "baseline.toml", only("gset")
    copy.write_text(bundled()["baseline"].read_text())
    as_written = with_recorded_keys(replace(fitted("baseline", SIMULATOR), subject_deadline_ns=0), where.subject)
    assert plan_for(read_campaign(copy), 0, where, source="copy") == as_written
    assert campaign_obstacles(read_campaign(copy), where, source="copy") == ["mine has no orset or pncounter"]
    copy.write_text(copy.read_text() + "[fit]\nenabled = true\n")
    assert plan_for(read_campaign(copy), 0, where, source="copy") == fitted("baseline", where)


def test_a_reason_names_the_side_that_lacks_something():
    reasons = fault_support(RunTarget("local", replace(REFERENCE, name="mine", offers=("peers",)), "tcp"))
    assert reasons["partition"] is None
    assert reasons["skew"] == "mine does not offer clock, which skew faults need"
    assert reasons["loss"] == "the local backend has no loss faults over tcp"
    assert reasons["torn write"] == "the local backend has no torn write faults"


def test_real_nodes_get_time_to_restart_between_power_losses(monkeypatch):
    monkeypatch.setattr("harness.backends.local.disks.why_no_power_loss", lambda: None)
    real, simulated = fitted("power-cuts", RunTarget("local")), fitted("power-cuts", SIMULATOR)
    assert (len(real.faults), real.checks) == (len(simulated.faults), simulated.checks)
    assert real.load_ns - simulated.load_ns == pytest.approx(14 * 2e9)


def test_only_faults_with_drawn_targets_may_hit_nothing():
    assert options(fitted("disk-errors", only("register")), "exposure")["drawn"] == ["disk-0", "disk-1", "disk-3"]
    assert "drawn" not in options(fitted("disk-errors", only("gset")), "exposure")
    assert "drawn" not in options(fitted("halves", SIMULATOR), "exposure")


@pytest.mark.parametrize("name", ["snapshots", "small-frames", "twins", "beyond-f", "discovery", "swarm-consensus"])
@pytest.mark.parametrize("where", [SIMULATOR, only("register"), only("gset", backend="local")])
def test_an_outline_needs_what_the_whole_plan_needs(name, where):
    whole = plan_obstacles(fitted(name, where), where.backend, where.subject)
    assert campaign_obstacles(read_campaign(bundled()[name]), where, source=name) == whole
