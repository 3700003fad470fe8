"""What the client knows about each Dask worker, and about each machine that workers share.  `remote` keeps it true."""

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
    address: str
    name: str
    threads: int
    heartbeat: object = None
    silent_polls: int = 0
    serve: Any = None
    """Dask's future of the function TASK on this worker."""
    abilities: WorkerCapabilities | None = None
    is_refused: bool = False
    is_suspect: bool = False
    """Whether a job has failed here, and now runs elsewhere."""
    jobs: int = 0
    waits: set[asyncio.Future[Any]] = field(default_factory=set)
    is_gone: bool = False

    def __str__(self) -> str:
        return (
            f"dask worker {self.address}" if self.name == self.address else f"dask worker {self.name} at {self.address}"
        )

    @property
    def is_ready(self) -> bool:
        return self.abilities is not None and not self.is_refused and not self.is_gone

    def can_run(self, key: CampaignKey) -> bool:
        return self.abilities is not None and self.is_ready and not self.abilities.reasons[key]


@dataclass
class DaskMachine:
    """The workers of one machine, which share its room for real nodes."""

    room: Room
    begin: Callable[[DaskWorker, partial[Any]], Future[Any]]
    workers: list[DaskWorker] = field(default_factory=list)
    reading: Reading | None = None
    is_measuring: bool = False
    _futures: dict[DaskWorker, list[Future[Any]]] = field(default_factory=dict)

    def can_run(self, key: CampaignKey) -> bool:
        return bool(self._idle(key))

    def submit(self, key: CampaignKey, call: Callable[..., Any]) -> Future[Any]:
        assert isinstance(call, partial)
        worker = next(iter(self._idle(key)), self.workers[0])  # it may have gone a moment ago, and the job then fails
        future = self.begin(worker, call)
        self._futures[worker] = [*self._running(worker), future]
        return future

    def _idle(self, key: CampaignKey) -> list[DaskWorker]:
        return [
            worker for worker in self.workers if worker.can_run(key) and len(self._running(worker)) < worker.threads
        ]

    def _running(self, worker: DaskWorker) -> list[Future[Any]]:
        return [future for future in self._futures.get(worker, ()) if not future.done()]


def _is_not_about_measuring(record: logging.LogRecord) -> bool:
    return record.args != (read_worker_machine.__name__,)


def read_worker_machine() -> Reading | None:
    """Runs on a worker."""
    logging.getLogger("distributed.worker").addFilter(_is_not_about_measuring)  # else a line for each second
    return read_machine()
