"""Decides whether a search has passed, failed or is unknown, and whether each of the subject's claims has held.

`sweep`, `campaigns`, `nightly` and the pytest plugin all take their result from `conclude`, which reads the search's
`Ledger`.  A *claim* is a promise of the subject, such as "it survives a power loss".  A *check* is a part of a search
without seeds, such as the replay of known bugs.

A search has **failed** if
    - a run had an unexpected verdict other than unknown, a check failed, or a claim is broken;
    - a campaign had SEEDS_TO_REACH runs, and never reached a situation that it requires.

Otherwise it is **unknown** if
    - a run or a check is unknown, or a seed was lost without a verdict;
    - the search was interrupted or stopped, a campaign could not run, or a run could not be stored;
    - joined stores do not belong together: a shard is missing, did not finish, or tested other code;
    - no run counts, or the runs had faults and none took effect;
    - a rule of `harness.outcome.rules` left out more seeds of a campaign than its limit allows;
    - a campaign that the user named has no run that counts, or none in which a fault took effect;
    - the search must test the subject's claims, and left one untested.  Three kinds of claims may stay untested: one
      whose fault has nothing to hit in the subject, a failover that the subject file only implies, and one that every
      subject makes by default.

Otherwise it has **passed**.

`claim_rows` decides the row of each claim.  A seed that is left out or lost is evidence for none.  So it can add a
reason against passing, and never removes one.

A *shard* is one of several machines that divide a search, and has only a part of the runs.  So it is judged only by
what went wrong in it, and `knhk join` judges whether all shards together have tested enough.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal, NamedTuple

import msgspec

from checkers.words import counted
from harness.outcome.claim_rows import ClaimRow, claim_rows
from harness.outcome.ledger import CampaignTally, Ledger, Result
from harness.outcome.rules import RULES
from harness.support.errors import EXIT_BAD_INPUT, EXIT_INTERRUPTED, EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID

SEEDS_TO_REACH = 100
"""The number of runs within which a campaign must reach the situations that it requires."""
NO_RUN = "no run has a verdict"
NO_EFFECT = "no fault took effect in any run"


class Reason(msgspec.Struct, frozen=True):
    """One reason why a search did not pass.

    `words` is the message, and `name` is the campaign, claim or check that it is about, if any.
    """

    result: Result
    topic: Literal["runs", "situation", "check", "lost", "search", "interrupt", "store", "limit", "campaign", "claim"]
    words: str
    name: str = ""


class Conclusion(NamedTuple):
    """The result of a search.  `reasons` is empty exactly if it has passed."""

    result: Result
    reasons: list[Reason]
    claims: list[ClaimRow]
    exit_code: int


def conclude(ledger: Ledger) -> Conclusion:
    """Judge a search by the conditions in this module's docstring."""
    claims = claim_rows(ledger)
    reasons = [*_search_reasons(ledger), *_check_reasons(ledger)]
    for name, campaign in ledger.campaigns.items():
        reasons += _campaign_reasons(name, campaign, has_error=name in ledger.errors)
    reasons += _claim_reasons(claims)
    if ledger.shard:
        reasons = [reason for reason in reasons if not _is_about_all_shards(reason)]
    result: Result = "passed"
    if reasons:
        result = "failed" if any(reason.result == "failed" for reason in reasons) else "unknown"
    return Conclusion(result, reasons, claims, _exit_code(result, reasons, ledger))


def _claim_reasons(claims: list[ClaimRow]) -> Iterator[Reason]:
    for row in claims:
        if row.counts and row.state == "broken":
            yield Reason("failed", "claim", f"{row.name} is broken: {row.evidence}", row.name)
        elif row.counts and row.state == "not tested":
            yield Reason("unknown", "claim", f"{row.name} was not tested: {row.evidence}", row.name)


def _is_about_all_shards(reason: Reason) -> bool:
    """Return whether the reason is a lack of testing, which another shard may make up for."""
    return reason.topic in ("situation", "limit", "campaign") or reason.words in (NO_RUN, NO_EFFECT)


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
        rule = RULES[rule_name]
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
