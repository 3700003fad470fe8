"""Measures how many seconds of a run cost one CPU second: in virtual time, and with the same plan on real processes.

The processor time is that of the harness and of all programs, with their start and with the checkers.  Each example is
one row of EXAMPLES.  The examples lie in docs/examples, so this needs a checkout.

The processes of real containers are not ours to measure.  So a compose project gets a whole sweep on each backend.
"""

from __future__ import annotations

import json
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from importlib.util import find_spec
from pathlib import Path
from typing import NamedTuple

from checkers.words import counted
from faults.kinds.cut import CutSpec
from harness.backends.lookups import search_path
from harness.backends.registry import BACKENDS
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.campaign import Campaign, Cluster, Load, WorkloadSpec
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput, HostError
from harness.support.places import ROOT, in_checkout
from knhk_dev.bench.runs import processor_s

FOLDER = ROOT / "docs/examples"
LOAD_S, RATE, SEEDS = 20.0, 10, 7
SWEEP_S = 120


class Example(NamedTuple):
    name: str
    needs: str
    """The program that must be in PATH."""
    prepare: Callable[[Path], Path]
    """Gets an empty directory, and returns the subject's file."""
    nodes: int
    workload: str
    client: str = ""
    """The package that its adapter imports."""


def _go_broadcast(directory: Path) -> Path:
    subprocess.run([sys.executable, FOLDER / "maelstrom/build.py", directory], check=True, capture_output=True)
    return directory / "go-broadcast.toml"


def _server(file: str) -> Callable[[Path], Path]:
    return lambda directory: FOLDER / file


EXAMPLES = (
    Example("broadcast in Go", "go", _go_broadcast, nodes=5, workload="gset"),
    Example("etcd", "etcd", _server("etcd/subject.toml"), nodes=3, workload="register"),
    Example("NATS", "nats-server", _server("nats/always.toml"), nodes=3, workload="gset", client="nats"),
    Example("PostgreSQL", "initdb", _server("postgres/subject.toml"), nodes=1, workload="list-append", client="pg8000"),
)
PROJECT = Example("compose-orders", "docker", _server("compose-orders/subject.toml"), nodes=4, workload="gset")


class Measured(NamedTuple):
    run_s: float
    """On the run's own clock."""
    processor_s: float
    wall_s: float


def campaign_of(example: Example) -> Campaign:
    cut = CutSpec(shape="halves", start_s=LOAD_S / 4, duration_s=LOAD_S / 4)
    return Campaign(
        name="bench",
        shows="what a second of a run costs",
        cluster=Cluster(nodes=example.nodes),
        load=Load(duration_s=LOAD_S),
        workloads=(WorkloadSpec(type=example.workload, objects=1, rate=RATE),),
        faults=(cut,) if example.nodes > 1 else (),
    )


def measure(campaign: Campaign, where: RunTarget, seed: int) -> Measured:
    plan = plan_for(campaign, seed, where, source="bench")
    begun = processor_s()
    run = execute(plan, backend=where.backend, subject=where.subject, repeat=False)
    assert run.verdict.validity != "invalid", run.verdict
    return Measured(run.virtual_s, processor_s() - begun, run.wall_s)


def line(title: str, runs: list[Measured]) -> str:
    speeds = [run.run_s / run.processor_s for run in runs]
    spread = f" ({min(speeds):.1f} to {max(speeds):.1f})" if len(runs) > 1 else ""
    run_s = statistics.median(run.run_s for run in runs)
    wall_s = statistics.median(run.wall_s for run in runs)
    return f"{title}: {statistics.median(speeds):.1f} s per CPU second{spread}; {run_s:.0f} s take {wall_s:.2f} s"


def lines_of(example: Example, file: Path) -> Iterator[str]:
    subject = read_subject(file)
    campaign = campaign_of(example)
    title = f"{example.name}, {counted(example.nodes, 'node')}, {RATE} operations a second"
    if obstacle := BACKENDS["sim"].setup_obstacle(subject):
        yield obstacle
    else:
        _, *runs = [
            measure(campaign, RunTarget("sim", subject), seed) for seed in range(1 + SEEDS)
        ]  # the first imports
        yield line(f"{title}, in virtual time", runs)
    if obstacle := BACKENDS["local"].setup_obstacle(subject):
        yield obstacle
    else:
        yield line(f"{title}, on real processes", [measure(campaign, RunTarget("local", subject), 1)])


def lines_of_project(file: Path) -> Iterator[str]:
    """Raises BadInput and HostError, as for a missing image."""
    subject, campaign = read_subject(file), campaign_of(PROJECT)
    for backend, words in (("sim", "in virtual time"), ("docker", "in real containers")):
        where = RunTarget(backend, subject)
        if obstacles := plan_obstacles(plan_for(campaign, 0, where, source="bench"), backend, subject):
            yield obstacles[0]
            continue
        title = f"{PROJECT.name}, {RATE} operations a second, {words}"
        if backend == "sim":
            _, *runs = [measure(campaign, where, seed) for seed in range(1 + SEEDS)]  # the first may fill the cache
            yield line(title, runs)
        else:
            run = measure(campaign, where, 1)
            yield f"{title}: {run.run_s:.0f} s take {run.wall_s:.2f} s"
        yield f"{PROJECT.name}, a sweep of {SWEEP_S} s, {words}: {runs_a_minute(file, backend):.1f} runs a minute"


def runs_a_minute(file: Path, backend: str) -> float:
    with tempfile.TemporaryDirectory(prefix="knhk-bench-") as store:
        options = ["--for", f"{SWEEP_S}s", "--backend", backend, "--subject", str(file), "--store", store, "--json"]
        command = [sys.executable, "-m", "harness", "sweep", *options]
        begun = time.monotonic()
        done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
        minutes = (time.monotonic() - begun) / 60
    if not done.stdout:
        raise HostError(f"the sweep on {backend} has failed: {done.stderr.strip()[-200:]}")
    return float(json.loads(done.stdout)["seeds"]) / minutes


def bench() -> Iterator[str]:
    if not in_checkout():
        yield "skipped, because the examples are only in a checkout"
        return
    for example in EXAMPLES:
        if shutil.which(example.needs, path=search_path()) is None:
            yield f"{example.name} is skipped, because {example.needs} is not in PATH"
            continue
        if example.client and find_spec(example.client) is None:
            yield f"{example.name} is skipped, because the package {example.client} is missing; see make examples"
            continue
        with tempfile.TemporaryDirectory(prefix="knhk-bench-") as directory:
            yield from lines_of(example, example.prepare(Path(directory)))
    try:
        yield from lines_of_project(PROJECT.prepare(FOLDER))
    except (BadInput, HostError) as error:
        yield f"{PROJECT.name} is skipped: {error}; see make examples"
