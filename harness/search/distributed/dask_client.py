"""Runs the jobs of a search on the workers of a Dask cluster, for `--dask ADDRESS`.

A *job* is a batch of seeds or a shrink, in the simulator or on real nodes.  The search's loop opens `dask_workers`, and
then uses `DaskWorkers` as it would use a pool of local processes.  On the worker, `dask_task.serve` gets each request.

Theory of operation.  Two threads use `DaskWorkers`.  All communication with Dask happens in the event loop of Dask's
client, so that a wait for a worker can be cancelled when the worker is lost.  The search's own thread only reads state
and gets futures, so no worker can block it.  The event loop polls the scheduler for its workers about once a second.
A worker is in one of these states:

    joining   It gets the project, compares the programs that cannot be sent (`dask_worker`), and simulates a seed that
              the client simulates, too (`trial_run`).
    ready     It gets as many jobs as it has threads.  We choose the worker for each job, and Dask does not.
    refused   It differs from the client, or a job has failed there and passed elsewhere.  The output names it, and it
              gets no more jobs.
    gone      The scheduler has dropped it, or its heartbeat has stopped.  Its jobs run again.  It may join again.

Other workers run the seeds of a refused one, so a refusal changes no result.  If the scheduler is lost or all workers
are refused, the search ends with the result unknown.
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
"""The function that handles each request on a worker."""
FETCH_TIMEOUT_S = 120.0
"""The timeout for fetching the result of a finished task from its worker."""
SILENT_POLLS_MAX = 30
"""A worker is gone after this many polls without a new heartbeat.  Dask itself would wait five minutes."""
SCHEDULER_TIMEOUT_S = 30.0
"""The scheduler is lost if it has not answered for this long."""
FIRST_JOIN_TIMEOUT_S = 60.0
"""The longest time for which the start of a search waits for a joining worker."""
NO_WORKER_TIMEOUT_S = 600.0
"""A search gives up after this long without a ready worker, unless its own time ends sooner."""
JOINING_MAX = 16
"""The maximum number of workers that get the project at once.  Each copy takes memory in client and scheduler."""


class _WorkerGone(BrokenExecutor):
    """A job was lost with its worker, or in transit.  The job itself is not at fault, so the search runs it again."""


class DaskWorkers:
    """The workers of the Dask cluster of `client`.  It implements the protocols `Workers` and `Machines`.

    `setup` is the encoded `Setup` that each joining worker gets.
    """

    def __init__(self, client: Any, work: Work, setup: bytes, trial: TrialRun) -> None:
        self._client, self._work, self._setup, self._trial = client, work, setup, trial
        self._search_id = uuid4().hex
        self._has_real_nodes = not all(has_virtual_time(progress.where.backend) for progress in work.campaigns)
        self._workers: dict[str, DaskWorker] = {}
        """By address."""
        self._machines: dict[str, DaskMachine] = {}
        """By `WorkerCapabilities.machine`."""
        self._error_origins: WeakKeyDictionary[BaseException, DaskWorker] = WeakKeyDictionary()
        """The worker on which each BadInput was raised, for `avoid`."""
        self._idle: dict[DaskWorker, None] = {}
        """The ready workers that have a free thread, as an ordered set."""
        self._idle_changed = asyncio.Event()
        self._joining = asyncio.Semaphore(JOINING_MAX)
        self._tasks: set[asyncio.Future[Any]] = set()
        self._lost_reason = ""
        """Why the cluster can no longer be used, or "" while it can."""
        self._has_polled = False
        self._is_abandoned = False
        self._last_had_worker_at = time.monotonic()
        self.size = 0
        """The number of threads of all ready workers."""
        self._in_event_loop(self._poll_scheduler())

    # Methods for the search's thread

    def wait_for_first_worker(self) -> None:
        """Wait until a worker is ready, so that joining does not use up the time of the sweep.

        Do not wait if the cluster has no worker at all.  It may still be starting, and the search waits for it later.
        """
        deadline = time.monotonic() + FIRST_JOIN_TIMEOUT_S
        while not self.size and not self._lost_reason and time.monotonic() < deadline:
            if self._has_polled and not self._workers:
                return
            time.sleep(0.02)

    @property
    def is_lost(self) -> bool:
        """Whether no worker is left, and none will come."""
        return bool(self._lost_reason)

    def problem(self) -> str | None:
        """Return why no worker is available, or None if one is."""
        if self._lost_reason:
            return self._lost_reason
        if not self.size:
            return f"the dask cluster at {self._work.dask} has no worker"
        return None

    def submit(self, call: Callable[..., Any], /) -> Future[Any]:
        """Run a simulated job on any worker.  Jobs on real nodes go to one of the machines that `poll` returns."""
        assert isinstance(call, partial)
        return self._in_event_loop(self._run_on_any_worker(call))

    def is_past_heal(self, future: Future[Any]) -> bool:
        """Return False, because a worker does not report how far its run has come."""
        return False

    def abandon(self, *, real: bool) -> None:
        """Cancel all jobs, and end the search on the workers.  Further calls do nothing."""
        if self._is_abandoned:
            return
        self._is_abandoned = True
        with suppress(TimeoutError):
            self._in_event_loop(self._leave()).result(CONNECT_S)

    def poll(self) -> Sequence[Machine]:
        """Return the machines that have ready workers, each updated with the latest measurement of its load."""
        for machine in self._machines.values():
            machine.workers = []
        for worker in list(self._workers.values()):  # a copy, because the event loop may change the dict
            capabilities = worker.capabilities
            if capabilities is None or not worker.is_ready:
                continue
            for backend, faults in capabilities.faults.items():
                self._work.totals.coverage.allow(backend, faults)
            if capabilities.machine not in self._machines:
                self._machines[capabilities.machine] = DaskMachine(Room(self._work.jobs), self._submit_to)
            self._machines[capabilities.machine].workers.append(worker)
        machines = [machine for machine in self._machines.values() if machine.workers]
        for machine in machines:
            reading, machine.reading = machine.reading, None
            if reading is not None:
                machine.room.note(reading)
        return machines

    def obstacle(self, key: CampaignKey) -> str | None:
        """Return why no worker can run the campaign.  Return None if one can, or if one is still joining."""
        workers = [worker for worker in list(self._workers.values()) if not worker.is_refused and not worker.is_gone]
        if not workers or any(worker.capabilities is None or worker.can_run(key) for worker in workers):
            return None
        return min((worker.capabilities.obstacles[key] for worker in workers if worker.capabilities), key=len)

    def avoid(self, error: BadInput, key: CampaignKey) -> bool:
        """Stop sending the campaign to the worker that raised `error`, and return True.

        Do nothing and return False if no other worker can run the campaign.
        """
        worker = self._error_origins.pop(error, None)
        if worker is None or worker.capabilities is None or not self._another_can_run(key, worker):
            return False
        worker.capabilities.obstacles[key] = str(error)
        return True

    def _submit_to(self, worker: DaskWorker, call: partial[Any]) -> Future[Any]:
        return self._in_event_loop(self._run_on_chosen_worker(worker, call))

    def _in_event_loop(self, coroutine: Coroutine[Any, Any, Any]) -> Future[Any]:
        """Start a coroutine in the event loop from the search's thread, and return a future for that thread."""

        async def tracked() -> Any:
            return await self._spawn(coroutine)

        return asyncio.run_coroutine_threadsafe(tracked(), self._client.loop.asyncio_loop)

    # Jobs, in the event loop

    def _spawn(self, coroutine: Coroutine[Any, Any, Any]) -> asyncio.Future[Any]:
        """Start an asyncio task that `_leave` cancels."""
        task = asyncio.ensure_future(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._forget_task)
        return task

    def _forget_task(self, task: asyncio.Future[Any]) -> None:
        self._tasks.discard(task)
        if not task.cancelled():
            task.exception()  # retrieve it, or asyncio would print the error of a job that nobody awaits any more

    async def _run_on_any_worker(self, call: partial[Any]) -> Any:
        """Run a simulated job, and retry it on a second worker if it raises an exception.

        Such a job has the same result on all sound workers.  So if the retry succeeds, the first worker is refused.
        """
        first = await self._acquire_worker()
        try:
            return await self._run_and_release(first, call)
        except _WorkerGone:
            raise
        except Exception as error:
            if not self._another_can_run(_campaign_key(call), first):
                raise
            first.is_suspect = True
            try:
                second = await self._acquire_worker(other_than=first)
                result = await self._run_and_release(second, call)
            finally:
                first.is_suspect = False
                self._update_idle(first)
            if second is not first:
                self._refuse(first, f"a job has failed there, and has passed on {second}: {_first_line(error)}")
            return result

    async def _run_on_chosen_worker(self, worker: DaskWorker, call: partial[Any]) -> Any:
        """Run a job with real nodes on the worker that the search has chosen.

        Such a job may fail by chance, so the search decides about a retry.  But a worker is refused when a second job
        breaks there, if another worker can take over.
        """
        worker.running_jobs += 1
        try:
            return await self._run_and_release(worker, call)
        except (BrokenExecutor, RuntimeError) as error:
            is_second_error = worker.is_suspect and not isinstance(error, _WorkerGone)
            if is_second_error and self._another_can_run(_campaign_key(call), worker):
                self._refuse(worker, f"several jobs have failed there: {_first_line(error)}")
            worker.is_suspect = True
            raise

    async def _acquire_worker(self, other_than: DaskWorker | None = None) -> DaskWorker:
        """Wait for a worker with a free thread, and reserve that thread."""
        while (worker := self._choose_idle_worker(other_than)) is None:
            self._idle_changed.clear()
            await self._idle_changed.wait()
        worker.running_jobs += 1
        if worker.running_jobs >= worker.threads:
            del self._idle[worker]
        return worker

    def _choose_idle_worker(self, other_than: DaskWorker | None) -> DaskWorker | None:
        """Return an idle worker, or None if the job must wait.

        A *suspect* is a worker on which a job has raised an exception.  A suspect or `other_than` is chosen only if all
        ready workers are suspects.
        """
        for worker in self._idle:
            if worker is not other_than and not worker.is_suspect:
                return worker
        if any(worker.is_ready and not worker.is_suspect for worker in self._workers.values()):
            return None
        for worker in self._idle:
            if worker is not other_than:
                return worker
        return next(iter(self._idle), None)

    def _another_can_run(self, key: CampaignKey, worker: DaskWorker) -> bool:
        return any(other is not worker and other.can_run(key) for other in list(self._workers.values()))

    async def _run_and_release(self, worker: DaskWorker, call: partial[Any]) -> Any:
        """Run a job on a thread that the caller has reserved in `worker.running_jobs`, and then release the thread."""
        try:
            return await self._run_job(worker, call)
        except BadInput as error:
            error.add_note(f"  on {worker}")
            self._error_origins[error] = worker
            raise
        finally:
            worker.running_jobs -= 1
            self._update_idle(worker)

    async def _run_job(self, worker: DaskWorker, call: partial[Any]) -> Any:
        """Send a job to the worker, put the runs that come back into the store, and return the job's result."""
        request = pickle.dumps(request_for(call))
        response = await self._request(worker, "work", request)
        if response is None:  # the worker has forgotten this search, after an hour without a job from it
            await self._request(worker, "join", self._setup)
            response = await self._request(worker, "work", request)
        return unpack_response(response, call)

    async def _request(self, worker: DaskWorker, action: str, payload: bytes) -> Any:
        """Call `dask_task.serve` on the worker.  Return its answer, or raise its error.  Raises _WorkerGone."""
        if worker.is_gone:
            raise _WorkerGone(f"{worker} is gone")
        dask_future = self._client.submit(
            operator.call, worker.serve, self._search_id, action, payload, workers=[worker.address], pure=False
        )
        # Wait in a separate task, which `_drop` cancels if the worker is lost meanwhile.
        waiter = self._spawn(self._fetch_result(dask_future))
        worker.waiters.add(waiter)
        try:
            await asyncio.wait([waiter])
        finally:
            worker.waiters.discard(waiter)
            waiter.cancel()
            dask_future.release()  # or the scheduler would keep the task of a worker that is gone
        if waiter.cancelled():
            raise _WorkerGone(f"{worker} is gone")
        pickled = waiter.result()
        answer = None if pickled is None else pickle.loads(pickled)
        if isinstance(answer, Exception):
            raise answer
        return answer

    async def _fetch_result(self, dask_future: Any) -> bytes | None:
        """Wait until a Dask task has finished, however long it runs, and then fetch its result with a timeout."""
        from distributed import KilledWorker, wait
        from distributed.client import FutureCancelledError

        try:
            with self._client.as_current():
                await wait(dask_future)
            result: bytes | None = await asyncio.wait_for(dask_future.result(), FETCH_TIMEOUT_S)
        except (KilledWorker, FutureCancelledError, OSError) as error:
            raise _WorkerGone(f"its result did not arrive: {type(error).__name__}") from None
        return result

    async def _leave(self) -> None:
        """Cancel all jobs, and tell the workers to end their child processes.

        If that request does not reach a worker, its child processes end themselves after an idle timeout.
        """
        for task in self._tasks - {asyncio.current_task()}:
            task.cancel()
        joined = [worker for worker in self._workers.values() if worker.capabilities is not None and not worker.is_gone]
        if joined and self._client.status == "running":
            requests = [self._request(worker, "leave", b"") for worker in joined]
            with suppress(TimeoutError):
                await asyncio.wait_for(asyncio.gather(*requests, return_exceptions=True), timeout=2.0)

    # The states of the workers, in the event loop

    async def _poll_scheduler(self) -> None:
        """Keep the list of workers up to date, until the cluster is lost."""
        answered_at = time.monotonic()
        while not self._lost_reason:
            try:
                reported = await asyncio.wait_for(self._reported_workers(), CONNECT_S)
            except Exception:  # a client that has closed itself raises all kinds of errors
                if self._client.status == "closed" or time.monotonic() - answered_at > SCHEDULER_TIMEOUT_S:
                    self._lost_reason = f"the dask scheduler at {self._work.dask} no longer answers"
            else:
                answered_at = time.monotonic()
                self._update_workers(reported)
                self._has_polled = True
            await asyncio.sleep(1 + len(self._workers) / 400)  # the answer of a large cluster takes long to read

    async def _reported_workers(self) -> dict[str, dict[str, Any]]:
        """Return what the scheduler knows about each worker, by address."""
        try:
            identity = await self._client.scheduler.identity(n_workers=-1)
        except TypeError:  # Dask before 2025.4 lacks this argument, and always lists all workers
            identity = await self._client.scheduler.identity()
        workers: dict[str, dict[str, Any]] = identity["workers"]
        return workers

    def _update_workers(self, reported: dict[str, dict[str, Any]]) -> None:
        """Let new workers join, drop the missing and the silent ones, and start measuring the load of each machine."""
        for address in self._workers.keys() - reported.keys():
            self._drop(self._workers.pop(address))
        for address, info in reported.items():
            worker = self._workers.get(address)
            heartbeat = info["last_seen"]
            if worker is None or (worker.is_gone and heartbeat != worker.heartbeat):  # it is new, or has come back
                worker = self._workers[address] = DaskWorker(address, str(info["name"]), info["nthreads"])
                self._spawn(self._join(worker))
            worker.silent_polls = worker.silent_polls + 1 if heartbeat == worker.heartbeat else 0
            worker.heartbeat = heartbeat
            if worker.silent_polls == SILENT_POLLS_MAX:
                say(f"{worker} no longer answers; the other workers take its jobs", file=sys.stderr)
                self._drop(worker)
        for machine in list(self._machines.values()):
            if not machine.is_measuring and (workers := machine.workers):
                self._spawn(self._measure_load(machine, workers[0]))
        self._update_size()

    async def _join(self, worker: DaskWorker) -> None:
        """Send a new worker the project.  It ends up ready, refused or gone."""
        # The worker looks TASK up by name.  So the scheduler needs no harness, and a worker without one merely fails.
        worker.serve = self._client.submit(pkgutil.resolve_name, TASK, workers=[worker.address], pure=False)
        try:
            async with self._joining:
                capabilities: WorkerCapabilities = await self._request(worker, "join", self._setup)
            refusal = await self._reason_to_refuse(worker, capabilities)
        except _WorkerGone:
            self._drop(worker)
            return
        except ImportError as error:
            self._refuse(worker, f"it has no harness, or another version; install the client's: {error}")
            return
        except Exception as error:
            self._refuse(worker, _first_line(error))
            return
        if refusal:
            self._refuse(worker, refusal)
            return
        if self._has_real_nodes:
            obstacles = list(capabilities.obstacles.values())
            say(f"{worker} can run {obstacles.count('')} of {len(obstacles)} campaigns", file=sys.stderr)
        worker.capabilities = capabilities
        self._update_idle(worker)
        self._update_size()

    async def _reason_to_refuse(self, worker: DaskWorker, capabilities: WorkerCapabilities) -> str:
        """Return why a joining worker must not be used, or "" if it may."""
        if capabilities.differences:
            return capabilities.differences[0]
        if self._has_real_nodes:  # such a search gives each worker the campaigns that it can run
            return ""
        # A simulated sweep must make the same runs with any workers, so each worker must be able to run all campaigns.
        for progress in self._work.campaigns:
            if not progress.result.lacking and (obstacle := capabilities.obstacles[progress.key]):
                return f"it cannot run {progress.campaign.name}: {obstacle}"
        return await self._trial.difference(partial(self._run_job, worker), capabilities.platform)

    async def _measure_load(self, machine: DaskMachine, worker: DaskWorker) -> None:
        machine.is_measuring = True
        with suppress(Exception):  # without a reading, the machine gets no more clusters of real nodes than it has
            readings = await asyncio.wait_for(
                self._client.run(read_worker_machine, workers=[worker.address]), CONNECT_S
            )
            machine.reading = readings[worker.address]
        machine.is_measuring = False

    def _refuse(self, worker: DaskWorker, reason: str) -> None:
        """Give the worker no more jobs, and tell the user why."""
        if worker.is_refused:
            return
        worker.is_refused = True
        line = f"{worker} is not used: {reason}"
        self._work.totals.refused_workers.append(line)
        say(line, file=sys.stderr)
        self._update_idle(worker)
        self._update_size()

    def _drop(self, worker: DaskWorker) -> None:
        """Mark the worker as gone.  Its requests in flight raise _WorkerGone."""
        worker.is_gone = True
        for waiter in worker.waiters:
            waiter.cancel()
        self._update_idle(worker)

    def _update_idle(self, worker: DaskWorker) -> None:
        """Add the worker to the idle ones or remove it, and wake the jobs that wait for a worker."""
        if worker.is_ready and worker.running_jobs < worker.threads:
            self._idle[worker] = None
        else:
            self._idle.pop(worker, None)
        self._idle_changed.set()

    def _update_size(self) -> None:
        """Recount the ready threads.  Give up if all workers are refused, or none has been ready for too long."""
        present = [worker for worker in self._workers.values() if not worker.is_gone]
        self.size = sum(worker.threads for worker in present if worker.is_ready)
        if self.size:
            self._last_had_worker_at = time.monotonic()
        elif present and all(worker.is_refused for worker in present):
            self._lost_reason = f"each worker of the dask cluster at {self._work.dask} was refused"
        elif time.monotonic() - self._last_had_worker_at > NO_WORKER_TIMEOUT_S:
            minutes = NO_WORKER_TIMEOUT_S / 60
            self._lost_reason = f"the dask cluster at {self._work.dask} has had no worker for {minutes:.0f} minutes"


def _campaign_key(call: partial[Any]) -> CampaignKey:
    return call.keywords["campaign"].name, call.keywords["where"].backend


def _first_line(error: Exception) -> str:
    return str(error).partition("\n")[0] or type(error).__name__


@contextmanager
def dask_workers(work: Work) -> Iterator[DaskWorkers]:
    """Connect to the Dask scheduler of `work`, and yield its workers.  Cancel all jobs on exit.  Raises BadInput."""
    assert work.dask is not None
    warnings.filterwarnings("ignore", "Sending large graph")  # Dask warns about the size of the packed project
    with ExitStack() as stack:
        trial = TrialRun(work.campaigns, Processes(stack, 1))  # it forks, so it must come before Dask's threads
        cluster = stack.enter_context(dask_cluster(work.dask))
        setup = _setup_for(work)
        if setup.project.withheld:
            reason = "look like secrets or name folders of this machine"
            names = abbreviate_names(setup.project.withheld)
            say(f"these variables {reason}, so the workers keep their own: {names}", file=sys.stderr)
        workers = DaskWorkers(cluster.client, work, setup.encode(), trial)
        try:
            workers.wait_for_first_worker()
            yield workers
        finally:
            workers.abandon(real=True)


def _setup_for(work: Work) -> Setup:
    campaigns = [(progress.campaign, progress.where) for progress in work.campaigns]
    backends = {where.backend for _, where in campaigns}
    programs = {backend: tested_code.program_digests(campaigns, backend) for backend in backends}
    return Setup(pack_project(project_files(campaigns)), campaigns, programs, str(ROOT))
