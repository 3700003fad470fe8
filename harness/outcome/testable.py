"""Decides, before a search starts, which of the subject's claims it can test on its backend, and with which runs.

Each claim names the short campaigns that test it.  This module builds their plans, and checks whether they would give
the claim its evidence if all their faults took effect.  If not, it records an *obstacle*, which has one of two causes:

- The backend or the machine lacks something, such as a power loss.  The claim is then *owed*: a sweep tests it on
  another backend (`harness.search.other_backends`), or is unknown.
- The subject file leaves the fault nothing to hit, for example because no role may get it.  The claim then does not
  apply.  But if the file lists this fault under `tolerates`, it contradicts itself, and the claim is owed, too.
"""

from __future__ import annotations

from collections.abc import Mapping

from checkers.compose import CHECKERS
from faults.capability import Need
from faults.kinds import ROWS
from faults.roles import exposed, loaded, size_of
from harness.backends.registry import has_virtual_time
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import fault_support
from harness.outcome.evidence import facts_of_plan
from harness.outcome.ledger import ExpectedClaim
from harness.plan.campaign import Campaign
from harness.subjects.claims import (
    BYZANTINE,
    MEMORY,
    RESETS_RUN,
    SIGNATURES,
    Claim,
    Needs,
    claims_of,
    given_up_claims,
    how_to_give_up,
    how_to_unclaim,
    how_to_withdraw,
)
from harness.subjects.subject import Subject


def claims_to_test(
    where: RunTarget, runnable: Mapping[str, Campaign], obstacles: Mapping[str, str], *, only: str = ""
) -> dict[str, ExpectedClaim]:
    """Return what the search should expect of each claim, or of `only` one, by its name.  Raises BadInput.

    `runnable` has the campaigns that can run here, and `obstacles` says why each of the others cannot.
    """
    expected = {}
    for claim in claims_of(where.subject):
        if only and claim.name != only:
            continue
        runs = [name for name in claim.runs if name in runnable]
        entry = expected_claim(claim, where.subject)
        entry.runs = runs
        entry.needed_runs = [name for name in claim.needed_runs if name in runnable]
        entry.how_to_give_up = how_to_give_up(claim, where.subject)
        if claim.needs_resets:
            entry.no_resets = _why_no_resets(where, obstacles)
        is_tested_by_any_run = claim.needs._replace(types=()) == Needs()
        if claim.later_runs:  # a claim that is made by default; `claim_rows` looks up why its campaigns cannot run
            if claim.name == MEMORY and not has_virtual_time(where.backend):
                entry.obstacle = "only the simulator measures the memory of a node's objects"
        elif not is_tested_by_any_run and not any(_may_test(runnable[name], claim, where) for name in runs):
            # No campaign can test the claim.  Still run those of a data type's guarantee, which can find bugs without
            # faults, and those of a time budget, which can find bugs in virtual time.
            entry.runs = runs if claim.needs.types or claim.needs.real_time else []
            entry.obstacle = _why_untestable(claim, where, obstacles)
            if claim.word:
                entry.is_owed = not _is_moot_for_single_node(claim.word, where.subject)
            else:
                entry.is_owed = not _is_ruled_out_by_file(claim, where)
        expected[claim.name] = entry
    for claim in given_up_claims(where.subject):
        expected[claim.name] = ExpectedClaim(says=claim.says, given_up=True)
    return expected


def claims_of_named_campaigns(subject: Subject) -> dict[str, ExpectedClaim]:
    """Return the claims for a search of campaigns that the user has named.  Such a search need test none of them."""
    return {claim.name: expected_claim(claim, subject) for claim in claims_of(subject)}


def expected_claim(claim: Claim, subject: Subject) -> ExpectedClaim:
    """Return what is known of a claim without regard to the backend, and to the campaigns that can run."""
    advice = how_to_unclaim(SIGNATURES, subject) if claim.name == BYZANTINE else how_to_withdraw(claim, subject)
    return ExpectedClaim(
        says=claim.says,
        optional=claim.optional,
        faults=claim.needs.faults,
        types=claim.needs.types,
        needed_runs=list(claim.needed_runs),
        later_runs=claim.later_runs,
        needs_resets=claim.needs_resets,
        if_untestable=advice,
    )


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


def _is_ruled_out_by_file(claim: Claim, where: RunTarget) -> bool:
    """Return whether the subject file, and not the backend, is why no run can test the claim."""
    if claim.needs.types or claim.needs_rivals or not _roles_allow_fault(claim, where.subject):
        return True
    support = fault_support(where)
    return any(support.get(kind) is None for kind in _fault_kinds(claim))  # each backend has "leader", which is no kind


def _roles_allow_fault(claim: Claim, subject: Subject) -> bool:
    words = {row.role_word for row in ROWS.values() if row.shown in _fault_kinds(claim)}
    return not words or not subject.layout or any(exposed(subject.layout, word) for word in words)


def _fault_kinds(claim: Claim) -> tuple[str, ...]:
    """Return the kinds of faults that could test the claim, by their names in `fault_support`."""
    kinds_by_claim = {"byzantine": ("twins", "alter"), "rejoins": ("member",)}
    return kinds_by_claim.get(claim.name, claim.needs.faults)


def _why_untestable(claim: Claim, where: RunTarget, obstacles: Mapping[str, str]) -> str:
    """Return the most specific reason why none of the claim's runs can test it here."""
    checker = CHECKERS.get(claim.needs.checker)
    if checker and (reason := checker.why_not(simulated=has_virtual_time(where.backend))):
        return reason
    if not _roles_allow_fault(claim, where.subject):
        return f"no role may get a fault of the kind {' or '.join(claim.needs.faults)}"
    if claim.runs[0] in obstacles:
        return obstacles[claim.runs[0]]
    if claim.needs_rivals:
        return "only one node takes load, so no other client can act while a holder is paused"
    if claim.needs.real_time and has_virtual_time(where.backend):
        return "the simulator measures only waits, and not computing"
    support = fault_support(where)
    if fault_obstacles := [obstacle for kind in _fault_kinds(claim) if (obstacle := support.get(kind))]:
        return fault_obstacles[0]
    command = f"`knhk run {claim.runs[0]} --verbose`, with the same --subject and --backend,"
    return f"{claim.runs[0]} runs without what would test it; {command} says why"
