"""Plans with fewer and plainer scenes.  The shrinker tries them before it turns the scenes into fixed steps.

A scene finds its leader by itself, so it often does the same on a fresh cluster.  One run of a few scenes so removes
what would take hundreds of runs with fixed steps.

In a program with threads, a scene may win its race in one of twenty tries.  So a short script gets many starts.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any

from msgspec.structs import replace

from faults.kinds.scene_script import Scene
from faults.kinds.scenes import Scenes
from harness.plan.plan import Plan
from harness.run.execution import Result
from harness.run.reactive.actor import SCENE_KEY
from harness.shrink.clues import first_anomaly
from harness.shrink.passes import Best, Change, Pass, each, fewer
from harness.shrink.simpler import nudged

LAST_SCENES = (1, 2, 4, 8)
"""The lengths of the scripts that are cut from the end."""
FIRST_STARTS, STARTS_MAX = 12, 64
"""With threads, so many starts come before the deletion of single scenes, and so many in all."""
PLAIN: tuple[dict[str, Any], ...] = (
    {"rate": 0.0},
    {"end": "at-once", "gap": 0.0},
    {"absence": "", "absent": 0},
    {"writes": 0},
    {"deletes": False},
    {"writes_meanwhile": False},
    {"leader_goes": False},
    {"helper_goes": False},
    {"restarts_again": False},
)
"""The values with which a scene does less."""


def has_scenes(plan: Plan) -> bool:
    return sum(isinstance(planned.fault, Scenes) for planned in plan.faults) == 1


def with_smaller_script(best: Best, run: Result, target: str) -> Pass:
    """`run` is that of `best()` before the first candidate."""
    played = _script(best())[: _scenes_before(run, target)]
    has_threads = best().scheduling is not None
    yield from each(best, _last_scenes(played, range(FIRST_STARTS if has_threads else 1)))
    yield from _fewer_scenes_before(best, played)
    if has_threads:
        yield from each(best, _last_scenes(_among(played, best()), range(FIRST_STARTS, STARTS_MAX)))
    yield [_with_script(best(), _among(played, best())[:-1])]
    yield from each(best, [partial(_plainer, fields) for fields in PLAIN])


def _fewer_scenes_before(best: Best, played: Sequence[Scene]) -> Pass:
    """The last scene has most likely done the harm, so it stays.  Those that came after the anomaly go."""

    def before_the_last(plan: Plan, scenes: Sequence[Scene]) -> Plan:
        return _with_script(plan, [*scenes, *played[-1:]])

    return fewer(best, partial(_among, played[:-1]), before_the_last)


def _among(scenes: Sequence[Scene], plan: Plan) -> list[Scene]:
    return [scene for scene in _script(plan) if scene in scenes]


def _last_scenes(script: Sequence[Scene], starts: range) -> list[Change]:
    """A longer script costs more, and gets fewer of the starts."""
    tries = [(length, start) for start in starts for length in LAST_SCENES if start % length == 0]
    return [partial(_played_alone, script[-length:], start) for length, start in tries]


def _played_alone(script: Sequence[Scene], start: int, plan: Plan) -> Plan:
    if len(script) >= len(_script(plan)):
        return plan
    return nudged(_with_script(plan, script), start)


def _plainer(fields: dict[str, Any], plan: Plan) -> Plan:
    return _with_script(plan, [replace(scene, **fields) for scene in _script(plan)])


def _scenes_before(run: Result, target: str) -> int:
    """Return how many scenes have had their fault when the first anomaly shows."""
    anomaly = first_anomaly(run, target)
    lines = [line for line, event in run.evidence.faults if SCENE_KEY in event.evidence]
    return sum(anomaly is None or line < max(anomaly.events) for line in lines)


def _script(plan: Plan) -> tuple[Scene, ...]:
    return next(planned.fault.script for planned in plan.faults if isinstance(planned.fault, Scenes))


def _with_script(plan: Plan, script: Sequence[Scene]) -> Plan:
    faults = []
    for planned in plan.faults:
        if isinstance(planned.fault, Scenes):
            planned = replace(planned, fault=replace(planned.fault, script=tuple(script)))
        faults.append(planned)
    return replace(plan, faults=tuple(faults))
