"""The handler of the fault `small-frames`.  The links of `node_process` enforce the limit, and count."""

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
    """Collects the counts at intervals, because they end with a node's process."""

    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._counts: dict[str, dict[str, int]] = {}  # by `Machines.life`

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
        await self.clean_up(name, fault)
        await self._poll()
        measured, dropped = (sum(counts[key] for counts in self._counts.values()) for key in ("measured", "dropped"))
        return {"bites": measured, "dropped": dropped}

    async def clean_up(self, name: str, fault: SmallFrames) -> None:
        await self._cancel(name)
