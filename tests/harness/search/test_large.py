"""Sweeps add the large campaigns only if they have the seeds or the time for them."""

import pytest

from harness.cli import search_commands
from harness.fit.fit import SIMULATOR
from harness.fit.runnable.obstacles import campaign_obstacles
from harness.plan import bundled
from harness.plan.campaign import read_campaign
from harness.plan.reading import read_lines
from harness.run.records.store import COUNTED, Counted
from harness.search import timed_sweep
from tests.harness.search.test_timed_sweep import TINY


@pytest.fixture
def short(tmp_path, monkeypatch):
    """A short campaign.  The only large one is "huge"."""
    (tmp_path / "large").mkdir()
    (tmp_path / "large" / "huge.toml").write_text(TINY.replace("tiny", "huge"))
    monkeypatch.setattr(bundled, "LARGE", tmp_path / "large")
    (tmp_path / "tiny.toml").write_text(TINY)
    return tmp_path / "tiny.toml"


def large_seeds(store):
    return [run.seed for run in read_lines(store / COUNTED, Counted) if run.campaign == "huge"]


@pytest.mark.parametrize("name", bundled.large())
def test_a_large_campaign_can_run_in_the_simulator(name):
    campaign = read_campaign(bundled.large()[name])
    assert campaign.name == name and not campaign_obstacles(campaign, SIMULATOR, source=name)


@pytest.mark.parametrize(("seeds", "expected"), [(9, []), (20, [9, 19])])
def test_every_tenth_seed_is_also_run_large(short, tmp_path, monkeypatch, seeds, expected):
    monkeypatch.setattr(search_commands, "claims_to_test", lambda *_: {})
    options = {"where": SIMULATOR, "jobs": 1, "until_caught": False, "as_json": False, "with_large": True}
    assert search_commands.sweep([short], seeds=range(seeds), store=tmp_path, **options) == 2  # it has no fault
    assert large_seeds(tmp_path) == expected


@pytest.mark.parametrize(("needed_s", "runs"), [(0, True), (60, False)])
def test_a_timed_sweep_begins_a_large_run_only_with_time_left(short, tmp_path, monkeypatch, needed_s, runs):
    monkeypatch.setattr(timed_sweep, "LARGE_S", needed_s)
    options = timed_sweep.SweepOptions([(read_campaign(short), SIMULATOR)], jobs=2, with_large=True)
    assert timed_sweep.sweep_for(0.05, options, store=tmp_path).seeds
    assert bool(large_seeds(tmp_path)) == runs
