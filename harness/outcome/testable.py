"""Decides before a search which of the subject's claims it can test on a backend, and by which runs."""

from __future__ import annotations

from collections.abc import Mapping

from checkers.compose import CHECKERS
from faults.capability import Need
from faults.kinds import ROWS
from faults.roles import loaded, size_of
from harness.backends.registry import has_virtual_time, where_else
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import fault_support
from harness.outcome.evidence import facts_of_plan
from harness.outcome.ledger import ExpectedClaim
from harness.plan.campaign import Campaign
from harness.subjects.claims import MEMORY, RESETS_RUN, Claim, Needs, claims_of, given_up_claims, how_to_give_up
from harness.subjects.subject import Subject


def claims_to_test(
    where: RunTarget, runnable: Mapping[str, Campaign], obstacles: Mapping[str, str]
) -> dict[str, ExpectedClaim]:
    """Return each claim by its name.  `obstacles` says why the other campaigns cannot run.  Raises BadInput."""
    expected = {}
    for claim in claims_of(where.subject):
        runs = [name for name in claim.runs if name in runnable]
        entry = ExpectedClaim(says=claim.says, optional=claim.optional, runs=runs, faults=claim.needs.faults)
        entry.types = claim.needs.types
        entry.needed_runs = [name for name in claim.needed_runs if name in runnable]
        entry.later_runs = claim.later_runs
        entry.how_to_give_up = how_to_give_up(claim, where.subject)
        if claim.needs_resets:
            entry.needs_resets = True
            entry.no_resets = _why_no_resets(where, obstacles)
        takes_any_run = claim.needs._replace(types=()) == Needs()
        if claim.later_runs:  # the ledger has the obstacles of these campaigns
            if claim.name == MEMORY and not has_virtual_time(where.backend):
                entry.obstacle = "only the simulator measures the memory of a node's objects"
        elif not takes_any_run and not any(_may_test(runnable[name], claim, where) for name in runs):
            # A type's runs without faults still show bugs, and so does a budget's run in virtual time.
            entry.runs = runs if claim.needs.types or claim.needs.real_time else []
            entry.obstacle = _obstacle(claim, where, obstacles)
            if claim.word and not _lacks_calls(claim.word, where.subject):
                entry.blocked_by_file = _backend_has_fault(claim, where)
        expected[claim.name] = entry
    for claim in given_up_claims(where.subject):
        expected[claim.name] = ExpectedClaim(says=claim.says, given_up=True)
    return expected


def _why_no_resets(where: RunTarget, obstacles: Mapping[str, str]) -> str:
    """Return "" if the subject can get a reset or a lost reply here."""
    if not where.subject.kind.has_adapter:
        return "only a subject with an adapter can get them"
    return obstacles.get(RESETS_RUN, "")


def _may_test(campaign: Campaign, claim: Claim, where: RunTarget) -> bool:
    plan = plan_for(campaign, 0, where, source=campaign.name, outline=True)
    if claim.needs_rivals and len(loaded(plan.roles, range(plan.cluster.nodes))) < 2:
        return False
    return facts_of_plan(plan, simulated=has_virtual_time(where.backend)).meet(claim.needs)


def _lacks_calls(word: str, subject: Subject) -> bool:
    """Whether the word is about calls between nodes, of which a single node has none.  `init` writes such words."""
    rows = [row for row in ROWS.values() if row.claim and row.claim.word == word]
    return size_of(subject.layout) == 1 and any(Need.SOCKETS in row.needs for row in rows)


def _backend_has_fault(claim: Claim, where: RunTarget) -> bool:
    support = fault_support(where)
    return any(kind in support and support[kind] is None for kind in _kinds(claim))


def _kinds(claim: Claim) -> tuple[str, ...]:
    """Return the kinds of faults that could test the claim, as a backend's support names them."""
    for_word = {"byzantine": ("twins", "alter"), "rejoins": ("member",)}
    return for_word.get(claim.name, claim.needs.faults)


def _obstacle(claim: Claim, where: RunTarget, obstacles: Mapping[str, str]) -> str:
    checker = CHECKERS.get(claim.needs.checker)
    if checker and (reason := checker.why_not(simulated=has_virtual_time(where.backend))):
        return reason
    if claim.runs[0] in obstacles:
        return obstacles[claim.runs[0]]
    if claim.needs_rivals:
        return "only one node takes load, so no other client can act while a holder is paused"
    if claim.needs.real_time and has_virtual_time(where.backend):
        return f"the simulator measures only waits, and not computing; {where_else(where.subject, only_real=True)}"
    support = fault_support(where)
    if of_faults := [against for kind in _kinds(claim) if (against := support.get(kind))]:
        return of_faults[0]
    command = f"`knhk run {claim.runs[0]} --verbose`, with the same --subject and --backend,"
    return f"{claim.runs[0]} runs without what would test it; {command} says why"
