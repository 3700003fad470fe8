"""A minimal replacement for asyncio: futures and coroutines that run on a backend's clock.

A backend only offers callbacks, such as `call_at`.  With this module, the runner can be written as ordinary `async`
code, which works both in the simulator's virtual time and in real time:

    async def poll():
        await sleep(backend, SECOND)
        ...

    spawn(poll())

There is no event loop here.  `Future.set` resumes each waiting coroutine at once, before it returns. asyncio would
queue the coroutine first, and would thus change the order of simulated events.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Generator
from typing import Any, Generic, TypeVar, cast

from harness.backends.backend import Clock

T = TypeVar("T")


class Future(Generic[T]):
    """A result that is not available yet.  Await it to get the value that is passed to `set`."""

    def __init__(self) -> None:
        self.done = False
        self._value: T | None = None
        self._waiting: list[Callable[[], None]] = []

    def set(self, value: T | None = None) -> None:
        """Set the result and resume the waiting coroutines.  Later calls are ignored."""
        if not self.done:
            self.done, self._value = True, value
            while self._waiting:
                self._waiting.pop(0)()

    def __await__(self) -> Generator[Future[T], None, T]:
        if not self.done:
            yield self
        return cast(T, self._value)


def spawn(coroutine: Coroutine[Any, Any, T]) -> Future[T]:
    """Start a coroutine, run it until it first waits, and return a future of its result.

    An exception does not go into that future.  It propagates to the callback that resumed the coroutine, and so ends
    the run.
    """
    result: Future[T] = Future()

    def resume() -> None:
        try:
            awaited = coroutine.send(None)
            while not isinstance(awaited, Future):
                awaited = coroutine.throw(TypeError("await only the methods of the nemesis: asyncio does not run here"))
        except StopIteration as end:
            value = end.value
        else:
            awaited._waiting.append(resume)
            return
        result.set(value)

    resume()
    return result


def until(clock: Clock, at: int) -> Future[None]:
    """Return a future that is done when the clock reaches the time `at`, in nanoseconds."""
    future: Future[None] = Future()
    clock.call_at(at, future.set)
    return future


def sleep(clock: Clock, ns: int) -> Future[None]:
    """Return a future that is done after `ns` nanoseconds."""
    return until(clock, clock.now() + ns)
