"""Draws the script of the fault `scenes` from the faults that this subject must tolerate.

A *scene* is a short sequence of faults, each at a drawn moment after an event, such as a kill just after a node has
sent a message (see `faults.kinds.scenes`).  The compiler draws a script without knowing the subject.  `plan_for` then
calls `with_fitted_scenes` for every plan, which draws the script again from the faults that are possible.

For a consensus system, some seeds get *catch-up* scenes instead: a node returns behind the others, and is interrupted
while it catches up.
"""

from __future__ import annotations

from collections.abc import Callable
from math import ceil

from msgspec.structs import replace

from faults.capability import Need
from faults.kinds.kill import POWER_LOSS
from faults.kinds.scene_script import CRASH_POINTS, HOLD, ROW_OF, Means, draw_catch_ups, draw_scenes
from faults.kinds.scenes import Scenes
from faults.planned import PlannedFault
from faults.roles import exposed
from faults.streams import stream
from harness.fit.faults.ambush import NODES_MIN
from harness.plan.custom import workload_of
from harness.plan.plan import Plan
from harness.plan.writable import usable_at_any_time
from harness.subjects.subject import Subject

SCENES_PER_ROUND = 1
"""How many scenes the script has for each *round* of the fault: the time in which the subject replaces a leader.

A scene takes about two rounds, so the script rarely ends before the fault does.
"""
SCENES_MAX = 10_000
CATCH_UPS_EVERY = 2
"""For a subject in Python, one in this many seeds has catch-up scenes."""
SERVER_CATCH_UPS_EVERY = 6
"""The same for a server.  It gets fewer runs, and needs most for scenes with operator actions and thread schedules."""
SCENE_CAPABILITIES = {row.name: row for row in ROW_OF.values()} | {HOLD: ROW_OF["partition"], CRASH_POINTS: None}
"""Each capability that scenes can use, with the `Capability` whose conditions apply to it, or None if none do."""


def with_fitted_scenes(plan: Plan, subject: Subject, can_do: Callable[[str], bool], *, may_fit: bool) -> Plan:
    """Return the plan with a new script for each `scenes` fault.

    `can_do` says whether a capability of the backend may be used.  With `may_fit`, the planned operations are dropped
    from the objects that the scenes use, because a planned write could hide a write that a scene has made the subject
    lose.
    """
    if not any(isinstance(planned.fault, Scenes) for planned in plan.faults):
        return plan
    capabilities = [name for name in SCENE_CAPABILITIES if can_do(name) and _suits(name, plan, subject)]
    means = Means(frozenset(capabilities), subject.operator_actions, _may_delete(plan, subject))
    plan = replace(plan, faults=tuple(_with_new_script(planned, means, plan, subject) for planned in plan.faults))
    if not any(map(means.allow, ROW_OF)):
        return replace(plan, unsuited=plan.unsuited or "no role has a fault of the scenes in faults")
    if not may_fit:
        return plan
    scene_objects = {entry.name for entry in usable_at_any_time(plan)}
    return replace(plan, operations=tuple(op for op in plan.operations if op.object not in scene_objects))


def _with_new_script(planned: PlannedFault, means: Means, plan: Plan, subject: Subject) -> PlannedFault:
    """Return the fault with a script that uses only `means`: the faults and actions that are possible in this run.

    Any other kind of fault is returned as it is.
    """
    scenes = planned.fault
    if not isinstance(scenes, Scenes):
        return planned
    rounds = (planned.duration_ns or plan.load_ns) / scenes.round_ns
    count = min(ceil(SCENES_PER_ROUND * rounds), SCENES_MAX)
    draw = draw_catch_ups if _has_catch_ups(plan, means, subject) else draw_scenes
    script = draw(stream(plan.seed, "scenes", planned.id), count, means)
    return replace(planned, fault=replace(scenes, script=script))


def draws_catch_ups(seed: int, subject: Subject) -> bool:
    """Return whether this seed gets catch-up scenes, if the cluster allows them."""
    every = CATCH_UPS_EVERY if subject.kind.in_python else SERVER_CATCH_UPS_EVERY
    return subject.needs_majority and seed % every == every - 1


def _has_catch_ups(plan: Plan, means: Means, subject: Subject) -> bool:
    """Return whether the seed draws catch-up scenes, and the cluster has the nodes and the faults for them."""
    # `plan.electable` is the number of nodes that can become the leader.
    is_possible = plan.electable >= NODES_MIN and means.allow("partition") and means.allow("kill")
    return is_possible and draws_catch_ups(plan.seed, subject)


def _suits(capability: str, plan: Plan, subject: Subject) -> bool:
    """Return whether the capability makes sense for the subject's claims, its cluster size and its roles."""
    row = SCENE_CAPABILITIES[capability]
    if row is None:
        return True
    if row is POWER_LOSS and not subject.claims_durability:
        return False
    if Need.PEERS in row.needs and plan.cluster.nodes == 1:
        return False
    return not plan.roles or bool(exposed(plan.roles, row.role_word))


def _may_delete(plan: Plan, subject: Subject) -> bool:
    """Return whether scenes may send removes: some objects have that action, and the subject supports it for all."""
    with_removes = [workload for workload in map(workload_of, usable_at_any_time(plan)) if workload.removes]
    if any(workload.owned for workload in with_removes) and not subject.owned_keys.deletes:
        return False
    return bool(with_removes) and all(workload.removes_with(subject.offers) for workload in with_removes)
