"""`conclude` is green only with evidence, and no seed that is left out or lost can make it green."""

from typing import get_args
from xml.etree import ElementTree

import msgspec
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from harness.outcome.conclusion import conclude
from harness.outcome.junit import write_junit
from harness.outcome.ledger import Check, ExpectedClaim, Ledger
from harness.outcome.outcome import Judged, LeftOut, Lost, WhyLost
from harness.outcome.rules import RULES, RuleName
from tests.harness.outcome.outcomes import ledger_with, run

CAMPAIGNS = ("short", "swarm")
CLAIMS = ("durability", "leaves")
LEAVING_OUT = [name for name, rule in RULES.items() if rule.then.startswith("leave out")]

campaigns = st.sampled_from(CAMPAIGNS)
runs = st.builds(
    run,
    st.sampled_from(["valid"] * 8 + ["unknown", "invalid"]),
    faults=st.sampled_from([(1, 1), (1, 1), (0, 1), (0, 0)]),
    claims_tested=st.sampled_from([[*CLAIMS], [*CLAIMS], ["leaves"], []]),
)
judged = st.builds(Judged, campaigns, runs)
left_out = st.builds(LeftOut, campaigns, st.just(0), st.sampled_from(LEAVING_OUT), st.just("why"))
lost = st.builds(Lost, campaigns, st.just(0), st.sampled_from(get_args(WhyLost)), st.just("why"))
outcomes = st.lists(st.one_of(judged, judged, left_out), max_size=8) | st.lists(judged | left_out | lost, max_size=8)
campaign_setups = st.fixed_dictionaries({"named": st.booleans(), "obstacle": st.sampled_from(["", "", "no links"])})
claims = st.builds(
    ExpectedClaim,
    says=st.just(""),
    optional=st.booleans(),
    runs=st.lists(campaigns, unique=True),
    obstacle=st.sampled_from(["", "", "no disks"]),
)
setups = st.tuples(
    st.dictionaries(campaigns, campaign_setups, min_size=len(CAMPAIGNS)),
    st.dictionaries(st.sampled_from(CLAIMS), claims),
    st.booleans(),
)
NAMED = ({name: {"named": True, "obstacle": ""} for name in CAMPAIGNS}, {}, False)


def ledger_of(setup, found):
    expected_campaigns, expected_claims, must_test_claims = setup
    ledger = Ledger(claims=dict(expected_claims), must_test_claims=must_test_claims)
    for name, fields in expected_campaigns.items():
        ledger.expect(name, **fields)
    for outcome in found:
        ledger.add(outcome)
    return ledger


@given(setups, outcomes, left_out | lost)
@example(NAMED, [Judged("short", run())], LeftOut("swarm", 0, "cannot-run", "why"))
def test_one_more_seed_without_a_verdict_never_makes_a_result_better(setup, found, one_more):
    order = ["passed", "unknown", "failed"]
    before, after = (conclude(ledger_of(setup, some)).result for some in (found, [*found, one_more]))
    assert order.index(after) >= order.index(before)
    assert (after == "failed") == (before == "failed")
    assert after != "passed" or isinstance(one_more, LeftOut)


@given(setups, outcomes, st.randoms())
def test_the_result_is_the_same_however_the_outcomes_are_ordered_and_divided(setup, found, random):
    whole = conclude(ledger_of(setup, found))
    joined = ledger_of(setup, [])
    for outcome in random.sample(found, len(found)):  # as pytest's items, or the sweeps of a nightly run
        joined.merge(msgspec.json.decode(msgspec.json.encode(ledger_of(setup, [outcome])), type=Ledger))
    in_parts = conclude(joined)
    assert (in_parts.result, in_parts.exit_code) == (whole.result, whole.exit_code)
    assert [(row.state, row.runs) for row in in_parts.claims] == [(row.state, row.runs) for row in whole.claims]


@given(setups, outcomes)
def test_junit_has_a_failure_or_an_error_exactly_if_the_search_has_not_passed(tmp_path_factory, setup, found):
    ledger, path = ledger_of(setup, found), tmp_path_factory.getbasetemp() / "junit.xml"
    write_junit(path, ledger, subject="a <store>\x00", seconds=1)
    suite = ElementTree.parse(path).find("testsuite")
    result = "failed" if suite.get("failures") != "0" else "unknown" if suite.get("errors") != "0" else "passed"
    assert result == conclude(ledger).result


HANGS = Lost("halves", 9, "hangs", "a run seems to hang")


@pytest.mark.parametrize(
    ("ledger", "code"),
    [
        (ledger_with(passed=5), 0),
        (ledger_with(), 2),
        (ledger_with(Judged("halves", run("unknown")), passed=5), 2),
        (ledger_with(Judged("halves", run(faults=(0, 3)))), 2),
        (ledger_with(Judged("halves", run(faults=(0, 0)))), 0),
        (ledger_with(Judged("halves", run(faults=(0, 0))), must_test_claims=True), 2),
        (ledger_with(Judged("halves", run("invalid")), HANGS, errors={"pair": []}), 1),
        (ledger_with(HANGS, passed=5), 2),
        (ledger_with(Judged("halves", run("unknown")), errors={"pair": []}), 64),
        (ledger_with(passed=5, unstored="the disk is full"), 64),
        (ledger_with(passed=5, stopped="virtual time refused"), 2),
        (ledger_with(passed=5, checks=[Check("canary", "failed", "")]), 1),
        (ledger_with(Judged("halves", run("invalid")), interrupted=True), 130),
    ],
)
def test_exit_codes(ledger, code):
    assert conclude(ledger).exit_code == code


@pytest.mark.parametrize(("runs", "result"), [(99, "passed"), (100, "failed")])
def test_many_runs_must_reach_a_required_situation(runs, result):
    ledger = Ledger()
    ledger.expect("halves", situations=["one-victim"])
    ledger.merge(ledger_with())
    for _ in range(runs):
        ledger.add(Judged("halves", run()))
    assert conclude(ledger).result == result


@pytest.mark.parametrize(
    ("named", "counted", "idle", "result"),
    [
        (False, 0, 3, "passed"),
        (False, 0, 4, "unknown"),
        (False, 9, 9, "passed"),
        (False, 9, 10, "unknown"),
        (True, 0, 1, "unknown"),
        (True, 1, 1, "passed"),
        (True, 1, 2, "unknown"),
    ],
)
def test_the_limit_of_a_rule_holds_for_each_campaign_whatever_the_others_have(named, counted, idle, result):
    found = [Judged("swarm", run())] * counted + [LeftOut("swarm", 0, "too-few-answers", "idle")] * idle
    ledger = ledger_with(*found, passed=100)
    ledger.expect("swarm", named=named)
    assert conclude(ledger).result == result


@pytest.mark.parametrize(
    ("claim", "tested", "result"),
    [
        ({}, ["leaves"], "passed"),
        ({}, [], "unknown"),
        ({"optional": True}, [], "passed"),
        ({"obstacle": "the backend cannot"}, [], "passed"),
        ({"obstacle": "no role allows it", "is_owed": True}, [], "unknown"),
    ],
)
def test_only_a_claim_that_can_be_tested_must_be(claim, tested, result):
    claims = {"leaves": ExpectedClaim(says="", runs=["short"], **claim)}
    ledger = ledger_with(Judged("halves", run(claims_tested=tested)), claims=claims, must_test_claims=True)
    conclusion = conclude(ledger)
    assert (conclusion.result, conclusion.claims[0].state) == (result, "held" if tested else "not tested")
    ledger.must_test_claims = False
    assert conclude(ledger).result == "passed"


def test_each_name_of_a_rule_has_its_row_and_a_limited_rule_has_a_cure():
    assert set(RULES) == set(get_args(RuleName))
    limited = [rule for rule in map(RULES.get, LEAVING_OUT) if not rule.limit.allows(100, 0, named=False)]
    assert limited and all(rule.advice for rule in limited)
