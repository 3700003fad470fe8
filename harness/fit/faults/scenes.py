"""Draws the scenes of a plan from what its subject must tolerate, in bundled campaigns and in a user's."""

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

SCENES_A_ROUND, SCENES_MAX = 1, 10_000
"""A scene takes about two rounds, so the time mostly ends before the script."""
CATCH_UPS_EVERY, SERVER_CATCH_UPS_EVERY = 2, 6
"""One of so many seeds has these scenes.  A server has fewer runs, and needs them for its operator and its threads."""
SCENE_CAPABILITIES = {row.name: row for row in ROW_OF.values()} | {HOLD: ROW_OF["partition"], CRASH_POINTS: None}
"""The capabilities of scenes, each with the row that says which subjects it suits."""


def with_fitted_scenes(plan: Plan, subject: Subject, can_do: Callable[[str], bool], *, may_fit: bool) -> Plan:
    """A fitted campaign leaves its objects to the scenes, because a planned write could hide what a scene has lost."""
    if not any(isinstance(planned.fault, Scenes) for planned in plan.faults):
        return plan
    capabilities = [name for name in SCENE_CAPABILITIES if can_do(name) and _suits(name, plan, subject)]
    means = Means(frozenset(capabilities), subject.operator_actions, _may_delete(plan, subject))
    plan = replace(plan, faults=tuple(_redrawn(planned, means, plan, subject) for planned in plan.faults))
    if not any(map(means.allow, ROW_OF)):
        return replace(plan, unsuited=plan.unsuited or "no role has a fault of the scenes in faults")
    if not may_fit:
        return plan
    taken = {entry.name for entry in usable_at_any_time(plan)}
    return replace(plan, operations=tuple(op for op in plan.operations if op.object not in taken))


def _redrawn(planned: PlannedFault, means: Means, plan: Plan, subject: Subject) -> PlannedFault:
    scenes = planned.fault
    if not isinstance(scenes, Scenes):
        return planned
    rounds = (planned.duration_ns or plan.load_ns) / scenes.round_ns
    count = min(ceil(SCENES_A_ROUND * rounds), SCENES_MAX)
    draw = draw_catch_ups if _has_catch_ups(plan, means, subject) else draw_scenes
    script = draw(stream(plan.seed, "scenes", planned.id), count, means)
    return replace(planned, fault=replace(scenes, script=script))


def draws_catch_ups(seed: int, subject: Subject) -> bool:
    every = CATCH_UPS_EVERY if subject.kind.in_python else SERVER_CATCH_UPS_EVERY
    return subject.needs_majority and seed % every == every - 1


def _has_catch_ups(plan: Plan, means: Means, subject: Subject) -> bool:
    is_possible = plan.electable >= NODES_MIN and means.allow("partition") and means.allow("kill")
    return is_possible and draws_catch_ups(plan.seed, subject)


def _suits(capability: str, plan: Plan, subject: Subject) -> bool:
    row = SCENE_CAPABILITIES[capability]
    if row is None:
        return True
    if row is POWER_LOSS and not subject.claims_durability:
        return False
    if Need.PEERS in row.needs and plan.cluster.nodes == 1:
        return False
    return not plan.roles or bool(exposed(plan.roles, row.role_word))


def _may_delete(plan: Plan, subject: Subject) -> bool:
    with_removes = [workload for workload in map(workload_of, usable_at_any_time(plan)) if workload.removes]
    if any(workload.owned for workload in with_removes) and not subject.owned_keys.deletes:
        return False
    return bool(with_removes) and all(workload.removes_with(subject.offers) for workload in with_removes)
