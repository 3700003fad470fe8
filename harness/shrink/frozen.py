"""Replaces the reactive faults of a plan by what they did in a run: ordinary faults and operations.

The new plan has the same run, and shrinks as any other.  A fault that began inside a node's step waits for that step
again, by a trigger.  All others have their times.
"""

from __future__ import annotations

from collections.abc import Iterator
from operator import attrgetter

import msgspec
from msgspec.structs import replace

from checkers.history import FaultEvent, History, Invoke
from faults.kinds.reactive import ReactiveFault
from faults.planned import PlannedFault
from harness.plan.plan import Plan, PlannedOperation
from harness.run.log import load_begins
from harness.run.nemesis import AS_PLANNED
from harness.run.reactive.ambush.requests import CLIENT


def is_reactive(plan: Plan) -> bool:
    return any(isinstance(planned.fault, ReactiveFault) for planned in plan.faults)


def frozen(plan: Plan, history: History) -> Plan:
    """`history` is that of a simulated run of `plan`."""
    others = [planned for planned in plan.faults if not isinstance(planned.fault, ReactiveFault)]
    operations = sorted([*plan.operations, *_operations(plan, history)], key=attrgetter("at_ns", "id"))
    return replace(plan, faults=(*others, *_faults(plan, history)), operations=tuple(operations))


def _faults(plan: Plan, history: History) -> Iterator[PlannedFault]:
    events = [event for event in history.events if isinstance(event, FaultEvent)]
    lifted_at = {event.fault: event.begun or event.t for event in events if event.stage == "lifted"}
    load_end_ns = load_begins(history) + plan.load_ns
    for event in events:
        if AS_PLANNED not in event.evidence or event.t >= load_end_ns:
            continue
        planned = msgspec.json.decode(str(event.evidence[AS_PLANNED]), type=PlannedFault)
        end_ns = lifted_at.get(event.fault, load_end_ns)
        yield replace(planned, duration_ns=max(1, end_ns - event.t) if end_ns < load_end_ns else None)


def _operations(plan: Plan, history: History) -> Iterator[PlannedOperation]:
    types = {entry.name: entry.type for entry in plan.objects}
    planned_ids = {op.id for op in plan.operations}
    load_start_ns = load_begins(history)
    for event in history.events:
        if isinstance(event, Invoke) and event.process.startswith(CLIENT) and event.op not in planned_ids:
            client, at_ns = event.process.rpartition(".")[0], event.t - load_start_ns
            type = types[event.object]
            yield PlannedOperation(event.op, at_ns, client, event.node, event.object, type, event.action, event.value)
