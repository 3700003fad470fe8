"""The handler of the fault `twins`.  Bytes of each twin must reach its side.

A real link leads to one instance.  So a node that is on both sides of a scene talks only with the twins.

The scenes begin when the twins run.  A scene is left out if its time has passed during the change to an earlier one.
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
"""These events of a twin are recorded as its node's, because the reads of other nodes name its commits."""


class OnTwins(Handler):
    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._cut: Cut | None = None
        self._changing = asyncio.Lock()  # a change of scene runs in threads, which no cancellation ends

    async def inject(self, name: str, fault: Twins) -> Proof:
        async def start(node: int) -> None:
            self.states.twins.add(await self.hosts.start_twin(node, fault.side))

        # The sides hide other faults' effects on the originals' links, too.  Scenes may do so on any link.
        hidden = groups((fault.side, (*fault.others, *fault.nodes)))
        if fault.scenes:
            hidden = tuple(permutations(fault.touches(), 2))
        self.context.interference.in_force[name] = Cut(links=hidden)
        await self._set_cut(name, fault.cut())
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
                await self._enter(name, fault, scene)

    async def _enter(self, name: str, fault: Twins, scene: Scene) -> None:
        correct = fault.correct()
        on_no_side = [node for node in correct if node not in (*scene.side, *scene.others)]
        links = {*scene.cut_among(correct), *groups((on_no_side, fault.nodes))}
        await self._set_cut(name, Cut(links=tuple(sorted(links))) if links else None)
        await self.hosts.move_twins(scene.side)

    async def _set_cut(self, name: str, cut: Cut | None) -> None:
        if cut == self._cut:
            return
        if self._cut is not None:
            await asyncio.to_thread(self.network.lift, name, self._cut)
        self._cut = cut
        if cut is not None:
            await asyncio.to_thread(self.network.apply, name, cut)

    async def lift(self, name: str, fault: Twins) -> Proof:
        try:
            async with self._changing:
                await self._cancel(name)
        finally:
            sent = [twin.sent for twin in await self._remove_twins(name, fault)]
        return {**node_proof(fault.nodes, sum(map(bool, sent))), "bytes": sum(sent)}

    async def _remove_twins(self, name: str, fault: Twins) -> list[Traffic]:
        traffic: list[Traffic] = []

        async def stop(node: int) -> None:
            await self.states.forget_twin(self.run.plan.cluster.nodes + node)
            traffic.append(await self.hosts.stop_twin(node))

        # The originals restart, because the twins' side may refuse a session that is older than the twin's.
        await self.states.undo_each(fault.nodes, partial(self.states.kill, name, wipe=False))
        # The partition ends first.  Toxiproxy takes seconds to change a link whose container has ended.
        await self._set_cut(name, None)
        await self.states.for_each(fault.nodes, stop)
        await self.states.undo_each(fault.nodes, partial(self.states.release, name))
        self.context.interference.in_force.pop(name, None)
        return traffic

    async def clean_up(self, name: str, fault: Twins) -> None:
        await self.lift(name, fault)
