"""Plans with the same steps that are simpler: less time, fewer nodes and objects, small values."""

from __future__ import annotations

import msgspec

from faults.kinds.kind import LinksFault
from faults.planned import At, PlannedFault
from harness.plan.limits import MILLISECOND
from harness.plan.observation import observation_named
from harness.plan.plan import Plan, PlannedOperation, fault_nodes
from harness.plan.workloads import BY_TYPE, WORKLOADS
from harness.search.other_leader import reworded

LOAD_NS_MIN = 100 * MILLISECOND
"""After a shorter load, the final reads could come before the last write is on disk, and find another bug."""


def in_half_the_time(plan: Plan) -> Plan | None:
    if max(_times(plan), default=0) < MILLISECOND:
        return None

    def halved(one: PlannedFault) -> PlannedFault:
        start = At(one.start.at_ns // 2) if isinstance(one.start, At) else one.start
        duration_ns = None if one.duration_ns is None else max(1, one.duration_ns // 2)
        return msgspec.structs.replace(one, start=start, duration_ns=duration_ns)

    operations = (msgspec.structs.replace(one, at_ns=one.at_ns // 2) for one in plan.operations)
    faults = (halved(one) for one in plan.faults)
    load_ns = min(plan.load_ns, max(plan.load_ns // 2 + 1, LOAD_NS_MIN))
    return msgspec.structs.replace(plan, operations=tuple(operations), faults=tuple(faults), load_ns=load_ns)


def with_each(plan: Plan, **changed: None) -> Plan:
    """Return the plan with these fields set to None in every operation."""
    operations = (msgspec.structs.replace(one, **changed) for one in plan.operations)
    return msgspec.structs.replace(plan, operations=tuple(operations))


def without_spare_objects(plan: Plan) -> Plan:
    named = {one.object for one in plan.operations}
    objects = tuple(one for one in plan.objects if one.name in named)
    return msgspec.structs.replace(plan, objects=objects or plan.objects[:1])


def _times(plan: Plan) -> list[int]:
    begun = [one.start.at_ns for one in plan.faults if isinstance(one.start, At)]
    return [*(one.at_ns for one in plan.operations), *begun]


def sooner(plan: Plan) -> Plan:
    """Return the plan with all times moved, so that the first operation or fault begins at 0."""
    first = min(_times(plan), default=0)

    def moved(one: PlannedFault) -> PlannedFault:
        if not isinstance(one.start, At):
            return one
        return msgspec.structs.replace(one, start=At(one.start.at_ns - first))

    operations = (msgspec.structs.replace(one, at_ns=one.at_ns - first) for one in plan.operations)
    return msgspec.structs.replace(
        plan,
        operations=tuple(operations),
        faults=tuple(moved(one) for one in plan.faults),
        load_ns=min(plan.load_ns, max(plan.load_ns - first, LOAD_NS_MIN)),
    )


def shorter(plan: Plan) -> Plan:
    """Return the plan with a load that ends soon after the last operation and the last planned end of a fault."""
    ends = [one.at_ns for one in plan.operations]
    ends += [one.start.at_ns + (one.duration_ns or 0) for one in plan.faults if isinstance(one.start, At)]
    return msgspec.structs.replace(plan, load_ns=min(plan.load_ns, max(ends, default=0) + LOAD_NS_MIN))


def without_last_node(plan: Plan) -> Plan | None:
    """Return the plan without its last node, and without the links of this node in faults.

    Return None if an operation or a fault on nodes names this node, or if a fault would have no links left.
    """
    cluster, last = plan.cluster, plan.cluster.nodes - 1
    if not last or plan.roles:
        return None
    on_nodes = [one for one in plan.faults if not isinstance(one.fault, LinksFault)]
    if any(last in (one.node, one.again) for one in plan.operations) or any(
        last in fault_nodes(one) for one in on_nodes
    ):
        return None
    faults = []
    for one in plan.faults:
        if isinstance(one.fault, LinksFault):
            links = tuple(link for link in one.fault.links if last not in link)
            if not links:
                return None
            one = msgspec.structs.replace(one, fault=msgspec.structs.replace(one.fault, links=links))
            one = one if one.leader else reworded(one)
        faults.append(one)
    core = tuple(node for node in plan.core if node != last)
    fewer = msgspec.structs.replace(
        cluster,
        nodes=last,
        faulty=min(cluster.faulty, (last - 1) // 3),
        fanout=min(cluster.fanout, max(1, last - 1)),
        regions=cluster.regions[:last],
    )
    deadline = observation_named(plan.adapter).deadline(fewer, core, plan.operations) if core else plan.deadline
    return msgspec.structs.replace(plan, cluster=fewer, core=core, faults=tuple(faults), deadline=deadline)


def small_values(plan: Plan) -> Plan:
    """Return the plan with 1, 2, 3 and so on as values.  Equal values stay equal, and different ones different."""
    numbers: dict[object, int] = {}

    def small(one: PlannedOperation) -> PlannedOperation:
        if one.action == "cas" and isinstance(one.value, list) and one.type in BY_TYPE:
            old, new = (small(msgspec.structs.replace(one, value=value, action="")).value for value in one.value)
            return msgspec.structs.replace(one, value=[old, new])
        plain = int | str if one.type in WORKLOADS else int
        if not isinstance(one.value, plain) or one.type not in BY_TYPE:  # a user's value may have a meaning
            return one
        return msgspec.structs.replace(one, value=numbers.setdefault(one.value, len(numbers) + 1))

    return msgspec.structs.replace(plan, operations=tuple(small(one) for one in plan.operations))
