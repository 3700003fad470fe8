"""Carries out the reactive faults, which watch the nodes and decide during the run what to do next.

Reactive faults run only in the simulator, which sees each *step* of a node: a message that it sends or receives, or a
call on a file.  Each kind has an *actor*, which listens to these steps and starts ordinary faults, such as kills and
partitions, as its *child faults*.  The nemesis looks up the actor in ACTORS, and calls its `start` and `stop`.

    ambush/                faults that follow the nodes' messages, such as a partition at a new leader's first answer
    crash_points/          crashes in the middle of a node's work on files
    scenes/                short faults, each soon after an event such as a write or a restart
    actor.py               the protocols between an actor and the nemesis
    workload_requests.py   the requests that an ambush and scenes take from the workload

An actor's randomness comes only from the plan, so its run can be replayed.  `harness.shrink.frozen` can also replace
the reactive fault by the ordinary faults and operations that it started, which then shrink like any others.

An ambush and scenes follow a *script* in the plan, such as "partition the next leader at its first answer".  The
shrinker shortens that script first.  An entry of a script still waits for its leader when an earlier entry is deleted,
while a fault at a fixed time would miss an election that has moved.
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
"""The class of the actor for each kind of reactive fault."""
