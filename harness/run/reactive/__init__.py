"""Carries out the reactive faults.  Each kind has an actor, which listens to the nodes' steps and starts other faults.

An actor calls `Injection.listen` and `Injection.strike`, and draws only from the plan.  So its run replays.
`harness.shrink.frozen` turns what it did into ordinary steps of a plan, which shrink as any others.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Protocol

from faults.fault import Proof
from faults.kinds.ambush import Ambush
from faults.kinds.crash_points import CrashPoints
from faults.kinds.reactive import ReactiveFault
from harness.run.reactive.ambush import Ambusher
from harness.run.reactive.crash_points.crasher import Crasher

if TYPE_CHECKING:
    from harness.run.nemesis import Faults, Injection


class Actor(Protocol):
    """Has the two methods of `faults.fault.Fault`.  The faults that it has started are lifted after `stop`."""

    async def start(self, injection: Injection) -> Proof: ...
    async def stop(self, injection: Injection) -> Proof: ...


ACTORS: dict[type[ReactiveFault], Callable[[Any, Injection, Faults], Actor]] = {Ambush: Ambusher, CrashPoints: Crasher}
"""For each kind of fault, what makes its actor from the fault, its injection, and the faults of the run."""
