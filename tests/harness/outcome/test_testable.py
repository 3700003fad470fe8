"""Before a search, each claim gets its short runs, or an obstacle."""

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
    ("support", "is_owed"), [({"power loss": None}, False), ({"power loss": "no root", "torn write": "no root"}, True)]
)
def test_a_claim_is_owed_if_the_backend_lacks_its_fault(support, is_owed, monkeypatch):
    where = example("async-set", tolerates=("leaves",))
    monkeypatch.setattr("harness.outcome.testable.fault_support", {where: support}.get)
    expected = expected_of(where)
    assert expected["durability"].is_owed == is_owed and expected["leaves"].is_owed


def test_a_run_that_cannot_test_a_type_or_a_budget_still_looks_for_its_bugs():
    guarantee = expected_of(example("raft"), "opening-race")["linearizability of register"]
    assert guarantee.obstacle and guarantee.runs == ["opening-race"]
    budgets = expected_of(example("retry-storm"), "opening-budget")["latency budgets"]
    assert budgets.obstacle and budgets.runs == ["opening-budget"]


def test_a_claim_that_the_file_gives_up_is_marked():
    expected = expected_of(example("raft", unclaimed=("memory",)))
    assert [name for name, claim in expected.items() if claim.given_up] == ["memory"]
