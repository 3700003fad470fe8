"""The client's records of each Dask worker, and of each machine on which workers run.

`dask_client` creates these records and keeps them up to date.  Simulated jobs need only a free thread of a worker.
But each run on real nodes starts a cluster of processes or containers, and too many clusters on one machine would make
each other's nodes slow.  So for those runs, the workers are grouped by `DaskMachine`, and the search starts another
cluster on a machine only while its measured load leaves room.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from harness.search.distributed.dask_worker import WorkerCapabilities
from harness.search.loops.machines import CampaignKey
from harness.workers.room import Reading, Room, read_machine


@dataclass(eq=False)
class DaskWorker:
    """One worker of the Dask cluster.  It is joining until it has `capabilities`, then ready until refused or gone."""

    address: str
    name: str
    threads: int
    heartbeat: object = None
    """The time of its last heartbeat, as the scheduler reports it."""
    silent_polls: int = 0
    """The number of polls of the scheduler since `heartbeat` has changed."""
    serve: Any = None
    """A Dask future whose value is the function `dask_task.serve` on this worker."""
    capabilities: WorkerCapabilities | None = None
    """What it has answered when it joined."""
    is_refused: bool = False
    """Whether it gets no jobs, because it differs from the client or is broken."""
    is_suspect: bool = False
    """Whether a job has raised an exception here, so that the worker may be broken."""
    running_jobs: int = 0
    waiters: set[asyncio.Future[Any]] = field(default_factory=set)
    """The asyncio tasks that wait for its answers.  They are cancelled when it is gone."""
    is_gone: bool = False
    """Whether the scheduler has dropped it, or its heartbeat has stopped."""

    def __str__(self) -> str:
        if self.name == self.address:
            return f"dask worker {self.address}"
        return f"dask worker {self.name} at {self.address}"

    @property
    def is_ready(self) -> bool:
        return self.capabilities is not None and not self.is_refused and not self.is_gone

    def can_run(self, key: CampaignKey) -> bool:
        """Return whether it is ready, and its machine has all that the campaign needs."""
        return self.capabilities is not None and self.is_ready and not self.capabilities.obstacles[key]


@dataclass
class DaskMachine:
    """The Dask workers on one machine.  It implements the protocol `Machine`, for the loop that runs real nodes."""

    room: Room
    """Estimates from the machine's load whether another cluster fits."""
    submit_to: Callable[[DaskWorker, partial[Any]], Future[Any]]
    """Starts a job on one worker."""
    workers: list[DaskWorker] = field(default_factory=list)
    """Its ready workers."""
    reading: Reading | None = None
    """The latest measurement of its load, until that is passed to `room`."""
    is_measuring: bool = False
    _jobs: dict[DaskWorker, list[Future[Any]]] = field(default_factory=dict)

    def can_run(self, key: CampaignKey) -> bool:
        """Return whether a worker here can run the campaign, and has a free thread."""
        return bool(self._idle_workers(key))

    def submit(self, key: CampaignKey, call: Callable[..., Any]) -> Future[Any]:
        """Start a job of the campaign on an idle worker.  Call this only after `can_run` has returned True."""
        assert isinstance(call, partial)
        idle_workers = self._idle_workers(key)
        # The idle worker may have gone since `can_run`.  The job then goes to the first worker, and may fail there.
        worker = idle_workers[0] if idle_workers else self.workers[0]
        future = self.submit_to(worker, call)
        self._jobs[worker] = [*self._running_jobs(worker), future]
        return future

    def _idle_workers(self, key: CampaignKey) -> list[DaskWorker]:
        capable = [worker for worker in self.workers if worker.can_run(key)]
        return [worker for worker in capable if len(self._running_jobs(worker)) < worker.threads]

    def _running_jobs(self, worker: DaskWorker) -> list[Future[Any]]:
        return [future for future in self._jobs.get(worker, ()) if not future.done()]


def read_worker_machine() -> Reading | None:
    """Measure the load of a worker's machine.  The client runs this on a worker about once a second."""
    logging.getLogger("distributed.worker").addFilter(_is_not_about_measuring)  # Dask would log each call
    return read_machine()


def _is_not_about_measuring(record: logging.LogRecord) -> bool:
    return record.args != (read_worker_machine.__name__,)
