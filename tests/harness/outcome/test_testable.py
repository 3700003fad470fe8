"""Before a search, a claim is excused only if the backend cannot test it."""

from functools import cache

import pytest

from harness.outcome.testable import claims_to_test
from harness.subjects.claims import claims_of
from tests.harness.search.test_swarms import campaign, example

read_once = cache(campaign)


def expected_of(where, *runnable):
    """Only the `runnable` campaigns can run."""
    others = {run for claim in claims_of(where.subject) for run in claim.runs}.difference(runnable)
    return claims_to_test(where, {name: read_once(name) for name in runnable}, dict.fromkeys(others, "it cannot run"))


def test_a_claim_has_no_obstacle_if_one_of_its_runs_can_test_it():
    expected = expected_of(example("raft"), "opening-race", "opening-partition")
    guarantee = expected["linearizability of register"]
    assert (guarantee.runs, guarantee.types) == (["opening-race", "opening-partition"], ("register",))
    excused = {name for name, claim in expected.items() if claim.obstacle}
    assert excused == {"durability", "failover", "leader changes", "skew"}
    assert {name for name, claim in expected.items() if claim.optional} == {"failover"}
    assert {name for name, claim in expected.items() if claim.later_runs} == {"disk-errors", "single-node", "memory"}
    assert not any(claim.given_up for claim in expected.values())


def test_a_claim_that_any_run_can_test_needs_none_of_its_own():
    expected = expected_of(example("unique-ids"))
    guarantee = next(iter(expected.values()))
    assert guarantee.types and not guarantee.obstacle and not expected["recovery"].obstacle


def test_real_nodes_cannot_test_what_only_the_simulator_sees():
    expected = expected_of(example("raft", "local"))
    assert {name for name, claim in expected.items() if "only the simulator" in claim.obstacle} == {
        "invariants",
        "memory",
    }


@pytest.mark.parametrize(
    ("word", "kind"),
    [("byzantine", "twins"), ("byzantine", "alter"), ("rejoins", "member"), ("leaves", "leave")],
)
def test_a_word_of_tolerates_is_not_excused_if_the_backend_has_its_fault(word, kind, monkeypatch):
    where = example("async-set", tolerates=(word,))

    def blocked_with(support):
        monkeypatch.setattr("harness.outcome.testable.fault_support", {where: support}.get)
        return [name for name, claim in expected_of(where).items() if claim.blocked_by_file]

    assert blocked_with({kind: None}) == [word]
    assert blocked_with({kind: "the backend lacks it", "kill": None}) == []


def test_a_run_that_cannot_test_a_type_or_a_budget_still_looks_for_its_bugs(monkeypatch):
    monkeypatch.setattr("harness.outcome.testable.where_else", lambda *_, **__: "use real nodes")
    guarantee = expected_of(example("raft"), "opening-race")["linearizability of register"]
    assert guarantee.obstacle and guarantee.runs == ["opening-race"]
    budgets = expected_of(example("retry-storm"), "opening-budget")["latency budgets"]
    assert budgets.obstacle and budgets.runs == ["opening-budget"]


def test_a_claim_that_the_file_gives_up_is_marked():
    expected = expected_of(example("raft", unclaimed=("memory",)))
    assert [name for name, claim in expected.items() if claim.given_up] == ["memory"]
