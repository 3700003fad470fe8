"""Where the batches of a long sweep run: processes on this machine, or a cluster of dask.distributed."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import BrokenExecutor, Future, ProcessPoolExecutor
from contextlib import ExitStack, contextmanager
from typing import Any, Protocol

from harness.errors import BadInput
from harness.search.sweep import worker_pool

CONNECT_S = 10


class Workers(Protocol):
    """Workers of a long sweep, which take up to `size` pieces of work at a time."""

    @property
    def size(self) -> int: ...

    def submit(self, call: Callable[..., Any], /, *arguments: Any) -> Future[Any]: ...


class Processes:
    """Processes on this machine.  Each has a pool of its own, so one that dies takes only its own work with it."""

    def __init__(self, stack: ExitStack, size: int, *, gives_way: bool = False) -> None:
        self.size = size
        self._stack = stack
        self._gives_way = gives_way
        self._last: dict[ProcessPoolExecutor, Future[Any]] = {}

    def submit(self, call: Callable[..., Any], /, *arguments: Any) -> Future[Any]:
        """Run `call` in an idle process, or in a new one if there is none."""
        for pool in [one for one, last in self._last.items() if last.done()]:
            if not isinstance(self._last[pool].exception(), BrokenExecutor | KeyboardInterrupt):
                try:
                    self._last[pool] = pool.submit(call, *arguments)
                    return self._last[pool]
                except BrokenExecutor:  # it has died since
                    pass
            del self._last[pool]
        pool = self._stack.enter_context(worker_pool(1, gives_way=self._gives_way))
        self._last[pool] = pool.submit(call, *arguments)
        return self._last[pool]


class Cluster:
    """The workers of a dask scheduler.  If a worker dies, the scheduler gives its work to another."""

    def __init__(self, client: Any) -> None:
        self._client = client
        self._executor = client.get_executor(pure=False)

    @property
    def size(self) -> int:
        """The number of threads that the workers have now.  Workers may come and go."""
        return max(1, sum(map(int, self._client.nthreads().values())))

    def submit(self, call: Callable[..., Any], /, *arguments: Any) -> Future[Any]:
        future: Future[Any] = self._executor.submit(call, *arguments)
        return future


@contextmanager
def dask_cluster(address: str) -> Iterator[Cluster]:
    """Connect to the scheduler at `address`.  Raises BadInput."""
    try:
        from distributed import Client
    except ImportError:
        raise BadInput("--dask", "", "needs dask.distributed: pip install distributed") from None
    try:
        client = Client(address, timeout=CONNECT_S)
    except (OSError, ValueError) as error:
        raise BadInput("--dask", address, f"no scheduler answers: {error}") from None
    with client:
        yield Cluster(client)
