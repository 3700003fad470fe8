"""Plans with fewer and plainer scenes.  The shrinker tries them before it turns the scenes into fixed steps.

A scene finds its leader by itself, so it often does the same on a fresh cluster.  One run of a few scenes so removes
what would take hundreds of runs with fixed steps.

Each function is a pass of `shrink`: `best()` returns the smallest plan so far, which is the last accepted candidate.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any

from msgspec.structs import replace

from faults.kinds.scenes import Scenes
from faults.scene_script import Scene
from harness.plan.plan import Plan
from harness.run.execution import Result
from harness.run.reactive.actor import SCENE
from harness.shrink.clues import first_anomaly
from harness.shrink.parts import without_parts

Best = Callable[[], Plan]
LAST_SCENES = (1, 2, 4)
"""The lengths of the scripts that are cut from the end."""
PLAIN: tuple[dict[str, Any], ...] = (
    {"rate": 0.0},
    {"end": "at-once", "gap": 0.0},
    {"absence": "", "absent": 0},
    {"writes": 0},
    {"deletes": False},
    {"writes_meanwhile": False},
)
"""The values with which a scene does less."""


def has_scenes(plan: Plan) -> bool:
    return sum(isinstance(planned.fault, Scenes) for planned in plan.faults) == 1


def with_smaller_script(best: Best, run: Result, target: str) -> Iterator[Plan]:
    """`run` is that of `best()` before the first candidate."""
    played = _script(best())[: _scenes_before(run, target)]
    for length in LAST_SCENES:
        if length < min(len(played), len(_script(best()))):
            yield _with_script(best(), played[-length:])
    if len(played) < len(_script(best())):
        yield _with_script(best(), played)
    for scenes in without_parts(lambda: _script(best())):
        yield _with_script(best(), scenes)
    for fields in PLAIN:
        yield _with_script(best(), [replace(scene, **fields) for scene in _script(best())])


def _scenes_before(run: Result, target: str) -> int:
    """Return how many scenes have had their fault when the first anomaly shows."""
    anomaly = first_anomaly(run, target)
    lines = [line for line, event in run.evidence.faults if SCENE in event.evidence]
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
