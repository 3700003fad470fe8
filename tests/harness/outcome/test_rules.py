"""A rule leaves out only a run whose doubts its plan explains, and never one that has found an anomaly."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from checkers.verdict import CheckResult
from harness.fit.availability import service_stops as stops
from harness.fit.fit import plan_for
from harness.outcome.rules import RULES, Attempt, lacks_only_answers, max_attempts, rule_for
from harness.run.execution import TRIES
from tests.harness.search.test_swarms import campaign, example

SERVER = example("async-set", tolerates=())


def found(checker, validity="unknown", **figures):
    return CheckResult(checker=checker, validity=validity, figures=figures)


WAITED = found("progress", clients_waited=True)
NO_WRITE = found("exposure", too_few_answers=True, writes=0)
FEW_WRITES = found("exposure", too_few_answers=True, writes=2)
STOPS = [stops.ALONE, stops.POOR_NETWORK, stops.NO_QUORUM, stops.ROLE_AWAY, stops.SLOW_ANSWERS]


def attempt_with(results, stop=None, *, name="halves", told=()):
    evidence = SimpleNamespace(
        operations=[],
        faults=[],
        header=SimpleNamespace(objects=[], core=(0,)),
        told=lambda event: [SimpleNamespace(t=0, node=0, data={})] if event in told else [],
    )
    plan = SimpleNamespace(cluster=SimpleNamespace(nodes=3))
    result = SimpleNamespace(plan=plan, verdict=SimpleNamespace(results=results), evidence=evidence)
    return Attempt(campaign(name), SERVER.subject, result, stop)


def rule_of(results, stop=None, **more):
    applied = rule_for(attempt_with(results, stop, **more))
    return applied and applied[0].name


CASES = [
    *(("service-may-stop", [WAITED, NO_WRITE], stop, "halves") for stop in STOPS if not stop.by_chance),
    ("too-few-answers", [WAITED, NO_WRITE], stops.NO_QUORUM, "halves"),
    ("one-node-does-not-serve", [NO_WRITE], None, "opening-single-node"),
    ("fault-impossible", [found("exposure", impossible="native files")], None, "halves"),
]


@pytest.mark.parametrize(("rule", "doubts", "stop", "name"), CASES)
def test_no_rule_leaves_out_an_invalid_run(rule, doubts, stop, name):
    assert rule_of(doubts, stop, name=name) == rule
    assert rule_of([*doubts, found("set_full", "invalid")], stop, name=name) is None
    assert rule_of([replace(doubt, validity="invalid") for doubt in doubts], stop, name=name) is None


def test_a_refused_size_explains_no_wrong_data_and_no_crash_of_a_usual_cluster():
    crashed = [found("crashes", "invalid")]
    assert rule_of(crashed, name="swarm-large", told=["crashed"]) == "size-refused"
    assert rule_of([*crashed, found("set_full", "invalid")], name="swarm-large", told=["crashed"]) is None
    assert rule_of(crashed, name="swarm-gossip", told=["crashed"]) is None


def test_each_rule_that_reads_a_run_has_such_a_case():
    assert {"size-refused", *(rule for rule, *_ in CASES)} == {name for name, rule in RULES.items() if rule.applies}


def test_only_a_single_node_that_does_not_serve_may_crash():
    crashed = [found("crashes", "invalid"), NO_WRITE]
    assert rule_of(crashed, stops.ALONE, name="opening-single-node", told=["crashed"]) == "one-node-does-not-serve"
    assert all(rule_of(crashed, stop, told=["crashed"]) is None for stop in STOPS)


@pytest.mark.parametrize("stop", STOPS)
def test_a_stop_explains_no_errors_without_a_fault_and_no_failure_of_the_harness(stop):
    assert rule_of([found("progress", clients_waited=True, calm_errors=0.7), NO_WRITE], stop) is None
    assert rule_of([WAITED, NO_WRITE], stop, told=["harness-failed"]) is None
    assert rule_of([found("progress", "valid")], stop) is None


@pytest.mark.parametrize("stop", [stop for stop in STOPS if stop != stops.ALONE])
def test_a_stop_explains_no_other_doubt(stop):
    assert rule_of([WAITED, FEW_WRITES], stop)
    assert rule_of([WAITED, FEW_WRITES, found("linearizable")], stop) is None
    assert rule_of([found("convergence")], stop) is None


def test_waiting_explains_no_failed_requests_and_without_a_stop_nothing_is_explained():
    assert rule_of([found("progress"), FEW_WRITES], stops.SLOW_ANSWERS) is None
    assert rule_of([WAITED, NO_WRITE], None) is None


@pytest.mark.parametrize(
    ("name", "where", "stop"),
    [
        ("opening-single-node", SERVER, stops.ALONE),
        ("distant-pair", SERVER, stops.POOR_NETWORK),
        ("swarm-gossip", SERVER, stops.NO_QUORUM),
        ("halves", example("raft"), stops.NO_QUORUM),
        ("halves", SERVER, stops.SLOW_ANSWERS),
        ("baseline", SERVER, None),
        ("distant-pair", example("gossip-log"), None),
    ],
)
def test_the_plan_says_whether_a_service_may_stop(name, where, stop):
    ours = campaign(name)
    plan = plan_for(ours, 0, where, source=name, outline=True)
    assert stops.why_service_may_stop(plan, where.subject, campaign=ours) == stop
    for_a_user = stops.why_service_may_stop(plan, where.subject, campaign=replace(ours, is_bundled=False))
    assert for_a_user == (stops.NO_QUORUM if ours.is_swarm else None)


@pytest.mark.parametrize(
    "doubts",
    [
        [found("exposure", writes=0), found("set_full")],
        [found("exposure", too_few_answers=True, writes=1), found("set_full")],
        [NO_WRITE, found("run")],
    ],
    ids=["a fault had no effect", "one write", "the run broke off"],
)
def test_only_a_lack_of_any_write_explains_the_doubts_of_other_checkers(doubts):
    assert rule_of([NO_WRITE, found("set_full")], stops.POOR_NETWORK) == "service-may-stop"
    assert rule_of(doubts, stops.POOR_NETWORK) is None


def test_only_failed_requests_explain_a_doubt_about_convergence():
    doubts = [WAITED, NO_WRITE, found("convergence")]
    assert rule_of(doubts, stops.POOR_NETWORK) == "service-may-stop"
    assert rule_of(doubts, stops.SLOW_ANSWERS) is None


def test_an_impossible_fault_explains_no_other_doubt():
    impossible = found("exposure", impossible="native files")
    assert rule_of([impossible, found("progress", "valid")]) == "fault-impossible"
    assert rule_of([impossible, found("progress")]) is None
    assert rule_of([found("exposure")]) is None


def test_no_rule_gives_a_seed_more_chances_than_its_limit():
    tries = {name: max_attempts(name) for name, rule in RULES.items() if rule.then in ("retry", "retry alone")}
    assert tries == {"outside-load": TRIES, "anomaly-not-shown": TRIES, "neighbours": TRIES + 1, "worker-died": 3}
    assert not RULES["too-few-answers"].limit.allows(1, 0, named=True)


def test_a_lack_of_answers_explains_no_doubt_about_the_recovery():
    doubts = [NO_WRITE, found("set_full")]
    assert lacks_only_answers(attempt_with(doubts))
    assert not lacks_only_answers(attempt_with([*doubts, found("recovery")]))
    assert rule_of([*doubts, found("recovery")], stops.POOR_NETWORK) is None
