"""The timed calls of a real run, behind one timer of the event loop.

A plan may have a million operations, and asyncio compares its timers in Python.  Here they are tuples in a heap.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from heapq import heappop, heappush
from itertools import count

Call = Callable[[], None]


class Timers:
    """Gives each call to `run` with its `due`, in the order of the times, and then of the requests."""

    def __init__(self, loop: asyncio.AbstractEventLoop, run: Callable[[int, Call], None]) -> None:
        self._loop, self._run = loop, run
        self._heap: list[tuple[int, int, int, Call]] = []
        self._numbers = count()
        self._timer: asyncio.TimerHandle | None = None

    def at(self, monotonic_ns: int, due: int, call: Call) -> None:
        entry = monotonic_ns, next(self._numbers), due, call
        heappush(self._heap, entry)
        if self._heap[0] is entry:
            self._arm()

    def _arm(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = self._loop.call_at(self._heap[0][0] / 1e9, self._fire) if self._heap else None

    def _fire(self) -> None:
        now, heap = time.monotonic_ns(), self._heap
        while heap and heap[0][0] <= now:
            _, _, due, call = heappop(heap)
            self._run(due, call)
        self._arm()
