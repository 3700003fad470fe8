"""Takes out of a bundled campaign what the subject file gives up with the key `unclaimed`.

What goes follows from the evidence of the claim: its kinds of faults, or the campaigns that exist only for it.
A user's campaign stays as it is written.
"""

from __future__ import annotations

from msgspec.structs import replace

from faults.kinds.reactive import ReactiveFault
from faults.planned import PlannedFault
from harness.backends.support import kind_named
from harness.plan.plan import Plan
from harness.subjects.claims import Claim, given_up_claims
from harness.subjects.subject import Subject, not_claimed


def is_unclaimed(capability: str, subject: Subject) -> bool:
    return any(_rules_out(claim, capability) for claim in given_up_claims(subject))


def without_unclaimed(plan: Plan, subject: Subject) -> Plan:
    """Leave out the faults of such claims.  The plan is unsuited if one of them is its point."""
    faults, notes = [], []
    unsuited = plan.unsuited or _against_campaign(plan.campaign, subject)
    for planned in plan.faults:
        reason = _against_fault(planned, subject)
        if not reason or isinstance(planned.fault, ReactiveFault):  # its own fitting chooses what it may do
            faults.append(planned)
        elif planned.required:
            faults.append(planned)
            unsuited = unsuited or reason
        else:
            notes.append(f"no {planned.what}: {reason}")
    return replace(plan, faults=tuple(faults), fitted=(*plan.fitted, *notes), unsuited=unsuited)


def unclaimed_obstacles(plan: Plan, subject: Subject) -> list[str]:
    """Return the reasons against a stored plan of a bundled campaign, which may be older than the key."""
    reasons = [_against_campaign(plan.campaign, subject), *(_against_fault(fault, subject) for fault in plan.faults)]
    return sorted(set(filter(None, reasons)))


def _against_campaign(name: str, subject: Subject) -> str:
    for claim in given_up_claims(subject):
        if name in claim.needs.campaigns:
            return not_claimed(subject, claim.name)
    return ""


def _against_fault(planned: PlannedFault, subject: Subject) -> str:
    for claim in given_up_claims(subject):
        if any(_rules_out(claim, capability) for capability in planned.fault.needs()):
            return not_claimed(subject, claim.name)
    return ""


def _rules_out(claim: Claim, capability: str) -> bool:
    return kind_named(capability) in claim.needs.faults
