"""Measures how many operations empty clients make on the local backend, beside a bare asyncio echo.

The processor time is that of the harness and of all its processes, from the first second of the load to its end.
"""

from __future__ import annotations

import asyncio
import socket
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import psutil
from msgspec.structs import replace

from checkers.history import CheckEntry
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.campaign import Campaign, Cluster, Load, WorkloadSpec
from harness.plan.limits import SECOND
from harness.run.execution import execute
from harness.run.records.store import RunDirectory
from harness.subjects.subject import Subject
from knhk_dev.bench import empty_client

CLIENTS, LOAD_S, ECHOES = 32, 4.1, 1000
SUBJECT = Subject(name="empty", adapter=empty_client.__file__, types=("register",), takes=("objects",))
CASES = (
    ("async client, closed load", 0.0, 40_000, True),
    ("blocking client, closed load", 1.0, 40_000, True),
    ("async client, 10,000 asked for", 0.0, 10_000, False),
    ("async client, 50,000 asked for", 0.0, 50_000, False),
)


def _processor_s() -> float:
    children = psutil.Process().children(recursive=True)
    return time.process_time() + sum(sum(child.cpu_times()[:2]) for child in children)


def ours(reads: float, rate: float, closed: bool) -> str:
    """The history is stored, as in any run."""
    workload = WorkloadSpec(type="register", clients=CLIENTS, rate=rate, reads=reads, closed=closed, route="stay")
    campaign = Campaign(
        name="bench", shows="-", cluster=Cluster(nodes=1), load=Load(duration_s=LOAD_S), workloads=(workload,)
    )
    plan = plan_for(campaign, 1, RunTarget("local", SUBJECT), source="bench")
    if reasons := plan_obstacles(plan, "local", SUBJECT):
        return f"skipped: {'; '.join(reasons)}"
    samples: list[tuple[float, float, float]] = []
    with tempfile.TemporaryDirectory() as store:
        outcome = execute(
            replace(plan, checks=(CheckEntry("crashes"),)),
            backend="local",
            subject=SUBJECT,
            directory=RunDirectory.in_store(Path(store), "bench", 1),
            progress=lambda share: samples.append((share * plan.load_ns, _processor_s(), time.process_time())),
        )
    if len(samples) < 3:
        return "skipped: the machine is too busy"
    (begin, *before), (end, *after) = samples[1], samples[-1]
    done = max(1, sum(op.ok and begin <= op.end_ns < end for op in outcome.evidence.operations))
    total, own = ((late - early) / done * 1e6 for early, late in zip(before, after, strict=True))
    speed = done / (end - begin) * SECOND
    return f"{speed:,.0f} operations/s, {total:.0f} us of CPU each, of which {own:.0f} us in the harness"


async def echo() -> str:
    """As many callers share one socket pair, and each waits for its own line.  Both ends are in this process."""
    (reader, writer), (far_reader, far_writer) = [
        await asyncio.open_unix_connection(sock=end) for end in socket.socketpair()
    ]

    async def answer() -> None:
        while line := await far_reader.readline():
            far_writer.write(line)
        far_writer.close()

    answering = asyncio.create_task(answer())
    begun, used = time.perf_counter(), time.process_time()
    writer.write(b"echo\n" * CLIENTS)
    for _ in range(count := CLIENTS * ECHOES):
        writer.write(await reader.readline())
    speed, each = count / (time.perf_counter() - begun), (time.process_time() - used) / count * 1e6
    writer.write_eof()
    await answering
    writer.close()
    return f"{speed:,.0f} round trips/s, {each:.0f} us of CPU each"


def bench() -> Iterator[str]:
    for name, reads, rate, closed in CASES:
        yield f"{name}: {ours(reads, rate, closed)}"
    yield f"a bare asyncio echo over a socket pair: {asyncio.run(echo())}"
