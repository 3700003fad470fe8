"""Whole runs of an unmodified server in the simulator."""

import json
from pathlib import Path

import pytest
from msgspec.structs import replace

import knhk
from harness.backends.registry import BACKENDS, obstacle_unless_named
from harness.backends.simulator.lockstep.kernel.isolation import why_not_isolated
from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import parse_campaign
from harness.plan.work import WorkBudget
from harness.run.execution import execute
from harness.run.extra_runs import failed_start
from harness.run.records.store import read_messages
from harness.subjects.subject import default_backend, read_subject
from harness.support.errors import BadInput
from tests.harness.lockstep.odd_subject import lives_of, needs_virtual_time

pytestmark = [needs_virtual_time, pytest.mark.skipif(bool(why_not_isolated()), reason=f"{why_not_isolated()}")]
ADAPTER = Path(__file__).with_name("tiny_adapter.py")
CAMPAIGN = """
name = "tiny"
shows = "A few adds."
cluster = { nodes = 2, deadline_s = 1 }
load = { duration_s = 1.5 }
workloads = [{ type = "gset", objects = 1, clients = 2, rate = 20 }]
"""
POWER_LOSS = '{ fault = "kill", nodes = [0, 1], disk = "lose-unsynced", start_s = 1, duration_s = 0.1 }'


class PowerLoss(knhk.Fault):
    async def start(self, nemesis):
        await nemesis.inject("kill", nodes=[0, 1], disk="lose-unsynced")


def tiny_subject(directory, way, **keys):
    keys |= {"name": "tiny", "types": ["gset"], "adapter": str(ADAPTER), "options.way": way}
    file = directory / "tiny.toml"
    file.write_text("".join(f"{key} = {json.dumps(value)}\n" for key, value in keys.items()))
    return file


def run_tiny(directory, way, *faults, seed=1, **keys):
    campaign = directory / "campaign.toml"
    campaign.write_text(f"{CAMPAIGN}faults = [{', '.join(faults)}]")
    subject = tiny_subject(directory, way, **keys)
    return knhk.run(campaign, seed=seed, backend="sim", subject=subject, store=directory / "store")


def tiny_plan(subject, *faults):
    campaign = parse_campaign(f"{CAMPAIGN}faults = [{', '.join(faults)}]".encode(), source="tiny")
    return plan_for(campaign, 1, RunTarget("sim", subject), source="tiny")


def run_once(directory, way, *faults, **keys):
    """The run is not stored, and no second run confirms a failure."""
    subject = read_subject(tiny_subject(directory, way, **keys))
    return execute(tiny_plan(subject, *faults), subject=subject, repeat=False)


def anomalies_of(run):
    return {anomaly.name for result in run.verdict.results for anomaly in result.anomalies}


@pytest.mark.smoke
def test_a_correct_server_is_valid_under_required_faults(tmp_path):
    run = run_tiny(
        tmp_path,
        "correct",
        '{ fault = "partition", shape = "halves", start_s = 0.1, duration_s = 0.3, required = true }',
        '{ fault = "pause", nodes = [0], start_s = 0.3, duration_s = 0.3, required = true }',
        '{ fault = "kill", nodes = [1], start_s = 0.6, duration_s = 0.1, required = true }',
        POWER_LOSS,
        user="nobody",
    )
    assert run.verdict.validity == "valid"
    lives = lives_of(run, 1)
    assert [(life["name"], life["user"]) for life in lives] == [("n1", 65534)] * 3


def test_a_power_loss_takes_what_was_not_synced_and_the_run_repeats(tmp_path):
    run = run_tiny(tmp_path, "unsynced", POWER_LOSS)
    assert "lost-write" in anomalies_of(run)
    again = knhk.replay(run.path, store=tmp_path / "store")
    assert again.trace_hash == run.trace_hash
    assert lives_of(again, 0) == lives_of(run, 0)  # these have /proc/self/stat
    assert any(message.label.startswith("UDP") for message in read_messages(run.path).messages)


@pytest.mark.parametrize(("way", "validity"), [("correct", "valid"), ("unsynced", "invalid")])
def test_a_users_own_fault_can_take_the_power(tmp_path, way, validity):
    own_fault = f'{{ fault = "{__name__}:PowerLoss", start_s = 1, duration_s = 0.1 }}'
    assert run_once(tmp_path, way, own_fault).verdict.validity == validity


def test_a_late_server_that_is_in_a_sync_waits_for_the_disk(tmp_path, monkeypatch):
    monkeypatch.setattr(failed_start, "SEEDS_OF_PROGRAMS", 1)
    with pytest.raises(BadInput, match=r"waiting for the disk \(fdatasync\)"):
        run_tiny(tmp_path, "only-syncs", start_s=1)


def test_a_server_that_ends_at_its_start_is_bad_input_with_its_last_words(tmp_path, monkeypatch):
    monkeypatch.setattr(failed_start, "SEEDS_OF_PROGRAMS", 1)
    with pytest.raises(BadInput, match="does not start: exit code 1: the port is on fire"):
        run_tiny(tmp_path, "ends")


@pytest.mark.nightly
def test_a_server_that_ends_at_its_start_for_some_seeds_has_crashed(tmp_path):
    assert any(anomalies_of(run_tiny(tmp_path, "sometimes-ends", seed=seed)) == {"node-crashed"} for seed in range(8))


@pytest.mark.parametrize(("offers", "validity"), [([], "valid"), (["clock"], "invalid")])
def test_a_server_may_stop_under_a_skew_unless_it_offers_clock(tmp_path, offers, validity):
    skew = '{ fault = "skew", nodes = [0], offset_ms = 5000, mode = "step", start_s = 0.2, duration_s = 0.2 }'
    assert run_once(tmp_path, "watches-clock", skew, offers=offers).verdict.validity == validity


def test_a_fault_that_is_missing_here_is_refused_with_the_reason(tmp_path):
    with pytest.raises((BadInput, knhk.Unsupported), match=r"gets no .*; use --backend local"):
        run_tiny(tmp_path, "correct", '{ fault = "restore", nodes = [0], start_s = 0, duration_s = 1 }')


def test_real_nodes_stay_the_default(tmp_path):
    subject = read_subject(tiny_subject(tmp_path, "correct"))
    assert default_backend(subject) == "local"
    assert BACKENDS["sim"].setup_obstacle(subject) is None
    assert obstacle_unless_named("sim", subject) == "tiny runs in virtual time only with --backend sim"


def test_a_large_log_is_no_storm(tmp_path):
    small_budget = WorkBudget(reserve=5000, per_second=5000, per_operation=0)
    subject = read_subject(tiny_subject(tmp_path, "logs"))
    run = execute(replace(tiny_plan(subject), work=small_budget), backend="sim", subject=subject)
    assert run.verdict.validity == "valid"
