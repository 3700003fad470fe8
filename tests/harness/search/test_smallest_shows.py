"""A smallest schedule shows its anomaly, or else is not stored."""

import shutil

import pytest

from harness.cli.parser import main
from harness.explain.render import failing_anomalies
from harness.fit.fit import Where, plan_for
from harness.plan.campaign import campaign_from
from harness.run.execution import execute
from harness.run.store import RunDirectory, read_verdict
from harness.search.real_shrink import RealShrinker
from harness.search.smallest import SMALLEST, find_smallest, found_lines
from harness.subjects.subject import read_subject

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
    return Where("sim", read_subject(tmp_path / "s.toml"))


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


@pytest.mark.parametrize("is_stored", [True, False])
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
