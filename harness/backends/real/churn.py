"""Handlers for churn: the faults that change which process runs at a node's address.

    join       a node is absent at first, and starts when the fault ends
    leave      a node stops for good
    restart    a node gets SIGTERM, and starts again when the fault ends
    upgrade    like a restart, but another version of the program starts
    stranger   a node is killed, and a node of another cluster runs at its address

`RealFaults` calls `inject` when a fault starts, and `lift` when it ends.  `lift` returns the evidence for the history,
in which "bites" is the number of observed effects.  `handler.py` describes this interface.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from functools import partial
from typing import Any

from faults.fault import Proof
from faults.kinds.join import Join
from faults.kinds.kind import NodesFault
from faults.kinds.leave import Leave
from faults.kinds.upgrade import Upgrade
from harness.backends.backend import Op
from harness.backends.real.answers import NoAnswer
from harness.backends.real.handler import Handler, node_proof
from harness.plan.workloads import WORKLOADS
from harness.subjects.subject import previous_of
from harness.support.errors import HostError

FOREIGN_VALUE = 987_654_321_000
"""A stranger writes this value plus its node's number.  No client writes such a value."""
FOREIGN_OBJECTS_MAX = 16
"""The maximum number of writes that each stranger gets."""


class NodeDownHandler(Handler):
    """The base class of handlers that keep nodes dead until the fault releases them."""

    async def clean_up(self, name: str, fault: NodesFault) -> None:
        await self.states.undo_each(fault.nodes, partial(self.states.release, name))

    async def _terminate(self, node: int) -> None:
        """Stop the node with SIGTERM, and record an event if it does not exit cleanly."""
        if (problem := await self.machines.terminate(node)) is not None:
            self.run.record_event(node, "bad-exit", {"error": problem})


class OnJoins(NodeDownHandler):
    """Starts nodes late.  The backend has left them out at the start of the run, so `inject` only confirms that."""

    async def inject(self, name: str, fault: Join) -> Proof:
        if not all(self.states.holds(name, node) for node in fault.nodes):
            raise HostError("the nodes have started already: a join must be in the plan")
        return {"absent": len(fault.nodes)}

    async def lift(self, name: str, fault: Join) -> Proof:
        await self.clean_up(name, fault)
        return node_proof(fault.nodes, sum(map(self.states.death_was_observed, fault.nodes)))


class OnLeaves(NodeDownHandler):
    """Stops nodes for good.  The evidence is that each node has stopped answering."""

    async def inject(self, name: str, fault: Leave) -> Proof:
        async def leave(node: int) -> None:
            if fault.notice and not self.states.is_stopped(node):
                await self._give_notice(node)
            await self.states.kill(name, node, wipe=False, gently=self._terminate if fault.notice else None)
            self.states.gone.add(node)

        await self.states.for_each(fault.nodes, leave)
        return {"left": len(fault.nodes)}

    async def _give_notice(self, node: int) -> None:
        """Ask the node to leave, if it has such a request, and give it one gossip round to tell its peers."""
        subject = self.machines.subjects[node]
        if subject.kind.hosted or subject.kind.has_adapter or "members" in subject.offers:
            with suppress(NoAnswer):  # SIGTERM is then the only notice
                await self.control.leave(node)
                await asyncio.sleep(self.run.plan.cluster.gossip_interval_ns / 1e9)

    async def lift(self, name: str, fault: Leave) -> Proof:
        return node_proof(fault.nodes, sum(map(self.states.death_was_observed, fault.nodes)))


class OnRestarts(NodeDownHandler):
    """Stops nodes with SIGTERM, and starts them again.  The evidence is that each comes back as a new process."""

    async def inject(self, name: str, fault: NodesFault) -> Proof:
        await self.states.for_each(fault.nodes, partial(self.states.kill, name, wipe=False, gently=self._terminate))
        return {"stopped": len(fault.nodes)}

    async def lift(self, name: str, fault: Any) -> Proof:
        await self.clean_up(name, fault)
        return node_proof(fault.nodes, sum(map(self.states.death_was_observed, fault.nodes)))


class OnUpgrades(OnRestarts):
    """Restarts nodes with the other version of the subject.  Only a node whose version has changed is an effect."""

    async def lift(self, name: str, fault: Upgrade) -> Proof:
        subject = self.run.subject if fault.to == "current" else previous_of(self.run.subject)
        replaced = set()

        async def install(node: int) -> None:
            if self.states.is_dead(node) and self.machines.subjects[node] != subject.on_node(node):
                await self.hosts.install(node, subject.on_node(node))
                replaced.add(node)

        await self.states.for_each(fault.nodes, install)
        await self.clean_up(name, fault)
        restarted = set(filter(self.states.death_was_observed, fault.nodes))
        return {**node_proof(fault.nodes, len(restarted)), "bites": len(restarted & replaced), "to": fault.to}


class OnStrangers(NodeDownHandler):
    """Kills nodes, and runs strangers at their addresses.  The evidence is that the strangers have sent bytes."""

    async def inject(self, name: str, fault: NodesFault) -> Proof:
        writes: list[bool] = []

        async def start(node: int) -> None:
            await self._vacate_address(name, node)
            stranger = await self.hosts.start_stranger(node)
            answers = await asyncio.gather(*(self.control.invoke(stranger, op) for op in self._foreign_writes(node)))
            writes.extend(answer.outcome == "ok" for answer in answers)

        await self.states.for_each(fault.nodes, start)
        return {"strangers": len(fault.nodes), "writes": sum(writes)}

    async def _vacate_address(self, name: str, node: int) -> None:
        """Kill the node, and reserve its address for the fault `name`."""
        if self.states.strangers.setdefault(node, name) != name:
            raise HostError(f"a stranger has the address of node {node} already")
        await self.states.kill(name, node, wipe=False)

    def _foreign_writes(self, node: int) -> list[Op]:
        """Return the writes for a stranger.  Checkers will notice their values if a member accepts them.

        We cannot invent a value for a user's own data type, so a sample of the clients' operations is sent for it.
        """
        writes = []
        for op in self.run.samples.values():
            if op.type in WORKLOADS:
                action, value = WORKLOADS[op.type].a_write
                foreign = FOREIGN_VALUE + node if isinstance(value, int | str) else value
                writes.append(Op(op.object, op.type, action, foreign))
            else:
                writes.append(op)
        return writes[:FOREIGN_OBJECTS_MAX]

    async def lift(self, name: str, fault: NodesFault) -> Proof:
        sent: list[int] = []

        async def stop(node: int) -> None:
            if self.states.strangers.get(node) == name:
                sent.append((await self.hosts.stop_stranger(node)).sent)
                del self.states.strangers[node]

        await self.states.for_each(fault.nodes, stop)
        await super().clean_up(name, fault)
        return {"bites": sum(map(bool, sent)), "bytes": sum(sent)}

    async def clean_up(self, name: str, fault: NodesFault) -> None:
        await self.lift(name, fault)
