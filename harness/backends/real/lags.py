"""The handler of the fault `lag`.  It only watches the node's files and traffic; the nemesis keeps the node away."""

from __future__ import annotations

import asyncio

from faults.fault import Proof
from faults.kinds.lag import Lag
from harness.backends.real.handler import Handler, HandlerContext
from harness.backends.snapshot_signs import RECEIVED, SNAPSHOT, FileWatch


class OnLags(Handler):
    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._watches: dict[str, tuple[FileWatch, int | None]] = {}  # fault -> the files, and the bytes so far

    async def inject(self, name: str, fault: Lag) -> Proof:
        (node,) = fault.nodes
        files = await asyncio.to_thread(FileWatch, node, self.machines.data_directories())
        self._watches[name] = files, await asyncio.to_thread(self.network.received, node)
        return {}

    async def lift(self, name: str, fault: Lag) -> Proof:
        files, before = self._watches.pop(name)
        proof: Proof = {SNAPSHOT: await asyncio.to_thread(files.sign)}
        received = await asyncio.to_thread(self.network.received, *fault.nodes)
        if before is not None and received is not None:
            proof[RECEIVED] = received - before
        return proof

    async def clean_up(self, name: str, fault: Lag) -> None:
        self._watches.pop(name, None)
