"""Plans with the same steps that are simpler: less time, fewer nodes and objects, small values, milder faults."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from msgspec import UnsetType
from msgspec.structs import replace

from faults.descriptions import redescribed
from faults.kinds.cut import Cut, partition
from faults.kinds.kill import DAMAGES, DiskFate, Kill
from faults.kinds.kind import BaseFault, LinksFault, NodesFault
from faults.kinds.lie import Lie
from faults.kinds.old_messages import OldMessages, old_messages
from faults.planned import At, PlannedFault, Trigger, in_short_form
from harness.backends.simulator.disk import SYNC_NS_MAX
from harness.plan.campaign import Network
from harness.plan.limits import MILLISECOND
from harness.plan.network import poor_links
from harness.plan.observation import observation_named
from harness.plan.plan import Plan, PlannedOperation, fault_nodes, liar_seats
from harness.plan.settings import Setting
from harness.plan.start_date import FIRST_DATE
from harness.plan.with_setting import with_setting
from harness.plan.workloads import BY_TYPE, WORKLOADS
from harness.shrink.fewer_scenes import with_scenes_twice_as_fast, with_simpler_scenes
from harness.shrink.parts import without_parts

LOAD_NS_MIN = 100 * MILLISECOND
"""After a shorter load, the final reads could come before the last write is on disk, and find another bug."""
NUDGE_NS = 7 * MILLISECOND
"""No usual interval of heartbeats divides it."""
ROUND_NS = (10 * MILLISECOND, MILLISECOND, MILLISECOND // 10, MILLISECOND // 100, MILLISECOND // 1000)
MILDER: dict[str, tuple[DiskFate, ...]] = {
    "lose-unsynced": ("keep",),
    "torn": ("keep", "lose-unsynced"),
    **dict.fromkeys(DAMAGES, ("keep",)),
}
"""What a kill can do to a disk, and what does less harm than that."""


def in_half_the_time(plan: Plan) -> Plan | None:
    """Return None if all steps already begin within the first millisecond."""
    if max(_start_times(plan), default=0) < MILLISECOND:
        return None

    def halved(fault: PlannedFault) -> PlannedFault:
        if isinstance(fault.start, At):
            fault = replace(fault, start=At(fault.start.at_ns // 2))
        if fault.duration_ns is not None:
            fault = replace(fault, duration_ns=max(1, fault.duration_ns // 2))
        return with_scenes_twice_as_fast(fault)

    operations = tuple(replace(op, at_ns=op.at_ns // 2) for op in plan.operations)
    load_ns = _shortened_load_ns(plan, plan.load_ns // 2 + 1)
    return replace(plan, operations=operations, faults=tuple(map(halved, plan.faults)), load_ns=load_ns)


def with_each(plan: Plan, **changed: UnsetType | None) -> Plan:
    """Return the plan with these fields cleared in every operation."""
    return replace(plan, operations=tuple(replace(op, **changed) for op in plan.operations))


def without_spare_objects(plan: Plan) -> Plan:
    used = {op.object for op in plan.operations}
    objects = tuple(entry for entry in plan.objects if entry.name in used)
    return replace(plan, objects=objects or plan.objects[:1])


def _start_times(plan: Plan) -> list[int]:
    of_faults = [fault.start.at_ns for fault in plan.faults if isinstance(fault.start, At)]
    return [*(op.at_ns for op in plan.operations), *of_faults]


def _shortened_load_ns(plan: Plan, wanted_ns: int) -> int:
    """Return `wanted_ns`, or LOAD_NS_MIN if that is more.  The load never gets longer."""
    return min(plan.load_ns, max(wanted_ns, LOAD_NS_MIN))


def sooner(plan: Plan) -> Plan:
    """Return the plan with all times moved, so that the first operation or fault begins at 0."""
    first_ns = min(_start_times(plan), default=0)
    return replace(_moved(plan, -first_ns), load_ns=_shortened_load_ns(plan, plan.load_ns - first_ns))


def nudged(plan: Plan, times: int) -> Plan:
    """Return the plan with all steps a little later.  They meet the nodes' timers elsewhere, so races end otherwise."""
    return replace(_moved(plan, times * NUDGE_NS), load_ns=plan.load_ns + times * NUDGE_NS)


def _moved(plan: Plan, by_ns: int) -> Plan:
    def moved(fault: PlannedFault) -> PlannedFault:
        if not isinstance(fault.start, At):
            return fault
        return replace(fault, start=At(fault.start.at_ns + by_ns))

    operations = tuple(replace(op, at_ns=op.at_ns + by_ns) for op in plan.operations)
    return replace(plan, operations=operations, faults=tuple(map(moved, plan.faults)))


def shorter(plan: Plan) -> Plan:
    """Return the plan with a load that ends soon after the last operation and the last planned end of a fault."""
    ends = [op.at_ns for op in plan.operations]
    ends += [fault.start.at_ns + (fault.duration_ns or 0) for fault in plan.faults if isinstance(fault.start, At)]
    return replace(plan, load_ns=_shortened_load_ns(plan, max(ends, default=0) + LOAD_NS_MIN))


def without_last_node(plan: Plan) -> Plan | None:
    """Return the plan without its last node, and without the links of this node in faults.

    Return None if an operation or a fault on nodes names this node, or if a fault would have no links left.
    """
    cluster = plan.cluster
    last = remaining = cluster.nodes - 1
    if not remaining or plan.roles or plan.keeps_size:
        return None
    if remaining <= 3 * len(liar_seats(plan.faults)):  # a correct system would fail, too
        return None
    if any(last in (op.node, op.again) for op in plan.operations):
        return None
    faults = []
    for planned in plan.faults:
        spared = _sparing(planned, last)
        if spared is None:
            return None
        faults.append(spared)
    core = tuple(node for node in plan.core if node != last)
    smaller = replace(
        cluster,
        nodes=remaining,
        faulty=min(cluster.faulty, (remaining - 1) // 3),
        fanout=min(cluster.fanout, max(1, remaining - 1)),
        regions=cluster.regions[:remaining],
    )
    deadline = observation_named(plan.adapter).deadline(smaller, core, plan.operations) if core else plan.deadline
    return replace(plan, cluster=smaller, core=core, faults=tuple(faults), deadline=deadline)


def _sparing(planned: PlannedFault, node: int) -> PlannedFault | None:
    """Return the fault for a cluster without `node`, or None if the fault needs that node."""
    if not isinstance(planned.fault, LinksFault):
        return None if node in fault_nodes(planned) else planned
    links = tuple(link for link in planned.fault.links if node not in link)
    if not links:
        return None
    planned = in_short_form(replace(planned, fault=replace(planned.fault, links=links)))
    return planned if planned.leader else redescribed(planned)


def with_milder_fault(plan: Plan, index: int) -> Iterator[Plan]:
    """Yield plans in which the fault at `index` is `milder`, or spares more of the disk, or one node.

    Old messages become fewer, a partition spares the messages that are under way, and a lie is plainer.  Twins get
    fewer scenes.
    """
    planned = plan.faults[index]
    fault = planned.fault
    for changed in with_simpler_scenes(planned):
        yield replace(plan, faults=(*plan.faults[:index], changed, *plan.faults[index + 1 :]))
    for milder_fault, what in _with_fewer_messages(planned):
        changed = replace(planned, fault=milder_fault, what=what)
        yield replace(plan, faults=(*plan.faults[:index], changed, *plan.faults[index + 1 :]))
    for variant in fault.milder():
        changed = redescribed(replace(planned, fault=variant))
        yield replace(plan, faults=(*plan.faults[:index], changed, *plan.faults[index + 1 :]))
    if planned.leader or not isinstance(fault, NodesFault) or not fault.hits_each_alone:
        return
    milder_faults: list[NodesFault] = []
    if isinstance(fault, Kill):
        milder_faults += [replace(fault, disk=disk) for disk in MILDER.get(fault.disk, ())]
    for spared in reversed(fault.nodes):
        if others := tuple(node for node in fault.nodes if node != spared):
            milder_faults.append(replace(fault, nodes=others))
    for milder in milder_faults:
        changed = redescribed(replace(planned, fault=milder))
        yield replace(plan, faults=(*plan.faults[:index], changed, *plan.faults[index + 1 :]))


def _with_fewer_messages(planned: PlannedFault) -> Iterator[tuple[BaseFault, str]]:
    fault = planned.fault
    if isinstance(fault, Cut) and fault.in_flight:
        yield partition(fault.links, in_flight=False)
    if isinstance(fault, OldMessages):
        for messages in filter(None, without_parts(fault.messages)):
            yield old_messages(messages, copies=fault.copies)
    if isinstance(fault, Lie):
        yield from ((lie, lie.describe()) for lie in _plainer_lies(fault) if lie != fault)


def _plainer_lies(lie: Lie) -> Iterator[Lie]:
    yield replace(lie, backing="never")
    yield replace(lie, keeps_ns=0)
    yield replace(lie, delay_ns=0)
    yield replace(lie, truth="never")
    yield replace(lie, others="untouched")
    for place in range(len(lie.changes) if len(lie.changes) > 1 else 0):
        yield replace(lie, changes=(*lie.changes[:place], *lie.changes[place + 1 :]))
    for spared in lie.peers if len(lie.peers) > 1 else ():
        yield replace(lie, peers=tuple(peer for peer in lie.peers if peer != spared))


def with_earlier_trigger(plan: Plan, index: int) -> Iterator[Plan]:
    """Yield plans in which the fault at `index` waits for an earlier step, such as the first acknowledgement.

    The operations that only lead to the later step can then be deleted.
    """
    planned = plan.faults[index]
    start = planned.start
    if not isinstance(start, Trigger):
        return
    for count in sorted({1, 2, start.count // 2, start.count - 1}):
        if 1 <= count < start.count:
            changed = replace(planned, start=replace(start, count=count))
            yield replace(plan, faults=(*plan.faults[:index], changed, *plan.faults[index + 1 :]))


def with_round_times(plan: Plan) -> Iterator[Plan]:
    """Yield plans whose steps begin at round times, the roundest first.  A reactive fault acts at odd nanoseconds."""
    for unit_ns in ROUND_NS:

        def rounded(ns: int, unit_ns: int = unit_ns) -> int:
            return min(-(-ns // unit_ns) * unit_ns, plan.load_ns - 1)

        operations = tuple(replace(op, at_ns=rounded(op.at_ns)) for op in plan.operations)
        faults = tuple(
            replace(fault, start=At(rounded(fault.start.at_ns))) if isinstance(fault.start, At) else fault
            for fault in plan.faults
        )
        rounder = replace(plan, operations=operations, faults=faults)
        if rounder == plan:
            return
        yield rounder


def with_ordinary_disks(plan: Plan) -> Plan:
    sync_ns_max = min(plan.cluster.disk_sync_ns_max, SYNC_NS_MAX)
    return replace(plan, cluster=replace(plan.cluster, disk_sync_ns_max=sync_ns_max))


def with_usual_setting(setting: Setting, plan: Plan) -> Plan:
    return with_setting(plan, replace(setting, value=setting.usual))


def without_stalls(plan: Plan) -> Plan:
    if plan.scheduling is None:
        return plan
    return replace(plan, scheduling=replace(plan.scheduling, stall_share=0.0))


def without_clock_stalls(plan: Plan) -> Plan:
    if plan.scheduling is None:
        return plan
    return replace(plan, scheduling=replace(plan.scheduling, clock_stall_share=0.0, go_processors=1))


def with_ordinary_network(plan: Plan) -> Plan:
    if not poor_links(plan.cluster):
        return plan
    cluster = replace(plan.cluster, network=Network())
    if not plan.deadline.rounds:  # only a deadline in rounds of gossip depends on the network
        return replace(plan, cluster=cluster)
    deadline = observation_named(plan.adapter).deadline(cluster, plan.core, plan.operations)
    return replace(plan, cluster=cluster, deadline=deadline)


def on_first_date(plan: Plan) -> Plan:
    return replace(plan, start_date=FIRST_DATE)


def without_warm_up(plan: Plan) -> Plan:
    return replace(plan, warm_up_ns=None)


def with_punctual_loops(plan: Plan) -> Plan:
    return replace(plan, machines=replace(plan.machines, late_loops=False))


def small_values(plan: Plan) -> Plan:
    """Return the plan with 1, 2, 3 and so on as values.  Equal values stay equal, and different ones different."""
    numbers: dict[object, int] = {}

    def small(value: Any, type: str) -> Any:
        if type not in BY_TYPE:  # a user's value may have a meaning
            return value
        is_plain = isinstance(value, int) or (isinstance(value, str) and type in WORKLOADS)
        return numbers.setdefault(value, len(numbers) + 1) if is_plain else value

    def with_small_value(op: PlannedOperation) -> PlannedOperation:
        if op.action == "cas" and isinstance(op.value, list) and op.type in BY_TYPE:
            old, new = op.value
            return replace(op, value=[small(old, op.type), small(new, op.type)])
        return replace(op, value=small(op.value, op.type))

    return replace(plan, operations=tuple(map(with_small_value, plan.operations)))
