"""The handler for the fault `lag`, in which one node falls so far behind that it needs a snapshot to catch up.

`harness.run.faults.lag` causes the lag: it keeps the node away from its peers.  This handler only collects signs that
the node got a snapshot: changes in its files, and the number of bytes that it received.
"""

from __future__ import annotations

import asyncio

from faults.fault import Proof
from faults.kinds.lag import Lag
from harness.backends.real.handler import Handler, HandlerContext
from harness.backends.snapshot_signs import RECEIVED, SNAPSHOT, FileWatch


class OnLags(Handler):
    """Compares the node's files and received bytes at the start and at the end of the fault."""

    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._baselines: dict[str, tuple[FileWatch, int | None]] = {}  # fault -> files and bytes at its start

    async def inject(self, name: str, fault: Lag) -> Proof:
        (node,) = fault.nodes
        files = await asyncio.to_thread(FileWatch, node, self.machines.data_directories())
        self._baselines[name] = files, await asyncio.to_thread(self.network.received, node)
        return {}

    async def lift(self, name: str, fault: Lag) -> Proof:
        files, before = self._baselines.pop(name)
        proof: Proof = {SNAPSHOT: await asyncio.to_thread(files.sign)}
        received = await asyncio.to_thread(self.network.received, *fault.nodes)
        if before is not None and received is not None:
            proof[RECEIVED] = received - before
        return proof

    async def clean_up(self, name: str, fault: Lag) -> None:
        self._baselines.pop(name, None)
