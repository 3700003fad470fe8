"""Tells how to give up the claims that a failure needs, for the commands that print no table of claims."""

from __future__ import annotations

from collections.abc import Iterable

from harness.outcome.evidence import claims_about_faults, facts_of_plan
from harness.plan.plan import Plan
from harness.subjects.claims import claims_of, how_to_give_up
from harness.subjects.subject import Subject


def give_up_lines(subject: Subject, broken: Iterable[str], smallest: Plan | None = None) -> list[str]:
    """Return a line for each claim that `unclaimed` can take, if it is `broken` or the smallest schedule needs it."""
    claims = claims_of(subject)
    needed = set(broken)
    if smallest is not None:
        needed.update(claims_about_faults(claims, facts_of_plan(smallest, simulated=True)))
    return [
        f"the failure needs the claim {claim.name} ({claim.says}); {advice}"
        for claim in claims
        if claim.name in needed and (advice := how_to_give_up(claim, subject))
    ]
