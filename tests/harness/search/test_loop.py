"""The search loop runs each seed once, and stops where `Until` says."""

import json
from pathlib import Path

import pytest

from harness.cli.parser import main
from harness.fit.fit import SIMULATOR
from harness.search.search import search
from harness.search.seeds.seed import SeedResult
from harness.search.work import CampaignProgress, Until, Work
from tests.harness.search.test_timed_sweep import TINY

VERDICTS = {("first", 1): "unknown", ("first", 3): "invalid"}


def stand_in(campaign, seed, *_, **__):
    validity = VERDICTS.get((campaign.name, seed), "valid")
    return SeedResult(seed, validity, validity == "valid", [], 1.0, 0.001, [])


@pytest.fixture
def paths(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("harness.search.seeds.seed.run_seed", stand_in)
    for name in ("first", "second"):
        Path(f"{name}.toml").write_text(TINY.replace("tiny", name))
    return [Path("first.toml"), Path("second.toml")]


@pytest.mark.parametrize("inline", [True, False])
@pytest.mark.parametrize(("ends", "seeds"), [("nothing", [50, 50]), ("campaign", [4, 50]), ("search", [4, 0])])
def test_the_first_failure_that_is_not_unknown_ends_what_until_names(paths, inline, ends, seeds):
    work = Work([CampaignProgress.of(path, SIMULATOR, range(50)) for path in paths], inline=inline)
    assert [progress.result.seeds for progress in search(work, Until(failure_ends=ends))] == seeds
    assert work.totals.failed == {"unknown": 1, "invalid": 1} and work.totals.exit_code == 1


def test_several_workers_run_each_seed_once_and_the_lines_keep_their_order(paths, capsys):
    assert main(["sweep", *map(str, paths), "--seeds", "0-299", "--jobs", "3", "--json"]) == 1
    first, second = map(json.loads, capsys.readouterr().out.splitlines())
    assert (first["campaign"], first["seeds"], second["seeds"]) == ("first", 300, 300)
    assert [run["seed"] for run in first["unexpected"]] == [1, 3]
