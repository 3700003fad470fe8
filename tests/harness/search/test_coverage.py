"""The summary of a search agrees with the verdicts of its runs."""

from types import SimpleNamespace

import msgspec
import pytest

from harness.api.pytest_plugin import summary_lines
from harness.fit.fit import SIMULATOR, RunTarget
from harness.fit.runnable.obstacles import fault_support
from harness.outcome.outcome import Judged
from harness.plan.campaign import parse_campaign
from harness.search.failures.triage import ShrinkResult
from harness.search.seeds.seed import SeedResult
from harness.search.summary.coverage import NO_PEER_MESSAGES, Coverage
from harness.search.work import CampaignProgress
from harness.subjects.subject import REFERENCE
from tests.harness.search.test_timed_sweep import TINY
from tests.harness.search.test_triage import triage_in


def run_with(validity="valid", **fields):
    return SeedResult(0, validity, validity == "valid", [], 1.0, 1.0, [], **fields)


def coverage_of(*runs):
    """Each run is counted alone and then merged, as under pytest."""
    total = Coverage()
    for run in runs:
        coverage = Coverage()
        coverage.add("tiny", SIMULATOR, run)
        total.merge(coverage)
    return total


@pytest.mark.parametrize(("counts", "is_said"), [([0, 0], True), ([0, 3], False), ([None], False), ([], False)])
def test_the_summary_says_if_the_nodes_sent_each_other_nothing(counts, is_said):
    coverage = coverage_of(*(run_with(peer_messages=count) for count in counts))
    assert (NO_PEER_MESSAGES in coverage.lines(verbose=False)) == is_said


def test_a_fault_that_hit_only_in_unknown_runs_is_not_said_to_have_had_no_effect():
    coverage = coverage_of(run_with("unknown", kinds=["partition", "pause"]), run_with(kinds=["pause"]))
    lines = coverage.lines(verbose=False)
    assert lines[1] == "faults that took effect: pause (without the unknown runs)"
    assert [line for line in lines if "partition" in line] == [
        "faults not tested: partition: they took effect only in runs that are unknown"
    ]


@pytest.mark.parametrize(("validity", "end"), [("unknown", "failures: 0; unknown runs: 1"), ("invalid", "failures: 1")])
def test_an_unknown_run_is_no_distinct_failure(validity, end, tmp_path):
    progress = CampaignProgress(parse_campaign(TINY.encode(), source="tiny"), SIMULATOR, iter(()))
    triage = triage_in(tmp_path)
    triage.totals.ledger.add(Judged("tiny", run_with(validity)))
    triage.add_run(progress, run_with(validity))
    triage.next_shrink(has_new_runs=True).then(ShrinkResult("a fingerprint", str(tmp_path), 1.0))
    assert triage.totals.state().endswith(end)


def test_the_summary_of_pytest_names_impossible_faults_only_if_it_is_verbose():
    coverage = Coverage({"mine"}, impossible={"toxic": "no ports", "upgrade": "no version"})
    toxic = "toxic on a named server port"  # "toxic" alone would deny the faults that Toxiproxy puts on links
    reports = [SimpleNamespace(knhk_coverage=msgspec.json.encode(coverage), user_properties=[])]
    assert summary_lines(reports, verbose=False)[2:] == []
    assert f"faults not possible here: {toxic}: no ports" in summary_lines(reports, verbose=True)


def test_kinds_of_faults_with_one_reason_share_a_line():
    coverage = Coverage()
    coverage.allow("docker", fault_support(RunTarget("docker", REFERENCE)))
    (of_backend,) = (line for line in coverage.lines() if "the docker backend has no" in line)
    (of_subject,) = (line for line in coverage.lines() if "need a program with an adapter" in line)
    assert "ambush" in of_backend and "scenes" in of_backend
    assert "new address" in of_subject and "reset" in of_subject
