"""What the actor of a reactive fault and the nemesis need of each other.

`harness.run.faults.nemesis` imports the actors, so they must not import it.  Its classes `Injection` and `Faults` fit
the protocols here, and mypy checks that where an actor is made.
"""

from __future__ import annotations

from collections.abc import Collection
from random import Random
from typing import Protocol

from faults.fault import Proof
from faults.kinds.kind import BaseFault
from faults.planned import Action, PlannedFault
from harness.backends.backend import Backend
from harness.backends.steps import Listener, Step
from harness.plan.plan import Plan
from harness.run.load.clients import Clients
from harness.run.records.recorder import Recorder
from harness.run.tasks import Future

SCENE_KEY = "scene"
"""The key under which the event that tells a scene has its number."""


class RunParts(Protocol):
    """What all faults of a run share."""

    plan: Plan
    backend: Backend
    recorder: Recorder
    clients: Clients

    def end_load(self) -> None:
        """Go on to the heal now, before the plan's time for the load is over."""


class Strike(Protocol):
    """An ordinary fault that an actor has started."""

    planned: PlannedFault
    started: Future[str | None]
    """Comes when the fault is in force, or with the reason why it cannot be."""

    def end(self) -> Future[int]:
        """End the fault, if it has not ended.  Return the number of its effects."""


class ReactiveNemesis(Protocol):
    """What one reactive fault can do to the cluster."""

    planned: PlannedFault
    nodes: range

    @property
    def random(self) -> Random:
        """The fault's own stream, which comes from the plan's seed."""

    def listen(self, actions: Collection[Action], listener: Listener) -> None:
        """Show the nodes' steps with these actions to `listener`, until the reactive fault ends."""

    def strike(
        self, fault: BaseFault, what: str, *, duration_ns: int | None = None, step: Step | None = None
    ) -> Strike:
        """Put an ordinary fault in force at once.  It ends with the reactive fault at the latest."""


class Actor(Protocol):
    """Has the two methods of `faults.fault.Fault`.  The faults that it has started are lifted after `stop`."""

    async def start(self, nemesis: ReactiveNemesis) -> Proof: ...
    async def stop(self, nemesis: ReactiveNemesis) -> Proof: ...
