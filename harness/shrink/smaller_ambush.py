"""Plans with a shorter and plainer script for their ambush.  The shrinker tries them before it freezes the run.

Fixed steps shrink badly here: deleting one partition moves all later elections, and the later steps miss them.  A scene
waits for its leader instead.  So the scenes before a failure can be played alone, on a fresh cluster.  Whether they hit
then depends on which node times out first, so each short script gets several tries, with other starts and draws.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import partial
from typing import Any

from msgspec.structs import replace

from faults.ambush_script import LeaderTerm, Trap, ViewChange
from faults.kinds.ambush import Ambush
from faults.planned import At, PlannedFault
from harness.plan.plan import Plan
from harness.shrink.passes import Best, Pass, each, fewer, shortest_beginning

Scene = LeaderTerm | Trap | ViewChange
LENGTHS = (1, 2, 3, 4, 5, 6, 8)
"""Of the scripts that are cut from the end."""
TRIES_MAX = 12
ROUNDS_A_SCENE, ROUNDS_BESIDE = 2, 6
"""The load of a short script has about these rounds, for each scene and for the opening and the last reads."""
SHIFT_ROUNDS = 0.23
PLAIN: tuple[dict[str, Any], ...] = (
    {"old_messages": 0.0, "repeats": 0.0},
    {"restarts": 0.0},
    {"hasty": False},
    {"floods": 0.0},
    {"repeats": 0.0},
    {"late_writes": 0},
    {"writes": 1},
    {"writes": 0},
    {"reads": False},
    {"paused": False, "scattered": False},
)
"""The values with which a leader's term does less."""


def has_ambush(plan: Plan) -> bool:
    return sum(isinstance(planned.fault, Ambush) for planned in plan.faults) == 1


def with_smaller_ambush(best: Best, *, needs_wait: bool) -> Pass:
    """`needs_wait`: whether the anomaly shows only if the nodes have had all their time to recover."""
    if not needs_wait:
        yield [_without_comparing(best())]
    yield from shortest_beginning(best, _scenes, _with_scenes)
    if _ambush(best()).terms:
        yield from _plainer(best, one_by_one=False)
        yield from _only_last_scenes(best)
    yield from fewer(best, _scenes, _with_scenes)
    if _ambush(best()).terms:
        yield from _plainer(best, one_by_one=False)
        yield from _only_last_scenes(best)
        yield from _plainer(best, one_by_one=True)


def _without_comparing(plan: Plan) -> Plan:
    """Nodes that differ are read again and again until the deadline, which would be most of each run."""
    return replace(plan, objects=tuple(replace(entry, converges=False) for entry in plan.objects))


def _only_last_scenes(best: Best) -> Pass:
    """Each try goes through all lengths, the short ones first.  After a success, only shorter ones are left."""
    tries = [partial(_with_last_scenes, length, attempt) for attempt in range(TRIES_MAX) for length in LENGTHS]
    return each(best, tries)


def _with_last_scenes(length: int, attempt: int, plan: Plan) -> Plan:
    scenes = _scenes(plan)
    if length >= len(scenes):
        return plan
    # The last scene may only have shown the loss, so every third try goes without it.
    chosen = scenes[-length - 1 : -1] if attempt % 3 == 2 else scenes[-length:]
    return _played_alone(plan, chosen, attempt)


def _played_alone(plan: Plan, scenes: Sequence[Scene], attempt: int) -> Plan:
    round_ns = _ambush(plan).round_ns
    start_ns = int(attempt * SHIFT_ROUNDS * round_ns)
    load_ns = start_ns + (ROUNDS_BESIDE + ROUNDS_A_SCENE * len(scenes)) * round_ns
    redrawn = [replace(scene, seed=scene.seed + attempt // 2) for scene in scenes]
    plan = _with_scenes(plan, redrawn)
    faults = tuple(_moved(planned, start_ns) for planned in plan.faults if _begins_before(planned, load_ns))
    operations = tuple(op for op in plan.operations if op.at_ns < load_ns)
    return replace(plan, faults=faults, operations=operations, load_ns=load_ns)


def _moved(planned: PlannedFault, start_ns: int) -> PlannedFault:
    return replace(planned, start=At(start_ns), duration_ns=None) if isinstance(planned.fault, Ambush) else planned


def _begins_before(planned: PlannedFault, load_ns: int) -> bool:
    return isinstance(planned.fault, Ambush) or not isinstance(planned.start, At) or planned.start.at_ns < load_ns


def _plainer(best: Best, *, one_by_one: bool) -> Pass:
    """Let all terms do less at once, or one after the other."""
    places = range(len(_scenes(best())))
    groups: list[Collection[int]] = [[place] for place in places] if one_by_one else [places]
    return each(best, [partial(_with_fields, chosen, fields) for chosen in groups for fields in PLAIN])


def _with_fields(chosen: Collection[int], fields: dict[str, Any], plan: Plan) -> Plan:
    terms = enumerate(_ambush(plan).terms)
    return _with_scenes(plan, [replace(term, **fields) if place in chosen else term for place, term in terms])


def _ambush(plan: Plan) -> Ambush:
    return next(planned.fault for planned in plan.faults if isinstance(planned.fault, Ambush))


def _scenes(plan: Plan) -> Sequence[Scene]:
    ambush = _ambush(plan)
    return ambush.view_changes or ambush.terms or ambush.traps


def _with_scenes(plan: Plan, scenes: Sequence[Scene]) -> Plan:
    terms = tuple(scene for scene in scenes if isinstance(scene, LeaderTerm))
    traps = tuple(scene for scene in scenes if isinstance(scene, Trap))
    view_changes = tuple(scene for scene in scenes if isinstance(scene, ViewChange))
    ambush = replace(_ambush(plan), terms=terms, traps=traps, view_changes=view_changes)
    faults = (replace(one, fault=ambush) if isinstance(one.fault, Ambush) else one for one in plan.faults)
    return replace(plan, faults=tuple(faults))
