"""Tells the user how to withdraw the claims that a failure depends on.

Some claims are made by default, so a failure may break a promise that the system never meant to make.  The key
`unclaimed` in the subject file withdraws such a claim.  A table of claims gives that advice in its rows.  The commands
that print no such table, such as `knhk run`, get it from here.
"""

from __future__ import annotations

from collections.abc import Iterable

from harness.outcome.evidence import claims_about_faults, facts_of_plan
from harness.plan.plan import Plan
from harness.subjects.claims import claims_of, how_to_give_up
from harness.subjects.subject import Subject


def give_up_lines(subject: Subject, broken: Iterable[str], smallest: Plan | None = None) -> list[str]:
    """Return a line of advice for each claim that the failure depends on, and that can be withdrawn.

    These are the `broken` claims, and those about the faults in `smallest`, the shrunk plan of the failure.
    """
    claims = claims_of(subject)
    needed = set(broken)
    if smallest is not None:
        needed.update(claims_about_faults(claims, facts_of_plan(smallest, simulated=True)))
    return [
        f"the failure needs the claim {claim.name} ({claim.says}); {advice}"
        for claim in claims
        if claim.name in needed and (advice := how_to_give_up(claim, subject))
    ]
