"""Decides, before a search starts, which of the subject's claims it can test on its backend, and with which runs.

Each claim names the short campaigns that test it.  This module builds their plans, and checks whether they would give
the claim its evidence if all their faults took effect.  If not, it records an *obstacle*: the reason why the claim
cannot be tested here.  The summary shows the obstacle, and the search can pass without that claim.

There is one exception.  The subject file may list a fault under `tolerates` that the backend supports, while another
key of that file rules the fault out.  The user must resolve that contradiction, so the claim is marked
`blocked_by_file`, and the search cannot pass.
"""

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
    """Return what the search should expect of each claim, by its name.  Raises BadInput.

    `runnable` has the campaigns that can run here, and `obstacles` says why each of the others cannot.
    """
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
        is_tested_by_any_run = claim.needs._replace(types=()) == Needs()
        if claim.later_runs:  # a claim that is made by default; `conclusion` looks up why its campaigns cannot run
            if claim.name == MEMORY and not has_virtual_time(where.backend):
                entry.obstacle = "only the simulator measures the memory of a node's objects"
        elif not is_tested_by_any_run and not any(_may_test(runnable[name], claim, where) for name in runs):
            # No campaign can test the claim.  Still run those of a data type's guarantee, which can find bugs without
            # faults, and those of a time budget, which can find bugs in virtual time.
            entry.runs = runs if claim.needs.types or claim.needs.real_time else []
            entry.obstacle = _why_untestable(claim, where, obstacles)
            if claim.word and not _is_moot_for_single_node(claim.word, where.subject):
                entry.blocked_by_file = _backend_has_fault(claim, where)
        expected[claim.name] = entry
    for claim in given_up_claims(where.subject):
        expected[claim.name] = ExpectedClaim(says=claim.says, given_up=True)
    return expected


def _why_no_resets(where: RunTarget, obstacles: Mapping[str, str]) -> str:
    """Return why neither a connection reset nor a lost reply can be injected here, or "" if one can."""
    if not where.subject.kind.has_adapter:
        return "only a subject with an adapter can get them"
    return obstacles.get(RESETS_RUN, "")


def _may_test(campaign: Campaign, claim: Claim, where: RunTarget) -> bool:
    """Return whether a run of the campaign would test the claim, if all its faults took effect."""
    plan = plan_for(campaign, 0, where, source=campaign.name, outline=True)
    # Some claims need competing clients on at least two nodes.  `loaded` gives the nodes that clients send requests to.
    if claim.needs_rivals and len(loaded(plan.roles, range(plan.cluster.nodes))) < 2:
        return False
    return facts_of_plan(plan, simulated=has_virtual_time(where.backend)).satisfy(claim.needs)


def _is_moot_for_single_node(word: str, subject: Subject) -> bool:
    """Return whether `word`, an entry of `tolerates`, names a fault between nodes, but the subject has only one node.

    `knhk init` writes such entries, so they must not keep a search from passing.
    """
    rows = [row for row in ROWS.values() if row.claim and row.claim.word == word]
    return size_of(subject.layout) == 1 and any(Need.SOCKETS in row.needs for row in rows)


def _backend_has_fault(claim: Claim, where: RunTarget) -> bool:
    """Return whether the backend supports a kind of fault that would test the claim."""
    support = fault_support(where)
    return any(kind in support and support[kind] is None for kind in _fault_kinds(claim))


def _fault_kinds(claim: Claim) -> tuple[str, ...]:
    """Return the kinds of faults that could test the claim, by their names in `fault_support`."""
    kinds_by_claim = {"byzantine": ("twins", "alter"), "rejoins": ("member",)}
    return kinds_by_claim.get(claim.name, claim.needs.faults)


def _why_untestable(claim: Claim, where: RunTarget, obstacles: Mapping[str, str]) -> str:
    """Return the most specific reason why none of the claim's runs can test it here."""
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
    if fault_obstacles := [obstacle for kind in _fault_kinds(claim) if (obstacle := support.get(kind))]:
        return fault_obstacles[0]
    command = f"`knhk run {claim.runs[0]} --verbose`, with the same --subject and --backend,"
    return f"{claim.runs[0]} runs without what would test it; {command} says why"
