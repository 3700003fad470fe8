"""The handler for the fault `small-frames`, under which links drop each frame (message) above a size.

The limit is part of each node's configuration, so it holds for the whole run.  The harness's wrapper around the node
(`node_process`) enforces it, and counts the frames that it has measured and dropped.  So this handler changes nothing.
It only collects these counts from GET /status, as evidence that the fault had an effect.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress

from faults.fault import Proof
from faults.kinds.small_frames import SmallFrames
from harness.backends.real.answers import NoAnswer
from harness.backends.real.handler import Handler, HandlerContext
from harness.plan.plan import link_limit
from harness.support.errors import HostError

POLL_INTERVAL_S = 0.5


class OnSmallFrames(Handler):
    """Polls the frame counts while the fault lasts, because a killed node would take its counts with it."""

    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._counts: dict[str, dict[str, int]] = {}  # the latest counts of each process, by `Machines.life`

    async def inject(self, name: str, fault: SmallFrames) -> Proof:
        limit = link_limit(self.run.plan.faults)
        if limit is None or limit > fault.bytes:
            raise HostError("the nodes have started without this limit: it must be in the plan")
        self._tasks[name] = asyncio.ensure_future(self._watch())
        return {"bytes": limit}

    async def _watch(self) -> None:
        while True:
            await asyncio.sleep(POLL_INTERVAL_S)
            await self._poll()

    async def _poll(self) -> None:
        for node in range(self.run.plan.cluster.nodes):
            if not self.states.is_stopped(node):
                life = self.machines.life(node)
                with suppress(NoAnswer, KeyError):
                    self._counts[life] = (await self.control.status(node))["frames"]

    async def lift(self, name: str, fault: SmallFrames) -> Proof:
        """Return the counts.  The key "bites" is the number of hits: each frame that was compared with the limit."""
        await self.clean_up(name, fault)
        await self._poll()
        measured = sum(counts["measured"] for counts in self._counts.values())
        dropped = sum(counts["dropped"] for counts in self._counts.values())
        return {"bites": measured, "dropped": dropped}

    async def clean_up(self, name: str, fault: SmallFrames) -> None:
        await self._cancel(name)
