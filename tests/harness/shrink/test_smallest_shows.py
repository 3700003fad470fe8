"""A smallest schedule shows its anomaly, or else is not stored."""

import shutil
from pathlib import Path

import pytest
from msgspec.structs import replace

from harness.cli.parser import main
from harness.explain.render import failing_anomalies
from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import campaign_from
from harness.run.execution import execute
from harness.run.records.store import RunDirectory, read_verdict
from harness.search.known_bugs import nearby
from harness.shrink import smallest
from harness.shrink.budget import Budget
from harness.shrink.real_shrink import RealShrinker
from harness.shrink.smallest import SMALLEST, find_smallest, found_lines
from harness.subjects.subject import read_subject
from tests.further_cases import nightly

REPEATED_ID = "unique_ids/duplicate-id"
ADAPTER = """
from itertools import count


async def start(node):
    return Ids()


class Ids:
    # The count begins again after a restart.
    def __init__(self):
        self.ids = count()

    def generate(self):
        return next(self.ids)
"""


@pytest.fixture
def where(tmp_path):
    (tmp_path / "adapter.py").write_text(ADAPTER)
    (tmp_path / "s.toml").write_text('name = "ids"\nadapter = "adapter.py"\ntypes = ["unique-ids"]')
    return RunTarget("sim", read_subject(tmp_path / "s.toml"))


def stored_run(where, path, *kills):
    """A kill without a duration lasts until the heal."""
    faults = [{"fault": "kill", "nodes": [0], "start_s": 0.25, **kill} for kill in kills]
    tables = {"cluster": {"nodes": 1, "deadline_s": 1}, "load": {"duration_s": 0.5}, "faults": faults}
    workloads = [{"type": "unique-ids", "rate": 20}]
    campaign = campaign_from({"name": "x", "shows": "x", "workloads": workloads, **tables}, source="x")
    plan = plan_for(campaign, 1, where, source="x")
    return execute(plan, subject=where.subject, directory=RunDirectory(path), repeat=False)


def checks_of(plan):
    return {check.name for check in plan.checks}


@pytest.mark.parametrize("is_stored", [True, *nightly(False)])
def test_the_requests_after_the_heal_stay_if_the_anomaly_needs_them(where, tmp_path, is_stored):
    run = stored_run(where, tmp_path / "run", {})
    found = find_smallest(run.plan, [REPEATED_ID], where=where, beside=run.path if is_stored else None)
    assert failing_anomalies(found.outcome.verdict) == [REPEATED_ID]
    assert (len(found.outcome.plan.operations), len(found.outcome.plan.faults)) == (1, 1)
    assert sum("generate" in line for line in found_lines(found)) == 2
    if is_stored:
        assert failing_anomalies(read_verdict(run.path / SMALLEST)) == [REPEATED_ID]


def test_they_stay_on_real_nodes_too_and_go_if_the_load_shows_the_anomaly(where, tmp_path):
    late, early = stored_run(where, tmp_path / "late", {}), stored_run(where, tmp_path / "early", {"duration_s": 0.01})
    shrinker = RealShrinker(late.plan, REPEATED_ID, where=where, budget_s=600, stored=late, jobs=1)
    for _ in shrinker.steps():
        if shrinker.shown is not None:
            break
    assert failing_anomalies(shrinker.shown.verdict) == [REPEATED_ID]
    assert checks_of(RealShrinker(early.plan, REPEATED_ID, where=where, budget_s=0, stored=early).plan) == {
        "unique_ids"
    }


def test_a_run_without_the_anomaly_is_not_stored(where, tmp_path):
    run = stored_run(where, tmp_path / "run")
    assert find_smallest(run.plan, [REPEATED_ID], where=where, beside=run.path) is None
    assert not (run.path / SMALLEST).exists()


def test_show_passes_over_a_valid_run_that_was_stored_as_the_smallest(where, tmp_path, capsys):
    failed, valid = stored_run(where, tmp_path / "failed", {}), stored_run(where, tmp_path / "valid")
    shutil.copytree(valid.path, failed.path / SMALLEST)
    main(["show", str(failed.path)])
    assert "x seed 1: invalid" in capsys.readouterr().out


@pytest.fixture
def shrunk(where, tmp_path, monkeypatch):
    """A failed run with a smallest schedule of two steps.  To save time, each search goes straight to it."""
    run = stored_run(where, tmp_path / "run", {})
    small = replace(run.plan, operations=run.plan.operations[:1])
    execute(small, subject=where.subject, directory=RunDirectory(run.path / SMALLEST), repeat=False)
    (run.path / SMALLEST / "mark").touch()

    def find_at_once(shrinker, _):
        shrinker.plan, shrinker.finished = small, True

    monkeypatch.setattr(smallest, "_run_with_progress", find_at_once)
    monkeypatch.setattr(smallest.Shrinker, "is_late", True)  # the last run is not made twice
    return run


def files_of(run):
    return {path: path.is_file() and path.read_bytes() for path in run.path.rglob("*")}


def test_after_a_repair_the_smallest_schedule_stays(shrunk, tmp_path, capsys):
    before = files_of(shrunk)
    repaired = ADAPTER.replace("next(self.ids)", "__import__('uuid').uuid4().hex")
    (tmp_path / "adapter.py").write_text(repaired)
    assert main(["shrink", str(shrunk.path)]) == 2
    output = capsys.readouterr().out
    assert "the failure no longer occurs" in output and "stays, with 2 steps" in output
    assert output.startswith("the run does not fail any more")
    assert files_of(shrunk) == before


@pytest.mark.parametrize(("repaired", "real"), [(False, False), (True, False), (True, True)])
def test_a_replay_says_whether_it_reproduced_the_failure(shrunk, tmp_path, monkeypatch, capsys, repaired, real):
    if repaired:
        (tmp_path / "adapter.py").write_text(ADAPTER.replace("next(self.ids)", "__import__('uuid').uuid4().hex"))
    for name, value in {"OTHER_SEEDS": 1, "WHOLE_RUNS": 1, "SHIFTS_NS": (), "STRETCHES": ()}.items():
        monkeypatch.setattr(nearby, name, value)  # a replay that passes goes on with nearby schedules
    monkeypatch.setattr("harness.cli.replay_command.has_virtual_time", lambda backend: not real)
    main(["replay", str(shrunk.path / "smallest"), "--store", str(tmp_path / "again")])
    output = capsys.readouterr().out
    assert ("was not reproduced" if repaired else "was reproduced") in output
    assert ("proves no fix" in output) == real


def test_a_search_without_time_returns_the_earlier_schedule(shrunk, where, monkeypatch):
    monkeypatch.setattr(smallest, "_run_with_progress", lambda *_: None)
    before = files_of(shrunk)
    found = find_smallest(shrunk.plan, [REPEATED_ID], where=where, beside=shrunk.path, budget_s=0)
    assert found.path == shrunk.path / SMALLEST and found.finished and found.passed_over == 2
    assert files_of(shrunk) == before


@pytest.mark.parametrize(("place", "error"), [("last run", RuntimeError), ("between the moves", KeyboardInterrupt)])
def test_a_search_that_breaks_off_leaves_the_earlier_schedule(shrunk, where, monkeypatch, error, place):
    before, rename = files_of(shrunk), Path.rename

    def fail(*_, **__):
        raise error

    def fail_for_draft(path, target):
        return fail() if path.parent.name.startswith(".shrinking") else rename(path, target)

    if place == "last run":
        monkeypatch.setattr(smallest, "execute", fail)
    else:
        monkeypatch.setattr(Path, "rename", fail_for_draft)
    with pytest.raises(error):
        find_smallest(shrunk.plan, [REPEATED_ID], where=where, beside=shrunk.path)
    assert files_of(shrunk) == before


@pytest.mark.parametrize("is_disk_full", [False, True])
def test_a_schedule_of_the_same_size_replaces_it_only_if_complete(shrunk, where, monkeypatch, is_disk_full):
    if is_disk_full:
        monkeypatch.setattr(RunDirectory, "write_plan", lambda self, _: self._note_unstored("plan.json", "no space"))
    found = find_smallest(shrunk.plan, [REPEATED_ID], where=where, beside=shrunk.path)
    assert (shrunk.path / SMALLEST / "mark").exists() == is_disk_full
    assert found.path == found.outcome.path == (None if is_disk_full else shrunk.path / SMALLEST)
    assert not list(shrunk.path.glob(".*"))


@pytest.mark.parametrize("has_hit", [False, True])
def test_a_search_on_real_nodes_that_does_no_better_leaves_it_too(shrunk, where, monkeypatch, has_hit):
    def end_early(shrinker, _):
        shrinker.shown = shrunk if has_hit else None

    before = files_of(shrunk)
    monkeypatch.setattr(smallest, "_run_with_progress", end_early)
    found = smallest._shrink_on_real_nodes(shrunk.plan, REPEATED_ID, where, shrunk.path, Budget(1))
    assert (found is not None) == has_hit and files_of(shrunk) == before
