"""A run tests a claim only with all the evidence that the claim needs, and an anomaly breaks the right claim."""

import pytest

from checkers.history import CheckEntry
from checkers.verdict import CheckResult, actions_not_tested, not_tested
from faults.kinds.failover import Failover
from faults.kinds.kill import Kill
from faults.kinds.member import Member
from harness.outcome import evidence
from harness.plan.campaign import Expect
from harness.subjects.claims import FAILOVER, RECOVERY, Claim, Needs
from tests.harness.outcome.by_hand import (
    REGISTER,
    SET,
    anomaly_of,
    checked,
    plan,
    planned,
    request,
    result,
    skipped,
)

BUDGETS = CheckEntry("latency", {"claimed": True})
STABLE_WRITE = request(level="stable")
COMPLETE_PLAN = {"faults": (planned(leader=True),), "seeds": (0,), "checks": (BUDGETS, CheckEntry("quorum"))}
COMPLETE_RUN = COMPLETE_PLAN | {
    "events": [STABLE_WRITE, request("order", "u")],
    "results": [checked("quorum")],
    "hits": {"f0": 1},
    "backend": "local",
}


def quorum_with(remark):
    return {"results": [CheckResult("quorum", "valid", remarks=[remark])]}


def is_tested(needs, name="claim", kinds=(), **changes):
    run = result(**COMPLETE_RUN | changes)
    return evidence.tested_claims([Claim(name, "", (), needs)], run, evidence.facts_of_run(run, kinds)) == [name]


LACKS = {
    "no fault": (Needs(), {"faults": ()}),
    "a fault without an effect": (Needs(), {"hits": {"f0": 0}}),
    "a fault whose effect was not counted": (Needs(), {"hits": {}}),
    "another kind of fault": (Needs(faults=("kill", "pause")), {"faults": (planned(Member(nodes=(1,))),)}),
    "only another fault with an effect": (
        Needs(faults=("kill",)),
        {"faults": (planned(), planned(Member(nodes=(1,)), "f1")), "hits": {"f0": 0, "f1": 1}},
    ),
    "a fault that is not aimed at the leader": (Needs(faults=("leader",)), {"faults": (planned(),)}),
    "no such checker": (Needs(checker="quorum"), {"results": []}),
    "a checker with nothing to judge": (Needs(checker="quorum"), quorum_with(not_tested("", checker="quorum"))),
    "another action": (Needs(action="write"), {"events": [request("read")]}),
    "a refused action": (Needs(action="write"), {"events": [request(outcome="fail"), request("read")]}),
    "an action outside the load": (Needs(action="write"), {"events": [request(process="observer")]}),
    "another level": (Needs(action="stable"), {"events": [request()]}),
    "no seeds": (Needs(seeds=True), {"seeds": ()}),
    "load on another type": (Needs(types=("register", "log")), {"events": [request("add", "s")]}),
    "a type without a success": (Needs(types=("register",)), {"events": [request(outcome="info")]}),
    "no load on a user's workload": (Needs(types=("shop:orders",)), {"events": [STABLE_WRITE]}),
    "a campaign's own budgets": (Needs(budgets=True), {"checks": (CheckEntry("latency"),)}),
    "the option of another checker": (Needs(budgets=True), {"checks": (CheckEntry("ticks", {"claimed": True}),)}),
    "budgets without their fault": (Needs(faults=("kill",), budgets=True), {"hits": {}}),
    "virtual time": (Needs(real_time=True), {"backend": "sim"}),
    "another campaign": (Needs(campaigns=("short",)), {"campaign": "swarm"}),
}


@pytest.mark.parametrize("lack", LACKS)
def test_a_run_that_lacks_one_piece_of_evidence_does_not_test_the_claim(lack):
    needs, changes = LACKS[lack]
    assert is_tested(needs)
    assert not is_tested(needs, **changes)


def test_each_field_of_needs_has_such_a_case():
    lacked = {field for needs, _ in LACKS.values() for field in Needs._fields if getattr(needs, field)}
    assert lacked == set(Needs._fields)


def test_a_run_needs_only_what_the_claim_names():
    assert is_tested(Needs(), events=[], results=[], seeds=(), checks=(), backend="sim")
    assert is_tested(Needs(budgets=True), faults=())
    assert is_tested(Needs(campaigns=("short",)), faults=())
    assert is_tested(Needs(faults=("power loss",)), kinds=["power loss"])
    assert is_tested(Needs(faults=("rejoins",)), faults=(planned(Member(nodes=(1,), back="kept")),))
    assert is_tested(Needs(checker="quorum"), **quorum_with(actions_not_tested("none was sent", ["cas"])))


@pytest.mark.parametrize(
    "changes",
    [
        {"results": [checked("progress", "unknown")]},
        {"results": [anomaly_of("crashes")]},
        {"results": [anomaly_of("crashes")], "expect": Expect(validity="invalid", anomalies=("wrong",))},
        {"expect": Expect(validity="invalid", anomalies=("wrong",))},
    ],
    ids=["unknown", "invalid", "invalid as expected", "valid against the expectation"],
)
def test_only_a_run_that_is_valid_as_expected_tests_a_claim(changes):
    assert not is_tested(Needs(), **changes)


@pytest.mark.parametrize(("figures", "tested"), [({"served": True}, True), ({"served": False}, False), ({}, False)])
def test_a_failover_is_tested_only_if_the_others_have_served(figures, tested):
    results = [checked("recovery", served=True), checked("failover", **figures)]
    assert is_tested(Needs(), FAILOVER, results=results) == tested
    assert is_tested(Needs(), "another claim", results=results)


@pytest.mark.parametrize(
    ("needs", "changes"),
    [
        (Needs(), {"faults": ()}),
        (Needs(faults=("leader",)), {"faults": (planned(),)}),
        (Needs(checker="quorum"), {"checks": ()}),
        (Needs(action="write", types=("register",)), {"objects": (SET,)}),
        (Needs(types=("shop:orders",)), {"objects": (SET,)}),
        (Needs(seeds=True), {"seeds": ()}),
        (Needs(budgets=True), {"checks": ()}),
        (Needs(campaigns=("short",)), {"campaign": "swarm"}),
    ],
)
def test_a_plan_can_test_a_claim_if_its_run_could_have_the_evidence(needs, changes):
    assert evidence.facts_of_plan(plan(**COMPLETE_PLAN), simulated=True).satisfy(needs)
    assert not evidence.facts_of_plan(plan(**COMPLETE_PLAN | changes), simulated=True).satisfy(needs)


@pytest.mark.parametrize("simulated", [True, False])
def test_what_a_plan_can_test_depends_on_the_backend(simulated):
    power_loss = planned(Kill(nodes=(1,), disk="lose-unsynced"))
    checks = (CheckEntry("invariants"), CheckEntry("ticks"))
    facts = evidence.facts_of_plan(plan(faults=(power_loss,), checks=checks), simulated=simulated)
    assert facts.satisfy(Needs(faults=("power loss",)))
    assert facts.satisfy(Needs(checker="invariants")) == simulated
    assert facts.satisfy(Needs(checker="ticks")) != simulated
    assert facts.satisfy(Needs(real_time=True)) != simulated


def test_the_node_that_is_away_counts_unless_it_is_the_leader():
    failover = Failover(nodes=(2,))
    assert evidence.node_away(plan(faults=(planned(leader=True), planned(failover, "f1")))) == (2, 3)
    assert evidence.node_away(plan(faults=(planned(failover, leader=False),))) == (2, 3)
    assert evidence.node_away(plan(faults=(planned(failover, leader=True),))) is None
    assert evidence.node_away(plan(faults=(planned(),))) is None


def test_a_skipped_fault_makes_only_those_claims_impossible_whose_own_run_needs_it():
    needs = Needs(faults=("kill",))
    claims = [
        Claim("kills", "", ("short",), needs),
        Claim("of another run", "", ("swarm",), needs),
        Claim("of a type", "", ("short",), needs._replace(types=("register",))),
        Claim("of another fault", "", ("short",), Needs(faults=("member",))),
    ]
    faults = (planned(), planned(Member(nodes=(1,)), "f1"))
    events = [skipped("f0", "native files"), skipped("f1", ""), skipped("not planned", "no disks")]
    assert evidence.impossible_claims(claims, result(faults=faults, events=events)) == {"kills": "native files"}


CLAIMS = [
    Claim("register", "", ("short",), Needs(faults=("kill",), types=("register",))),
    Claim("gset", "", ("short",), Needs(types=("gset",))),
    Claim("orders", "", ("short",), Needs(types=("shop:orders",))),
    Claim(RECOVERY, "", ("short",), checkers=("crashes",)),
    Claim("burst", "", ("burst",), Needs(faults=("burst",)), checkers=("latency/slow-recovery",)),
    Claim("kills", "", ("kills",), Needs(faults=("kill",))),
    Claim("discovery", "", ("discovery",), Needs(seeds=True)),
    Claim(FAILOVER, "", ("kills",), Needs(faults=("kill",)), optional=True),
    Claim("single-node", "", (), Needs(campaigns=("alone",)), later_runs=("alone",)),
    Claim("memory", "", (), Needs(campaigns=("alone",)), checkers=("leaks",), later_runs=("alone",)),
]
CRASH = anomaly_of("crashes")
KILLED = {"faults": (planned(),), "hits": {"f0": 1}}


@pytest.mark.parametrize(
    ("found", "fields", "broken"),
    [
        ([], KILLED | {"campaign": "kills"}, []),
        ([CRASH], {}, [RECOVERY]),
        ([CRASH], {"expect": Expect(validity="invalid", anomalies=("wrong",))}, []),
        ([CRASH, anomaly_of("set_full", object="s")], {}, ["gset", RECOVERY]),
        ([anomaly_of("latency", "slow-recovery")], {}, ["burst"]),
        ([anomaly_of("latency", "slow-answers")], {}, []),
        ([anomaly_of("linearizable", object="r")], {}, ["register"]),
        ([anomaly_of("linearizable")], {}, ["orders"]),
        ([anomaly_of("convergence")], {"objects": (REGISTER, SET)}, ["register", "gset"]),
        ([anomaly_of("convergence")], {"objects": ()}, [RECOVERY]),
        ([CRASH], KILLED, [RECOVERY]),
        ([CRASH], KILLED | {"campaign": "kills"}, [RECOVERY, "kills"]),
        ([CRASH], KILLED | {"campaign": "kills", "hits": {}, "seeds": (0,)}, [RECOVERY]),
        ([CRASH], {"campaign": "discovery", "seeds": (0,)}, [RECOVERY, "discovery"]),
        ([CRASH], {"campaign": "discovery"}, [RECOVERY]),
        ([CRASH], {"campaign": "alone"}, [RECOVERY, "single-node"]),
        ([checked("failover", served=False)], {}, [FAILOVER]),
        ([checked("failover", served=True)], {}, []),
    ],
)
def test_the_claims_that_a_run_breaks(found, fields, broken):
    run = result(results=found, **fields)
    assert evidence.broken_claims(CLAIMS, run, evidence.facts_of_run(run, ())) == broken


@pytest.mark.parametrize("needs", [Needs(budgets=True), Needs(real_time=True)])
def test_facts_have_no_evidence_by_default(needs):
    facts = evidence.Facts(frozenset({"kill"}), frozenset(), frozenset(), seeds=False, actions=None)
    assert facts.satisfy(Needs()) and not facts.satisfy(needs)
