"""Smaller plans for a subject with a leader.

Without a fault, another node may lead from then on.  The later steps then go to a follower, which refuses them.
So a plan that loses faults is tried with the nodes of its later steps renumbered.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from faults.descriptions import redescribed
from faults.planned import At, PlannedFault
from harness.plan.plan import Plan
from harness.run.faults.leader import aim_at_leader


def turned(planned: PlannedFault, by: int, count: int) -> PlannedFault:
    """Return the fault with each node's number raised by `by`, in a circle.  A fault at the leader then hits `by`."""
    return redescribed(replace(aim_at_leader(planned, by, count), what=planned.what))


def endings(plan: Plan) -> Iterator[Plan]:
    """Yield plans without all steps before some time, the shortest ones first."""
    if not _can_turn(plan):
        return
    first_ns, *later_times = sorted(op.at_ns for op in plan.operations)
    for begin_ns in _first_after_each(_fault_starts(plan), later_times):
        rest = _from(plan, begin_ns, to=first_ns)
        for by in range(plan.cluster.nodes):
            yield _turned_from(rest, 0, by)


def without_a_fault(plan: Plan) -> Iterator[Plan]:
    if not _can_turn(plan):
        return
    for fault, start_ns in zip(plan.faults, _fault_starts(plan), strict=True):
        without_it = replace(plan, faults=tuple(other for other in plan.faults if other is not fault))
        for by in range(1, plan.cluster.nodes):
            yield _turned_from(without_it, start_ns, by)


def _can_turn(plan: Plan) -> bool:
    count = plan.cluster.nodes
    nodes_are_alike = len(plan.core) >= count and plan.electable >= count
    all_faults_are_timed = len(_fault_starts(plan)) == len(plan.faults)
    return nodes_are_alike and all_faults_are_timed and bool(plan.operations)


def _fault_starts(plan: Plan) -> list[int]:
    return [fault.start.at_ns for fault in plan.faults if isinstance(fault.start, At)]


def _first_after_each(fault_starts: list[int], operation_times: list[int]) -> list[int]:
    """Return the time of the first operation after each fault's start, the latest time first."""
    times = set()
    for start_ns in fault_starts:
        if later := [at_ns for at_ns in operation_times if at_ns > start_ns]:
            times.add(min(later))
    return sorted(times, reverse=True)


def _from(plan: Plan, begin_ns: int, *, to: int) -> Plan:
    """Return the plan from the time `begin_ns` on, moved to the time `to`.  Faults in force then are kept."""
    shift_ns = begin_ns - to
    faults = []
    for fault in plan.faults:
        assert isinstance(fault.start, At)
        end_ns = fault.start.at_ns + (fault.duration_ns or plan.load_ns)
        if end_ns <= begin_ns:
            continue
        start_ns = max(fault.start.at_ns, begin_ns)
        if fault.duration_ns:  # a fault without a duration lasts until the heal
            fault = replace(fault, duration_ns=end_ns - start_ns)
        faults.append(replace(fault, start=At(start_ns - shift_ns)))
    operations = (replace(op, at_ns=op.at_ns - shift_ns) for op in plan.operations if op.at_ns >= begin_ns)
    return replace(plan, operations=tuple(operations), faults=tuple(faults), load_ns=plan.load_ns - shift_ns)


def _turned_from(plan: Plan, begin_ns: int, by: int) -> Plan:
    """Return the plan with the nodes of all steps from `begin_ns` on raised by `by`, in a circle."""
    count = plan.cluster.nodes
    operations = []
    for op in plan.operations:
        if op.at_ns >= begin_ns:
            op = replace(op, node=(op.node + by) % count)
        operations.append(op)
    faults = []
    for fault in plan.faults:
        is_later = isinstance(fault.start, At) and fault.start.at_ns >= begin_ns
        if is_later and not fault.leader:  # a fault at the leader finds the new leader by itself
            fault = turned(fault, by, count)
        faults.append(fault)
    return replace(plan, operations=tuple(operations), faults=tuple(faults))
