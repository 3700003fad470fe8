"""Measures whole runs of one small asyncio program per CPU second, beside simloop and detangle, in turns.

Each run has three nodes, 100 operations in two virtual seconds, links of 1 ms, and no fault.  Ours is a seed of a
sweep: a plan, a forked process, a history, new writes after the final reads, the checkers, and a second run of each
tenth seed.  The peers run in this process through their `explore`, draw the order of tasks, and have assertions.

The same campaign then runs a set on FastAPI, uvicorn and httpx, which shows what a program's libraries cost.
"""

from __future__ import annotations

import asyncio
import importlib
import os
import statistics
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import suppress
from functools import partial
from importlib.metadata import PackageNotFoundError, version
from itertools import count
from pathlib import Path
from random import Random
from typing import Any

import psutil
from msgspec.structs import replace

from harness.fit.fit import RunTarget
from harness.plan.campaign import Campaign, Cluster, Load, WorkloadSpec
from harness.search.seeds.seed import run_batch
from harness.subjects.subject import Subject
from knhk_dev.bench import small_set

RUNS, ROUNDS = 100, 5
NODES, OPERATIONS, SECONDS, READS = 3, 100, 2, 0.25
LATENCY_S = (0.001, 0.0012)
SUBJECT = Subject(name="small-set", adapter=small_set.__file__, is_asyncio=True, types=("gset",), takes=("integers",))
WEB_SUBJECT = replace(SUBJECT, name="web-set", adapter=str(Path(__file__).with_name("web_set.py")))
WEB_PACKAGES = ("fastapi", "uvicorn", "httpx")
WEB_RUNS, WEB_ROUNDS = 10, 3
CAMPAIGN = Campaign(
    name="bench",
    shows="-",
    cluster=Cluster(nodes=NODES),
    load=Load(duration_s=SECONDS),
    workloads=(WorkloadSpec(type="gset", objects=1, rate=OPERATIONS / SECONDS, reads=READS),),
)
Spawn = Callable[[str, Coroutine[Any, Any, Any]], Awaitable[Any]]
"""Runs a coroutine on the host with this name."""


def ours(seeds: range, subject: Subject = SUBJECT) -> None:
    results = run_batch(CAMPAIGN, seeds, RunTarget("sim", subject), None, keep_all=False)
    assert all(result.validity == "valid" for result in results), results


async def scenario(spawn: Spawn, seeds: Iterator[int]) -> None:
    """The test that a user of a peer would write for the work of CAMPAIGN."""
    random, added = Random(next(seeds)), set[int]()
    hosts = [f"127.0.9.{number + 1}" for number in range(NODES)]  # only names in the simulated network
    starts = [spawn(host, small_set.SmallSet().start(host, sorted({*hosts} - {host}))) for host in hosts]
    nodes = await asyncio.gather(*starts)
    for element in range(OPERATIONS):
        await asyncio.sleep(random.expovariate(OPERATIONS / SECONDS))
        host, node = random.choice([*zip(hosts, nodes, strict=True)])
        if random.random() < READS:
            assert added.issuperset(await spawn(host, node.read("set")))
        else:
            added.add(element)
            await spawn(host, node.add("set", element))
    await asyncio.sleep(0.1)
    for host, node in zip(hosts, nodes, strict=True):
        assert set(await spawn(host, node.read("set"))) == added


def simloop(seeds: range) -> None:
    numbers = iter(seeds)

    async def test() -> None:
        network = getattr(asyncio.get_running_loop(), "net")  # noqa: B009 - only its loop has this
        network.set_defaults(latency=LATENCY_S)
        await scenario(lambda host, work: network.host(host).create_task(work), numbers)

    failure = importlib.import_module("simloop").explore(test, seeds)
    assert failure is None, failure


def detangle(seeds: range) -> None:
    peer, numbers = importlib.import_module("detangle"), count(seeds.start)

    async def test() -> None:
        await scenario(lambda host, work: peer.spawn(work, host=host), numbers)

    network = peer.NetConfig(latency=LATENCY_S)
    stats = peer.explore(test, runs=len(seeds), seed=seeds.start, strategy="random", database=False, net=network)
    assert stats.runs == len(seeds), stats


PEERS = {"simloop": (simloop, "==0.2.2, on Python 3.12 or later"), "detangle": (detangle, "==0.1.0")}


def processor_s() -> float:
    """Return the processor time of this process and of all that it has started, whether they have ended or not."""
    total = time.process_time() + sum(os.times()[2:4])
    for process in psutil.Process().children(recursive=True):
        with suppress(psutil.NoSuchProcess):
            total += sum(process.cpu_times()[:4])
    return total


def runs_per_second(run: Callable[[range], None], seeds: range) -> float:
    begun = processor_s()
    run(seeds)
    return len(seeds) / (processor_s() - begun)


def web_line(runs: int, rounds: int) -> str:
    try:
        versions = ", ".join(f"{name} {version(name)}" for name in WEB_PACKAGES)
    except PackageNotFoundError as error:
        return f"FastAPI is skipped, because {error.name} is not installed: pip install {' '.join(WEB_PACKAGES)}"
    run = partial(ours, subject=WEB_SUBJECT)
    first_s, second_s = (1 / runs_per_second(run, range(seed, seed + 1)) for seed in (1, 2))
    speeds = [runs_per_second(run, range(number * runs, (number + 1) * runs)) for number in range(rounds)]
    return (
        f"FastAPI ({versions}): {statistics.median(speeds):.2f} runs per CPU second"
        f" ({min(speeds):.2f} to {max(speeds):.2f}), the first run {first_s:.2f} s,"
        f" the second {second_s:.2f} s with the imports for all later runs"
    )


def bench(runs: int = RUNS, rounds: int = ROUNDS) -> Iterator[str]:
    tools: dict[str, Callable[[range], None]] = {"ours": ours}
    for name, (run, release) in PEERS.items():
        try:
            tools[f"{name} {version(name)}"] = run
        except PackageNotFoundError:
            yield f"{name} is skipped, because it is not installed: pip install {name}{release}"
    first_s = [1 / runs_per_second(run, range(1, 2)) for run in tools.values()]
    batches = [range(number * runs, (number + 1) * runs) for number in range(rounds)]
    measured = [[runs_per_second(run, seeds) for run in tools.values()] for seeds in batches]
    for index, (name, speeds) in enumerate(zip(tools, zip(*measured, strict=True), strict=True)):
        line = f"{name}: {statistics.median(speeds):.0f} runs per CPU second ({min(speeds):.0f} to {max(speeds):.0f})"
        ratio = statistics.median(speeds[0] / speeds[index] for speeds in measured)
        yield f"{line}, the first run {first_s[index]:.2f} s" + (
            f"; ours has {ratio:.2f} times this speed" if index else ""
        )
    yield web_line(min(runs, WEB_RUNS), min(rounds, WEB_ROUNDS))
