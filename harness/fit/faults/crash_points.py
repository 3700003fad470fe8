"""Restricts the fault `crash-points` to the nodes that may be killed.

That fault crashes nodes just before or after a file operation, such as a sync or a rename.  The subject file can limit
the faults of each role with the key `faults`, and crash points must obey this as any other kill does.  `plan_for`
applies this step to every plan, also to that of a user's campaign.
"""

from __future__ import annotations

from msgspec.structs import replace

from faults.kinds.crash_points import CrashPoints
from faults.planned import PlannedFault
from faults.roles import POWER_LOSS, exposed
from harness.plan.plan import Plan, byzantine_seats


def with_fitted_crash_points(plan: Plan) -> Plan:
    """Return the plan with its crash points on the nodes that may crash.  If there is none, the plan cannot run."""
    for index, planned in enumerate(plan.faults):
        if isinstance(planned.fault, CrashPoints):
            fitted = _restrict(planned, planned.fault, plan)
            if fitted is None:
                return replace(plan, unsuited=plan.unsuited or 'crash points need a correct node with "kill" in faults')
            plan = replace(plan, faults=(*plan.faults[:index], fitted, *plan.faults[index + 1 :]))
    return plan


def _restrict(planned: PlannedFault, fault: CrashPoints, plan: Plan) -> PlannedFault | None:
    """Return the fault on the nodes that may crash, or None if there is no such node.

    If no role allows power losses, the crashes become plain kills, which keep the disk.
    """
    if fault.disk != "keep" and not _allowed_nodes(fault, POWER_LOSS, plan):
        fault = replace(fault, disk="keep")
    nodes = _allowed_nodes(fault, "kill" if fault.disk == "keep" else POWER_LOSS, plan)
    if not nodes:
        return None
    return replace(planned, fault=replace(fault, nodes=nodes), what=fault.in_words())


def _allowed_nodes(fault: CrashPoints, fault_name: str, plan: Plan) -> tuple[int, ...]:
    """Return the nodes that the fault `fault_name` may hit: "kill" or a power loss.

    A Byzantine node is never killed, because it would lose its count of the lies that it has sent.
    """
    nodes = exposed(plan.roles, fault_name) if plan.roles else fault.nodes
    return tuple(node for node in nodes if node not in byzantine_seats(plan))
