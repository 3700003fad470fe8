"""Each reason alone keeps a search from passing: in its exit code, its first line, its claims and its JUnit file."""

from xml.etree import ElementTree

import pytest
from msgspec.structs import replace

from harness.outcome.actions import ActionCount
from harness.outcome.conclusion import conclude
from harness.outcome.junit import write_junit
from harness.outcome.ledger import AcceptedBug, CampaignTally, Check, ClaimEvidence, ExpectedClaim, Ledger
from harness.outcome.words import claim_lines, result_line

PASSED = CampaignTally(passed=1, with_faults=1, with_effect=1)


def search(*, other=PASSED, **fields):
    """A search with a campaign that has passed.  `short` has the fields of another one."""
    short = CampaignTally(**fields.pop("short", {}))
    return Ledger(campaigns={"other": other, "short": short}, **fields)


def left_out(rule, seeds=1, **fields):
    return {"left_out": {rule: seeds}, "details": {rule: "why"}, **fields}


def junit_of(ledger, directory):
    """Return the suite, and the tag of each test case that has not passed."""
    write_junit(directory / "junit.xml", ledger, subject="store", seconds=1)
    document = ElementTree.parse(directory / "junit.xml").getroot()
    suite = document.find("testsuite")
    assert (document.tag, suite.get("tests")) == ("testsuites", str(len(suite)))
    return suite, {case.get("name"): mark.tag for case in suite.findall("testcase") for mark in case}


NO_EFFECT = {"passed": 1, "with_faults": 1}
NO_FAULTS = CampaignTally(passed=1)
SEARCHES = {
    "a failed run": (search(short={"failed": 1, "unknown": 1}), 1, "short"),
    "a failed check": (search(checks=[Check("canary", "passed", ""), Check("canary", "failed", "")]), 1, "canary"),
    "a situation is missed": (search(short={"passed": 100, "situations": {"a": 0}}), 1, "short"),
    "an unknown run": (search(short={"unknown": 1}), 2, "short"),
    "an unknown check": (search(checks=[Check("canary", "unknown", "")]), 2, "canary"),
    "a lost seed": (search(lost=["it hangs"]), 2, "the search"),
    "stopped": (search(stopped="virtual time refused"), 2, "the search"),
    "interrupted": (search(interrupted=True), 130, "the search"),
    "not stored": (search(unstored="the disk is full"), 64, "the search"),
    "a campaign could not run": (search(errors={"short": []}, short={"named": True}), 64, "short"),
    "no run": (search(other=CampaignTally()), 2, "the search"),
    "no effect": (search(other=NO_FAULTS, short=NO_EFFECT), 2, "the search"),
    "no fault for the claims": (search(other=NO_FAULTS, must_test_claims=True), 2, "the search"),
    "no effect beside a named one": (search(other=replace(NO_FAULTS, named=True), short=NO_EFFECT), 2, "the search"),
    "named, no effect": (search(short=NO_EFFECT | {"named": True}), 2, "short"),
    "named, no effect, an accepted bug": (search(short=NO_EFFECT | {"named": True, "accepted": 1}), 2, "short"),
    "named, no run": (search(short={"named": True}), 2, "short"),
    "named, the time is over": (search(short=left_out("time-over", named=True)), 2, "short"),
    "named, no seed can run": (search(short=left_out("cannot-run", named=True)), 2, "short"),
    "named, left out": (search(short=left_out("service-may-stop", named=True, obstacle="no links")), 2, "short"),
    "named, mostly idle": (search(short=left_out("too-few-answers", 2, named=True, passed=1)), 2, "short"),
    "four are idle": (search(short=left_out("too-few-answers", 4)), 2, "short"),
    "three do not start": (search(short=left_out("not-started", 3)), 2, "short"),
    "left out in place of a repeat": (search(short=left_out("worker-died", passed=9)), 2, "short"),
}


@pytest.mark.parametrize("name", SEARCHES)
def test_one_reason_keeps_a_search_from_passing(name, tmp_path):
    ledger, exit_code, case = SEARCHES[name]
    conclusion = conclude(ledger)
    has_failed = exit_code == 1
    assert (conclusion.result, conclusion.exit_code) == ("failed" if has_failed else "unknown", exit_code)
    assert [reason.result for reason in conclusion.reasons] == [conclusion.result]
    word = {1: "failed", 130: "interrupted"}.get(exit_code, "unknown")
    assert word in result_line(ledger, conclusion)
    suite, marks = junit_of(ledger, tmp_path)
    assert marks[case] == ("failure" if has_failed else "error")
    assert (suite.get("failures"), suite.get("errors")) == (("1", "0") if has_failed else ("0", "1"))


@pytest.mark.parametrize(
    ("ledger", "skipped"),
    [
        (search(short=NO_EFFECT, checks=[Check("canary", "passed", "")]), []),
        (search(other=NO_FAULTS, short={"passed": 1, "named": True}), []),
        (search(short={"passed": 99, "situations": {"a": 0}}), []),
        (search(short={"passed": 100, "situations": {"a": 1}}), []),
        (search(short=left_out("too-few-answers", 9, passed=9, named=True)), []),
        (search(short=left_out("not-started", 2)), ["short"]),
        (search(short=left_out("service-may-stop", 99)), ["short"]),
        (search(short=left_out("cannot-run", named=True, obstacle="no links")), ["short"]),
        (search(accepted={"bug.json": AcceptedBug(bug="", reason="")}), ["short", "bug.json"]),
    ],
)
def test_a_search_without_a_reason_passes_and_junit_skips_what_has_not_run(ledger, skipped, tmp_path):
    conclusion = conclude(ledger)
    assert (conclusion.result, conclusion.exit_code) == ("passed", 0)
    assert result_line(ledger, conclusion).startswith("result: no failure")
    assert junit_of(ledger, tmp_path)[1] == dict.fromkeys(skipped, "skipped")


REFUSED = {"register": {"cas": ActionCount(1, 0)}}
BROKEN = {"held": 1, "broken": 1, "first_broken": "short seed 1"}
NATIVE = {"beyond_backend": {"sim": "native files"}}


def held_on(*backends):
    return {"held": len(backends), "backends": {"held": list(backends)}}


ROWS = {
    "held": ({}, {"held": 1}, {}, "held", None),
    "broken": ({}, BROKEN, {}, "broken", "failure"),
    "broken beside an accepted bug": ({}, BROKEN | {"accepted": {"bug.json": 1}}, {}, "broken", "failure"),
    "broken, with advice": ({"how_to_give_up": "give it up"}, BROKEN, {}, "broken", "failure"),
    "broken, but only implied": ({"optional": True}, BROKEN, {}, "broken", "skipped"),
    "accepted": ({}, {"held": 1, "accepted": {"bug.json": 1}}, {}, "broken", "skipped"),
    "given up": ({"given_up": True}, {"held": 1}, {}, "not claimed", "skipped"),
    "laws that hold": ({}, {"words": "9 examples", "held": 1}, {}, "held", None),
    "laws that fail": ({}, BROKEN | {"words": "9 examples"}, {}, "broken", "failure"),
    "laws without examples": ({}, {"words": "no example"}, {}, "not tested", "error"),
    "an action never succeeded": ({"types": ("register",)}, {"held": 1}, {}, "not tested", "error"),
    "a node was never away": ({}, {"held": 2, "held_in_part": 2, "nodes_away": {3: [1, 2]}}, {}, "not tested", "error"),
    "each node was away": ({}, {"held": 4, "held_in_part": 4, "nodes_away": {5: [0], 3: [0, 1, 2]}}, {}, "held", None),
    "the leader was away": ({}, {"held": 2, "held_in_part": 1, "nodes_away": {3: [1]}}, {}, "held", None),
    "its run is still to come": ({}, {}, {}, "not tested", "error"),
    "its run was lost": ({}, {}, {"lost": 1}, "not tested", "error"),
    "its run lacks the evidence": ({}, {}, {"passed": 1}, "not tested", "error"),
    "its run was left out": ({}, {}, left_out("service-may-stop"), "not tested", "error"),
    "its run has an accepted bug": ({}, {}, {"accepted": 1}, "not tested", "error"),
    "it has no run": ({"runs": []}, {}, {}, "not tested", "error"),
    "one of its runs is possible": ({"runs": ["short", "other"]}, {}, {"obstacle": "no links"}, "not tested", "error"),
    "the file forbids its fault": ({"obstacle": "no role", "is_owed": True}, {}, {}, "not tested", "error"),
    "none of its runs is possible": ({}, {}, {"obstacle": "no links"}, "not tested", "error"),
    "its fault has nothing to hit": ({"obstacle": "no role"}, {}, {}, "not tested", "skipped"),
    "its fault has hit nothing": ({}, {"impossible": "no lookups"}, {}, "not tested", "skipped"),
    "it needs another backend": ({}, NATIVE, {}, "not tested", "error"),
    "only that backend has tested it": ({}, NATIVE | held_on("sim"), {}, "not tested", "error"),
    "another backend has tested it": ({}, NATIVE | held_on("local", "sim"), {}, "held", None),
    "only implied": ({"optional": True}, {}, {}, "not tested", "skipped"),
    "a default": ({"later_runs": ("short",)}, {}, {}, "not tested", "skipped"),
    "a default, left out": ({"later_runs": ("short",)}, {}, left_out("service-may-stop"), "not tested", "skipped"),
    "a default, impossible": ({"later_runs": ("short",), "obstacle": "no disks"}, {}, {}, "not tested", "skipped"),
}


@pytest.mark.parametrize("name", ROWS)
def test_the_row_of_a_claim_follows_from_its_evidence(name, tmp_path):
    expected, evidence, short, state, mark = ROWS[name]
    ledger = search(short=short, must_test_claims=True, actions=REFUSED)
    ledger.claims["kills"] = ExpectedClaim(**{"says": "", "runs": ["short"], **expected})
    ledger.evidence["kills"] = ClaimEvidence(**evidence)
    conclusion = conclude(ledger)
    assert [row.state for row in conclusion.claims] == [state]
    assert claim_lines(conclusion.claims)[1].startswith(f"  {state}  kills")
    assert junit_of(ledger, tmp_path)[1].get("kills") == mark
    result = {"failure": "failed", "error": "unknown"}.get(mark, "passed")
    assert conclusion.result == result
    assert ("unknown" in result_line(ledger, conclusion)) == (mark == "error")


def test_a_failure_outweighs_what_is_unknown(tmp_path):
    ledger = search(short=left_out("too-few-answers", 9, failed=1), lost=["it hangs"], errors={"other": []})
    assert conclude(ledger).exit_code == 1
    assert junit_of(ledger, tmp_path)[1] == {"short": "failure", "other": "error", "the search": "error"}


@pytest.mark.parametrize("fields", [{"errors": {"short": []}}, {"unstored": "the disk is full"}])
def test_bad_input_does_not_explain_a_lost_seed(fields):
    assert conclude(search(lost=["it hangs"], **fields)).exit_code == 2


def test_a_missed_situation_has_the_topic_by_which_a_sweep_finds_it():
    ledger, *_ = SEARCHES["a situation is missed"]
    assert [reason.topic for reason in conclude(ledger).reasons] == ["situation"]
