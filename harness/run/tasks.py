"""Coroutines on a backend's clock, so that a run reads from top to bottom in virtual and in real time.

A coroutine continues inside the callback that it waits for.  asyncio would put it into a queue first, and would thus
change the order of simulated events.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Generator
from typing import Any, Generic, TypeVar, cast

from harness.backends.backend import Clock

T = TypeVar("T")


class Future(Generic[T]):
    """A value that comes later.  The first `set` counts."""

    def __init__(self) -> None:
        self.done = False
        self._value: T | None = None
        self._waiting: list[Callable[[], None]] = []

    def set(self, value: T | None = None) -> None:
        if not self.done:
            self.done, self._value = True, value
            while self._waiting:
                self._waiting.pop(0)()

    def __await__(self) -> Generator[Future[T], None, T]:
        if not self.done:
            yield self
        return cast(T, self._value)


def spawn(coroutine: Coroutine[Any, Any, T]) -> Future[T]:
    """Run a coroutine until it waits.  An exception goes to the callback that continued it, and so ends the run."""
    result: Future[T] = Future()

    def step() -> None:
        try:
            awaited = coroutine.send(None)
            while not isinstance(awaited, Future):
                awaited = coroutine.throw(TypeError("await only the methods of the nemesis: asyncio does not run here"))
        except StopIteration as end:
            value = end.value
        else:
            awaited._waiting.append(step)
            return
        result.set(value)

    step()
    return result


def until(clock: Clock, at: int) -> Future[None]:
    """Wait until the time `at`."""
    future: Future[None] = Future()
    clock.call_at(at, future.set)
    return future


def sleep(clock: Clock, ns: int) -> Future[None]:
    return until(clock, clock.now() + ns)
