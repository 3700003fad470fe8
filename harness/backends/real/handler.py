"""The interface of a handler, which carries out one kind of fault on real nodes, and what a handler may use."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable
from typing import Any, NamedTuple

from faults.fault import Proof
from harness.backends.backend import Op
from harness.backends.real.hosts import Hosts
from harness.backends.real.interference import Interference
from harness.backends.real.node_states import NodeStates
from harness.plan.plan import Plan
from harness.subjects.subject import Subject


class RunState(NamedTuple):
    """What handlers know of the run.

    `tell` records an event of a node.  `samples` has one operation for each object, and for each action of a user's
    type.  `writes` counts the clients' writes that were sent to each node while it ran.  `outcomes` counts
    their answers, by the node and by whether the node has served the write.
    """

    plan: Plan
    subject: Subject
    record_event: Callable[[int, str, dict[str, Any]], None]
    samples: dict[tuple[str, str], Op]
    writes: Counter[int]
    outcomes: Counter[tuple[int, bool]]


class HandlerContext(NamedTuple):
    hosts: Hosts
    states: NodeStates
    transport: str
    interference: Interference
    run: RunState | None = None


class Handler:
    """Handles one kind of fault.  `name` is the id of a fault.

    Each method may raise HostError, NoAnswer and ToxiproxyError.
    """

    def __init__(self, context: HandlerContext) -> None:
        self.context = context
        self.hosts, self.states = context.hosts, context.states
        self.machines, self.network, self.control = self.hosts.machines, self.hosts.network, self.hosts.control
        self._tasks: dict[str, asyncio.Task[None]] = {}  # fault -> the task that runs while the fault is in force

    @property
    def run(self) -> RunState:
        assert self.context.run is not None
        return self.context.run

    async def prepare(self, faults: list[Any]) -> None:
        """Learn what the proof of these planned faults needs.  This runs beside the load, from its start."""

    async def inject(self, name: str, fault: Any) -> Proof:
        """Start the fault, and confirm that it is in force."""
        raise NotImplementedError

    async def lift(self, name: str, fault: Any) -> Proof:
        """Observe the fault's effect, end the fault, and confirm its end.  Return the evidence."""
        raise NotImplementedError

    async def clean_up(self, name: str, fault: Any) -> None:
        """End a fault whose start has failed, so that perhaps only a part of it is in force."""
        raise NotImplementedError

    async def close(self) -> None:
        """Cancel the tasks of this handler."""
        for task in self._tasks.values():
            task.cancel()
        await asyncio.gather(*self._tasks.values(), return_exceptions=True)

    async def _cancel(self, name: str) -> None:
        """End the task of a fault, if there is one.  Raise its error, if the task has failed."""
        task = self._tasks.pop(name, None)
        if task is not None:
            task.cancel()
            await asyncio.wait([task])
            if not task.cancelled():
                task.result()


def node_proof(nodes: tuple[int, ...], bit: int) -> Proof:
    """Return the proof of a fault that had an effect on `bit` of its nodes."""
    return {"bites": bit, "bit": bit, "of": len(nodes), "nodes": ",".join(map(str, nodes))}
