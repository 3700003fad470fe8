"""Measures the simulator's event loop beside detangle's, with the same program, in turns."""

from __future__ import annotations

import importlib
import statistics
from collections.abc import Iterator
from importlib.metadata import PackageNotFoundError, version

from harness.backends.backend import Answer, Op
from harness.backends.simulator.aio.proxy import AsyncioBackend
from harness.plan.campaign import Campaign, Cluster, WorkloadSpec
from harness.plan.compiler import compile_campaign
from harness.subjects.subject import Subject
from knhk_dev.bench import ping_pong

MESSAGES, ROUNDS = 20_000, 7
SUBJECT = Subject(name="ping-pong", adapter=ping_pong.__file__, is_asyncio=True)
CAMPAIGN = Campaign(name="bench", shows="-", cluster=Cluster(nodes=2), workloads=(WorkloadSpec(type="gset"),))


def ours(protocol: str, messages: int) -> float:
    """Return the processor seconds.  Links have their usual latency and jitter, and each frame enters the trace."""
    backend = AsyncioBackend(compile_campaign(CAMPAIGN, 1, source="bench"), SUBJECT)
    answers: list[Answer] = []
    try:
        backend.start(lambda *_: None)
        backend.invoke(0, Op("", "", protocol, messages), answers.append)
        backend.run()
    finally:
        backend.stop()
    return float(answers[0].value)


def theirs(protocol: str, messages: int) -> float:
    detangle = importlib.import_module("detangle")
    a, b = "127.0.9.1", "127.0.9.2"  # only names in its simulated network

    async def play() -> float:
        await detangle.spawn(ping_pong.Player(a).listen(b), host=b)
        player = await detangle.spawn(ping_pong.Player(b).listen(a), host=a)
        return float(await detangle.spawn(getattr(player, protocol)(messages), host=a))

    return float(detangle.run(play, seed=1, patch_time=True, reorder=False, max_steps=10**8))


def bench() -> Iterator[str]:
    loops = {"ours": ours}
    try:
        loops[f"detangle {version('detangle')}"] = theirs
    except PackageNotFoundError:
        yield "detangle is skipped, because it is not installed: pip install detangle==0.1.0"
    for protocol in ("udp", "tcp"):
        rounds = [[MESSAGES / loop(protocol, MESSAGES) for loop in loops.values()] for _ in range(ROUNDS)]
        for name, speeds in zip(loops, zip(*rounds, strict=True), strict=True):
            spread = f"{min(speeds):,.0f} to {max(speeds):,.0f}"
            yield f"{protocol}, {name}: {statistics.median(speeds):,.0f} messages per CPU second ({spread})"
        if len(loops) > 1:
            yield f"{protocol}: {statistics.median(own / peer for own, peer in rounds):.2f} times detangle's speed"
