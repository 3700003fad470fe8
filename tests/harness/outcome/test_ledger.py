"""A ledger counts each outcome, and loses nothing when it is joined with another."""

import msgspec
import pytest
from msgspec.structs import replace

from harness.outcome.actions import ActionCount
from harness.outcome.ledger import AcceptedBug, CampaignTally, Check, ClaimEvidence, ExpectedClaim, Ledger
from harness.outcome.outcome import Judged, LeftOut, Lost, outcome_of
from harness.outcome.seed_result import left_out
from tests.harness.outcome.outcomes import run

WRITE = {"register": {"write": ActionCount(2, 1)}}
OUTCOMES = [
    Judged("short", run(claims_tested=["kills", "failover"], node_away=(0, 3), actions=WRITE, situations=["met"])),
    Judged("short", run(faults=(0, 1), claims_impossible={"durability": "native files"})),
    Judged("short", run(faults=(0, 0), claims_tested=["failover"], node_away=(2, 3))),
    Judged("short", run("unknown", 3, actions=WRITE)),
    Judged("short", run("invalid", 4, actions=WRITE, claims_broken=["kills"], main_anomaly="lost", kept="runs/4")),
    Judged("short", replace(run("invalid", accepted="bug.json", claims_broken=["leaves"]), as_expected=True)),
    LeftOut("short", 6, "too-few-answers", "idle"),
    Lost("short", 7, "hangs", "it hangs"),
]


def ledger_of(outcomes):
    ledger = Ledger()
    ledger.expect("short", named=True, situations=["met", "missed"])
    ledger.expect_accepted("bug.json", bug="a bug", reason="it is rare")
    for outcome in outcomes:
        ledger.add(outcome)
    return ledger


def joined(*ledgers):
    whole = Ledger()
    for ledger in ledgers:
        whole.merge(msgspec.json.decode(msgspec.json.encode(ledger), type=Ledger))
    return whole


def test_each_outcome_is_counted_for_its_campaign():
    ledger = ledger_of(OUTCOMES * 2)
    tally = ledger.campaigns["short"]
    assert replace(tally, first=None) == CampaignTally(
        named=True,
        passed=6,
        unknown=2,
        failed=2,
        accepted=2,
        left_out={"too-few-answers": 2},
        details={"too-few-answers": "idle"},
        lost=2,
        with_faults=10,
        with_effect=4,
        situations={"met": 2, "missed": 0},
    )
    assert tally.first_unexpected == "seed 4: invalid; run: runs/4"
    assert (ledger.runs, ledger.failed_runs, ledger.unknown_runs, ledger.accepted_runs) == (12, 2, 2, 2)
    assert (ledger.left_out, ledger.lost) == ({"too-few-answers": 2}, ["it hangs"] * 2)


def test_each_run_is_counted_for_its_claims_and_only_a_valid_one_for_its_actions():
    ledger = ledger_of(OUTCOMES * 2)
    assert ledger.evidence == {
        "kills": ClaimEvidence(held=2, broken=2, first_broken="lost in short seed 4", broken_in="short"),
        "failover": ClaimEvidence(held=4, held_in_part=4, nodes_away={3: [0, 2]}),
        "durability": ClaimEvidence(impossible="native files"),
        "leaves": ClaimEvidence(accepted={"bug.json": 2}),
    }
    assert ledger.actions == {"register": {"write": ActionCount(4, 2)}}
    assert ledger.accepted == {"bug.json": AcceptedBug(bug="a bug", reason="it is rare", runs=2)}


def test_a_valid_run_fails_if_its_campaign_expects_an_anomaly():
    assert ledger_of([Judged("short", replace(run(), as_expected=False))]).failed_runs == 1


def test_joined_ledgers_equal_one_that_has_had_all_outcomes():
    outcomes = [*OUTCOMES, *OUTCOMES]
    assert joined(*(ledger_of([outcome]) for outcome in outcomes), ledger_of([])) == ledger_of(outcomes)


@pytest.mark.parametrize(
    "fields",
    [
        {"claims": {"kills": ExpectedClaim(says="")}},
        {"evidence": {"laws": ClaimEvidence(words="9 examples")}},
        {"must_test_claims": True},
        {"more_time": "--for 2m"},
        {"checks": [Check("canary", "failed", "")]},
        {"accepted": {"bug.json": AcceptedBug(bug="", reason="", is_gone=True)}},
        {"explanations": {"short": ["kill node 1"]}},
        {"errors": {"short": ["no start"]}},
        {"stopped": "virtual time refused"},
        {"unstored": "the disk is full"},
        {"interrupted": True},
        {"ended_by_failure": True},
    ],
    ids=lambda fields: next(iter(fields)),
)
def test_what_one_ledger_knows_survives_a_join(fields):
    assert joined(Ledger(), Ledger(**fields), Ledger()) == Ledger(**fields)


@pytest.mark.parametrize(
    ("first", "second", "obstacle"), [("no links", "no disks", "no links"), ("no links", "", ""), ("", "no disks", "")]
)
def test_an_obstacle_stands_only_if_each_backend_has_one(first, second, obstacle):
    def on_backend(run, its_obstacle):
        ledger = Ledger()
        ledger.expect("short", obstacle=its_obstacle)
        ledger.expect_claims({"kills": ExpectedClaim(says="", runs=[run], obstacle=its_obstacle)})
        return ledger

    whole = joined(on_backend("short", first), on_backend("long", second))
    assert whole.campaigns["short"] == CampaignTally(obstacle=obstacle)
    assert whole.claims["kills"] == ExpectedClaim(says="", runs=["short", "long"], obstacle=obstacle)


def test_a_claim_is_owed_until_some_backend_can_test_it_or_shows_that_it_does_not_apply():
    owed = ExpectedClaim(says="", obstacle="no such fault", is_owed=True)
    assert owed.merged(owed).is_owed
    assert not owed.merged(ExpectedClaim(says="", obstacle="no role allows it")).is_owed
    assert not owed.merged(ExpectedClaim(says="")).is_owed


def test_a_campaign_has_had_its_turn_unless_only_the_time_has_ended():
    ledger = ledger_of(
        [
            Judged("ran", run()),
            LeftOut("idle", 0, "too-few-answers", ""),
            LeftOut("late", 0, "time-over", ""),
            Lost("hung", 0, "hangs", ""),
        ]
    )
    ledger.expect("impossible", obstacle="no links")
    ledger.expect("broken")
    ledger.errors["broken"] = []
    assert ledger.unstarted_campaigns == ["short", "late"]


def test_only_a_rule_leaves_a_seed_out():
    assert outcome_of("short", run("invalid")) == Judged("short", run("invalid"))
    idle = left_out(7, "too-few-answers", ["idle", "slow"])
    assert outcome_of("short", idle) == LeftOut("short", 7, "too-few-answers", "idle; slow")


@pytest.mark.parametrize("rule", ["too-few-answers", "not-started", "one-node-does-not-serve"])
def test_a_seed_that_is_left_out_is_unknown_and_ends_its_campaign_only_by_the_rule_for_one_node(rule):
    seed = left_out(7, rule, [])
    assert (seed.validity, seed.as_expected, seed.faults) == ("unknown", False, (0, 0))
    assert (seed.idle, seed.not_started) == (rule == "too-few-answers", rule == "not-started")
    assert seed.ends_campaign == (rule == "one-node-does-not-serve")


def test_a_campaign_stays_named_if_any_part_of_the_search_has_named_it():
    unnamed = Ledger()
    unnamed.expect("short")
    assert joined(unnamed, ledger_of([]), unnamed).campaigns["short"].named


def test_by_default_a_seed_counts_as_it_is_and_shows_nothing():
    seed = run()
    assert not any([seed.rule, seed.idle, seed.not_started, seed.ends_campaign, seed.in_doubt, seed.retry])
    assert not any([seed.claims_tested, seed.situations, seed.snapshot_sent, seed.accepted])


def test_a_broken_claim_names_its_own_anomaly_if_the_run_has_several():
    anomalies = {"durability": ["durability/lost-write"], "quorum safety": ["read_only/refused-with-quorum"]}
    failed = run(
        "invalid",
        claims_broken=[*anomalies, "kills"],
        claim_anomalies=anomalies,
        main_anomaly="durability/lost-write",
    )
    assert {name: claim.first_broken for name, claim in ledger_of([Judged("short", failed)]).evidence.items()} == {
        "durability": "durability/lost-write in short seed 0",
        "quorum safety": "read_only/refused-with-quorum in short seed 0",
        "kills": "durability/lost-write in short seed 0",
    }
