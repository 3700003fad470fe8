"""Fits crash points to the subject's roles, in bundled campaigns and in a user's."""

from __future__ import annotations

from msgspec.structs import replace

from faults.kinds.crash_points import CrashPoints
from faults.planned import PlannedFault
from faults.roles import POWER_LOSS, exposed
from harness.plan.plan import Plan, byzantine_seats


def with_fitted_crash_points(plan: Plan) -> Plan:
    """Let only those nodes crash that another kill or power loss may hit, too."""
    for index, planned in enumerate(plan.faults):
        if isinstance(planned.fault, CrashPoints):
            fitted = _fitted(planned, planned.fault, plan)
            if fitted is None:
                return replace(plan, unsuited=plan.unsuited or 'crash points need a correct node with "kill" in faults')
            plan = replace(plan, faults=(*plan.faults[:index], fitted, *plan.faults[index + 1 :]))
    return plan


def _fitted(planned: PlannedFault, fault: CrashPoints, plan: Plan) -> PlannedFault | None:
    """Kills stand in for power losses that no role allows.  Return None if no node may crash at all."""
    if fault.disk != "keep" and not _allowed(fault, POWER_LOSS, plan):
        fault = replace(fault, disk="keep")
    nodes = _allowed(fault, "kill" if fault.disk == "keep" else POWER_LOSS, plan)
    if not nodes:
        return None
    return replace(planned, fault=replace(fault, nodes=nodes), what=fault.in_words())


def _allowed(fault: CrashPoints, word: str, plan: Plan) -> tuple[int, ...]:
    """A Byzantine node is never killed, because its count of its lies would be lost."""
    nodes = exposed(plan.roles, word) if plan.roles else fault.nodes
    return tuple(node for node in nodes if node not in byzantine_seats(plan))
