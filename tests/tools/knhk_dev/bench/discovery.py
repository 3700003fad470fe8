"""Measures the gossip rounds and the bytes that simulated nodes need to form a mesh from one seed.

All nodes start together.  The mesh has formed when every node lists every node as a live member.
"""

from __future__ import annotations

from collections.abc import Iterator
from statistics import median
from typing import Any, NamedTuple

from harness.backends.backend import Answer, Op
from harness.backends.simulator.backend import CLIENT_LATENCY_NS, SimulatorBackend
from harness.plan.campaign import Campaign, Cluster, WorkloadSpec
from harness.plan.compiler import compile_campaign
from harness.plan.members import MEMBERS

SEEDS = range(3)
ROUNDS_MAX = 100
IDLE_ROUNDS = 10


class Formation(NamedTuple):
    """Bytes are those of sent frames.  `idle_bytes` is per node and round, after the mesh has formed."""

    rounds: int
    bytes_per_node: float
    seed_bytes: int
    idle_bytes: float


def form(nodes: int, seed: int) -> Formation:
    """Run the nodes without clients until the mesh has formed.  Raises RuntimeError after ROUNDS_MAX."""
    cluster = Cluster(nodes=nodes, seeds=(0,), fanout=5)
    campaign = Campaign(
        name="bench", shows="formation", cluster=cluster, workloads=(WorkloadSpec(type="gset", rate=10.0),)
    )
    plan = compile_campaign(campaign, seed, source="bench")
    backend, interval_ns = SimulatorBackend(plan), plan.cluster.gossip_interval_ns
    sent = [0] * nodes

    def observe(node: int, name: str, monotonic: int, wall: int, data: dict[str, Any]) -> None:
        if name == "traffic":
            sent[node] = data["bytes"]

    def run_until(at: int) -> None:
        backend.call_at(at, lambda: backend.hear(backend.stop))
        backend.run()

    backend.start(observe)
    for rounds in range(1, ROUNDS_MAX + 1):
        run_until(rounds * interval_ns)
        views: list[Answer] = []
        for node in range(nodes):
            backend.invoke(node, Op("", "", MEMBERS), views.append)
        run_until(backend.now() + 3 * CLIENT_LATENCY_NS + 2 * plan.cluster.disk_sync_ns_max)
        if sum(len(view.value or ()) == nodes for view in views) == nodes:
            total, by_seed = sum(sent), sent[0]
            run_until(backend.now() + IDLE_ROUNDS * interval_ns)
            return Formation(rounds, total / nodes, by_seed, (sum(sent) - total) / nodes / IDLE_ROUNDS)
    raise RuntimeError(f"{nodes} nodes formed no mesh in {ROUNDS_MAX} rounds, with seed {seed}")


def bench() -> Iterator[str]:
    """Yield one line for each size, with the medians of a few runs."""
    for nodes in (20, 200):
        rounds, per_node, by_seed, idle = zip(*(form(nodes, seed) for seed in SEEDS), strict=True)
        yield (
            f"{nodes} nodes from one seed: {median(rounds)} rounds ({min(rounds)} to {max(rounds)}), "
            f"{median(per_node):,.0f} bytes per node, {median(by_seed):,} from the seed; "
            f"then {median(idle):,.0f} bytes per node and round"
        )
