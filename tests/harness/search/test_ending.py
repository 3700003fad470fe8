"""A sweep ends with its result, what it tested, at most two changes, and one line for all that it left out."""

from pathlib import Path

import pytest

from harness.fit.runnable.improvements import Improvement
from harness.outcome.ledger import CampaignTally, ExpectedClaim
from harness.outcome.outcome import Judged, LeftOut, Lost
from harness.search.summary.coverage import Coverage
from harness.search.summary.ending import ending_lines
from harness.search.summary.results import SweepTotals
from tests.harness.outcome.outcomes import ledger_with, run

CHANGES = [Improvement("offer this", ["a", "b"]), Improvement("offer that", ["c"])]
IDLE = LeftOut("halves", 0, "too-few-answers", "idle")
FAILED, UNKNOWN = (Judged("halves", run(validity)) for validity in ("invalid", "unknown"))
UNREACHED = {"campaigns": {"rare": CampaignTally(passed=100, situations={"one-victim": 0})}}
UNTESTED = {"claims": {"leaves": ExpectedClaim(says="", runs=["short"])}, "must_test_claims": True}


def totals_with(*outcomes, without_run=(), ledger=None, **fields):
    coverage = Coverage(
        {"mine"},
        {"sim": {"halves": 9}},
        kinds={"partition"},
        kinds_planned={"partition", "pause"},
        impossible={"twins": "no protocol", "skew": None},
        skipped={"forgers": "no protocol"},
        retries=["neighbours"],
    )
    judged = sum(isinstance(outcome, Judged) for outcome in outcomes)
    found = ledger_with(*outcomes, passed=9 - judged, **(ledger or {}))
    for name in without_run:
        found.expect(name)
    return SweepTotals(found, begun=1.0, ended=61.0, coverage=coverage, **fields)


def topics(lines):
    return [line.partition(":")[0] for line in lines if not line.startswith(" ")]


def test_the_result_leads_and_one_line_counts_the_rest():
    totals = totals_with(IDLE, IDLE, without_run=["kills", "pauses"], abandoned=["kills, seed 0"])
    lines = ending_lines(totals, CHANGES, store=Path("store"), verbose=False)
    assert topics(lines) == ["result", "tested", "faults that took effect", "to test more", "not tested"]
    more_time, change = (line for line in lines if line.startswith(" "))
    assert "--for 3m" in more_time and "offer this" in change
    assert not any(name in line for line in lines for name in ("forgers", "twins", "skew", "pause"))


def test_verbose_names_all_that_the_line_counts():
    totals = totals_with(without_run=["kills"], abandoned=["halves, seed 9"])
    text = "\n".join(ending_lines(totals, [], store=None, verbose=True))
    assert all(name in text for name in ("forgers", "twins", "skew", "pause", "kills", "halves, seed 9", "other runs"))


def test_a_sweep_that_ran_all_campaigns_gets_two_changes_and_no_more_time():
    lines = ending_lines(totals_with(), CHANGES, store=None, verbose=False)
    assert [line.split(":")[0].strip() for line in lines if line.startswith(" ")] == ["offer this", "offer that"]


@pytest.mark.parametrize(
    ("outcomes", "fields", "result", "named"),
    [
        ([FAILED, FAILED], {"unshrunk": ["halves seed 3"]}, "2 of 9 runs failed", "halves seed 3"),
        ([UNKNOWN], {}, "unknown", "1 of 9 runs"),
        ([Lost("halves", 4, "hangs", "halves, seed 4: a run seems to hang")], {}, "unknown", "halves, seed 4"),
        ([IDLE] * 10, {}, "unknown", "10 of its 19 seeds"),
        ([], {"ledger": UNREACHED}, "failed", "one-victim"),
        ([], {"ledger": UNTESTED}, "unknown", "not tested  leaves"),
        ([], {"ledger": {"stopped": "virtual time refused"}}, "unknown", "virtual time refused"),
        ([], {"ledger": {"interrupted": True}, "unfinished": ["its logs are here"]}, "interrupted", "its logs are"),
    ],
)
def test_what_decides_the_exit_code_is_never_folded(outcomes, fields, result, named):
    lines = ending_lines(totals_with(*outcomes, **fields), [], store=None, verbose=False)
    assert lines[0].startswith(f"result: {result}") and named in "\n".join(lines)


def test_a_green_sweep_says_if_its_opening_did_not_end():
    lines = ending_lines(totals_with(opening_left={"opening-latency": 5}), [], store=None, verbose=False)
    assert lines[0] == "result: no failure in 9 runs, but the opening did not end"


def test_the_proposed_time_includes_what_went_before_the_new_runs():
    lines = ending_lines(totals_with(without_run=["kills"], spent_before_s=60), [], store=None, verbose=False)
    assert any("such as --for 3m" in line for line in lines)
