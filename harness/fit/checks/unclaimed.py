"""Removes from a bundled campaign what would test a claim that the subject gives up.

Some claims hold by default, and a subject file can opt out of them, as in `unclaimed = ["skew"]`.  Each claim lists the
kinds of fault and the campaigns that exist to test it (`Claim.needs`).  For a claim that is given up, `plan_for` drops
such a fault if it is optional.  Otherwise it marks the plan as *unsuited*, and the campaign is skipped.  This concerns
only the bundled campaigns, which come with the harness.  A user's campaign stays as it is written.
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
    """Return whether this capability of a backend, such as "skew", tests a claim that the subject gives up."""
    return any(_is_tested_by(claim, capability) for claim in given_up_claims(subject))


def without_unclaimed(plan: Plan, subject: Subject) -> Plan:
    """Return the plan without the optional faults that test such claims.

    The plan is marked as unsuited if a required fault, or the whole campaign, tests one.
    """
    faults, notes = [], []
    unsuited = plan.unsuited or _why_campaign_is_unclaimed(plan.campaign, subject)
    for planned in plan.faults:
        reason = _why_fault_is_unclaimed(planned, subject)
        # A reactive fault, such as an ambush, stays.  A later step limits the faults that it may inject.
        if not reason or isinstance(planned.fault, ReactiveFault):
            faults.append(planned)
        elif planned.required:
            faults.append(planned)
            unsuited = unsuited or reason
        else:
            notes.append(f"no {planned.what}: {reason}")
    return replace(plan, faults=tuple(faults), fitted=(*plan.fitted, *notes), unsuited=unsuited)


def unclaimed_obstacles(plan: Plan, subject: Subject) -> list[str]:
    """Return why a stored plan of a bundled campaign must not run: it tests claims that the subject now gives up."""
    reasons = [
        _why_campaign_is_unclaimed(plan.campaign, subject),
        *(_why_fault_is_unclaimed(fault, subject) for fault in plan.faults),
    ]
    return sorted(set(filter(None, reasons)))


def _why_campaign_is_unclaimed(name: str, subject: Subject) -> str:
    """Return a reason if the campaign `name` exists to test a claim that is given up, or ""."""
    for claim in given_up_claims(subject):
        if name in claim.needs.campaigns:
            return not_claimed(subject, claim.name)
    return ""


def _why_fault_is_unclaimed(planned: PlannedFault, subject: Subject) -> str:
    """Return a reason if the fault tests a claim that is given up, or ""."""
    for claim in given_up_claims(subject):
        if any(_is_tested_by(claim, capability) for capability in planned.fault.needs()):
            return not_claimed(subject, claim.name)
    return ""


def _is_tested_by(claim: Claim, capability: str) -> bool:
    return kind_named(capability) in claim.needs.faults
