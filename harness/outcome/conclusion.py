"""Decides whether a search has passed, failed or is unknown, and whether each of the subject's claims has held.

`sweep`, `campaigns`, `nightly` and the pytest plugin all take their result from `conclude`, which reads the search's
`Ledger`.  A *claim* is a promise of the subject, such as "it survives a power loss".  A *check* is a part of a search
without seeds, such as the replay of known bugs.

A search has **failed** if
    - a run had an unexpected verdict other than unknown, or a check failed;
    - a campaign had SEEDS_TO_REACH runs, and never reached a situation that it requires.

Otherwise it is **unknown** if
    - a run or a check is unknown, or a seed was lost without a verdict;
    - the search was interrupted or stopped, a campaign could not run, or a run could not be stored;
    - joined stores do not belong together: a shard is missing, did not finish, or tested other code;
    - no run counts, or the runs had faults and none took effect;
    - a rule of `harness.outcome.rules` left out more seeds of a campaign than its limit allows;
    - a campaign that the user named has no run that counts, or none in which a fault took effect;
    - the search must test the subject's claims, and left one untested.  Three kinds of claims may stay untested: one
      that the backend cannot test, a failover that the subject file only implies, and one that every subject makes by
      default.  A fault that the subject file lists under `tolerates` must be tested, even if its roles forbid it.

Otherwise it has **passed**.

A claim has **held** if no run broke it, and a valid run had the evidence that `harness.subjects.claims` lists for it.
Some claims need more:
    - The guarantee of a data type needs one success of each action that the valid runs sent.
    - A failover needs a run that took down the leader, or else one run for each node.
    - If only one campaign tests a part of the claim (`needed_runs`), it must have passed, unless it cannot run.
    - A claim that a retry could break needs a valid run in which a connection reset or a lost reply took effect.  If
      neither can be injected, the claim holds without them, and its row says so.

A run that hits only accepted bugs fails nothing, and is evidence for no claim.  A claim that such a run breaks is shown
as broken, but does not change the result.  A seed that is left out or lost is no evidence either.  So it can add a
reason against passing, and never removes one.

A *shard* is one of several machines that divide a search, and has only a part of the runs.  So it is judged only by
what went wrong in it, and `knhk join` judges whether all shards together have tested enough.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal, NamedTuple

import msgspec

from checkers.words import counted, nodes
from harness.outcome.actions import why_untested
from harness.outcome.attacks import describe_attacks
from harness.outcome.ledger import CampaignTally, ClaimEvidence, ExpectedClaim, Ledger, Result
from harness.outcome.rules import rule_named
from harness.subjects.claims import RESETS_RUN
from harness.support.errors import EXIT_BAD_INPUT, EXIT_INTERRUPTED, EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID

SEEDS_TO_REACH = 100
"""The number of runs within which a campaign must reach the situations that it requires."""
NO_RUN = "no run has a verdict"
NO_EFFECT = "no fault took effect in any run"

State = Literal["held", "broken", "not tested", "not claimed"]


class Reason(msgspec.Struct, frozen=True):
    """One reason why a search did not pass.

    `words` is the message, and `name` is the campaign, claim or check that it is about, if any.
    """

    result: Result
    topic: Literal["runs", "situation", "check", "lost", "search", "interrupt", "store", "limit", "campaign", "claim"]
    words: str
    name: str = ""


class ClaimRow(msgspec.Struct, frozen=True):
    """The result for one claim, as a row of the summary's table.

    `says` is what the claim promises, and `runs` is the number of runs that led to its `state`.  `counts` is false if
    the row cannot change the result of the search.
    """

    name: str
    state: State
    runs: int
    detail: str
    says: str
    counts: bool = True


class Conclusion(NamedTuple):
    """The result of a search.  `reasons` is empty exactly if it has passed."""

    result: Result
    reasons: list[Reason]
    claims: list[ClaimRow]
    exit_code: int


def conclude(ledger: Ledger) -> Conclusion:
    """Judge a search by the conditions in this module's docstring."""
    claims = [_claim_row(name, claim, ledger) for name, claim in ledger.claims.items()]
    reasons = [*_search_reasons(ledger), *_check_reasons(ledger)]
    for name, campaign in ledger.campaigns.items():
        reasons += _campaign_reasons(name, campaign, has_error=name in ledger.errors)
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
    """Return whether the reason is a lack of testing, which another shard may make up for."""
    return reason.topic in ("claim", "situation", "limit", "campaign") or reason.words in (NO_RUN, NO_EFFECT)


def _exit_code(result: Result, reasons: list[Reason], ledger: Ledger) -> int:
    """Return the exit code.  An unknown result counts as bad input if the user's setup explains it."""
    if ledger.interrupted:
        return EXIT_INTERRUPTED
    if result != "unknown":
        return EXIT_VALID if result == "passed" else EXIT_INVALID
    could_not_run = bool(ledger.errors) and not ledger.lost and not ledger.mismatches
    only_unstored = ledger.unstored is not None and len(reasons) == 1
    return EXIT_BAD_INPUT if could_not_run or only_unstored else EXIT_UNKNOWN


def _search_reasons(ledger: Ledger) -> Iterator[Reason]:
    """Yield the reasons that concern the search as a whole."""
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
        if not ledger.ended_by_failure:  # otherwise a known bug ended the search before its first seed
            yield Reason("unknown", "search", NO_RUN)
        return
    campaigns = ledger.campaigns.values()
    expects_fault = ledger.must_test_claims or any(campaign.with_faults for campaign in campaigns)
    all_passed = not ledger.failed_runs and not ledger.unknown_runs
    # A campaign that the user has named gets a reason of its own for this, from `_campaign_reasons`.
    has_own_reason = any(campaign.named and campaign.with_faults for campaign in campaigns)
    if expects_fault and all_passed and not has_own_reason and not any(campaign.with_effect for campaign in campaigns):
        yield Reason("unknown", "search", NO_EFFECT)


def _check_reasons(ledger: Ledger) -> Iterator[Reason]:
    for check in ledger.checks:
        if check.result != "passed":
            yield Reason(check.result, "check", f"{check.name}: {check.detail}", check.name)


def _campaign_reasons(name: str, campaign: CampaignTally, *, has_error: bool) -> Iterator[Reason]:
    """Yield the reasons that concern one campaign.  `has_error` says that it could not run."""
    if campaign.failed or campaign.unknown:
        result: Result = "failed" if campaign.failed else "unknown"
        yield Reason(result, "runs", f"{name}: {campaign.first_unexpected}", name)
    for line in unreached(name, campaign.judged, campaign.situations):
        yield Reason("failed", "situation", line, name)
    over_limit = list(_exceeded_limits(campaign))
    for message in over_limit:
        yield Reason("unknown", "limit", f"{name}: {message}", name)
    if campaign.named and not has_error and not over_limit and (shortfall := _why_named_campaign_is_untested(campaign)):
        yield Reason("unknown", "campaign", f"{name}: {shortfall}", name)


def _exceeded_limits(campaign: CampaignTally) -> Iterator[str]:
    """Yield a message for each rule that has left out too many of the campaign's seeds."""
    for rule_name, seeds in campaign.left_out.items():
        rule = rule_named(rule_name)
        if not rule.limit.allows(seeds, campaign.judged, named=campaign.named):
            share = f"{seeds} of its {counted(seeds + campaign.judged, 'seed')}"
            yield f"{share} cannot be judged, because {campaign.details[rule_name]}. {rule.advice}"


def _why_named_campaign_is_untested(campaign: CampaignTally) -> str:
    """Return why a campaign that the user named has tested nothing, or "".

    If it cannot run here at all, it is reported as skipped, and that is no reason against passing.
    """
    if campaign.judged:
        passed = campaign.passed + campaign.accepted
        has_no_effect = campaign.with_faults and passed == campaign.judged and not campaign.with_effect
        return "no fault took effect in any of its runs" if has_no_effect else ""
    details_of_runs = [detail for rule, detail in campaign.details.items() if rule not in ("cannot-run", "time-over")]
    if details_of_runs:
        return f"no run counts: {details_of_runs[0]}"
    return "" if campaign.obstacle else "it had no run to its end"


def unreached(campaign: str, seeds: int, situations: dict[str, int]) -> list[str]:
    """Return one line with the required situations that no seed reached.

    Return no line if all were reached, or if there were fewer than SEEDS_TO_REACH seeds.
    """
    missing = [name for name, count in situations.items() if not count]
    if not missing or seeds < SEEDS_TO_REACH:
        return []
    return [f"{campaign}: {seeds} seeds never reached {', '.join(missing)}"]


def _claim_row(name: str, claim: ExpectedClaim, ledger: Ledger) -> ClaimRow:
    """Decide the state of one claim.  A run that broke it outweighs any number of runs in which it held."""
    if claim.given_up:
        return ClaimRow(name, "not claimed", 0, "the subject file has it in unclaimed", claim.says, counts=False)
    counts = not claim.optional
    evidence = ledger.evidence.get(name, ClaimEvidence())
    if evidence.words:  # property tests have judged this claim, and not runs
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
        if missing := _why_evidence_is_incomplete(name, claim, evidence, ledger):
            return ClaimRow(name, "not tested", 0, missing, claim.says, counts)
        caveat = evidence.caveat or describe_attacks(evidence.attacks) or _caveat_on_resets(name, claim, ledger)
        return ClaimRow(name, "held", evidence.held, caveat, claim.says, counts)
    if claim.later_runs:  # the claim is made by default, so a sweep tests it only if it has the time
        return ClaimRow(name, "not tested", 0, _why_default_is_untested(claim, ledger), claim.says, counts=False)
    return _untested_row(name, claim, evidence, ledger)


def _untested_row(name: str, claim: ExpectedClaim, evidence: ClaimEvidence, ledger: Ledger) -> ClaimRow:
    """Return the row of a claim that no run has tested, with the reason."""
    counts = not claim.optional
    own_runs = {run: ledger.campaigns.get(run, CampaignTally()) for run in claim.runs}
    possible = {run: campaign for run, campaign in own_runs.items() if not campaign.obstacle}
    waiting = [run for run, campaign in possible.items() if not campaign.has_finished_seed]
    if claim.blocked_by_file:
        detail = f"{claim.obstacle}; change the subject file, or take the word out of tolerates"
    elif obstacle := claim.obstacle or evidence.impossible or _common_obstacle(own_runs):
        detail, counts = f"cannot be tested here: {obstacle}", False
    elif waiting and ledger.ended_by_failure:
        detail = "the search ended at a failure"
    elif waiting:
        detail = _why_no_seed_finished(waiting, ledger)
    else:
        detail = _why_no_evidence(claim, possible)
    return ClaimRow(name, "not tested", 0, detail, claim.says, counts)


def _why_evidence_is_incomplete(name: str, claim: ExpectedClaim, evidence: ClaimEvidence, ledger: Ledger) -> str:
    """Return what a claim still needs although some runs have tested it, or "" if it has held."""
    return (
        why_untested(ledger.actions, claim.types)
        or _why_failover_is_incomplete(evidence, ledger)
        or evidence.in_doubt
        or _why_needed_runs_are_missing(claim, ledger)
        or _why_resets_are_missing(name, claim, ledger)
    )


def _why_needed_runs_are_missing(claim: ExpectedClaim, ledger: Ledger) -> str:
    """Return why one of the claim's `needed_runs` has not passed, or "" if all that can run have."""
    campaigns = {run: ledger.campaigns.get(run, CampaignTally()) for run in claim.needed_runs}
    missing = {run: campaign for run, campaign in campaigns.items() if not campaign.passed and not campaign.obstacle}
    if not missing:
        return ""
    if waiting := [run for run, campaign in missing.items() if not campaign.has_finished_seed]:
        return "the search ended at a failure" if ledger.ended_by_failure else _why_no_seed_finished(waiting, ledger)
    return _why_no_evidence(claim, missing)


def _why_resets_are_missing(name: str, claim: ExpectedClaim, ledger: Ledger) -> str:
    """Return a message if the claim needs a reset or a lost reply, and had none although one is possible here."""
    if not claim.needs_resets or name in ledger.under_resets or _why_no_resets(claim, ledger):
        return ""
    return f"no valid run with its load had a reset or a lost reply that took effect; {RESETS_RUN} is for that"


def _caveat_on_resets(name: str, claim: ExpectedClaim, ledger: Ledger) -> str:
    """Return the caveat for a claim that held without the reset or lost reply that it normally needs, or ""."""
    if not claim.needs_resets or name in ledger.under_resets:
        return ""
    return f"without a reset or a lost reply: {_why_no_resets(claim, ledger)}"


def _why_no_resets(claim: ExpectedClaim, ledger: Ledger) -> str:
    """Return why neither a reset nor a lost reply is possible, or "".

    Only a run can show that the subject has no TCP connection to break.
    """
    campaign = ledger.campaigns.get(RESETS_RUN, CampaignTally())
    if obstacle := claim.no_resets or campaign.obstacle:
        return obstacle
    if campaign.passed and not campaign.with_effect:
        return f"{RESETS_RUN} found no TCP connection that it may break"
    return ""


def _why_failover_is_incomplete(evidence: ClaimEvidence, ledger: Ledger) -> str:
    """Return which nodes a failover test has yet to take down, or "" if there are none."""
    if not evidence.nodes_left:
        return ""
    message = f"no leader is known, and no valid run was without {nodes(evidence.nodes_left)}"
    return f"{message}; that needs {ledger.more_time or 'a longer sweep'}"


def _why_default_is_untested(claim: ExpectedClaim, ledger: Ledger) -> str:
    """Return why no run has tested a claim that is made by default."""
    campaigns = {run: ledger.campaigns.get(run, CampaignTally()) for run in claim.later_runs}
    if obstacle := claim.obstacle or _common_obstacle(campaigns):
        return f"cannot be tested here: {obstacle}"
    run, campaign = next((run, campaign) for run, campaign in campaigns.items() if not campaign.obstacle)
    details = [detail for rule, detail in campaign.details.items() if rule != "time-over"]
    if details and not campaign.judged:
        return f"{run} was left out, because {details[0]}"
    return f"a default, which a sweep need not test; the campaign {run} is for it"


def _state_of(evidence: ClaimEvidence) -> State:
    if evidence.broken:
        return "broken"
    return "held" if evidence.held else "not tested"


def _common_obstacle(campaigns: dict[str, CampaignTally]) -> str:
    """Return the first obstacle if none of the campaigns can run, and "" otherwise.

    This is not always known in advance: Dask workers report their obstacles only during the search.
    """
    obstacles = [campaign.obstacle for campaign in campaigns.values()]
    return obstacles[0] if obstacles and all(obstacles) else ""


def _why_no_seed_finished(waiting: list[str], ledger: Ledger) -> str:
    """Return why the campaigns in `waiting` have finished no seed."""
    if not_started := [
        run for run in waiting if run in ledger.errors or ledger.campaigns.get(run, CampaignTally()).lost
    ]:
        return f"{not_started[0]} came to no verdict"
    message = f"{', '.join(waiting)} had no run"
    return f"{message}; that needs {ledger.more_time}" if ledger.more_time else message


def _why_no_evidence(claim: ExpectedClaim, campaigns: dict[str, CampaignTally]) -> str:
    """Return why the claim's own campaigns have run without testing it."""
    for run, campaign in campaigns.items():
        if campaign.accepted and not campaign.passed:
            return f"{run} showed an accepted bug, and no other run has tested it"
        if campaign.failed or campaign.unknown:
            return f"{run} was {'invalid' if campaign.failed else 'unknown'}, and no other run has tested it"
        for rule, detail in campaign.details.items():
            if not campaign.judged and rule_named(rule).advice:
                return f"{run} was left out, because {detail}; {rule_named(rule).advice}"
    message = "no valid run had all that it needs"
    if claim.faults:
        fault = f"a fault of the kind {' or '.join(claim.faults)}"
        message = f"no valid run had {fault} that took effect, and all else that it needs"
    if not campaigns:
        return message
    command = f"`knhk run {next(iter(campaigns))}`, with the same --subject and --backend,"
    return f"{message}; {command} shows what its short run lacks"
