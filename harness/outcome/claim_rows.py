"""Decides for each claim of the subject whether it has held, is broken or was not tested, and what to do next.

`conclude` calls `claim_rows`.  The terminal, JUnit, summary.md and the report show these rows, and add no judgement.

A claim has **held** if no run broke it, and a valid run had the evidence that `harness.subjects.claims` lists for it.
Some claims need more:
    - The guarantee of a data type needs one success of each action that the valid runs sent.
    - A failover needs a run that took down the leader, or else one run for each node.
    - If only one campaign tests a part of the claim (`needed_runs`), it must have passed, unless it cannot run.
    - A claim that a retry could break needs a valid run in which a connection reset or a lost reply took effect.  If
      neither can be injected, the claim holds without them, and its row says so.
    - `byzantine` needs an attack on signatures.  The other attacks then get a row under their own names.
    - If a run has shown that its backend cannot test the claim, only runs on other backends count.

A run that hits only accepted bugs is evidence for no claim.  A claim that such a run breaks is an *expected failure*:
it is shown as broken, but does not change the result.  So are the tick budgets of the specification.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Literal, NamedTuple

import msgspec

from checkers.words import counted, nodes
from harness.explain.ticks_table import times
from harness.outcome.actions import why_untested
from harness.outcome.attacks import describe_attacks, has_attack_on_signatures
from harness.outcome.ledger import CampaignTally, ClaimEvidence, ExpectedClaim, Ledger
from harness.outcome.rules import RULES
from harness.subjects.claims import BYZANTINE, RESETS_RUN, SIGNATURES, SPECIFIED_TICKS
from harness.subjects.hooks import MANUAL

State = Literal["held", "broken", "not tested", "not claimed"]
ENDED_AT_FAILURE = "the search ended at a failure"


class ClaimRow(msgspec.Struct, frozen=True):
    """The result for one claim.

    `says` is what the claim promises.  `runs` is the number of runs that led to its `state`, and `backends` says where
    they ran.  `counts` is false if the row cannot change the result of the search.  `advice` is what to do next.
    """

    name: str
    state: State
    runs: int
    detail: str
    says: str
    counts: bool = True
    backends: list[str] = []
    advice: str = ""

    @property
    def evidence(self) -> str:
        """The text that each output shows after the name and the state."""
        runs = counted(self.runs, "run") if self.runs else ""
        if runs and self.backends:
            runs += f" on {', '.join(self.backends)}"
        remarks = "; ".join(filter(None, [self.detail, self.advice]))
        return ": ".join(filter(None, [runs, remarks]))


class Gap(NamedTuple):
    """Why a claim was not tested, and what would test it.  With `counts` false, the search can pass nevertheless."""

    why: str
    advice: str = ""
    counts: bool = True


def claim_rows(ledger: Ledger) -> list[ClaimRow]:
    """Return the rows of all claims.  A search that need not test them all leaves out those without evidence."""
    rows = [row for name, claim in ledger.claims.items() for row in _rows_of(name, claim, ledger)]
    if SPECIFIED_TICKS in ledger.evidence:
        rows.append(_specified_ticks_row(ledger.evidence[SPECIFIED_TICKS]))
    if ledger.shard or not ledger.must_test_claims:
        return [row for row in rows if row.state != "not tested"]
    return rows


def needs_other_backend(name: str, ledger: Ledger) -> bool:
    """Return whether the backends so far cannot test a claim that the search must test."""
    claim, evidence = ledger.claims[name], ledger.evidence.get(name, ClaimEvidence())
    if claim.optional or evidence.broken or evidence.accepted:
        return False
    if evidence.held and name == BYZANTINE:
        return not has_attack_on_signatures(evidence.attacks) and SIGNATURES not in ledger.claims
    return evidence.needs_other_backend or (claim.is_owed and not claim.later_runs and not evidence.held)


def _rows_of(name: str, claim: ExpectedClaim, ledger: Ledger) -> Iterator[ClaimRow]:
    """Yield the rows of one claim.  A run that broke it outweighs any number of runs in which it held."""
    evidence = ledger.evidence.get(name, ClaimEvidence())
    if claim.given_up:
        yield ClaimRow(name, "not claimed", 0, "the subject file has it in unclaimed", claim.says, counts=False)
    elif evidence.words:  # property tests have judged this claim, and not runs
        yield ClaimRow(name, _state_of(evidence), 0, evidence.words, claim.says)
    elif evidence.broken or evidence.accepted:
        yield _broken_row(name, claim, evidence)
    elif gap := _gap(name, claim, evidence, ledger):
        yield _untested_row(name, claim, gap)
    elif name == BYZANTINE and not has_attack_on_signatures(evidence.attacks):
        attacks = describe_attacks(evidence.attacks)
        yield _held_row(f"{BYZANTINE}: {attacks}", claim, evidence, "")
        if SIGNATURES not in ledger.claims:  # it is there only if the subject file gives it up
            advice = "; ".join(filter(None, [f"{MANUAL} says how to add that", claim.if_untestable]))
            yield _untested_row(name, claim, Gap("no node has used a wrong key, or has signed a lie", advice))
    else:
        caveat = evidence.caveat or describe_attacks(evidence.attacks) or _caveat_on_resets(name, claim, ledger)
        yield _held_row(name, claim, evidence, caveat)


def _state_of(evidence: ClaimEvidence) -> State:
    if evidence.broken:
        return "broken"
    return "held" if evidence.held else "not tested"


def _held_row(name: str, claim: ExpectedClaim, evidence: ClaimEvidence, caveat: str) -> ClaimRow:
    backends = evidence.backends.get("held", [])
    return ClaimRow(name, "held", evidence.held, caveat, claim.says, not claim.optional, backends)


def _untested_row(name: str, claim: ExpectedClaim, gap: Gap) -> ClaimRow:
    return ClaimRow(name, "not tested", 0, gap.why, claim.says, gap.counts and not claim.optional, advice=gap.advice)


def _broken_row(name: str, claim: ExpectedClaim, evidence: ClaimEvidence) -> ClaimRow:
    backends = evidence.backends.get("broken", [])
    if not evidence.broken:
        detail = f"accepted in {', '.join(evidence.accepted)}"
        return ClaimRow(name, "broken", sum(evidence.accepted.values()), detail, claim.says, False, backends)
    if claim.optional:
        detail = f"missing in {evidence.first_broken}"
        advice = "that fails nothing, unless the subject file says majority = true"
        return ClaimRow(name, "broken", evidence.broken, detail, claim.says, False, backends, advice)
    detail = evidence.first_broken
    return ClaimRow(name, "broken", evidence.broken, detail, claim.says, True, backends, claim.how_to_give_up)


def _specified_ticks_row(evidence: ClaimEvidence) -> ClaimRow:
    says = "each phase of a node's work keeps the budget of the specification"
    state = _state_of(evidence)
    detail = f"an expected failure: a phase takes up to {times(evidence.factor)} its ticks" if evidence.broken else ""
    runs, backends = evidence.broken or evidence.held, evidence.backends.get(state, [])
    return ClaimRow(SPECIFIED_TICKS, state, runs, detail, says, False, backends)


def _gap(name: str, claim: ExpectedClaim, evidence: ClaimEvidence, ledger: Ledger) -> Gap | None:
    """Return why a claim that no run has broken was not tested, or None if it has held."""
    if evidence.needs_other_backend:
        backend, reason = next(iter(evidence.beyond_backend.items()))
        if ledger.ended_by_failure:
            return Gap(ENDED_AT_FAILURE, counts=not claim.later_runs)
        if claim.later_runs:
            return Gap(f"{backend} cannot test it: {reason}", "a default, which a sweep need not test", counts=False)
        return Gap(f"{backend} cannot test it: {reason}", claim.if_untestable)
    if evidence.held:
        return _gap_in_evidence(name, claim, evidence, ledger)
    if claim.later_runs:  # the claim is made by default, so a sweep tests it only if it has the time
        return _gap_of_default(claim, ledger)
    return _gap_without_evidence(claim, evidence, ledger)


def _gap_without_evidence(claim: ExpectedClaim, evidence: ClaimEvidence, ledger: Ledger) -> Gap:
    own_runs = _tallies(claim.runs, ledger)
    if claim.obstacle and claim.is_owed:
        return Gap(ENDED_AT_FAILURE) if ledger.ended_by_failure else Gap(claim.obstacle, claim.if_untestable)
    if reason := claim.obstacle or evidence.impossible:
        return Gap(f"does not apply: {reason}", counts=False)
    if obstacle := _common_obstacle(own_runs):
        return Gap(obstacle, claim.if_untestable)
    return _gap_of_runs(claim, {run: campaign for run, campaign in own_runs.items() if not campaign.obstacle}, ledger)


def _gap_in_evidence(name: str, claim: ExpectedClaim, evidence: ClaimEvidence, ledger: Ledger) -> Gap | None:
    """Return what a claim still needs although some runs have tested it, or None."""
    if why := why_untested(ledger.actions, claim.types):
        return Gap(why)
    if evidence.nodes_left:
        why = f"no leader is known, and no valid run was without {nodes(evidence.nodes_left)}"
        return Gap(why, f"that needs {ledger.more_time or 'a longer sweep'}")
    if evidence.in_doubt:
        return Gap(evidence.in_doubt)
    needed = _tallies(claim.needed_runs, ledger)
    if missing := {run: campaign for run, campaign in needed.items() if not campaign.passed and not campaign.obstacle}:
        return _gap_of_runs(claim, missing, ledger)
    if claim.needs_resets and name not in ledger.under_resets and not _why_no_resets(claim, ledger):
        why = "no valid run with its load had a reset or a lost reply that took effect"
        return Gap(why, f"{RESETS_RUN} is for that")
    return None


def _gap_of_default(claim: ExpectedClaim, ledger: Ledger) -> Gap:
    campaigns = _tallies(claim.later_runs, ledger)
    why = "a default, which a sweep need not test"
    if obstacle := claim.obstacle or _common_obstacle(campaigns):
        return Gap(why, obstacle, counts=False)
    run, campaign = next((run, campaign) for run, campaign in campaigns.items() if not campaign.obstacle)
    details = [detail for rule, detail in campaign.details.items() if rule != "time-over"]
    if details and not campaign.judged:
        return Gap(f"{run} was left out, because {details[0]}", counts=False)
    return Gap(why, f"the campaign {run} is for it", counts=False)


def _gap_of_runs(claim: ExpectedClaim, campaigns: dict[str, CampaignTally], ledger: Ledger) -> Gap:
    """Return why these campaigns, which can run, have not tested the claim."""
    if waiting := [run for run, campaign in campaigns.items() if not campaign.has_finished_seed]:
        if ledger.ended_by_failure:
            return Gap(ENDED_AT_FAILURE)
        if lost := [run for run in waiting if run in ledger.errors or campaigns[run].lost]:
            return Gap(f"{lost[0]} came to no verdict")
        return Gap(f"{', '.join(waiting)} had no run", f"that needs {ledger.more_time}" if ledger.more_time else "")
    for run, campaign in campaigns.items():
        if campaign.accepted and not campaign.passed:
            return Gap(f"{run} showed an accepted bug, and no other run has tested it")
        if campaign.failed or campaign.unknown:
            return Gap(f"{run} was {'invalid' if campaign.failed else 'unknown'}, and no other run has tested it")
        for rule, detail in campaign.details.items():
            if not campaign.judged and RULES[rule].advice:
                return Gap(f"{run} was left out, because {detail}", RULES[rule].advice)
    why = "no valid run had all that it needs"
    if claim.faults:
        fault = f"a fault of the kind {' or '.join(claim.faults)}"
        why = f"no valid run had {fault} that took effect, and all else that it needs"
    if not campaigns:
        return Gap(why)
    command = f"`knhk run {next(iter(campaigns))}`, with the same --subject and --backend,"
    return Gap(why, f"{command} shows what its short run lacks")


def _tallies(names: Iterable[str], ledger: Ledger) -> dict[str, CampaignTally]:
    return {name: ledger.campaigns.get(name, CampaignTally()) for name in names}


def _common_obstacle(campaigns: dict[str, CampaignTally]) -> str:
    """Return the first obstacle if none of the campaigns can run, and "" otherwise.

    This is not always known in advance: Dask workers report their obstacles only during the search.
    """
    obstacles = [campaign.obstacle for campaign in campaigns.values()]
    return obstacles[0] if obstacles and all(obstacles) else ""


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
