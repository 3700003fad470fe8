"""The interface of a fault handler, which carries out one kind of fault on real nodes.

`RealFaults` creates one handler of each kind for a run, and calls it for every fault of that kind:

    prepare    once, while the load starts
    inject     when a fault starts
    lift       when the fault ends, if `inject` has succeeded
    clean_up   at once, if `inject` has failed
    close      once, at the end of the run

`inject` and `lift` return a *proof*: a dict of evidence, which goes into the history.  Checkers read it to see whether
the fault had an effect.  The main keys in the proof of `lift` are:

    bites      the number of observed effects (hits), such as dropped packets
    bit        the number of nodes or links that showed an effect
    of         the number of nodes or links that should have shown one

Faults may overlap, and the end of one must not undo another.  So handlers pause and kill nodes through `NodeStates`.
`handlers.py` has the table of all handlers.
"""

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
    """What handlers can know about the run.  The backend updates the samples and the counters during the load."""

    plan: Plan
    subject: Subject
    record_event: Callable[[int, str, dict[str, Any]], None]
    """Adds an event to the history.  It takes the node, the event's name and its data."""
    samples: dict[tuple[str, str], Op]
    """One example operation for each (object, action).  For a built-in data type, the action in the key is empty."""
    writes: Counter[int]
    """The number of client writes that were sent to each node while it was running."""
    outcomes: Counter[tuple[int, bool]]
    """The number of answers to these writes, by (node, whether the node has served the write)."""


class HandlerContext(NamedTuple):
    """What all handlers of a run share: the cluster, the states of its nodes and links, and the run itself."""

    hosts: Hosts
    states: NodeStates
    transport: str
    interference: Interference
    run: RunState | None = None


class Handler:
    """The base class of handlers.  In each method, `name` is the id of the fault.

    Each method may raise HostError, NoAnswer or ToxiproxyError.
    """

    def __init__(self, context: HandlerContext) -> None:
        self.context = context
        self.hosts, self.states = context.hosts, context.states
        self.machines, self.network, self.control = self.hosts.machines, self.hosts.network, self.hosts.control
        self._tasks: dict[str, asyncio.Task[None]] = {}  # fault id -> its background task, while it is in force

    @property
    def run(self) -> RunState:
        assert self.context.run is not None
        return self.context.run

    async def prepare(self, faults: list[Any]) -> None:
        """Take any measurements that the proofs of these faults will need.  This runs concurrently with the load."""

    async def inject(self, name: str, fault: Any) -> Proof:
        """Start the fault, and confirm that it is in force."""
        raise NotImplementedError

    async def lift(self, name: str, fault: Any) -> Proof:
        """Observe the fault's effect, end the fault, and confirm its end.  Return the evidence."""
        raise NotImplementedError

    async def clean_up(self, name: str, fault: Any) -> None:
        """Undo a fault whose start has failed.  Only a part of it may be in force."""
        raise NotImplementedError

    async def close(self) -> None:
        """Cancel the tasks of this handler."""
        for task in self._tasks.values():
            task.cancel()
        await asyncio.gather(*self._tasks.values(), return_exceptions=True)

    async def _cancel(self, name: str) -> None:
        """Cancel the background task of a fault, if it has one.  If the task had failed, raise its error."""
        task = self._tasks.pop(name, None)
        if task is not None:
            task.cancel()
            await asyncio.wait([task])
            if not task.cancelled():
                task.result()


def node_proof(nodes: tuple[int, ...], affected: int) -> Proof:
    """Return the proof of a fault on `nodes`, of which `affected` showed an effect."""
    return {"bites": affected, "bit": affected, "of": len(nodes), "nodes": ",".join(map(str, nodes))}
