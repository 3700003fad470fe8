"""Fits a campaign to a subject and a backend, and says what is left out."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

import msgspec

from faults.planned import PlannedFault, capabilities_needed
from harness.backends.registry import BACKENDS
from harness.plan.campaign import Campaign, Transport, read_campaign
from harness.plan.compiler import compile_campaign
from harness.plan.plan import Plan
from harness.subject import REFERENCE, Subject


class Where(msgspec.Struct, frozen=True):
    """The backend, the mesh and the transport of a run.  If `transport` is None, the campaign's first one is used."""

    backend: str = "sim"
    subject: Subject = REFERENCE
    transport: Transport | None = None


SIMULATOR = Where()


def plan_for(campaign: Campaign, seed: int, where: Where, *, source: str) -> Plan:
    """Return the plan of `campaign` for this seed, subject and backend.  Raises BadInput."""
    return compile_campaign(campaign, seed, source=source, transport=where.transport)


def lacking(plan: Plan, backend: str, subject: Subject = REFERENCE) -> tuple[list[str], list[tuple[PlannedFault, str]]]:
    """Return the capabilities that `backend` lacks for this plan, and the faults that it must skip, with the reason.

    A plan that lacks a capability cannot run.  Only faults that are not required can be skipped.
    """
    kind = BACKENDS[backend]
    capabilities = set(kind.capabilities(plan, subject))
    needed = [*kind.cannot(plan, subject), *(one for one in plan.requires if one not in capabilities)]
    skips = []
    for planned in plan.faults:
        wanted = [one for one in capabilities_needed(planned) if one not in capabilities]
        if not wanted:
            continue
        if planned.required:
            needed += wanted
        else:
            skips.append((planned, f"not possible on the {backend} backend: {', '.join(wanted)}"))
    return sorted(set(needed)), skips


def needs(campaign: Campaign, where: Where, *, seed: int = 0, source: str) -> list[str]:
    """Return what the campaign needs and `where` lacks: capabilities, or another transport.  Raises BadInput."""
    fits = where.transport in (None, *campaign.cluster.transports)
    plan = compile_campaign(campaign, seed, source=source, transport=where.transport if fits else None)
    if not fits:
        return [f"transport {plan.cluster.transport} ({where.transport} was asked for)"]
    return lacking(plan, where.backend, where.subject)[0]


def possible(paths: Iterable[Path], where: Where) -> tuple[list[tuple[Campaign, Where]], list[tuple[str, str]]]:
    """Return the campaigns that can run at `where`, and (name, what it needs) of each other one.  Raises BadInput."""
    campaigns: list[tuple[Campaign, Where]] = []
    others = []
    for path in paths:
        campaign = read_campaign(path)
        needed = needs(campaign, where, source=path.name)
        if needed:
            others.append((campaign.name, ", ".join(needed)))
        else:
            campaigns.append((campaign, where))
    return campaigns, others
