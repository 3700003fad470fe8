"""Measures what a sweep on Dask costs, how many workers one client can feed, and how a large store delays a start.

Imitated workers are threads of real Dask workers.  They sleep in place of each run, and answer with the result of a
real one.  So the client, the scheduler and the store do all their work, but the client polls only a few workers.
"""

from __future__ import annotations

import io
import pickle
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, redirect_stdout
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

import msgspec
from msgspec.structs import replace

from harness.fit.fit import SIMULATOR
from harness.outcome.seed_result import SeedResult
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.run.records.store import COUNTED, Counted
from harness.search.distributed.dask_worker import WorkerCapabilities
from harness.search.distributed.run_transfer import Response
from harness.search.seeds.seed import run_seed
from harness.search.timed_sweep import SweepOptions, sweep_for

CAMPAIGN = "swarm-gossip"
SWEEP_S, ROUNDS = 60, 2
IMITATED_WORKERS, IMITATING_PROCESSES = (2000, 6000), 4
IMITATED_S = 40.0
RUN_S = 0.5
"""What an imitated run takes.  A run of the reference mesh takes about as long."""
STORED_RUNS = 1_000_000


@contextmanager
def cluster(workers: int, threads: int) -> Iterator[str]:
    """Yield the address of a scheduler on loopback.  It and its workers are processes of their own."""
    from distributed import Client

    def start(program: str, *words: str) -> None:
        quiet = ["--host", "127.0.0.1", "--no-dashboard", "--dashboard-address", "127.0.0.1:0"]
        command = [sys.executable, "-m", f"distributed.cli.{program}", "--scheduler-file", file, *quiet, *words]
        process = stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        stack.callback(process.terminate)

    with TemporaryDirectory() as folder, ExitStack() as stack:
        file = f"{folder}/scheduler.json"
        start("dask_scheduler", "--port", "0")
        for _ in range(workers):
            start("dask_worker", "--no-nanny", "--nthreads", str(threads))
        with Client(scheduler_file=file, set_as_default=False) as client:
            client.wait_for_workers(workers, timeout=120)
            address = client.scheduler.address
        yield address


def sweep(store: Path, *options: str) -> float:
    """Return the time that the command takes."""
    begun = time.monotonic()
    command = [sys.executable, "-m", "harness", "sweep", "--store", str(store), *options]
    subprocess.run(command, capture_output=True, check=True)
    return time.monotonic() - begun


def runs_of_plain_sweep(*options: str) -> int:
    with TemporaryDirectory() as store:
        sweep(Path(store), "--for", f"{SWEEP_S}s", "--backend", "sim", *options)
        return len(Path(store, COUNTED).read_bytes().splitlines())


def dask_beside_jobs() -> str:
    with cluster(workers=2, threads=1) as address:
        rounds = [(runs_of_plain_sweep("--jobs", "2"), runs_of_plain_sweep("--dask", address)) for _ in range(ROUNDS)]
    local, remote = map(sum, zip(*rounds, strict=True))
    on_dask = f"{remote} on two Dask workers ({remote / local:.0%})"
    return f"{ROUNDS} sweeps of {SWEEP_S} s: {local} runs with --jobs 2, and {on_dask}"


@cache
def _real_result() -> SeedResult:
    return replace(run_seed(read_campaign(bundled()[CAMPAIGN]), 0, SIMULATOR, None), wall_s=RUN_S, work_s=RUN_S)


def imitate(_search: str, action: str, request: bytes) -> bytes | None:
    """Stands for `dask_task.serve`."""
    if action == "leave":
        return None
    if action == "join":
        _real_result()
        return pickle.dumps(WorkerCapabilities({(CAMPAIGN, SIMULATOR.backend): ""}, {}))
    seeds = pickle.loads(request).call.keywords["seeds"]
    time.sleep(RUN_S * len(seeds))
    return pickle.dumps(Response([replace(_real_result(), seed=seed) for seed in seeds], b""))


def imitated(workers: int) -> str:
    """The first batches have one seed each, so the figures are those of the second half of the sweep."""
    samples: list[tuple[float, float, int]] = []

    def note() -> None:
        if not samples or time.monotonic() - samples[-1][0] > 1:
            samples.append((time.monotonic(), time.process_time(), file.stat().st_size if file.exists() else 0))

    with cluster(IMITATING_PROCESSES, workers // IMITATING_PROCESSES) as address, TemporaryDirectory() as store:
        file = Path(store, COUNTED)
        options = SweepOptions([(read_campaign(bundled()[CAMPAIGN]), SIMULATOR)], dask=address, watch=note)
        with (
            patch("harness.search.distributed.dask_client.TASK", f"{__name__}:imitate"),
            redirect_stdout(io.StringIO()),
        ):
            totals = sweep_for(IMITATED_S, options, store=Path(store))
        bytes_per_run = file.stat().st_size / totals.seeds
    first, *_, last = (sample for sample in samples if IMITATED_S / 2 <= sample[0] - totals.begun <= IMITATED_S)
    real_s, cpu_s, written = (after - before for before, after in zip(first, last, strict=True))
    runs_per_s = written / bytes_per_run / real_s
    busy = f"{runs_per_s * RUN_S:,.0f} of {workers:,} imitated workers are busy"
    return f"{busy}: {runs_per_s:,.0f} runs per second, and the client takes {cpu_s / real_s:.0%} of a core"


def start_with_large_store() -> str:
    with TemporaryDirectory() as folder:
        store, options = Path(folder), [CAMPAIGN, "--for", "0.1s", "--jobs", "1"]
        empty_s = sweep(store, *options)
        line = msgspec.json.decode((store / COUNTED).read_bytes().splitlines()[0], type=Counted)
        with (store / COUNTED).open("wb") as lines:
            lines.writelines(msgspec.json.encode(replace(line, seed=seed)) + b"\n" for seed in range(STORED_RUNS))
        megabytes = (store / COUNTED).stat().st_size / 1e6
        delay_s = sweep(store, *options) - empty_s
    return f"a store of {STORED_RUNS:,} runs ({megabytes:,.0f} MB) delays a sweep by {delay_s:.1f} s"


def bench() -> Iterator[str]:
    yield start_with_large_store()
    try:
        import distributed  # noqa: F401
    except ImportError:
        yield "Dask is skipped, because it is not installed: pip install distributed"
        return
    yield dask_beside_jobs()
    yield from map(imitated, IMITATED_WORKERS)
