"""A timer queue for `RealBackend.call_at`, which needs only one asyncio timer.

A plan may schedule a million operations.  asyncio keeps its timers in a heap of objects that it compares in Python,
which is slow at that size.  Here the calls are tuples in a heap, and only the earliest has an asyncio timer.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from heapq import heappop, heappush
from itertools import count

Call = Callable[[], None]


class Timers:
    """Runs calls at their times.  Calls with the same time run in the order in which they were scheduled.

    A call is not made directly, but passed to `run(due, call)`, so that the backend can measure how late it is.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, run: Callable[[int, Call], None]) -> None:
        self._loop, self._run = loop, run
        self._heap: list[tuple[int, int, int, Call]] = []  # (monotonic ns, sequence number, due, call)
        self._sequence = count()
        self._timer: asyncio.TimerHandle | None = None

    def at(self, monotonic_ns: int, due: int, call: Call) -> None:
        """Schedule `call` for the time `monotonic_ns`.  `due` is the same time on the run's clock, and is passed on."""
        entry = monotonic_ns, next(self._sequence), due, call
        heappush(self._heap, entry)
        if self._heap[0] is entry:
            self._arm()

    def _arm(self) -> None:
        """Set the asyncio timer to the earliest call, if there is one."""
        if self._timer is not None:
            self._timer.cancel()
        self._timer = self._loop.call_at(self._heap[0][0] / 1e9, self._fire) if self._heap else None

    def _fire(self) -> None:
        """Run all calls whose time has come."""
        now, heap = time.monotonic_ns(), self._heap
        while heap and heap[0][0] <= now:
            _, _, due, call = heappop(heap)
            self._run(due, call)
        self._arm()
