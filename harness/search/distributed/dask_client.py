"""The workers of a Dask cluster, for simulated runs, real nodes and shrinks alike.

Theory of operation.  All talk with Dask happens in the event loop of its client, and each wait there has an end.  The
search's own thread only reads figures and gets futures, so nothing that a worker does can stop it.

A worker is in one of these states:

    joining   It gets the project, compares what cannot be sent (`remote_worker`), and makes a run (`remote_trial`).
    ready     It gets jobs, as many as it has threads.  Each job is sent to one chosen worker.
    refused   It differs from the client, or a job has failed there and passed elsewhere.  It is named, and gets no job.
    gone      The scheduler has dropped it, or its heartbeat has stopped.  Its jobs run again.  It may join again.

A refused worker loses no seed, so it changes no result.  The search ends, and is unknown, if the scheduler is lost or
all workers are refused.
"""

from __future__ import annotations

import asyncio
import operator
import pickle
import pkgutil
import sys
import time
import warnings
from collections.abc import Callable, Coroutine, Iterator, Sequence
from concurrent.futures import BrokenExecutor, Future
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from typing import Any
from uuid import uuid4
from weakref import WeakKeyDictionary

from harness.backends.registry import has_virtual_time
from harness.search.distributed import tested_code
from harness.search.distributed.dask_machines import DaskMachine, DaskWorker, read_worker_machine
from harness.search.distributed.dask_worker import Setup, WorkerCapabilities
from harness.search.distributed.project_files import project_files
from harness.search.distributed.project_transfer import pack_project
from harness.search.distributed.run_transfer import request_for, unpack_response
from harness.search.distributed.trial_run import TrialRun
from harness.search.loops.machines import CampaignKey, Machine
from harness.search.loops.workers import CONNECT_S, Processes, dask_cluster
from harness.search.summary.coverage import abbreviate_names
from harness.search.work import Work
from harness.support.errors import BadInput
from harness.support.output import say
from harness.support.places import ROOT
from harness.workers.room import Room

TASK = "harness.search.distributed.dask_task:serve"
FETCH_S = 120.0
"""The time for a result to come from a worker that has it."""
SILENT_POLLS = 30
"""A worker is gone after so many polls without a heartbeat.  Dask itself waits five minutes."""
SCHEDULER_SILENT_S = 30.0
FIRST_JOIN_S = 60.0
NO_WORKER_S = 600.0
"""A search waits so long for a worker, unless its own time ends sooner."""
JOINING_MAX = 16
"""So many workers get the project at once, because each copy passes through the client's and the scheduler's memory."""


class _Gone(BrokenExecutor):
    """A job was lost with its worker, or on its way.  That says nothing against the job."""


class DaskWorkers:
    """The `Workers` and the `Machines` of a search on the cluster of `client`."""

    def __init__(self, client: Any, work: Work, setup: bytes, trial: TrialRun) -> None:
        self._client, self._work, self._setup, self._trial = client, work, setup, trial
        self._search = uuid4().hex
        self._has_real_nodes = not all(has_virtual_time(progress.where.backend) for progress in work.campaigns)
        self._workers: dict[str, DaskWorker] = {}
        self._machines: dict[str, DaskMachine] = {}
        self._failed_on: WeakKeyDictionary[BaseException, DaskWorker] = WeakKeyDictionary()
        self._idle: dict[DaskWorker, None] = {}
        """The ready workers that have a free thread."""
        self._changed = asyncio.Event()
        self._joining = asyncio.Semaphore(JOINING_MAX)
        self._tasks: set[asyncio.Future[Any]] = set()
        self._lost = ""
        self._has_polled = self._has_left = False
        self._had_worker_at = time.monotonic()
        self.size = 0
        self._in_event_loop(self._watch())

    # For the search's thread

    def wait_for_first_worker(self) -> None:
        """The time of a sweep begins when a worker has joined.  A cluster without workers may still be starting."""
        until = time.monotonic() + FIRST_JOIN_S
        while not self.size and not self._lost and time.monotonic() < until:
            if self._has_polled and not self._workers:
                return
            time.sleep(0.02)

    @property
    def is_lost(self) -> bool:
        return bool(self._lost)

    def problem(self) -> str | None:
        if self._lost or self.size:
            return self._lost or None
        return f"the dask cluster at {self._work.dask} has no worker"

    def submit(self, call: Callable[..., Any], /) -> Future[Any]:
        assert isinstance(call, partial)
        return self._in_event_loop(self._run_anywhere(call))

    def is_past_heal(self, future: Future[Any]) -> bool:
        """A worker does not tell how far its run has come."""
        return False

    def abandon(self, *, real: bool) -> None:
        if self._has_left:
            return
        self._has_left = True
        with suppress(TimeoutError):
            self._in_event_loop(self._leave()).result(CONNECT_S)

    def poll(self) -> Sequence[Machine]:
        for machine in self._machines.values():
            machine.workers = []
        for worker in list(self._workers.values()):
            if worker.abilities is None or not worker.is_ready:
                continue
            for backend, faults in worker.abilities.faults.items():
                self._work.totals.coverage.allow(backend, faults)
            if worker.abilities.machine not in self._machines:
                self._machines[worker.abilities.machine] = DaskMachine(Room(self._work.jobs), self._begin_on)
            self._machines[worker.abilities.machine].workers.append(worker)
        machines = [machine for machine in self._machines.values() if machine.workers]
        for machine in machines:
            reading, machine.reading = machine.reading, None
            if reading is not None:
                machine.room.note(reading)
        return machines

    def obstacle(self, key: CampaignKey) -> str | None:
        """Return why no worker can run the campaign.  None if one can, or if a worker has not answered yet."""
        workers = [worker for worker in list(self._workers.values()) if not worker.is_refused and not worker.is_gone]
        if not workers or any(worker.abilities is None or worker.can_run(key) for worker in workers):
            return None
        return min((worker.abilities.reasons[key] for worker in workers if worker.abilities), key=len)

    def avoid(self, error: BadInput, key: CampaignKey) -> bool:
        """Send no more runs of the campaign to the worker that raised `error`, if another can run it.  Say whether."""
        worker = self._failed_on.pop(error, None)
        if worker is None or worker.abilities is None or not self._others_can(key, worker):
            return False
        worker.abilities.reasons[key] = str(error)
        return True

    def _begin_on(self, worker: DaskWorker, call: partial[Any]) -> Future[Any]:
        return self._in_event_loop(self._run_on_chosen(worker, call))

    def _in_event_loop(self, work: Coroutine[Any, Any, Any]) -> Future[Any]:
        async def tracked() -> Any:
            return await self._spawn(work)

        return asyncio.run_coroutine_threadsafe(tracked(), self._client.loop.asyncio_loop)

    # Jobs

    def _spawn(self, work: Coroutine[Any, Any, Any]) -> asyncio.Future[Any]:
        task = asyncio.ensure_future(work)
        self._tasks.add(task)
        task.add_done_callback(self._forget)
        return task

    def _forget(self, task: asyncio.Future[Any]) -> None:
        self._tasks.discard(task)
        if not task.cancelled():
            task.exception()  # or asyncio would print the error of a job for which nobody waits any more

    async def _run_anywhere(self, call: partial[Any]) -> Any:
        """A simulated job has one result on all sound workers.  So if it fails, a second worker shows who is wrong."""
        first = await self._idle_worker()
        try:
            return await self._run_on(first, call)
        except _Gone:
            raise
        except Exception as error:
            key = call.keywords["campaign"].name, call.keywords["where"].backend
            if not self._others_can(key, first):
                raise
            first.is_suspect = True
            try:
                second = await self._idle_worker(other_than=first)
                result = await self._run_on(second, call)
            finally:
                first.is_suspect = False
                self._note_change(first)
            if second is not first:
                self._refuse(first, f"a job has failed there, and has passed on {second}: {_first_line(error)}")
            return result

    async def _run_on_chosen(self, worker: DaskWorker, call: partial[Any]) -> Any:
        """Real nodes may fail by chance, so the search decides about another try.  But a broken worker is refused."""
        worker.jobs += 1
        try:
            return await self._run_on(worker, call)
        except (BrokenExecutor, RuntimeError) as error:
            key = call.keywords["campaign"].name, call.keywords["where"].backend
            if not isinstance(error, _Gone) and worker.is_suspect and self._others_can(key, worker):
                self._refuse(worker, f"several jobs have failed there: {_first_line(error)}")
            worker.is_suspect = True
            raise

    async def _idle_worker(self, other_than: DaskWorker | None = None) -> DaskWorker:
        """Wait for a free thread, and take it.  `other_than` is taken only if it is the last worker."""
        while True:
            worker = next((worker for worker in self._idle if worker is not other_than and not worker.is_suspect), None)
            if worker is None and not any(other.is_ready and not other.is_suspect for other in self._workers.values()):
                worker = next((other for other in self._idle if other is not other_than), next(iter(self._idle), None))
            if worker is not None:
                worker.jobs += 1
                if worker.jobs >= worker.threads:
                    del self._idle[worker]
                return worker
            self._changed.clear()
            await self._changed.wait()

    def _others_can(self, key: CampaignKey, worker: DaskWorker) -> bool:
        return any(other is not worker and other.can_run(key) for other in list(self._workers.values()))

    async def _run_on(self, worker: DaskWorker, call: partial[Any]) -> Any:
        """The caller has counted the job for `worker`."""
        try:
            return await self._call(worker, call)
        except BadInput as error:
            error.add_note(f"  on {worker}")
            self._failed_on[error] = worker
            raise
        finally:
            worker.jobs -= 1
            self._note_change(worker)

    async def _call(self, worker: DaskWorker, call: partial[Any]) -> Any:
        request = pickle.dumps(request_for(call))
        answer = await self._ask(worker, "work", request)
        if answer is None:  # it had no job for an hour
            await self._ask(worker, "join", self._setup)
            answer = await self._ask(worker, "work", request)
        return unpack_response(answer, call)

    async def _ask(self, worker: DaskWorker, action: str, request: bytes) -> Any:
        """Return the answer of `remote_task.serve`, or raise its error.  Raises _Gone."""
        if worker.is_gone:
            raise _Gone(f"{worker} is gone")
        task = self._client.submit(
            operator.call, worker.serve, self._search, action, request, workers=[worker.address], pure=False
        )
        waiting = self._spawn(self._result_of(task))
        worker.waits.add(waiting)
        try:
            await asyncio.wait([waiting])
        finally:
            worker.waits.discard(waiting)
            waiting.cancel()
            task.release()  # the scheduler would keep the task of a worker that is gone
        if waiting.cancelled():
            raise _Gone(f"{worker} is gone")
        answer = None if waiting.result() is None else pickle.loads(waiting.result())
        if isinstance(answer, Exception):
            raise answer
        return answer

    async def _result_of(self, task: Any) -> bytes | None:
        from distributed import KilledWorker, wait
        from distributed.client import FutureCancelledError

        try:
            with self._client.as_current():
                await wait(task)
            result: bytes | None = await asyncio.wait_for(task.result(), FETCH_S)
        except (KilledWorker, FutureCancelledError, OSError) as error:
            raise _Gone(f"its result did not arrive: {type(error).__name__}") from None
        return result

    async def _leave(self) -> None:
        """Cancel all jobs, and let the workers end their processes.  A worker that misses this ends them later."""
        for task in self._tasks - {asyncio.current_task()}:
            task.cancel()
        workers = [worker for worker in self._workers.values() if worker.abilities is not None and not worker.is_gone]
        if workers and self._client.status == "running":
            leaving = [self._ask(worker, "leave", b"") for worker in workers]
            with suppress(TimeoutError):
                await asyncio.wait_for(asyncio.gather(*leaving, return_exceptions=True), timeout=2.0)

    # The states of the workers

    async def _watch(self) -> None:
        answered_at = time.monotonic()
        while not self._lost:
            try:
                reported = await asyncio.wait_for(self._reported_workers(), CONNECT_S)
            except Exception:  # a client that has closed itself raises all kinds
                if self._client.status == "closed" or time.monotonic() - answered_at > SCHEDULER_SILENT_S:
                    self._lost = f"the dask scheduler at {self._work.dask} no longer answers"
            else:
                answered_at = time.monotonic()
                self._update(reported)
                self._has_polled = True
            await asyncio.sleep(1 + len(self._workers) / 400)  # the answer of a large cluster takes long to read

    async def _reported_workers(self) -> dict[str, dict[str, Any]]:
        try:
            identity = await self._client.scheduler.identity(n_workers=-1)
        except TypeError:  # before 2025.4, it always had all workers
            identity = await self._client.scheduler.identity()
        workers: dict[str, dict[str, Any]] = identity["workers"]
        return workers

    def _update(self, reported: dict[str, dict[str, Any]]) -> None:
        for address in self._workers.keys() - reported.keys():
            self._drop(self._workers.pop(address))
        for address, facts in reported.items():
            worker = self._workers.get(address)
            if worker is None or (worker.is_gone and facts["last_seen"] != worker.heartbeat):
                worker = self._workers[address] = DaskWorker(address, str(facts["name"]), facts["nthreads"])
                self._spawn(self._join(worker))
            worker.silent_polls = worker.silent_polls + 1 if facts["last_seen"] == worker.heartbeat else 0
            worker.heartbeat = facts["last_seen"]
            if worker.silent_polls == SILENT_POLLS:
                say(f"{worker} no longer answers; the other workers take its jobs", file=sys.stderr)
                self._drop(worker)
        for machine in list(self._machines.values()):
            if not machine.is_measuring and (workers := machine.workers):
                self._spawn(self._measure(machine, workers[0]))
        self._count_threads()

    async def _join(self, worker: DaskWorker) -> None:
        # The function is found on the worker.  So the scheduler needs no harness, and a worker without one only fails.
        worker.serve = self._client.submit(pkgutil.resolve_name, TASK, workers=[worker.address], pure=False)
        try:
            async with self._joining:
                abilities: WorkerCapabilities = await self._ask(worker, "join", self._setup)
            objection = await self._objection_to(worker, abilities)
        except _Gone:
            self._drop(worker)
            return
        except ImportError as error:
            self._refuse(worker, f"it has no harness, or another version; install the client's: {error}")
            return
        except Exception as error:
            self._refuse(worker, _first_line(error))
            return
        if objection:
            self._refuse(worker, objection)
            return
        if self._has_real_nodes:
            reasons = list(abilities.reasons.values())
            say(f"{worker} can run {reasons.count('')} of {len(reasons)} campaigns", file=sys.stderr)
        worker.abilities = abilities
        self._note_change(worker)
        self._count_threads()

    async def _objection_to(self, worker: DaskWorker, abilities: WorkerCapabilities) -> str:
        """A simulated sweep has the same runs with any workers.  So each of them must be able to run all campaigns."""
        if abilities.differences:
            return abilities.differences[0]
        if self._has_real_nodes:
            return ""
        for progress in self._work.campaigns:
            if not progress.result.lacking and (reason := abilities.reasons[progress.key]):
                return f"it cannot run {progress.campaign.name}: {reason}"
        return await self._trial.difference(partial(self._call, worker), abilities.platform)

    async def _measure(self, machine: DaskMachine, worker: DaskWorker) -> None:
        machine.is_measuring = True
        with suppress(Exception):  # the machine then gets no further cluster beside those that it has
            readings = await asyncio.wait_for(
                self._client.run(read_worker_machine, workers=[worker.address]), CONNECT_S
            )
            machine.reading = readings[worker.address]
        machine.is_measuring = False

    def _refuse(self, worker: DaskWorker, reason: str) -> None:
        if worker.is_refused:
            return
        worker.is_refused = True
        line = f"{worker} is not used: {reason}"
        self._work.totals.refused_workers.append(line)
        say(line, file=sys.stderr)
        self._note_change(worker)
        self._count_threads()

    def _drop(self, worker: DaskWorker) -> None:
        worker.is_gone = True
        for waiting in worker.waits:
            waiting.cancel()
        self._note_change(worker)

    def _note_change(self, worker: DaskWorker) -> None:
        if worker.is_ready and worker.jobs < worker.threads:
            self._idle[worker] = None
        else:
            self._idle.pop(worker, None)
        self._changed.set()

    def _count_threads(self) -> None:
        present = [worker for worker in self._workers.values() if not worker.is_gone]
        self.size = sum(worker.threads for worker in present if worker.is_ready)
        if self.size:
            self._had_worker_at = time.monotonic()
        elif present and all(worker.is_refused for worker in present):
            self._lost = f"each worker of the dask cluster at {self._work.dask} was refused"
        elif time.monotonic() - self._had_worker_at > NO_WORKER_S:
            self._lost = f"the dask cluster at {self._work.dask} has had no worker for {NO_WORKER_S / 60:.0f} minutes"


def _first_line(error: Exception) -> str:
    return str(error).partition("\n")[0] or type(error).__name__


@contextmanager
def dask_workers(work: Work) -> Iterator[DaskWorkers]:
    """Connect to the scheduler of `work`.  Raises BadInput."""
    assert work.dask is not None
    warnings.filterwarnings("ignore", "Sending large graph")  # that is the project
    with ExitStack() as stack:
        trial = TrialRun(work.campaigns, Processes(stack, 1))
        cluster = stack.enter_context(dask_cluster(work.dask))
        setup = setup_for(work)
        if withheld := setup.project.withheld:
            kinds = "look like secrets or name folders of this machine"
            say(
                f"these variables {kinds}, so the workers keep their own: {abbreviate_names(withheld)}", file=sys.stderr
            )
        workers = DaskWorkers(cluster.client, work, setup.encoded(), trial)
        try:
            workers.wait_for_first_worker()
            yield workers
        finally:
            workers.abandon(real=True)


def setup_for(work: Work) -> Setup:
    campaigns = [(progress.campaign, progress.where) for progress in work.campaigns]
    backends = {where.backend for _, where in campaigns}
    programs = {backend: tested_code.of_programs(campaigns, backend) for backend in backends}
    return Setup(pack_project(project_files(campaigns)), campaigns, programs, str(ROOT))
