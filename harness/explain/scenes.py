"""What the scenes of a run have done.  The history has one sentence for each, at the moment of its fault."""

from __future__ import annotations

from collections.abc import Collection
from math import inf

from checkers.evidence.evidence import Evidence
from checkers.history import ENDS_LOAD, FaultEvent
from harness.explain.steps import Step
from harness.run.reactive.actor import SCENE_KEY

SCENES_SHOWN = 30
"""A schedule folds none of so many scenes.  A bundled run has about twenty."""


def tells_a_scene(event: FaultEvent) -> bool:
    """That also holds for the event which says why the scenes have ended the load."""
    return SCENE_KEY in event.evidence or ENDS_LOAD in event.evidence


def last_scenes(evidence: Evidence, cited: Collection[int], count: int) -> list[int]:
    """Return the lines of the history that tell the last scenes before the last of the `cited` lines."""
    until = max(cited, default=inf)
    return [line for line, event in evidence.faults if tells_a_scene(event) and line < until][-count:]


def played_steps(evidence: Evidence, cited: Collection[int], *, begin_ns: int) -> dict[int, Step]:
    """Return a step for each scene, by its line.  Those after the anomaly may be folded."""
    last = last_scenes(evidence, cited, SCENES_SHOWN)
    return {
        line: Step(event.t - begin_ns, event.note, "a scene", length_ns=0, stands_alone=line in last)
        for line, event in evidence.faults
        if tells_a_scene(event)
    }
