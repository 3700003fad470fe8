"""A claim is held only if the system has done the work that the claim is about, and the summary names what was odd."""

import shutil
from pathlib import Path

import pytest

from harness.fit.availability.service_stops import NO_QUORUM
from harness.fit.fit import RunTarget, plan_for
from harness.outcome.actions import ActionCount
from harness.outcome.conclusion import conclude
from harness.outcome.evidence import node_away
from harness.outcome.ledger import ExpectedClaim, Ledger
from harness.outcome.oddities import Oddities
from harness.outcome.outcome import Judged
from harness.plan.campaign import campaign_from
from harness.search.seeds.seed import run_seed
from harness.search.summary.coverage import Coverage
from harness.subjects.claims import claims_of
from harness.subjects.subject import read_subject
from tests.harness.outcome.outcomes import ledger_with, run
from tests.harness.outcome.test_rules import NO_WRITE, found, rule_of
from tests.harness.search.test_swarms import campaign

KEYED_STORE = Path(__file__).parents[1] / "run" / "keyed_store.py"
REFUSED, SERVED = ActionCount(5, 0, "no"), ActionCount(5, 1, "no")


def store(directory, admit="pass", type="register", keys="nodes = 1"):
    shutil.copy(KEYED_STORE, directory)
    source = (
        f"from keyed_store import *\nclass Subject(KeyedStore):\n    def admit(self, action, keys):\n        {admit}\n"
    )
    (directory / "adapter.py").write_text(f"{source}async def start(node):\n    return Subject(node)\n")
    file = directory / "subject.toml"
    file.write_text(f'name = "store"\nadapter = "adapter.py"\ntypes = ["{type}"]\n{keys}')
    return RunTarget("sim", read_subject(file))


def row_of(name, runs, **claim):
    """The runs are in ledgers of their own, as those of pytest's workers are."""
    ledger = Ledger(claims={name: ExpectedClaim(says="", **claim)}, must_test_claims=True)
    for result in runs:
        ledger.merge(ledger_with(Judged("halves", result)))
    conclusion = conclude(ledger)
    (row,) = conclusion.claims
    assert row.state == "held" or conclusion.exit_code != 0
    return row


@pytest.mark.parametrize(
    ("further", "state"),
    [
        ([], "not tested"),
        ([run(actions={"register": {"cas": SERVED}})], "held"),
        ([run("unknown", actions={"register": {"cas": SERVED}})], "not tested"),
        ([run(actions={"lock": {"cas": SERVED}})], "not tested"),
    ],
)
def test_each_action_must_succeed_in_some_valid_run(further, state):
    first = run(claims_tested=["guarantee"], actions={"register": {"write": SERVED, "cas": REFUSED}})
    for runs in ([first, *further], [*further, first]):
        row = row_of("guarantee", runs, types=("gset", "register"))
        assert row.state == state and ("register: no cas succeeded in 5 requests" in row.detail) == (state != "held")


@pytest.mark.parametrize(
    ("type", "condition", "never"),
    [
        ("register", "False", []),
        ("register", "action == 'cas'", ["cas"]),
        ("list-append", "False", []),
        ("list-append", "len(keys) > 1", ["txn that writes several keys"]),
        ("list-append", "len(keys) == 1 and keys[0] > 0", ["txn that writes one key"]),
    ],
)
def test_a_run_counts_its_actions(tmp_path, type, condition, never):
    result = run_seed(campaign("opening-race"), 0, store(tmp_path, f"if {condition}: raise Refused('no')", type), None)
    assert len(result.actions[type]) == 3
    assert [action for action, count in result.actions[type].items() if not count.succeeded] == never


def test_a_file_can_give_up_cas(tmp_path):
    where = store(tmp_path, keys='nodes = 1\nunclaimed = ["cas"]')
    result = run_seed(campaign("opening-race"), 0, where, None)
    assert result.validity == "valid" and set(result.actions["register"]) == {"read", "write"}


@pytest.mark.parametrize(
    ("away", "state"),
    [
        ([(0, 3), (1, 3), (1, 3)], "not tested"),
        ([(0, 3), (1, 3), (2, 5)], "not tested"),
        ([(2, 3), (4, 5), (0, 3), (1, 3)], "held"),
        ([(0, 3), None], "held"),
        ([None], "held"),
    ],
)
def test_a_failover_needs_the_leader_or_each_node(away, state):
    row = row_of("failover", [run(claims_tested=["failover"], node_away=node) for node in away])
    assert row.state == state and ("without node 2" in row.detail) == (state != "held")


@pytest.mark.parametrize(
    ("keys", "nodes"), [("", 3), ("nodes = 5", 5), ('tolerates = ["byzantine"]', 4), ('offers = ["leader"]', 0)]
)
def test_seeds_in_a_row_take_each_node_away(tmp_path, keys, nodes):
    where = store(tmp_path, keys=keys)
    plans = [plan_for(campaign("opening-failover"), seed, where, source="", outline=True) for seed in range(7, 12)]
    assert set(map(node_away, plans)) == ({(node, nodes) for node in range(nodes)} or {None})


def test_the_summary_names_the_most_frequent_error_and_reads_that_went_back(tmp_path):
    where = store(tmp_path, "assert self.requests % 20, 'corrupt index'")
    coverage, other = Coverage(), Coverage()
    coverage.add("opening-race", where, run_seed(campaign("opening-race"), 0, where, None))
    rare = Oddities(calm_requests=9, errors={"rare": ("rare", 1)}, runs_that_went_back=1, went_back="node 0 reads 0")
    other.add("halves", where, run(oddities=rare))
    coverage.merge(other)
    words = {statement.topic: statement.words for statement in coverage.findings()}
    assert "corrupt index" in words["most frequent error without a fault"]
    assert words["reads went back in 1 run"].startswith("node 0 reads 0")


@pytest.mark.parametrize(("model", "claim"), [("linearizable", "linearizability"), ("serializable", "convergence")])
def test_only_the_word_linearizable_claims_fresh_reads(tmp_path, model, claim):
    where = store(tmp_path, type="gset", keys=f'consistency = "{model}"')
    checks = plan_for(campaign("baseline"), 0, where, source="", outline=True).checks
    (options,) = [check.options for check in checks if check.name == "set_full"]
    assert claims_of(where.subject)[0].name == f"{claim} of gset"
    assert options.get("fresh_reads", False) == (model == "linearizable")


def test_no_stop_of_the_service_explains_errors_after_the_heal():
    assert rule_of([NO_WRITE], NO_QUORUM) == "too-few-answers"
    assert rule_of([NO_WRITE, found("recovery")], NO_QUORUM) is None


def test_a_run_that_is_too_short_for_a_slow_system_names_the_round_that_mends_it(tmp_path):
    slow = "if self.now < 5 and self.node.number == 0: raise Refused('busy')"
    result = run_seed(campaign("opening-race"), 0, store(tmp_path, slow), None)
    assert result.validity == "unknown" and "round_s = 10 in subject.toml" in result.summary[-1]
    advised = store(tmp_path, slow, keys="nodes = 1\nround_s = 10")
    assert run_seed(campaign("opening-race"), 0, advised, None).as_expected


@pytest.mark.parametrize(("until_s", "rule"), [(4, "too-few-answers"), (1000, None)])
def test_a_lock_that_served_nothing_under_faults_is_left_out_only_if_it_serves_afterwards(tmp_path, until_s, rule):
    where = store(tmp_path, f"if self.now < {until_s}: raise Refused('no quorum')", "lock")
    tables = {"cluster": {"nodes": 1}, "load": {"duration_s": 2}, "workloads": [{"type": "lock", "rate": 20}]}
    swarm = campaign_from({"name": "x", "shows": "x", "swarm": {"kinds": ["pause"]}, **tables}, source="x")
    result = run_seed(swarm, 0, where, None)
    assert (result.rule, result.as_expected) == (rule, False)
