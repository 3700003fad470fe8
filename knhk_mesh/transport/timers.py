"""A timer for a time of `time.monotonic`, on any event loop.

The loop's own clock will not do.  That of uvloop has steps of a millisecond, so its timers fire early, and one that is
set again for the rest of the time fires at once, again and again.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable

LOOP_STEP_S = 0.001
ROUNDING_S = 1e-6
"""A timer that is early by less than this is early only because times are floats."""


class Timer:
    """Calls `fire` once, when `time.monotonic` has reached `at`."""

    def __init__(self, loop: asyncio.AbstractEventLoop, at: float, fire: Callable[[], None]) -> None:
        self.at = at
        self._loop = loop
        self._fire = fire
        self._handle = loop.call_later(max(0.0, at - time.monotonic()), self._wake)

    def _wake(self) -> None:
        left_s = self.at - time.monotonic()
        if left_s > ROUNDING_S:
            self._handle = self._loop.call_later(max(left_s, LOOP_STEP_S), self._wake)
        else:
            self._fire()

    def cancel(self) -> None:
        self._handle.cancel()
