"""Takes one whole role away in each run, such as the database of a service, and another role with the next seed.

A *role* is a group of nodes that run the same program.  `onto_roles` uses this module for the campaigns with
`fit.only = "roles"`.  The kills in such a campaign only give the times, and are replaced by the outage of a role.

A dead node refuses connections at once, while a partition lets them time out.  Programs count their retries differently
in the two cases.  So consecutive seeds first kill each role, and then partition each role off:

    seed 0: kill db     seed 1: kill web     seed 2: partition db     seed 3: partition web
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
    """Return whether the campaign takes another role away with each seed."""
    return campaign.fit.only == "roles"


def rotation_order(roles: Sequence[Role]) -> list[tuple[Role, str]]:
    """Return all allowed pairs of a role and "kill" or "partition", in the order in which the seeds use them.

    The roles that others probably depend on come first: those that are no workers, take no load, and have few nodes.
    """
    ordered = sorted(roles, key=lambda role: (bool(role.workers), role.load, len(role.nodes)))
    return [(role, fault_name) for fault_name in ("kill", "partition") for role in ordered if role.allows(fault_name)]


def with_role_away(campaign: Campaign, roles: Sequence[Role], seed: int) -> Campaign:
    """Return the campaign with each kill replaced by this seed's outage, which hits all nodes of one role."""
    outages = rotation_order(roles)
    role, fault_name = outages[seed % len(outages)]

    def on_role(spec: FaultSpec) -> FaultSpec:
        if not isinstance(spec, KillSpec):
            return spec
        if fault_name == "kill":
            return replace(spec, role=role.name, nodes=None, pick=None)
        timing = {name: getattr(spec, name) for name in BaseSpec.__struct_fields__}
        return replace(CutSpec(role=role.name, **timing), required=False)  # the load may never reach this role

    return replace(campaign, faults=tuple(map(on_role, campaign.faults)))
