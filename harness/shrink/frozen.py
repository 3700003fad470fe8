"""Replaces the reactive faults of a plan by what they did in a run: ordinary faults and operations.

The new plan has the same run, and shrinks as any other.  A fault that began inside a node's step waits for that step
again, by a trigger.  All others have their times.  A liar becomes the lies that it has told, and an HTTP error
becomes its hits.
"""

from __future__ import annotations

from collections.abc import Iterator
from operator import attrgetter

import msgspec
from msgspec.structs import replace

from checkers.exposure.lies import LIED
from checkers.history import ENDS_LOAD, FaultEvent, History, Invoke, NodeEvent
from faults.kinds.liar import Liar
from faults.kinds.lie import Lie
from faults.kinds.reactive import ReactiveFault
from faults.planned import At, PlannedFault
from harness.plan.plan import Plan, PlannedOperation
from harness.run.faults.nemesis import PLANNED_FAULT_KEY
from harness.run.reactive.ambush.requests import CLIENT_PREFIX
from harness.run.reactive.scenes.requests import CLIENT_PREFIXES
from harness.run.records.log import load_start_of
from harness.shrink.http_steps import as_steps, stands_for_hits


def is_reactive(plan: Plan) -> bool:
    return any(isinstance(planned.fault, ReactiveFault | Liar) or stands_for_hits(planned) for planned in plan.faults)


def frozen(plan: Plan, history: History) -> Plan:
    """`history` is that of a simulated run of `plan`."""
    plan = _with_true_load(_with_early_requests(plan, history), history)
    others = [planned for planned in plan.faults if not isinstance(planned.fault, ReactiveFault)]
    if plan.scheduling is not None and len(others) < len(plan.faults):
        plan = replace(plan, scheduling=replace(plan.scheduling, follows_disks=True))
    operations = sorted([*plan.operations, *_operations(plan, history)], key=attrgetter("at_ns", "id"))
    faults = [planned for planned in (*others, *_faults(plan, history)) if not isinstance(planned.fault, Liar)]
    faults = [step for planned in faults for step in as_steps(planned, history)]
    return replace(plan, faults=(*faults, *_lies(plan, history)), operations=tuple(operations), fault_writes={})


def _with_early_requests(plan: Plan, history: History) -> Plan:
    """A reactive fault may have sent planned requests before their times."""
    load_start_ns = load_start_of(history)
    sent_at = {event.op: event.t - load_start_ns for event in history.events if isinstance(event, Invoke)}
    operations = (replace(op, at_ns=min(op.at_ns, sent_at.get(op.id, op.at_ns))) for op in plan.operations)
    return replace(plan, operations=tuple(operations))


def _with_true_load(plan: Plan, history: History) -> Plan:
    """Return the plan with the load that the run has had.  Scenes may have ended it early."""
    ends = (event.t for event in history.events if isinstance(event, FaultEvent) and ENDS_LOAD in event.evidence)
    if (end_ns := next(ends, None)) is None:
        return plan
    load_ns = end_ns - load_start_of(history)
    operations = tuple(op for op in plan.operations if op.at_ns < load_ns)
    faults = (planned for planned in plan.faults if not isinstance(planned.start, At) or planned.start.at_ns < load_ns)
    return replace(plan, load_ns=load_ns, operations=operations, faults=tuple(faults))


def _lies(plan: Plan, history: History) -> list[PlannedFault]:
    """A lie waits for its message until the heal, because that message moves when other steps are deleted."""
    faults = [event for event in history.events if isinstance(event, FaultEvent)]
    lifted_at = {event.fault: event.begun or event.t for event in faults if event.stage == "lifted"}
    load_start_ns = load_start_of(history)
    lies = []
    for event in history.events:
        if not (isinstance(event, NodeEvent) and event.name == LIED and "planned" in event.data):
            continue
        lie = msgspec.convert(event.data["planned"], Lie)
        at_ns = event.t - event.data["waited_ns"]
        left_ns = lifted_at.get(event.data["fault"], at_ns + lie.keeps_ns) - at_ns
        lie = replace(lie, keeps_ns=max(0, min(lie.keeps_ns, left_ns)))
        if at_ns - load_start_ns < plan.load_ns:
            start = At(at_ns - load_start_ns)
            lies.append(PlannedFault(id=event.data["lie"], fault=lie, start=start, required=False, what=lie.describe()))
    # Two lies about one message keep the order in which they were drawn, which is that of their numbers.
    return sorted(lies, key=lambda planned: int(planned.id.rpartition(".")[2]))


def _faults(plan: Plan, history: History) -> Iterator[PlannedFault]:
    events = [event for event in history.events if isinstance(event, FaultEvent)]
    lifted_at = {event.fault: event.begun or event.t for event in events if event.stage == "lifted"}
    # The duration of a fault begins when it is in force.  That takes a while for SIGTERM and for an operator's action.
    in_force_at = {event.fault: event.t for event in reversed(events) if event.stage == "observed"}
    load_end_ns = load_start_of(history) + plan.load_ns
    for event in events:
        if PLANNED_FAULT_KEY not in event.evidence or event.t >= load_end_ns:
            continue
        planned = msgspec.json.decode(str(event.evidence[PLANNED_FAULT_KEY]), type=PlannedFault)
        end_ns = lifted_at.get(event.fault, load_end_ns)
        duration_ns = max(1, end_ns - in_force_at.get(event.fault, event.t))
        yield replace(planned, duration_ns=duration_ns if end_ns < load_end_ns else None)


def _operations(plan: Plan, history: History) -> Iterator[PlannedOperation]:
    types = {entry.name: entry.type for entry in plan.objects}
    planned_ids = {op.id for op in plan.operations}
    load_start_ns = load_start_of(history)
    for event in history.events:
        if (
            isinstance(event, Invoke)
            and event.process.startswith((CLIENT_PREFIX, *CLIENT_PREFIXES))
            and event.op not in planned_ids
        ):
            client, at_ns = event.process.rpartition(".")[0], event.t - load_start_ns
            type = types[event.object]
            yield PlannedOperation(event.op, at_ns, client, event.node, event.object, type, event.action, event.value)
