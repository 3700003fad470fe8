"""Handlers of the faults that change which process runs at a node's address, such as join, leave and upgrade."""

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
FOREIGN_OBJECTS_MAX = 16


class NodeDownHandler(Handler):
    """The base of handlers that hold nodes dead."""

    async def clean_up(self, name: str, fault: NodesFault) -> None:
        await self.states.undo_each(fault.nodes, partial(self.states.release, name))

    async def _terminate(self, node: int) -> None:
        if (problem := await self.machines.terminate(node)) is not None:
            self.run.record_event(node, "bad-exit", {"error": problem})


class OnJoins(NodeDownHandler):
    """Starts nodes that the start of the run has left out."""

    async def inject(self, name: str, fault: Join) -> Proof:
        if not all(self.states.holds(name, node) for node in fault.nodes):
            raise HostError("the nodes have started already: a join must be in the plan")
        return {"absent": len(fault.nodes)}

    async def lift(self, name: str, fault: Join) -> Proof:
        await self.clean_up(name, fault)
        return node_proof(fault.nodes, sum(map(self.states.death_was_observed, fault.nodes)))


class OnLeaves(NodeDownHandler):
    """Ends nodes for good.  Each node must stop answering."""

    async def inject(self, name: str, fault: Leave) -> Proof:
        async def leave(node: int) -> None:
            if fault.notice and not self.states.is_stopped(node):
                await self._give_notice(node)
            await self.states.kill(name, node, wipe=False, gently=self._terminate if fault.notice else None)
            self.states.gone.add(node)

        await self.states.for_each(fault.nodes, leave)
        return {"left": len(fault.nodes)}

    async def _give_notice(self, node: int) -> None:
        subject = self.machines.subjects[node]
        if subject.kind.hosted or subject.kind.has_adapter or "members" in subject.offers:
            with suppress(NoAnswer):  # SIGTERM is then the only notice
                await self.control.leave(node)
                await asyncio.sleep(self.run.plan.cluster.gossip_interval_ns / 1e9)

    async def lift(self, name: str, fault: Leave) -> Proof:
        return node_proof(fault.nodes, sum(map(self.states.death_was_observed, fault.nodes)))


class OnRestarts(NodeDownHandler):
    """Ends nodes by SIGTERM.  Each node must come back as a new process."""

    async def inject(self, name: str, fault: NodesFault) -> Proof:
        await self.states.for_each(fault.nodes, partial(self.states.kill, name, wipe=False, gently=self._terminate))
        return {"stopped": len(fault.nodes)}

    async def lift(self, name: str, fault: Any) -> Proof:
        await self.clean_up(name, fault)
        return node_proof(fault.nodes, sum(map(self.states.death_was_observed, fault.nodes)))


class OnUpgrades(OnRestarts):
    """Ends nodes by SIGTERM.  Each node must come back as a new process of the other version."""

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
    """Kills nodes, and runs strangers at their addresses.  The relay must forward bytes of the strangers."""

    async def inject(self, name: str, fault: NodesFault) -> Proof:
        writes: list[bool] = []

        async def start(node: int) -> None:
            await self._take_address(name, node)
            stranger = await self.hosts.start_stranger(node)
            answers = await asyncio.gather(*(self.control.invoke(stranger, op) for op in self._foreign_writes(node)))
            writes.extend(answer.outcome == "ok" for answer in answers)

        await self.states.for_each(fault.nodes, start)
        return {"strangers": len(fault.nodes), "writes": sum(writes)}

    async def _take_address(self, name: str, node: int) -> None:
        if self.states.strangers.setdefault(node, name) != name:
            raise HostError(f"a stranger has the address of node {node} already")
        await self.states.kill(name, node, wipe=False)

    def _foreign_writes(self, node: int) -> list[Op]:
        """Return writes that no client makes, so that checkers find them.  For a user's type, repeat operations."""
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
