"""Plans in which a link fault no longer acts by chance.

A fault such as "30% loss" draws one number for each frame.  If an operation is deleted, other frames get these numbers,
and the anomaly is gone.  So a plan with such a fault keeps many operations that only use up numbers.

Often it matters only that one link was bad.  A fault that hits every frame of that link needs no other operations.
It is harsher than the original, so it is of use only for an anomaly that no fault may cause.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice

from msgspec.structs import replace

from faults.kinds.link import LATE_MS_MAX, Link
from faults.planned import PlannedFault
from faults.words import ONE_LINK
from harness.plan.plan import Plan
from harness.run.execution import Result
from harness.run.records.log import load_start_of
from harness.shrink.clues import cited_operations, first_anomaly
from harness.shrink.target import traits_for

CANDIDATES_MAX = 8


def with_one_certain_link(plan: Plan, run: Result, target: str) -> Iterator[Plan]:
    """Yield plans with only the cited operations, in which a fault by chance hits all frames of one of their links."""
    if not traits_for(target, run.verdict).under_any_fault:
        return
    times = _times_of_cited(plan, run, target)
    cited = [replace(op, at_ns=times[op.id]) for op in plan.operations if op.id in times]
    if not 0 < len(cited) < len(plan.operations):
        return
    cited.sort(key=lambda op: op.at_ns)
    nodes = list(dict.fromkeys(op.node for op in cited))
    for faults in islice(_with_each_link(plan, nodes), CANDIDATES_MAX):
        yield replace(plan, operations=tuple(cited), faults=faults)


def _times_of_cited(plan: Plan, run: Result, target: str) -> dict[int, int]:
    """Return when each cited operation begins.  A read begins when it ended, because the fault may have delayed it."""
    reads = {(entry.name, action) for entry in plan.objects for action in entry.reads}
    times = {}
    for op in cited_operations(run, first_anomaly(run, target)):
        is_answered_read = op.ok and (op.object, op.action) in reads
        at_ns = op.end_ns if is_answered_read else op.start_ns
        times[op.invoke.op] = min(at_ns - load_start_of(run.history), plan.load_ns - 1)
    return times


def _with_each_link(plan: Plan, nodes: list[int]) -> Iterator[tuple[PlannedFault, ...]]:
    """Yield the plan's faults, of which one is certain on one link from or to one of the nodes."""
    for index, planned in enumerate(plan.faults):
        if planned.leader or not isinstance(planned.fault, Link):
            continue
        certain = _certain(planned.fault)
        if certain is None:
            continue
        links = dict.fromkeys(link for node in nodes for link in planned.fault.links if node in link)
        for link in links:
            fault = replace(certain, links=(link,))
            changed = replace(planned, fault=fault, what=fault.describe(ONE_LINK))
            yield (*plan.faults[:index], changed, *plan.faults[index + 1 :])


def _certain(fault: Link) -> Link | None:
    """Return what the fault does to some frames, for all frames.  None if there is no such fault."""
    if fault.tampers:
        return None
    if 0 < fault.loss < 1:
        return Link(links=fault.links, loss=1.0)
    if fault.late:
        return Link(links=fault.links, latency_ms=LATE_MS_MAX)
    if 0 < fault.duplicate < 1:
        return Link(links=fault.links, duplicate=1.0)
    return None
