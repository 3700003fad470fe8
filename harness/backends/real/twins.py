"""The handler for the fault `twins`, in which a node runs twice with the same identity.

The second process (the *twin*) starts from a copy of the node's disk.  Some peers talk with the twin: they are its
*side*.  The other peers talk with the original.  Neither process is modified, but together they act like one Byzantine
node that tells different peers different things.

The fault may have *scenes*, each of which changes the sides and the partition at a planned time.  The times count from
the moment when the twins run.  If a change is so slow that the time of the next scene is already over, that scene is
skipped.  A real link leads to only one process, so a peer that is on both sides of a scene talks only with the twins.

`RealFaults` calls `inject` when the fault starts, and `lift` when it ends.  The evidence of an effect is that each twin
has sent bytes to its side.
"""

from __future__ import annotations

import asyncio
import time
from functools import partial
from itertools import permutations, zip_longest

from faults.fault import Proof
from faults.grudges import groups
from faults.kinds.cut import Cut
from faults.kinds.twin_scenes import Scene
from faults.kinds.twins import Twins
from harness.backends.real.handler import Handler, HandlerContext, node_proof
from harness.backends.real.hosts import Traffic
from harness.plan.limits import SECOND

TWIN_EVENTS = ("committed", "certified")
"""The events of a twin that are recorded as its node's.  Checkers need them, because peers show the twin's commits."""


class OnTwins(Handler):
    """Starts the twins, plays the scenes, and removes the twins again."""

    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._partition: Cut | None = None
        self._changing = asyncio.Lock()  # a scene change runs in threads, so `lift` must wait for it, not cancel it

    async def inject(self, name: str, fault: Twins) -> Proof:
        async def start(node: int) -> None:
            self.states.twins.add(await self.hosts.start_twin(node, fault.side))

        # Twins block links, and another fault cannot show its effect on a blocked link.  So register these links as
        # partitioned: those between the two sides or, if scenes change the sides, all links among this fault's nodes.
        hidden = groups((fault.side, (*fault.others, *fault.nodes)))
        if fault.scenes:
            hidden = tuple(permutations(fault.touches(), 2))
        self.context.interference.in_force[name] = Cut(links=hidden)
        await self._set_partition(name, fault.cut())
        await self.states.for_each(fault.nodes, start)
        self._tasks[name] = asyncio.create_task(self._play_scenes(name, fault))
        return {"twins": len(fault.nodes)}

    async def _play_scenes(self, name: str, fault: Twins) -> None:
        begin_ns = time.monotonic_ns()
        for scene, following in zip_longest(fault.scenes, fault.scenes[1:]):
            if following is not None and begin_ns + following.at_ns <= time.monotonic_ns():
                continue
            await asyncio.sleep((begin_ns + scene.at_ns - time.monotonic_ns()) / SECOND)
            async with self._changing:
                await self._enter_scene(name, fault, scene)

    async def _enter_scene(self, name: str, fault: Twins, scene: Scene) -> None:
        """Set up the scene's partition, and route its side to the twins."""
        correct = fault.correct()
        # A peer on neither side talks with neither the twins nor their originals.
        on_no_side = [node for node in correct if node not in (*scene.side, *scene.others)]
        links = {*scene.cut_among(correct), *groups((on_no_side, fault.nodes))}
        await self._set_partition(name, Cut(links=tuple(sorted(links))) if links else None)
        await self.hosts.move_twins(scene.side)

    async def _set_partition(self, name: str, partition: Cut | None) -> None:
        """Replace the partition that this fault has in force.  None removes it."""
        if partition == self._partition:
            return
        if self._partition is not None:
            await asyncio.to_thread(self.network.lift, name, self._partition)
        self._partition = partition
        if partition is not None:
            await asyncio.to_thread(self.network.apply, name, partition)

    async def lift(self, name: str, fault: Twins) -> Proof:
        try:
            async with self._changing:
                await self._cancel(name)
        finally:
            sent = [twin.sent for twin in await self._remove_twins(name, fault)]
        return {**node_proof(fault.nodes, sum(map(bool, sent))), "bytes": sum(sent)}

    async def _remove_twins(self, name: str, fault: Twins) -> list[Traffic]:
        """Stop the twins, restart their originals, and heal the partition.  Return the traffic of each twin."""
        traffic: list[Traffic] = []

        async def stop(node: int) -> None:
            await self.states.forget_twin(self.run.plan.cluster.nodes + node)
            traffic.append(await self.hosts.stop_twin(node))

        # The originals restart, because the twins' side may refuse a session that is older than the twin's.
        # `undo_each` is like `for_each`, but ignores the errors of a node that has crashed meanwhile.
        await self.states.undo_each(fault.nodes, partial(self.states.kill, name, wipe=False))
        # The partition ends first.  Toxiproxy takes seconds to change a link whose container has ended.
        await self._set_partition(name, None)
        await self.states.for_each(fault.nodes, stop)
        await self.states.undo_each(fault.nodes, partial(self.states.release, name))
        self.context.interference.in_force.pop(name, None)
        return traffic

    async def clean_up(self, name: str, fault: Twins) -> None:
        await self.lift(name, fault)
