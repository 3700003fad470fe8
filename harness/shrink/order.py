"""Says which of two plans is simpler.

The shrinker accepts only a simpler plan, so its passes cannot undo each other, and each search ends.  Hypothesis orders
its examples for the same reason.  A new pass needs a field here that it lowers, or its candidates are never run.
"""

from __future__ import annotations

from typing import NamedTuple

from msgspec import Struct
from msgspec.structs import asdict

from faults.kinds.ambush import Ambush
from faults.kinds.cut import Cut
from faults.kinds.kill import Kill
from faults.kinds.kind import BaseFault, NodesFault
from faults.kinds.liar import Liar
from faults.kinds.lie import Lie
from faults.kinds.old_messages import OldMessages
from faults.kinds.reactive import ReactiveFault
from faults.kinds.scenes import Scenes
from faults.kinds.twins import Twins
from faults.planned import At, PlannedFault, Trigger
from harness.backends.simulator.disk import SYNC_NS_MAX
from harness.explain.leaders import without_questions
from harness.plan.network import poor_links
from harness.plan.plan import Plan, PlannedOperation
from harness.plan.start_date import FIRST_DATE
from harness.shrink.http_steps import stands_for_hits

DISK_HARM = {"keep": 0, "lose-unsynced": 1}
"""What a kill does to a disk.  Each other fate counts as 2."""


class Simplicity(NamedTuple):
    """Less is simpler.  The first field in which two plans differ decides."""

    scripted: int
    """The reactive faults and their scenes.  Each stands for many steps, which only a run tells."""
    steps: int
    nodes: int
    details: float
    """All that a reader must know beside the steps, such as a slow disk, or a second node that a kill hits."""
    load_ns: int
    moments: int
    """The different times at which steps begin."""
    times_ns: int
    """The sum of all starts and durations."""
    values_length: int
    values: tuple[str, ...]


def simplicity(plan: Plan) -> Simplicity:
    operations, faults = without_questions(plan).operations, plan.faults
    reactive = [planned.fault for planned in faults if isinstance(planned.fault, ReactiveFault | Liar)]
    starts_ns = [op.at_ns for op in operations]
    starts_ns += [planned.start.at_ns for planned in faults if isinstance(planned.start, At)]
    values = tuple(repr(op.value) for op in operations)
    return Simplicity(
        scripted=sum(1 + len(_script(fault)) for fault in reactive) + sum(map(stands_for_hits, faults)),
        steps=len(operations) + len(faults),
        nodes=plan.cluster.nodes,
        details=_of_setting(plan) + sum(map(_of_operation, operations)) + sum(map(_of_planned, faults)),
        load_ns=plan.load_ns,
        moments=len(set(starts_ns)),
        times_ns=sum(starts_ns) + sum(planned.duration_ns or 0 for planned in faults),
        values_length=sum(map(len, values)),
        values=values,
    )


def _of_setting(plan: Plan) -> int:
    conditions = [plan.machines.late_loops, plan.cluster.disk_sync_ns_max > SYNC_NS_MAX, poor_links(plan.cluster)]
    if plan.scheduling is not None:
        conditions += [
            plan.scheduling.stall_share,
            plan.scheduling.clock_stall_share,
            plan.scheduling.go_processors > 1,
        ]
    conditions += [plan.start_date != FIRST_DATE, plan.warm_up_ns is not None]
    conditions += [not setting.is_usual for setting in plan.settings]
    compared_objects = sum(entry.converges for entry in plan.objects)
    return _count(*conditions) + len(plan.objects) + compared_objects


def _of_operation(op: PlannedOperation) -> int:
    """Count what ties the operation to other steps."""
    return _count(op.seen is not None, op.request is not None, op.again is not None, op.chained, op.leader)


def _of_planned(planned: PlannedFault) -> float:
    awaited_steps = planned.start.count if isinstance(planned.start, Trigger) else 0
    nodes = len(planned.fault.nodes) if isinstance(planned.fault, NodesFault) else 0
    scenes = sum(map(_of_scene, _script(planned.fault)))
    return _count(planned.leader) + awaited_steps + nodes + scenes + _of_fault(planned.fault)


def _of_fault(fault: BaseFault) -> int:
    match fault:
        case Kill():
            return DISK_HARM.get(fault.disk, 2)
        case Cut():
            return _count(fault.in_flight)
        case OldMessages():
            return len(fault.messages)
        case Twins():
            return sum(1 + scene.split for scene in fault.scenes)
        case Lie():
            extras = (fault.backing != "never", fault.truth != "never", fault.others != "untouched")
            return len(fault.changes) + len(fault.peers) + _count(fault.keeps_ns, fault.delay_ns, *extras)
    return fault.details()


def _script(fault: BaseFault) -> tuple[Struct, ...]:
    if isinstance(fault, Ambush):
        return (*fault.terms, *fault.traps, *fault.view_changes)
    return fault.script if isinstance(fault, Scenes) else ()


def _of_scene(scene: Struct) -> float:
    """A scene does less if one of its numbers is lower, or one of its words is empty."""
    fields = [value for name, value in asdict(scene).items() if name != "seed"]
    return sum(_count(value) if isinstance(value, str) else value for value in fields)


def _count(*conditions: object) -> int:
    return sum(map(bool, conditions))
