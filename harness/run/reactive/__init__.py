"""Carries out the reactive faults.  Each kind has an actor, which listens to the nodes' steps and starts other faults.

An actor calls `listen` and `strike` of its `ReactiveNemesis`, and draws only from the plan.  So its run replays.
`harness.shrink.frozen` turns what it did into ordinary steps of a plan, which shrink as any others.

    ambush/         faults that follow the nodes' messages, such as a partition at a new leader's first answer
    crash_points/   crashes in the middle of a node's work on files
    scenes/         short faults, each soon after an event such as a write or a restart
    real_load.py    the requests that an ambush and scenes send

An ambush and scenes have a script in the plan.  The shrinker shortens that script before it turns the run into fixed
steps.  A part of a script waits for its leader, while a fixed time would miss an election that has moved.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from faults.kinds.ambush import Ambush
from faults.kinds.crash_points import CrashPoints
from faults.kinds.reactive import ReactiveFault
from faults.kinds.scenes import Scenes
from harness.run.reactive.actor import Actor, ReactiveNemesis, RunParts
from harness.run.reactive.ambush import Ambusher
from harness.run.reactive.crash_points.crasher import Crasher
from harness.run.reactive.scenes import SceneRunner

ACTORS: dict[type[ReactiveFault], Callable[[Any, ReactiveNemesis, RunParts], Actor]] = {
    Ambush: Ambusher,
    CrashPoints: Crasher,
    Scenes: SceneRunner,
}
"""For each kind of fault, what makes its actor from the fault, its nemesis, and the parts of the run."""
