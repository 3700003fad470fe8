"""A fault for the waits: a peer has shown that it has all writes, and then loses them."""

from __future__ import annotations

from typing import Literal

from faults.fault import Fault, Nemesis
from harness.embedded_mesh.steps import attempt, await_status, is_running, new_element

WRITES = 3
LATENCY_MS = 150
"""Gossip must take longer than the requests that look at the peer."""


class Setback(Fault, frozen=True):
    """A peer of `writer` restarts from an older copy of its disk, or from an empty disk.  Then both nodes wait.

    The load must not write on `writer`, because each new write makes that node ask its peers anew.
    """

    disk: Literal["restore", "wipe"] = "restore"
    writer: int = 0
    object: str = "waited"

    async def start(self, nemesis: Nemesis) -> None:
        peer = nemesis.random.choice([node for node in nemesis.nodes if node != self.writer])
        if self.disk == "restore":
            setback = await nemesis.inject("restore", nodes=[peer])
            await self._write_and_wait(nemesis)
        else:
            await self._write_and_wait(nemesis)
            setback = await nemesis.inject("kill", nodes=[peer], disk="wipe")
        slow_links = await nemesis.inject("link", latency_ms=LATENCY_MS, required=False)
        await nemesis.lift(setback)
        await await_status(nemesis, [peer], is_running)
        await nemesis.sleep(nemesis.random.uniform(0.01, 0.3))

        nemesis.send(peer, "catch_up", object=self.object)
        await attempt(nemesis, self.writer, "replicate", object=self.object)
        await attempt(nemesis, peer, "read", object=self.object)
        await nemesis.lift(slow_links)

    async def _write_and_wait(self, nemesis: Nemesis) -> None:
        for _ in range(WRITES):
            await attempt(nemesis, self.writer, "add", new_element(nemesis), object=self.object)
        await attempt(nemesis, self.writer, "replicate", object=self.object)
