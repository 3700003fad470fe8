"""The protocols between the nemesis and the actor of a reactive fault.

A reactive fault decides during the run what to do.  Its *actor* listens to the nodes' *steps*, such as sending a
message, and has the nemesis start ordinary faults, such as a kill.  These are its *child faults*.

`harness.run.faults.nemesis` imports the actors, so they cannot import it.  They use the protocols here instead.
`Injection` and `Faults` of that module implement them, which mypy checks where an actor is created.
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
"""The key of the evidence that holds a scene's number, in the fault event that describes the scene."""


class RunParts(Protocol):
    """The objects that all faults of a run share."""

    plan: Plan
    backend: Backend
    recorder: Recorder
    clients: Clients

    def end_load(self) -> None:
        """End the load before its planned time, so that the run goes on to lift all faults."""


class ChildFault(Protocol):
    """An ordinary fault that an actor has started."""

    planned: PlannedFault
    started: Future[str | None]
    """Resolves to None when the fault is in force, or to the reason why it was skipped."""

    def end(self) -> Future[int]:
        """End the fault, unless it has ended already.  The result resolves to the number of its observed effects."""


class ReactiveNemesis(Protocol):
    """What one reactive fault can do to the cluster."""

    planned: PlannedFault
    nodes: range

    @property
    def random(self) -> Random:
        """The fault's own random stream, derived from the plan's seed."""

    def listen(self, actions: Collection[Action], listener: Listener) -> None:
        """Call `listener` whenever a node performs one of these actions, until the reactive fault ends."""

    def start_child(
        self, fault: BaseFault, description: str, *, duration_ns: int | None = None, step: Step | None = None
    ) -> ChildFault:
        """Start an ordinary fault at once.  It ends with the reactive fault at the latest.

        A listener passes the `step` that it is called for, so that a replay starts the fault at that step.
        """


class Actor(Protocol):
    """Starts and stops a reactive fault, like a `faults.fault.Fault`.  Its child faults are lifted after `stop`."""

    async def start(self, nemesis: ReactiveNemesis) -> Proof: ...
    async def stop(self, nemesis: ReactiveNemesis) -> Proof: ...
