"""Smaller plans that a failed run suggests, without a search.

The anomaly says when it happened and on which objects.  The history says which operations were refused, and what each
fault hit.  One candidate can so remove most of a plan, where ddmin needs hundreds.  A run confirms each guess.
"""

from __future__ import annotations

from collections.abc import Iterator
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
from harness.run.log import load_begins
from harness.search.other_leader import turned

AFTER_ANOMALY_NS = 1000 * MILLISECOND
"""Another run on real nodes may show the anomaly a little later."""
CYCLES_MAX = 3


def anomalies_named(verdict: Verdict, target: str) -> Iterator[Anomaly]:
    return (one for found in verdict.results for one in found.anomalies if f"{found.checker}/{one.name}" == target)


def first_anomaly(run: Result, target: str) -> Anomaly | None:
    """Return the anomaly `target` whose last event is the earliest."""
    lines = range(FIRST_LINE, FIRST_LINE + len(run.history.events))
    placed = (one for one in anomalies_named(run.verdict, target) if one.events and max(one.events) in lines)
    return min(placed, key=lambda anomaly: max(anomaly.events), default=None)


def cited_operations(run: Result, anomaly: Anomaly | None) -> list[Operation]:
    lines = set(anomaly.events if anomaly else ())
    return [op for op in _sent(run).values() if op.invoked_at in lines or op.completed_at in lines]


def until_anomaly(plan: Plan, run: Result, target: str) -> Plan:
    """Return the plan with a load that ends soon after the first anomaly `target` of its run."""
    anomaly = first_anomaly(run, target)
    if anomaly is None:
        return plan
    last = max([*anomaly.events, *(op.completed_at for op in cited_operations(run, anomaly))])
    end = max(0, run.history.events[last - FIRST_LINE].t - load_begins(run.history))
    end += MILLISECOND if run.trace_hash else AFTER_ANOMALY_NS
    if end >= plan.load_ns:
        return plan
    faults = []
    for fault in plan.faults:
        begins = fault.start.at_ns if isinstance(fault.start, At) else 0
        if begins < end:
            outlasts = begins + (fault.duration_ns or 0) > end
            faults.append(replace(fault, duration_ns=end - begins) if outlasts else fault)
    operations = tuple(op for op in plan.operations if op.at_ns < end)
    return replace(with_faults(plan, tuple(faults)), operations=operations, load_ns=end)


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
    anomalies = (one for one in anomalies_named(run.verdict, target) if {"cycle", "transactions"} & one.data.keys())
    proofs = [cited_operations(run, anomaly) for anomaly in islice(anomalies, CYCLES_MAX)]
    sent, begin = _sent(run), load_begins(run.history)

    def beside(proof: list[Operation]) -> list[Operation]:
        return [
            op for op in sent.values() if any(op.start_ns <= to.end_ns and to.start_ns <= op.end_ns for to in proof)
        ]

    for kept in [*proofs, *map(beside, proofs)]:
        times = {op.invoke.op: min(op.start_ns - begin, plan.load_ns - 1) for op in kept}
        moved = (replace(op, at_ns=max(op.at_ns, times[op.id])) for op in plan.operations if op.id in times)
        smaller = replace(plan, operations=tuple(sorted(moved, key=lambda op: op.at_ns)))
        yield from [with_faults(smaller, ()), smaller] if plan.faults else [smaller]


def without_refused(plan: Plan, run: Result, target: str) -> Plan:
    """Return the plan without the operations that certainly had no effect, unless the first anomaly cites them."""
    needed = {op.invoke.op for op in cited_operations(run, first_anomaly(run, target))}
    needed |= {id for id, op in _sent(run).items() if op.outcome != "fail"}
    return replace(plan, operations=tuple(op for op in plan.operations if op.id in needed))


def without_other_reads(plan: Plan, run: Result, target: str) -> Plan:
    """Return the plan without the reads that the first anomaly does not cite."""
    cited = {op.invoke.op for op in cited_operations(run, first_anomaly(run, target))}
    reads = {(entry.name, action) for entry in plan.objects for action in entry.reads}
    kept = (op for op in plan.operations if op.id in cited or (op.object, op.action) not in reads)
    return replace(plan, operations=tuple(kept))


def final_reads_as_steps(plan: Plan, run: Result, target: str) -> Plan:
    """Return the plan with a longer load, which has the reads after the heal that the first anomaly cites."""
    types, begin = {entry.name: entry.type for entry in plan.objects}, load_begins(run.history)
    heal = run.evidence.begun("heal")
    cited = cited_operations(run, first_anomaly(run, target))
    late = [op for op in cited if heal and op.invoked_at > heal and op.object in types and op.ok]
    if heal is None or not late:
        return plan
    heal_ns = run.history.events[heal - FIRST_LINE].t - begin

    def ended(fault: PlannedFault) -> PlannedFault:
        if not isinstance(fault.start, At):
            return fault
        return replace(fault, duration_ns=max(1, min(fault.duration_ns or heal_ns, heal_ns - fault.start.at_ns)))

    reads = (
        PlannedOperation(
            op.invoke.op,
            op.start_ns - begin,
            f"reader{op.node}",
            op.node,
            op.object,
            types[op.object],
            op.action,
            op.value,
        )
        for op in late
    )
    load_ns = max(op.end_ns for op in late) - begin + MILLISECOND
    return replace(plan, operations=(*plan.operations, *reads), faults=tuple(map(ended, plan.faults)), load_ns=load_ns)


def as_clients_sent(plan: Plan, run: Result, _target: str) -> Plan:
    """Return the plan in which each operation has the time and the value that it had in the run.

    A client waits for its last answer, and takes values from its reads.  With both fixed, an operation stays the same
    when another one is deleted.  The values within a turn stay open, because a token depends on all earlier turns.
    """
    in_turns = {entry.name for entry in plan.objects if workload_of(entry).turn}
    sent, begin = _sent(run), load_begins(run.history)

    def operation(planned: PlannedOperation) -> PlannedOperation:
        op = sent[planned.id]
        at_ns = min(max(planned.at_ns, op.start_ns - begin), plan.load_ns - 1)
        planned = replace(planned, at_ns=at_ns, node=op.node if planned.leader else planned.node, leader=UNSET)
        return planned if op.object in in_turns else replace(planned, action=op.action, value=op.value, seen=None)

    operations = sorted((operation(op) for op in plan.operations if op.id in sent), key=lambda op: op.at_ns)
    return replace(plan, operations=tuple(operations))


def back_to_back(plan: Plan, run: Result, target: str) -> Iterator[Plan]:
    """Yield plans in which one client sends the cited operations without a pause, as another one begins beside it.

    A race that took slow links or lost frames may then need no fault.
    """
    cited = {op.invoke.op for op in cited_operations(run, first_anomaly(run, target))}
    chain = [op for op in plan.operations if op.id in cited]
    earlier = [op for op in plan.operations if chain and op.at_ns < chain[0].at_ns]
    for beside in ([], earlier[-1:]) if chain else ():
        moved = {op.id: replace(op, at_ns=chain[0].at_ns, client="beside") for op in beside}
        moved |= {op.id: replace(op, at_ns=chain[0].at_ns, client="chain") for op in chain}
        operations = sorted((moved.get(op.id, op) for op in plan.operations), key=lambda op: op.at_ns)
        yield replace(plan, operations=tuple(operations))


def as_faults_hit(plan: Plan, run: Result, _target: str) -> Plan:
    """Return the plan in which each fault at the leader names the nodes that it has hit."""
    faults = [_as_it_hit(fault, plan, run) if fault.leader else fault for fault in plan.faults]
    return replace(plan, faults=tuple(fault for fault in faults if fault is not None))


def _as_it_hit(planned: PlannedFault, plan: Plan, run: Result) -> PlannedFault | None:
    """Return None if the fault did not begin during the load."""
    events = (event for _, event in run.evidence.faults if event.fault == planned.id and event.stage == "injected")
    event, count = next(events, None), plan.cluster.nodes
    if event is None or event.entry is None or (at_ns := event.t - load_begins(run.history)) >= plan.load_ns:
        return None
    hit = (tuple(event.entry.links), tuple(event.entry.nodes))
    for real in (turned(planned, leader, count) for leader in range(count)):
        entry = real.fault.entry()
        if (tuple(entry.get("links", ())), tuple(entry.get("nodes", ()))) == hit:
            duration_ns = planned.duration_ns and min(planned.duration_ns, plan.load_ns - at_ns)
            return replace(real, start=At(at_ns), duration_ns=duration_ns)
    return planned


def with_faults(plan: Plan, faults: tuple[PlannedFault, ...]) -> Plan:
    """Return the plan with fewer faults.  Nodes that no longer leave belong to the core."""
    staying = set(nodes_under(Leave, plan.faults)).difference(nodes_under(Leave, faults))
    return replace(with_core(plan, staying.union(plan.core)) if staying else plan, faults=faults)


def _sent(run: Result) -> dict[int, Operation]:
    evidence = run.evidence
    return {op.invoke.op: op for op in (*evidence.operations, *evidence.unfinished, *evidence.recovery)}
