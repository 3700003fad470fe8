"""The executors that run the jobs of a search, and the timeouts for stopping them.

The search loop submits its jobs to a `Workers`.  `Inline` runs them in this process, and `Processes` in worker
processes on this machine.  `harness.search.distributed` has the `Workers` for Dask, which connects by `dask_cluster`.

A run is *past its heal* when all its faults have ended, and it only waits for the nodes to recover.  The loop asks
about that when its time is over, because such a run may be about to show a failure.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import BrokenExecutor, Future
from contextlib import ExitStack, contextmanager, suppress
from typing import Any, Protocol

from harness.support.ending import ENDING_S
from harness.support.errors import BadInput
from harness.workers.pool import Pool, end_pools

CORES_A_RUN = 2
"""The CPU cores to reserve for each run on real nodes.  A node that waits for a CPU misses its deadlines."""
CONNECT_S = 10
"""The timeout for requests to the Dask scheduler."""
GRACE_S = 10.0
"""How long simulated runs and shrinks may go on after the time of `--for`, before they are abandoned."""
REAL_GRACE_S = 60.0
"""The same grace period for runs on real nodes."""
FINISH_S = 300.0
"""Extra timeout after the grace period, for a run that is past its heal."""
CLEAN_UP_S = 5.0
"""How long an abandoned simulated job may take to clean up.  A job with real nodes gets ENDING_S."""


class Workers(Protocol):
    """An executor for the jobs of a search."""

    @property
    def size(self) -> int:
        """The number of jobs that can run at once.  On Dask it changes, and may be 0."""

    @property
    def is_lost(self) -> bool:
        """Whether no worker is left, and none will come."""

    def problem(self) -> str | None:
        """Return why there is no worker, or None if there is one."""

    def submit(self, call: Callable[..., Any], /) -> Future[Any]:
        """Start `call` in a worker."""

    def is_past_heal(self, future: Future[Any]) -> bool:
        """Return whether the job is known to be in a run that is past its heal, or in a retry of such a run."""

    def abandon(self, *, real: bool) -> None:
        """Interrupt the jobs that still run.  With `real`, they get more time, because they must stop their nodes."""


def has_result(future: Future[Any]) -> bool:
    """Return whether the job has ended without an exception."""
    return future.done() and not future.cancelled() and future.exception() is None


def worker_has_died(future: Future[Any]) -> bool:
    """Return whether a job that is done has lost its worker, as opposed to returning or raising by itself."""
    return future.cancelled() or isinstance(future.exception(), BrokenExecutor | KeyboardInterrupt)


class _LocalWorkers:
    """The base of executors on this machine, which cannot run out of workers."""

    is_lost = False

    def problem(self) -> None:
        return None


class Inline(_LocalWorkers):
    """Runs each job in this process, where a debugger and a test's patches work.  `submit` blocks until it is done."""

    size = 1

    def submit(self, call: Callable[..., Any], /, *arguments: Any) -> Future[Any]:
        future: Future[Any] = Future()
        try:
            future.set_result(call(*arguments))
        except BadInput as error:  # any other exception goes straight to the caller, with its traceback
            future.set_exception(error)
        return future

    def is_past_heal(self, future: Future[Any]) -> bool:
        return False

    def abandon(self, *, real: bool) -> None:
        pass


class Processes(_LocalWorkers):
    """Runs jobs in worker processes on this machine.  Closing `stack` stops the processes.

    Each process is a pool of its own.  In a shared `ProcessPoolExecutor`, one dead process would fail all jobs.
    """

    def __init__(self, stack: ExitStack, size: int) -> None:
        self.size = size
        self._latest_job: dict[Pool, Future[Any]] = {}
        stack.callback(self.abandon, real=True)

    def submit(self, call: Callable[..., Any], /, *arguments: Any) -> Future[Any]:
        """Start `call` in an idle process, or in a new one if there is none.  Dead processes are discarded."""
        idle = [pool for pool, future in self._latest_job.items() if future.done()]
        for pool in idle:
            has_died = isinstance(self._latest_job[pool].exception(), BrokenExecutor | KeyboardInterrupt)
            if not has_died:
                try:
                    self._latest_job[pool] = pool.submit(call, *arguments)
                    return self._latest_job[pool]
                except BrokenExecutor:  # it has died while it was idle
                    pass
            del self._latest_job[pool]
            end_pools([pool])
        pool = Pool(1)
        self._latest_job[pool] = pool.submit(call, *arguments)
        return self._latest_job[pool]

    def is_past_heal(self, future: Future[Any]) -> bool:
        return any(pool.is_past_heal for pool, latest in self._latest_job.items() if latest is future)

    def abandon(self, *, real: bool) -> None:
        """Stop all processes.  An interrupted job may still return a partial result."""
        end_pools(self._latest_job, ENDING_S if real else CLEAN_UP_S)
        self._latest_job.clear()


class Cluster:
    """A plain connection to a Dask scheduler.

    A search uses only its `client`, through `harness.search.distributed`, which also checks the workers' code.
    """

    def __init__(self, client: Any) -> None:
        self.client = client

    @property
    def size(self) -> int:
        """The number of threads that the workers have now."""
        return int(sum(self.client.nthreads(callback_timeout=CONNECT_S).values()))

    def submit(self, call: Callable[..., Any], /, *arguments: Any) -> Future[Any]:
        future: Future[Any] = self.client.get_executor(pure=False).submit(call, *arguments)
        return future


@contextmanager
def dask_cluster(address: str) -> Iterator[Cluster]:
    """Connect to the Dask scheduler at `address`, and disconnect on exit.  Raises BadInput."""
    try:
        from distributed import Client
    except ImportError:
        raise BadInput("--dask", "", "needs dask.distributed: pip install distributed") from None
    try:
        client = Client(address, timeout=CONNECT_S, set_as_default=False)
    except (OSError, ValueError, TypeError) as error:  # Dask raises TypeError for a TLS address without certificates
        raise BadInput("--dask", address, f"no scheduler answers: {error}") from None
    try:
        yield Cluster(client)
    finally:
        with suppress(Exception):  # a dead scheduler must not cost the search its results
            client.close(timeout=CONNECT_S)
