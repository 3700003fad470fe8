"""Where a search runs: in this process, in processes on this machine, or on a Dask cluster (`remote`)."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import BrokenExecutor, Future
from contextlib import ExitStack, contextmanager, suppress
from typing import Any, Protocol

from harness.support.ending import ENDING_S
from harness.support.errors import BadInput
from harness.workers.pool import Pool, end_pools

CORES_A_RUN = 2
"""A run on real nodes gets so many cores, because a node without a processor is late with everything."""
CONNECT_S = 10
GRACE_S = 10.0
"""Simulated runs and searches may go on for so long after the time of `--for`.  Then they are abandoned."""
REAL_GRACE_S = 60.0
"""The same for runs on real nodes."""
FINISH_S = 300.0
"""A run that is past its heal has so long after the grace.  It takes longest when its nodes do not recover."""
CLEAN_UP_S = 5.0
"""Abandoned work in the simulator has so long to clean up.  Real nodes have ENDING_S."""


class Workers(Protocol):
    """Workers of a search, which take up to `size` pieces of work at a time."""

    @property
    def size(self) -> int: ...

    @property
    def is_lost(self) -> bool:
        """Whether no worker is left, and none will come."""

    def problem(self) -> str | None:
        """Return why there is no worker, if there is none."""

    def submit(self, call: Callable[..., Any], /) -> Future[Any]: ...

    def is_past_heal(self, future: Future[Any]) -> bool:
        """Return whether this work is known to be in a run that has lifted its faults, or in a further try of it."""

    def abandon(self, *, real: bool) -> None:
        """End the work that still runs.  `real` work has nodes to stop."""


def has_result(future: Future[Any]) -> bool:
    return future.done() and not future.cancelled() and future.exception() is None


def worker_has_died(future: Future[Any]) -> bool:
    return future.cancelled() or isinstance(future.exception(), BrokenExecutor | KeyboardInterrupt)


class _Local:
    """This machine always has workers."""

    is_lost = False

    def problem(self) -> None:
        return None


class Inline(_Local):
    """This process, in which a debugger and a test's patches work.  `submit` returns when the work is done."""

    size = 1

    def submit(self, call: Callable[..., Any], /, *arguments: Any) -> Future[Any]:
        future: Future[Any] = Future()
        try:
            future.set_result(call(*arguments))
        except BadInput as error:
            future.set_exception(error)
        return future

    def is_past_heal(self, future: Future[Any]) -> bool:
        return False

    def abandon(self, *, real: bool) -> None:
        pass


class Processes(_Local):
    """Processes on this machine.  Each has a pool of its own, so one that dies takes only its own work with it."""

    def __init__(self, stack: ExitStack, size: int, *, gives_way: bool = False) -> None:
        self.size = size
        self._gives_way = gives_way
        self._last: dict[Pool, Future[Any]] = {}
        """The latest job of each process."""
        stack.callback(self.abandon, real=True)

    def submit(self, call: Callable[..., Any], /, *arguments: Any) -> Future[Any]:
        """Run `call` in an idle process, or in a new one if there is none."""
        idle = [pool for pool, future in self._last.items() if future.done()]
        for pool in idle:
            has_died = isinstance(self._last[pool].exception(), BrokenExecutor | KeyboardInterrupt)
            if not has_died:
                try:
                    self._last[pool] = pool.submit(call, *arguments)
                    return self._last[pool]
                except BrokenExecutor:  # it has died since
                    pass
            del self._last[pool]
            end_pools([pool])
        pool = Pool(1, gives_way=self._gives_way)
        self._last[pool] = pool.submit(call, *arguments)
        return self._last[pool]

    def is_past_heal(self, future: Future[Any]) -> bool:
        return any(pool.is_past_heal for pool, last in self._last.items() if last is future)

    def abandon(self, *, real: bool) -> None:
        """End all processes.  Interrupted work may still return a result."""
        end_pools(self._last, ENDING_S if real else CLEAN_UP_S)
        self._last.clear()


class Cluster:
    """A connection to a Dask scheduler.  A search uses its `client` through `remote`, which has the safeguards."""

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
    """Connect to the scheduler at `address`.  Raises BadInput."""
    try:
        from distributed import Client
    except ImportError:
        raise BadInput("--dask", "", "needs dask.distributed: pip install distributed") from None
    try:
        client = Client(address, timeout=CONNECT_S, set_as_default=False)
    except (OSError, ValueError, TypeError) as error:  # the last is for a TLS address without certificates
        raise BadInput("--dask", address, f"no scheduler answers: {error}") from None
    try:
        yield Cluster(client)
    finally:
        with suppress(Exception):  # the results of a search must not be lost with its scheduler
            client.close(timeout=CONNECT_S)
