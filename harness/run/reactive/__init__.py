"""Carries out the reactive faults.  Each kind has an actor, which listens to the nodes' steps and starts other faults.

An actor calls `listen` and `strike` of its `ReactiveNemesis`, and draws only from the plan.  So its run replays.
`harness.shrink.frozen` turns what it did into ordinary steps of a plan, which shrink as any others.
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
