"""Measures how long containers take to start, to restart and to end, and how much memory an idle node uses."""

from __future__ import annotations

import asyncio
import statistics
import time
from typing import cast

from harness.backends.backend import Op
from harness.backends.docker.engine import NODE_IMAGE
from harness.backends.docker.hosts import DockerHosts
from harness.backends.docker.machines import NODE_MEMORY, DockerMachines
from harness.backends.docker.requirements import missing_here
from harness.plan.campaign import Campaign, Cluster, WorkloadSpec
from harness.plan.compiler import compile_campaign
from harness.plan.plan import Plan
from harness.subjects.subject import REFERENCE

SIZES = {5: 10.0, 10: 15.0}
IDLE_S = 5.0
RESTARTS = 5


def bench() -> list[str]:
    """Return a line for each size of cluster."""
    lines = []
    for nodes, aim_s in SIZES.items():
        campaign = Campaign(
            name="bench-docker",
            shows="what containers need",
            cluster=Cluster(nodes=nodes),
            workloads=(WorkloadSpec(type="gset"),),
        )
        plan = compile_campaign(campaign, 1, source="bench")
        lacks = missing_here(plan, REFERENCE)
        if lacks:
            return [f"skipped: {lacks[0]}"]
        lines += asyncio.run(_measure(plan, aim_s))
    return lines


async def _measure(plan: Plan, aim_s: float) -> list[str]:
    nodes = plan.cluster.nodes
    hosts = DockerHosts(plan, REFERENCE)
    try:
        begun = time.perf_counter()
        await hosts.start()
        asks = [Op("elements", "gset", "add", node) for node in range(nodes)]
        answers = await asyncio.gather(*(hosts.control.invoke(node, ask) for node, ask in enumerate(asks)))
        up = time.perf_counter() - begun
        assert all(answer.outcome == "ok" for answer in answers), answers
        await asyncio.sleep(IDLE_S)
        memory = [held / 1e6 for held in (await asyncio.to_thread(hosts.machines.memory)).values()]
        restarts = await _restarts(hosts)
    finally:
        begun = time.perf_counter()
        await hosts.stop(None)
        down = time.perf_counter() - begun
    return [
        f"{nodes} containers and their relay up, a write taken by each, after {up:.1f} s (aim {aim_s:g} s); "
        f"gone after {down:.1f} s (aim 5 s); an idle node keeps {statistics.median(memory):.0f} MB "
        f"({min(memory):.0f} to {max(memory):.0f}; aim 40 MB)",
        restarts,
    ]


async def _restarts(hosts: DockerHosts) -> str:
    """Restart a node, in turn with an equal container whose Python only prints a line.  Return the medians."""
    workshop = cast(DockerMachines, hosts.machines).workshop
    spare = hosts.machines.plan.cluster.nodes
    command = ["python3", "-c", "print()"]
    empty = workshop.make_container("empty", NODE_IMAGE, command, lambda subnet: subnet.node(spare), NODE_MEMORY)
    node_s, empty_s = [], []
    for _ in range(RESTARTS):
        await hosts.machines.kill(0, wipe=False)
        begun = time.perf_counter()
        await hosts.restart(0)
        node_s.append(time.perf_counter() - begun)

        output = empty.attach(stream=True)
        begun = time.perf_counter()
        empty.start()
        next(output)
        empty_s.append(time.perf_counter() - begun)
        empty.wait()
    return (
        f"  one of them restarts and answers in {statistics.median(node_s):.2f} s; "
        f"`docker start` of a Python that does nothing takes {statistics.median(empty_s):.2f} s"
    )
