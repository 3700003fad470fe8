"""Smaller plans for a subject with a leader.

Without a fault, another node may lead from then on.  The later steps then go to a follower, which refuses them.
So a plan that loses faults is tried with the nodes of its later steps renumbered.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from operator import attrgetter

from msgspec.structs import replace

from faults.kinds.kind import LinksFault, NodesFault
from faults.planned import At, PlannedFault
from harness.plan.plan import Plan
from harness.run.leader import aimed

_NODES = re.compile(r"node \d+(, \d+)*|(the leader|follower \d+)( and follower \d+)*")
_LINKS = re.compile(
    r" at the leader|( on)? (all links of the leader|groups [\[\]\d, |]*\]|\d+ links)|, counted from the leader"
)


def turned(planned: PlannedFault, by: int, count: int) -> PlannedFault:
    """Return the fault with each node's number raised by `by`, in a circle.  A fault at the leader then hits `by`."""
    return reworded(replace(aimed(planned, by, count), what=planned.what))


def reworded(planned: PlannedFault) -> PlannedFault:
    """Return the fault with a text that fits its nodes, and names no leader.  A schedule adds the links by itself."""
    if isinstance(planned.fault, NodesFault):
        return replace(planned, what=_NODES.sub(f"node {', '.join(map(str, planned.fault.nodes))}", planned.what))
    return replace(planned, what=_LINKS.sub("", planned.what)) if isinstance(planned.fault, LinksFault) else planned


def with_other_leaders(plan: Plan) -> Iterator[Plan]:
    """Yield plans without all steps before some time, and then plans without one fault."""
    count = plan.cluster.nodes
    starts = [fault.start.at_ns for fault in plan.faults if isinstance(fault.start, At)]
    if min(len(plan.core), plan.electable) < count or len(starts) < len(plan.faults) or not plan.operations:
        return
    first, *others = sorted(plan.operations, key=attrgetter("at_ns"))
    after_faults = (next((op for op in others if op.at_ns > start), None) for start in sorted(starts, reverse=True))
    for begin in dict.fromkeys(op.at_ns for op in after_faults if op is not None):
        for by in range(count):
            yield _turned_from(_from(plan, begin, to=first.at_ns), 0, by)
    for fault, start in zip(plan.faults, starts, strict=True):
        for by in range(1, count):
            yield _turned_from(replace(plan, faults=tuple(one for one in plan.faults if one is not fault)), start, by)


def _from(plan: Plan, begin: int, *, to: int) -> Plan:
    """Return the plan from the time `begin` on, moved to the time `to`.  Faults in force then are kept."""
    shift = begin - to
    faults = []
    for fault in plan.faults:
        assert isinstance(fault.start, At)
        end = fault.start.at_ns + (fault.duration_ns or plan.load_ns)
        if end > begin:
            start = max(fault.start.at_ns, begin)
            faults.append(replace(fault, start=At(start - shift), duration_ns=fault.duration_ns and end - start))
    operations = (replace(op, at_ns=op.at_ns - shift) for op in plan.operations if op.at_ns >= begin)
    return replace(plan, operations=tuple(operations), faults=tuple(faults), load_ns=plan.load_ns - shift)


def _turned_from(plan: Plan, begin: int, by: int) -> Plan:
    count = plan.cluster.nodes
    operations = (replace(op, node=(op.node + by) % count) if op.at_ns >= begin else op for op in plan.operations)
    faults = (
        turned(fault, by, count)
        if not fault.leader and isinstance(fault.start, At) and fault.start.at_ns >= begin
        else fault
        for fault in plan.faults
    )
    return replace(plan, operations=tuple(operations), faults=tuple(faults))
