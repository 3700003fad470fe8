"""Runs real nodes on the workers of a dask cluster, which share no file system with the search.

A new worker is first asked what it can do, and whether it has the same files.  Each run goes to one chosen worker.
Workers on one machine share its `Room`.  The runs that must be kept come back into the local store.
"""

from __future__ import annotations

import io
import logging
import pickle
import socket
import sys
from collections.abc import Callable, Sequence
from concurrent.futures import BrokenExecutor, Future
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any
from weakref import WeakKeyDictionary
from zipfile import ZipFile

from msgspec.structs import replace

from harness.fit.fit import Where
from harness.plan.campaign import Campaign
from harness.run.store import point_latest
from harness.search.machines import CampaignOn, Machine
from harness.search.remote_worker import Abilities, Parcel, digests, examine, in_own_process, run_and_pack
from harness.search.results import SweepTotals
from harness.search.seed import SeedResult
from harness.search.workers import CONNECT_S
from harness.support.errors import BadInput
from harness.support.output import say
from harness.workers.room import Reading, Room, read_machine


def _is_not_about_measuring(record: logging.LogRecord) -> bool:
    return record.args != (_measure.__name__,)


def _measure() -> tuple[str, Reading | None]:
    """Return the name of a worker's machine, and a reading.  Containers on one machine have the same boot id."""
    logging.getLogger("distributed.worker").addFilter(_is_not_about_measuring)  # else a line for each second
    with suppress(OSError):
        return Path("/proc/sys/kernel/random/boot_id").read_text(), read_machine()
    return socket.gethostname(), None


@dataclass
class _Worker:
    address: str
    threads: int
    asked: Any
    """The task that finds the `abilities`.  It is None when it has ended."""
    abilities: Abilities | None = None
    tasks: dict[Future[Any], Any] = field(default_factory=dict)

    def can(self, key: CampaignOn) -> bool:
        return self.abilities is not None and not self.abilities.reasons[key]


@dataclass
class _Machine:
    room: Room
    send: Callable[[_Worker, Callable[..., Any]], Any]
    workers: list[_Worker] = field(default_factory=list)

    def can(self, key: CampaignOn) -> bool:
        return bool(self._idle(key))

    def submit(self, key: CampaignOn, call: Callable[..., Any]) -> Future[Any]:
        assert isinstance(call, partial)
        worker = self._idle(key)[0]
        future = Future[Any]()
        worker.tasks[future] = self.send(worker, partial(run_and_pack, call))
        return future

    def _idle(self, key: CampaignOn) -> list[_Worker]:
        return [worker for worker in self.workers if worker.can(key) and len(worker.tasks) < worker.threads]


class RemoteMachines:
    """The machines of the workers of `client`.  `totals` gets their faults, and each worker that is refused."""

    def __init__(
        self,
        client: Any,
        campaigns: Sequence[tuple[Campaign, Where]],
        store: Path,
        totals: SweepTotals,
        fixed: int | None,
    ) -> None:
        self._client, self._store, self._totals, self._fixed = client, store, totals, fixed
        self._examine = partial(examine, campaigns, digests(campaigns))
        self._workers: dict[str, _Worker] = {}
        self._machines: dict[str, _Machine] = {}
        self._failed: WeakKeyDictionary[BadInput, _Worker] = WeakKeyDictionary()

    def look(self) -> Sequence[Machine]:
        """Also end the future of each run that has come back, or whose worker is gone."""
        threads, measured = self._ask()
        for address, worker in list(self._workers.items()):
            self._collect(worker, gone=address not in threads)
            if address not in threads:
                del self._workers[address]
        for address in threads.keys() - self._workers.keys():
            worker = self._workers[address] = _Worker(address, threads[address], None)
            worker.asked = self._send(worker, self._examine)
        for machine in self._machines.values():
            machine.workers = []
        for address, answer in measured.items():
            if address not in self._workers or not isinstance(answer, tuple):
                continue
            machine_name, reading = answer
            machine = self._machines.setdefault(machine_name, _Machine(Room(self._fixed), self._send))
            if not machine.workers:  # one reading for each machine, however many workers it has
                machine.room.note(reading)
            machine.workers.append(self._workers[address])
        return [machine for machine in self._machines.values() if machine.workers]

    def obstacle(self, key: CampaignOn) -> str | None:
        """Return why no worker can run the campaign.  None if one can, or if a worker has not answered yet."""
        workers = self._workers.values()
        if not workers or any(worker.asked is not None or worker.can(key) for worker in workers):
            return None
        reasons = (worker.abilities.reasons[key] for worker in workers if worker.abilities)
        return min(reasons, key=len, default="no dask worker can be used")

    def avoid(self, error: BadInput, key: CampaignOn) -> bool:
        """Send no more runs of the campaign to the worker that raised `error`, if another can run it.  Say whether."""
        worker = self._failed.pop(error, None)
        others = [other for other in self._workers.values() if other is not worker and other.can(key)]
        if worker is None or worker.abilities is None or not others:
            return False
        worker.abilities.reasons[key] = str(error)
        return True

    def _ask(self) -> tuple[dict[str, int], dict[str, Any]]:
        """Return the threads and a reading of each worker."""
        threads = {address: worker.threads for address, worker in self._workers.items()}
        try:
            threads = self._client.nthreads(callback_timeout=CONNECT_S)
            run = partial(self._client.sync, self._client._run, callback_timeout=CONNECT_S)  # `run` has no time limit
            return threads, run(_measure, on_error="ignore")
        except (OSError, RuntimeError, AttributeError):  # the last is that of a client that has closed itself
            if self._client.status != "running":
                return {}, {}
            return threads, {}

    def _send(self, worker: _Worker, work: Callable[..., Any]) -> Any:
        arguments = pickle.dumps(work), str(Path.cwd())
        return self._client.submit(in_own_process, *arguments, workers=[worker.address], pure=False)

    def _collect(self, worker: _Worker, *, gone: bool) -> None:
        if worker.asked is not None and worker.asked.done() and not gone:
            try:
                self._welcome(worker, _result(worker.asked))
            except Exception as error:
                self._totals.ledger.lost.append(f"dask worker {worker.address} is not used: {error}")
                say(self._totals.lost[-1], file=sys.stderr)
            worker.asked = None
        for future, task in list(worker.tasks.items()):
            if gone or task.done():
                del worker.tasks[future]
                try:
                    if gone:  # the scheduler would keep the task for this address
                        raise BrokenExecutor(f"dask worker {worker.address} is gone")
                    future.set_result(unpack(_result(task), self._store))
                except Exception as error:
                    if isinstance(error, BadInput):
                        error.add_note(f"  on dask worker {worker.address}")
                        self._failed[error] = worker
                    future.set_exception(error)

    def _welcome(self, worker: _Worker, abilities: Abilities) -> None:
        worker.abilities = abilities
        for backend, faults in abilities.faults.items():
            self._totals.coverage.allow(backend, faults)
        able = sum(not reason for reason in abilities.reasons.values())
        say(f"dask worker {worker.address} can run {able} of {len(abilities.reasons)} campaigns", file=sys.stderr)


def _result(task: Any) -> Any:
    from distributed import KilledWorker
    from distributed.client import FutureCancelledError

    try:
        return task.result(timeout=6 * CONNECT_S)
    except (KilledWorker, FutureCancelledError, OSError) as error:
        raise BrokenExecutor(f"its result did not arrive: {type(error).__name__}") from None


def unpack(parcel: Parcel, store: Path) -> list[SeedResult]:
    """Put the runs of `parcel` into `store`, and return their results with the new paths."""

    def moved(text: str) -> str:
        return text.replace(parcel.store, str(store))

    unstored = None
    try:
        with ZipFile(io.BytesIO(parcel.archive)) as archive:
            archive.extractall(store)  # this makes no links, and writes nothing outside of `store`
        for run in parcel.runs:
            if run.kept is not None:
                point_latest(Path(moved(run.kept)))
    except OSError as error:
        unstored = f"{error.filename or store}: cannot be written: {error.strerror}"
    return [
        replace(
            run,
            kept=run.kept and moved(run.kept),
            lines=[*map(moved, run.lines)],
            summary=[*map(moved, run.summary)],
            retried=[replace(earlier, kept=earlier.kept and moved(earlier.kept)) for earlier in run.retried],
            unstored=unstored or run.unstored,
        )
        for run in parcel.runs
    ]
