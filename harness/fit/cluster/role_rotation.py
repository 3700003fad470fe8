"""Fits a campaign that is only for "roles": each seed keeps another role away, such as the database of a service.

A dead node refuses connections at once, and a partition lets them time out.  Programs count their tries differently in
the two cases, so the seeds first kill each role, and then cut each one off.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from faults.kinds import FaultSpec
from faults.kinds.cut import CutSpec
from faults.kinds.kill import KillSpec
from faults.kinds.kind import BaseSpec
from faults.roles import Role
from harness.plan.campaign import Campaign


def rotates_roles(campaign: Campaign) -> bool:
    return campaign.fit.only == "roles"


def turns_of(roles: Sequence[Role]) -> list[tuple[Role, str]]:
    """Return each role with the word of a fault that keeps it away.  The roles that others probably call come first."""
    ordered = sorted(roles, key=lambda role: (bool(role.workers), role.load, len(role.nodes)))
    return [(role, word) for word in ("kill", "partition") for role in ordered if role.allows(word)]


def with_role_away(campaign: Campaign, roles: Sequence[Role], seed: int) -> Campaign:
    """Put the kills of the campaign on all nodes of the seed's role."""
    turns = turns_of(roles)
    role, word = turns[seed % len(turns)]

    def on_role(spec: FaultSpec) -> FaultSpec:
        if not isinstance(spec, KillSpec):
            return spec
        if word == "kill":
            return replace(spec, role=role.name, nodes=None, pick=None)
        timing = {name: getattr(spec, name) for name in BaseSpec.__struct_fields__}
        return replace(CutSpec(role=role.name, **timing), required=False)  # the load may never reach this role

    return replace(campaign, faults=tuple(map(on_role, campaign.faults)))
