"""Measures how long real nodes on this machine take to start, to reconnect after a partition, and to converge.

Five nodes run over QUIC, then over TCP.  They are connected when every node reports a connection to every peer.  They
have converged when all roots are equal.  Both times begin when the relay has confirmed that the last toxic is gone.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import Any

from faults.grudges import groups
from faults.kinds.cut import Cut
from harness.backends.backend import Op
from harness.backends.local.hosts import LocalHosts, missing_here
from harness.plan.campaign import Campaign, Cluster, Transport, WorkloadSpec
from harness.plan.compiler import compile_campaign
from harness.plan.plan import Plan
from harness.subjects.subject import REFERENCE

NODES = 5
PARTITIONS_S = (5.0, 30.0)
WAIT_S = 20.0
EVERY_S = 0.01


def bench() -> list[str]:
    """Return a few lines for each transport."""
    return [*_bench("quic"), *_bench("tcp")]


def _bench(transport: Transport) -> list[str]:
    campaign = Campaign(
        name="bench-local",
        shows="what real nodes need",
        cluster=Cluster(nodes=NODES, transports=(transport,)),
        workloads=(WorkloadSpec(type="gset"),),
    )
    plan = compile_campaign(campaign, 1, source="bench")
    lacks = missing_here(plan)
    if lacks:
        return [f"{transport}: skipped, {lacks[0]}"]
    return asyncio.run(_measure(plan, transport))


async def _measure(plan: Plan, transport: str) -> list[str]:
    hosts = LocalHosts(plan, REFERENCE)
    nodes = _Nodes(hosts)
    try:
        begun = time.perf_counter()
        await hosts.start()
        answering = time.perf_counter() - begun
        await nodes.until(nodes.connected)
        await nodes.write("up")
        up = time.perf_counter() - begun
        lines = [
            f"{transport}: {NODES} nodes answer after {answering:.2f} s, "
            f"are connected and have taken a write each after {up:.2f} s (aim 3 s)"
        ]
        for seconds in PARTITIONS_S:
            lines.append(f"{transport}: " + await _partition(plan, nodes, seconds))
        return lines
    finally:
        await hosts.stop(None)


async def _partition(plan: Plan, nodes: _Nodes, seconds: float) -> str:
    half = NODES // 2
    links = groups([tuple(range(half)), tuple(range(half, NODES))])
    name, cut = f"halves-{seconds:g}", Cut(links=links)
    await asyncio.to_thread(nodes.hosts.network.apply, name, cut)
    await asyncio.sleep(seconds / 2)
    await nodes.write(f"during {seconds:g}")
    await asyncio.sleep(seconds / 2)
    await asyncio.to_thread(nodes.hosts.network.lift, name, cut)
    healed = time.perf_counter()
    await nodes.until(nodes.connected)
    connected = time.perf_counter() - healed
    await nodes.until(nodes.converged)
    converged = time.perf_counter() - healed
    rounds = plan.deadline.rounds + 1
    interval_s = plan.cluster.gossip_interval_ns / 1e9
    return (
        f"after a halves partition of {seconds:g} s reconnected {connected:.2f} s after the heal (aim 1 s), "
        f"converged at {converged:.2f} s (the model: {rounds} rounds of {interval_s:g} s after that)"
    )


class _Nodes:
    """The nodes of the mesh.  They are asked in parallel."""

    def __init__(self, hosts: LocalHosts) -> None:
        self.hosts = hosts

    async def until(self, holds: Callable[[], Awaitable[bool]]) -> None:
        """Wait until `holds()` is true.  Raises TimeoutError after WAIT_S."""
        async with asyncio.timeout(WAIT_S):
            while not await holds():
                await asyncio.sleep(EVERY_S)

    async def connected(self) -> bool:
        """Return whether every node is connected to every other.  The benchmark measures how long this takes."""
        told = await asyncio.gather(*(self._get(node, "/status") for node in range(NODES)))
        return all(peer["connected"] for status in told for peer in status["peers"])

    async def converged(self) -> bool:
        """Return whether all nodes have the same root."""
        return len({one["root"] for one in await asyncio.gather(*(self._get(n, "/digest") for n in range(NODES)))}) == 1

    async def _get(self, node: int, path: str) -> Any:
        return await self.hosts.control.get(node, path, 5.0)

    async def write(self, what: str) -> None:
        """Add a different element on each node."""
        asks = [Op("elements", "gset", "add", f"{what} {node}") for node in range(NODES)]
        answers = await asyncio.gather(*(self.hosts.control.invoke(node, ask) for node, ask in enumerate(asks)))
        assert all(answer.outcome == "ok" for answer in answers), answers
