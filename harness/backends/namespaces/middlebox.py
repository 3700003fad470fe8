"""The handler of all faults that the switch's middlebox carries out."""

from __future__ import annotations

import asyncio
from typing import Any, cast

from faults.fault import Proof
from faults.kinds.in_middlebox import MiddleboxFault
from harness.backends.namespaces.network import SwitchNetwork
from harness.backends.real.handler import Handler, HandlerContext

POLL_SECONDS = 0.05
"""The history has a hit about so long after it has happened."""


class OnMiddlebox(Handler):
    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._fetching = asyncio.Lock()

    async def inject(self, name: str, fault: MiddleboxFault) -> Proof:
        await self._call("begin_in_middlebox", name, fault)
        self._tasks[name] = asyncio.create_task(self._poll())
        return {"links": len(fault.links)}

    async def lift(self, name: str, fault: MiddleboxFault) -> Proof:
        proof = await self._call("end_in_middlebox", name, fault)
        async with self._fetching:  # a cancelled fetch would lose its events
            await self._cancel(name)
        await self._record_events()
        return cast(Proof, proof)

    async def clean_up(self, name: str, fault: MiddleboxFault) -> None:
        await self.lift(name, fault)

    async def _poll(self) -> None:
        while True:
            await asyncio.sleep(POLL_SECONDS)
            await self._record_events()

    async def _record_events(self) -> None:
        async with self._fetching:
            for event in await self._call("take_events"):
                self.run.record_event(*event)

    async def _call(self, *message: Any) -> Any:
        return await asyncio.to_thread(cast(SwitchNetwork, self.network).call, *message)
