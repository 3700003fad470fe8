"""When a search is green.  `sweep`, `campaigns`, `nightly` and pytest all take their result from `conclude`.

A search has **failed** if
    - a run had an unexpected verdict that is not unknown, or a check without seeds has failed;
    - a campaign had SEEDS_TO_REACH runs, and never reached a situation that it requires.

Otherwise it is **unknown** if
    - a run or a check is unknown, or a seed was lost;
    - the search was interrupted or stopped, a campaign could not run, or a run could not be stored;
    - joined stores do not belong together: a shard is missing, did not end, or has tested other code;
    - no run counts, or the runs had faults and none took effect;
    - a rule has left out more seeds of a campaign than its limit allows;
    - a campaign that the user has named has no run that counts, or none in which a fault took effect;
    - the search must test the subject's claims, and has not tested one.  A claim that the backend cannot test does not
      count, nor a failover that is only implied, nor a claim that is made by default.  A word of `tolerates` counts
      even if the file's roles forbid its fault.

Otherwise it has **passed**.  A claim is tested if some valid run has its evidence, which `harness.subjects.claims`
names.  The guarantee of a type also needs a success of each action that the valid runs have sent.  A failover needs a
run without the leader, or else one without each node.  A claim's `needed_runs` must each have passed, if they can run.
A claim that a retry could break also needs a valid run in which a reset or a lost reply took effect.  If the subject
can get neither, the claim holds without them, and its row says so.

A run that shows only accepted bugs fails nothing, and is evidence for no claim.  A claim that such a run breaks is
shown as broken, and does not count.

A shard has only a part of the runs.  So it is judged by what has gone wrong in it, and `knhk join` judges whether all
shards together have tested enough.

A seed that is left out or lost is evidence for nothing.  So it can add a reason, and never takes one away.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal, NamedTuple

import msgspec

from checkers.words import counted, nodes
from harness.outcome.actions import why_untested
from harness.outcome.attacks import attack_words
from harness.outcome.ledger import CampaignTally, ClaimEvidence, ExpectedClaim, Ledger, Result
from harness.outcome.rules import rule_named
from harness.subjects.claims import RESETS_RUN
from harness.support.errors import EXIT_BAD_INPUT, EXIT_INTERRUPTED, EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID

SEEDS_TO_REACH = 100
"""A campaign with fewer runs need not reach the situations that it requires."""
NO_RUN = "no run has a verdict"
NO_EFFECT = "no fault took effect in any run"

State = Literal["held", "broken", "not tested", "not claimed"]


class Reason(msgspec.Struct, frozen=True):
    """Why a search has not passed.  `name` is that of the campaign, the claim or the check, if it is about one."""

    result: Result
    topic: Literal["runs", "situation", "check", "lost", "search", "interrupt", "store", "limit", "campaign", "claim"]
    words: str
    name: str = ""


class ClaimRow(msgspec.Struct, frozen=True):
    """The answer for one claim.  `counts` is false if the row cannot change the result."""

    name: str
    state: State
    runs: int
    detail: str
    says: str
    counts: bool = True


class Conclusion(NamedTuple):
    result: Result
    reasons: list[Reason]
    claims: list[ClaimRow]
    exit_code: int


def conclude(ledger: Ledger) -> Conclusion:
    claims = [_claim_row(name, claim, ledger) for name, claim in ledger.claims.items()]
    reasons = [*_of_search(ledger), *_of_checks(ledger)]
    for name, campaign in ledger.campaigns.items():
        reasons += _of_campaign(name, campaign, has_error=name in ledger.errors)
    if ledger.must_test_claims:
        untested = [row for row in claims if row.state == "not tested" and row.counts]
        reasons += [
            Reason("unknown", "claim", f"{row.name} was not tested: {row.detail}", row.name) for row in untested
        ]
    if ledger.shard:
        reasons = [reason for reason in reasons if not _is_about_all_shards(reason)]
        claims = [row for row in claims if row.state != "not tested"]
    result: Result = "passed"
    if reasons:
        result = "failed" if any(reason.result == "failed" for reason in reasons) else "unknown"
    return Conclusion(result, reasons, claims, _exit_code(result, reasons, ledger))


def _is_about_all_shards(reason: Reason) -> bool:
    return reason.topic in ("claim", "situation", "limit", "campaign") or reason.words in (NO_RUN, NO_EFFECT)


def _exit_code(result: Result, reasons: list[Reason], ledger: Ledger) -> int:
    """Of the unknown searches, those that the user's input explains have their own code."""
    if ledger.interrupted:
        return EXIT_INTERRUPTED
    if result != "unknown":
        return EXIT_VALID if result == "passed" else EXIT_INVALID
    could_not_run = bool(ledger.errors) and not ledger.lost and not ledger.mismatches
    only_unstored = ledger.unstored is not None and len(reasons) == 1
    return EXIT_BAD_INPUT if could_not_run or only_unstored else EXIT_UNKNOWN


def _of_search(ledger: Ledger) -> Iterator[Reason]:
    if ledger.interrupted:
        yield Reason("unknown", "interrupt", "the search was interrupted")
    if ledger.stopped:
        yield Reason("unknown", "search", ledger.stopped)
    if ledger.unstored is not None:
        yield Reason("unknown", "store", f"not stored: {ledger.unstored}")
    for line in ledger.lost:
        yield Reason("unknown", "lost", f"lost: {line}")
    for line in ledger.mismatches:
        yield Reason("unknown", "search", line)
    if ledger.failed_samples and not ledger.shard and not ledger.failed_runs:
        yield Reason(
            "unknown",
            "search",
            f"{ledger.failed_samples[0]} has failed in one shard, but not in the one that counts it",
        )
    for campaign in ledger.errors:
        yield Reason("unknown", "runs", f"{campaign} could not run", campaign)
    if not ledger.runs:
        if not ledger.ended_by_failure:  # a known bug has ended it before its first seed
            yield Reason("unknown", "search", NO_RUN)
        return
    campaigns = ledger.campaigns.values()
    expects_fault = ledger.must_test_claims or any(campaign.with_faults for campaign in campaigns)
    all_passed = not ledger.failed_runs and not ledger.unknown_runs
    has_own_reason = any(campaign.named and campaign.with_faults for campaign in campaigns)
    if expects_fault and all_passed and not has_own_reason and not any(campaign.with_effect for campaign in campaigns):
        yield Reason("unknown", "search", NO_EFFECT)


def _of_checks(ledger: Ledger) -> Iterator[Reason]:
    for check in ledger.checks:
        if check.result != "passed":
            yield Reason(check.result, "check", f"{check.name}: {check.detail}", check.name)


def _of_campaign(name: str, campaign: CampaignTally, *, has_error: bool) -> Iterator[Reason]:
    if campaign.failed or campaign.unknown:
        result: Result = "failed" if campaign.failed else "unknown"
        yield Reason(result, "runs", f"{name}: {campaign.first_unexpected}", name)
    for line in unreached(name, campaign.judged, campaign.situations):
        yield Reason("failed", "situation", line, name)
    over_limit = list(_over_limit(campaign))
    for words in over_limit:
        yield Reason("unknown", "limit", f"{name}: {words}", name)
    if campaign.named and not has_error and not over_limit and (shortfall := _shortfall_of_named(campaign)):
        yield Reason("unknown", "campaign", f"{name}: {shortfall}", name)


def _over_limit(campaign: CampaignTally) -> Iterator[str]:
    for rule_name, seeds in campaign.left_out.items():
        rule = rule_named(rule_name)
        if not rule.limit.allows(seeds, campaign.judged, named=campaign.named):
            share = f"{seeds} of its {counted(seeds + campaign.judged, 'seed')}"
            yield f"{share} cannot be judged, because {campaign.details[rule_name]}. {rule.cure}"


def _shortfall_of_named(campaign: CampaignTally) -> str:
    """A named campaign that cannot run here is skipped.  Any other one must test something."""
    if campaign.judged:
        passed = campaign.passed + campaign.accepted
        has_no_effect = campaign.with_faults and passed == campaign.judged and not campaign.with_effect
        return "no fault took effect in any of its runs" if has_no_effect else ""
    after_a_run = [detail for rule, detail in campaign.details.items() if rule not in ("cannot-run", "time-over")]
    if after_a_run:
        return f"no run counts: {after_a_run[0]}"
    return "" if campaign.obstacle else "it had no run to its end"


def unreached(campaign: str, seeds: int, situations: dict[str, int]) -> list[str]:
    """Return one line with the situations that no seed reached.  Nothing with fewer than SEEDS_TO_REACH seeds."""
    missing = [name for name, count in situations.items() if not count]
    if not missing or seeds < SEEDS_TO_REACH:
        return []
    return [f"{campaign}: {seeds} seeds never reached {', '.join(missing)}"]


def _claim_row(name: str, claim: ExpectedClaim, ledger: Ledger) -> ClaimRow:
    if claim.given_up:
        return ClaimRow(name, "not claimed", 0, "the subject file has it in unclaimed", claim.says, counts=False)
    counts = not claim.optional
    evidence = ledger.evidence.get(name, ClaimEvidence())
    if evidence.words:
        return ClaimRow(name, _state_of(evidence), 0, evidence.words, claim.says)
    if evidence.broken:
        detail = evidence.first_broken
        if claim.optional:
            detail = f"missing in {detail}; that fails nothing, unless the subject file says majority = true"
        elif claim.how_to_give_up:
            detail = f"{detail}; {claim.how_to_give_up}"
        return ClaimRow(name, "broken", evidence.broken, detail, claim.says, counts)
    if evidence.accepted:
        detail = f"accepted in {', '.join(evidence.accepted)}"
        return ClaimRow(name, "broken", sum(evidence.accepted.values()), detail, claim.says, counts=False)
    if evidence.held:
        lacking = why_untested(ledger.actions, claim.types) or _why_more_nodes(evidence, ledger) or evidence.in_doubt
        lacking = lacking or _why_needed_runs_lack(claim, ledger) or _why_resets_lack(name, claim, ledger)
        if lacking:
            return ClaimRow(name, "not tested", 0, lacking, claim.says, counts)
        caveat = evidence.caveat or attack_words(evidence.attacks) or _caveat_on_resets(name, claim, ledger)
        return ClaimRow(name, "held", evidence.held, caveat, claim.says, counts)
    if claim.later_runs:
        return ClaimRow(name, "not tested", 0, _why_default_is_untested(claim, ledger), claim.says, counts=False)
    own_runs = {run: ledger.campaigns.get(run, CampaignTally()) for run in claim.runs}
    possible = {run: campaign for run, campaign in own_runs.items() if not campaign.obstacle}
    waiting = [run for run, campaign in possible.items() if not campaign.has_had_its_turn]
    if claim.blocked_by_file:
        detail = f"{claim.obstacle}; change the subject file, or take the word out of tolerates"
    elif obstacle := claim.obstacle or evidence.impossible or _obstacle_of_all(own_runs):
        detail, counts = f"cannot be tested here: {obstacle}", False
    elif waiting and ledger.ended_by_failure:
        detail = "the search ended at a failure"
    elif waiting:
        detail = _why_waiting(waiting, ledger)
    else:
        detail = _why_no_evidence(claim, possible)
    return ClaimRow(name, "not tested", 0, detail, claim.says, counts)


def _why_needed_runs_lack(claim: ExpectedClaim, ledger: Ledger) -> str:
    campaigns = {run: ledger.campaigns.get(run, CampaignTally()) for run in claim.needed_runs}
    lacking = {run: campaign for run, campaign in campaigns.items() if not campaign.passed and not campaign.obstacle}
    if not lacking:
        return ""
    if waiting := [run for run, campaign in lacking.items() if not campaign.has_had_its_turn]:
        return "the search ended at a failure" if ledger.ended_by_failure else _why_waiting(waiting, ledger)
    return _why_no_evidence(claim, lacking)


def _why_resets_lack(name: str, claim: ExpectedClaim, ledger: Ledger) -> str:
    """Return "" unless the claim needs a reset or a lost reply, and has had none although the subject can get one."""
    if not claim.needs_resets or name in ledger.under_resets or _why_no_resets(claim, ledger):
        return ""
    return f"no valid run with its load had a reset or a lost reply that took effect; {RESETS_RUN} is for that"


def _caveat_on_resets(name: str, claim: ExpectedClaim, ledger: Ledger) -> str:
    if not claim.needs_resets or name in ledger.under_resets:
        return ""
    return f"without a reset or a lost reply: {_why_no_resets(claim, ledger)}"


def _why_no_resets(claim: ExpectedClaim, ledger: Ledger) -> str:
    """Return why the subject can get neither fault.  Only a run shows that it has no TCP connection."""
    campaign = ledger.campaigns.get(RESETS_RUN, CampaignTally())
    if obstacle := claim.no_resets or campaign.obstacle:
        return obstacle
    if campaign.passed and not campaign.with_effect:
        return f"{RESETS_RUN} found no TCP connection that it may break"
    return ""


def _why_more_nodes(evidence: ClaimEvidence, ledger: Ledger) -> str:
    if not evidence.nodes_left:
        return ""
    words = f"no leader is known, and no valid run was without {nodes(evidence.nodes_left)}"
    return f"{words}; that needs {ledger.more_time or 'a longer sweep'}"


def _why_default_is_untested(claim: ExpectedClaim, ledger: Ledger) -> str:
    campaigns = {run: ledger.campaigns.get(run, CampaignTally()) for run in claim.later_runs}
    if obstacle := claim.obstacle or _obstacle_of_all(campaigns):
        return f"cannot be tested here: {obstacle}"
    run, campaign = next((run, campaign) for run, campaign in campaigns.items() if not campaign.obstacle)
    left_out_for = [detail for rule, detail in campaign.details.items() if rule != "time-over"]
    if left_out_for and not campaign.judged:
        return f"{run} was left out, because {left_out_for[0]}"
    return f"a default, which a sweep need not test; the campaign {run} is for it"


def _state_of(evidence: ClaimEvidence) -> State:
    if evidence.broken:
        return "broken"
    return "held" if evidence.held else "not tested"


def _obstacle_of_all(campaigns: dict[str, CampaignTally]) -> str:
    """Dask workers tell only during the search that they cannot run a campaign."""
    obstacles = [campaign.obstacle for campaign in campaigns.values()]
    return obstacles[0] if obstacles and all(obstacles) else ""


def _why_waiting(waiting: list[str], ledger: Ledger) -> str:
    if not_started := [
        run for run in waiting if run in ledger.errors or ledger.campaigns.get(run, CampaignTally()).lost
    ]:
        return f"{not_started[0]} came to no verdict"
    words = f"{', '.join(waiting)} had no run"
    return f"{words}; that needs {ledger.more_time}" if ledger.more_time else words


def _why_no_evidence(claim: ExpectedClaim, campaigns: dict[str, CampaignTally]) -> str:
    for run, campaign in campaigns.items():
        if campaign.accepted and not campaign.passed:
            return f"{run} showed an accepted bug, and no other run has tested it"
        if campaign.failed or campaign.unknown:
            return f"{run} was {'invalid' if campaign.failed else 'unknown'}, and no other run has tested it"
        for rule, detail in campaign.details.items():
            if not campaign.judged and rule_named(rule).cure:
                return f"{run} was left out, because {detail}; {rule_named(rule).cure}"
    words = "no valid run had all that it needs"
    if claim.faults:
        fault = f"a fault of the kind {' or '.join(claim.faults)}"
        words = f"no valid run had {fault} that took effect, and all else that it needs"
    if not campaigns:
        return words
    command = f"`knhk run {next(iter(campaigns))}`, with the same --subject and --backend,"
    return f"{words}; {command} shows what its short run lacks"
