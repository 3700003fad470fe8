"""Smaller plans that a failed run suggests, without a search.

The anomaly says when it happened and on which objects.  The history says which operations were refused, and what each
fault hit.  One candidate can so remove most of a plan, where ddmin needs hundreds.  A run confirms each guess.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from itertools import islice

from msgspec import UNSET
from msgspec.structs import replace

from checkers.evidence.operations import Operation
from checkers.history import FIRST_LINE
from checkers.verdict import Anomaly, Verdict
from faults.kinds.leave import Leave
from faults.planned import At, PlannedFault
from harness.plan.custom import workload_of
from harness.plan.limits import MILLISECOND
from harness.plan.plan import Plan, PlannedOperation, nodes_under
from harness.plan.steps import with_core
from harness.run.execution import Result
from harness.run.records.log import load_start_of
from harness.shrink.other_leader import turned
from harness.shrink.simpler import LOAD_NS_MIN

AFTER_ANOMALY_NS = 1000 * MILLISECOND
"""Another run on real nodes may show the anomaly a little later."""
CYCLES_MAX = 3

Clue = Callable[[Plan, Result, str], Plan]
"""Makes a new plan from a plan, its run, and the name of the anomaly."""


def anomalies_named(verdict: Verdict, target: str) -> Iterator[Anomaly]:
    for result in verdict.results:
        for anomaly in result.anomalies:
            if f"{result.checker}/{anomaly.name}" == target:
                yield anomaly


def first_anomaly(run: Result, target: str) -> Anomaly | None:
    """Return the anomaly `target` whose last event is the earliest."""
    history_lines = range(FIRST_LINE, FIRST_LINE + len(run.history.events))
    with_events = [anomaly for anomaly in anomalies_named(run.verdict, target) if anomaly.events]
    in_history = [anomaly for anomaly in with_events if max(anomaly.events) in history_lines]
    return min(in_history, key=lambda anomaly: max(anomaly.events), default=None)


def shows_in_load(run: Result, target: str) -> bool:
    """Return False if each anomaly `target` cites an operation that began after the heal."""
    heal_line = run.evidence.begun("heal")
    cited = cited_operations(run, first_anomaly(run, target))
    return heal_line is None or all(op.invoked_at < heal_line for op in cited)


def cited_operations(run: Result, anomaly: Anomaly | None) -> list[Operation]:
    if anomaly is None:
        return []
    lines = set(anomaly.events)
    return [op for op in _sent(run).values() if op.invoked_at in lines or op.completed_at in lines]


def only_cited(plan: Plan, run: Result, anomalies: Iterable[Anomaly]) -> Iterator[Plan]:
    """Yield for each anomaly a plan with only the operations that it cites.

    They begin when they did in the run, because the operations for which their clients waited are gone.
    """
    for anomaly in anomalies:
        times = {op.invoke.op: op.start_ns - load_start_of(run.history) for op in cited_operations(run, anomaly)}
        if times:
            cited = (replace(op, at_ns=times[op.id]) for op in plan.operations if op.id in times)
            yield replace(plan, operations=tuple(cited))


def until_anomaly(plan: Plan, run: Result, target: str) -> Plan:
    """Return the plan with a load that ends soon after the first anomaly `target` of its run."""
    anomaly = first_anomaly(run, target)
    if anomaly is None:
        return plan
    last_line = max([*anomaly.events, *(op.completed_at for op in cited_operations(run, anomaly))])
    anomaly_ns = max(0, run.history.events[last_line - FIRST_LINE].t - load_start_of(run.history))
    is_simulated = bool(run.trace_hash)
    end_ns = anomaly_ns + (MILLISECOND if is_simulated else AFTER_ANOMALY_NS)
    if end_ns >= plan.load_ns:
        return plan
    faults = []
    for fault in plan.faults:
        start_ns = fault.start.at_ns if isinstance(fault.start, At) else 0
        if start_ns >= end_ns:
            continue
        if start_ns + (fault.duration_ns or 0) > end_ns:
            fault = replace(fault, duration_ns=end_ns - start_ns)
        faults.append(fault)
    operations = tuple(op for op in plan.operations if op.at_ns < end_ns)
    return replace(with_faults(plan, tuple(faults)), operations=operations, load_ns=end_ns)


def until_last_cause(plan: Plan, run: Result, target: str) -> Plan:
    """Return the plan without what came after the first anomaly, or after all that can have caused it.

    An anomaly of the final reads probably needs no operation after the last fault and the last one that it cites.
    """
    if (shorter := until_anomaly(plan, run, target)) is not plan:
        return shorter
    ends_ns = [
        fault.start.at_ns + fault.duration_ns
        for fault in plan.faults
        if isinstance(fault.start, At) and fault.duration_ns is not None
    ]
    if not ends_ns or len(ends_ns) < len(plan.faults):
        return plan
    cited = cited_ids(run, target)
    last_ns = max([*ends_ns, *(op.at_ns for op in plan.operations if op.id in cited)])
    operations = tuple(op for op in plan.operations if op.at_ns <= last_ns)
    return replace(plan, operations=operations, load_ns=min(plan.load_ns, last_ns + LOAD_NS_MIN))


def only_its_objects(plan: Plan, run: Result, target: str) -> Plan:
    """Return the plan without the operations on objects that the first anomaly does not cite."""
    names = {op.object for op in cited_operations(run, first_anomaly(run, target))}
    if names.isdisjoint(entry.name for entry in plan.objects):
        return plan
    return replace(plan, operations=tuple(op for op in plan.operations if op.object in names))


def only_its_transactions(plan: Plan, run: Result, target: str) -> Iterator[Plan]:
    """Yield plans with the transactions of a cycle and the reads that prove it, at the times that they had in the run.

    The first plans have no faults, which most isolation bugs do not need.  The last ones also keep the transactions
    that overlapped, because those have held locks and taken time.
    """
    named = anomalies_named(run.verdict, target)
    cycles = (anomaly for anomaly in named if "cycle" in anomaly.data or "transactions" in anomaly.data)
    proofs = [cited_operations(run, anomaly) for anomaly in islice(cycles, CYCLES_MAX)]
    sent = _sent(run).values()
    load_start_ns = load_start_of(run.history)
    with_overlapping = [[op for op in sent if _overlaps_any(op, proof)] for proof in proofs]
    for kept in [*proofs, *with_overlapping]:
        times = {op.invoke.op: min(op.start_ns - load_start_ns, plan.load_ns - 1) for op in kept}
        moved = (replace(op, at_ns=max(op.at_ns, times[op.id])) for op in plan.operations if op.id in times)
        smaller = _with_sorted_operations(plan, moved)
        if plan.faults:
            yield with_faults(smaller, ())
        yield smaller


def _overlaps_any(op: Operation, others: list[Operation]) -> bool:
    return any(op.start_ns <= other.end_ns and other.start_ns <= op.end_ns for other in others)


def without_refused(plan: Plan, run: Result, target: str) -> Plan:
    """Return the plan without the operations that certainly had no effect, unless the first anomaly cites them."""
    needed = cited_ids(run, target)
    needed |= {id for id, op in _sent(run).items() if op.outcome != "fail"}
    return replace(plan, operations=tuple(op for op in plan.operations if op.id in needed))


def without_other_reads(plan: Plan, run: Result, target: str) -> Plan:
    """Return the plan without the reads that the first anomaly does not cite."""
    cited = cited_ids(run, target)
    reads = {(entry.name, action) for entry in plan.objects for action in entry.reads}
    kept = (op for op in plan.operations if op.id in cited or (op.object, op.action) not in reads)
    return replace(plan, operations=tuple(kept))


def final_reads_as_steps(plan: Plan, run: Result, target: str) -> Plan:
    """Return the plan with a longer load, which has the reads after the heal that the first anomaly cites."""
    heal_line = run.evidence.begun("heal")
    if heal_line is None:
        return plan
    types = {entry.name: entry.type for entry in plan.objects}
    cited = cited_operations(run, first_anomaly(run, target))
    final_reads = [op for op in cited if op.invoked_at > heal_line and op.object in types and op.ok]
    if not final_reads:
        return plan
    load_start_ns = load_start_of(run.history)
    heal_ns = run.history.events[heal_line - FIRST_LINE].t - load_start_ns

    def ending_at_heal(fault: PlannedFault) -> PlannedFault:
        if not isinstance(fault.start, At):
            return fault
        duration_ns = min(fault.duration_ns or heal_ns, heal_ns - fault.start.at_ns)
        return replace(fault, duration_ns=max(1, duration_ns))

    def as_step(op: Operation) -> PlannedOperation:
        at_ns = op.start_ns - load_start_ns
        client = f"reader{op.node}"
        return PlannedOperation(op.invoke.op, at_ns, client, op.node, op.object, types[op.object], op.action, op.value)

    return replace(
        plan,
        operations=(*plan.operations, *map(as_step, final_reads)),
        faults=tuple(map(ending_at_heal, plan.faults)),
        load_ns=max(op.end_ns for op in final_reads) - load_start_ns + MILLISECOND,
    )


def as_clients_sent(plan: Plan, run: Result, target: str) -> Plan:
    """Return the plan in which each operation has the time and the value that it had in the run.

    A client waits for its last answer, and takes values from its reads.  With both fixed, an operation stays the same
    when another one is deleted.  The values within a turn stay open, because a token depends on all earlier turns.

    A fixed link of a chain would need all earlier links.  So a successful one becomes a plain write, which has the same
    effect.  The last operation that the anomaly cites stays as it is, because its success may be the anomaly.
    """
    cited = cited_operations(run, first_anomaly(run, target))
    last_cited = max((op.completed_at for op in cited), default=None)
    in_turns = {entry.name for entry in plan.objects if workload_of(entry).turn}
    sent = _sent(run)
    load_start_ns = load_start_of(run.history)

    def as_sent(planned: PlannedOperation) -> PlannedOperation:
        op = sent[planned.id]
        at_ns = max(planned.at_ns, op.start_ns - load_start_ns)
        node = op.node if planned.leader else planned.node
        planned = replace(planned, at_ns=min(at_ns, plan.load_ns - 1), node=node, leader=UNSET)
        if op.object in in_turns:
            return planned
        if planned.chained and op.ok and op.completed_at != last_cited:
            return replace(planned, action="write", seen=None, chained=UNSET)
        return replace(planned, action=op.action, value=op.value, seen=None, chained=UNSET)

    return _with_sorted_operations(plan, (as_sent(op) for op in plan.operations if op.id in sent))


def back_to_back(plan: Plan, run: Result, target: str) -> Iterator[Plan]:
    """Yield plans in which one client sends the cited operations without a pause, as another one begins beside it.

    A race that took slow links or lost frames may then need no fault.
    """
    cited = cited_ids(run, target)
    chain = [op for op in plan.operations if op.id in cited]
    if not chain:
        return
    start_ns = chain[0].at_ns
    earlier = [op for op in plan.operations if op.at_ns < start_ns]
    for beside in ([], earlier[-1:]):
        moved = {op.id: replace(op, at_ns=start_ns, client="beside") for op in beside}
        moved |= {op.id: replace(op, at_ns=start_ns, client="chain") for op in chain}
        yield _with_sorted_operations(plan, (moved.get(op.id, op) for op in plan.operations))


def as_faults_hit(plan: Plan, run: Result, _target: str) -> Plan:
    """Return the plan in which each fault at the leader names the nodes that it has hit."""
    faults = [_as_it_hit(fault, plan, run) if fault.leader else fault for fault in plan.faults]
    return replace(plan, faults=tuple(fault for fault in faults if fault is not None))


def _as_it_hit(planned: PlannedFault, plan: Plan, run: Result) -> PlannedFault | None:
    """Return None if the fault did not begin during the load."""
    events = (event for _, event in run.evidence.faults if event.fault == planned.id and event.stage == "injected")
    injected = next(events, None)
    if injected is None or injected.entry is None:
        return None
    at_ns = injected.t - load_start_of(run.history)
    if at_ns >= plan.load_ns:
        return None
    # The history says what the fault has hit, but not who led.  So each node is tried as the leader.
    hit = (tuple(injected.entry.links), tuple(injected.entry.nodes))
    for leader in range(plan.electable):
        aimed = turned(planned, leader, plan.electable)
        entry = aimed.fault.entry()
        if (tuple(entry.get("links", ())), tuple(entry.get("nodes", ()))) == hit:
            duration_ns = planned.duration_ns and min(planned.duration_ns, plan.load_ns - at_ns)
            return replace(aimed, start=At(at_ns), duration_ns=duration_ns)
    return planned


def with_faults(plan: Plan, faults: tuple[PlannedFault, ...]) -> Plan:
    """Return the plan with fewer faults.  Nodes that no longer leave belong to the core."""
    staying = set(nodes_under(Leave, plan.faults)).difference(nodes_under(Leave, faults))
    if staying:
        plan = with_core(plan, staying.union(plan.core))
    return replace(plan, faults=faults)


def cited_ids(run: Result, target: str) -> set[int]:
    return {op.invoke.op for op in cited_operations(run, first_anomaly(run, target))}


def _with_sorted_operations(plan: Plan, operations: Iterable[PlannedOperation]) -> Plan:
    return replace(plan, operations=tuple(sorted(operations, key=lambda op: op.at_ns)))


def _sent(run: Result) -> dict[int, Operation]:
    """Return the operations that the clients have sent, by their ids in the plan."""
    evidence = run.evidence
    return {op.invoke.op: op for op in (*evidence.operations, *evidence.unfinished, *evidence.recovery)}
