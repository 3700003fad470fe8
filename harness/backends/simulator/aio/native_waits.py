"""Makes a thread wait in virtual time where the standard library would wait in native code.

A native wait takes real time, in which no other simulated thread runs.  So the holder of the lock could never release
it.  Here the thread tries the lock without waiting, and sleeps between its attempts.  `disk.databases` has SQLite.
"""

from __future__ import annotations

import _multiprocessing  # type: ignore[import-not-found]
import fcntl
from collections.abc import Callable
from functools import partial
from typing import Any

from harness.backends.simulator.aio import running
from harness.backends.simulator.aio.patching import patch
from harness.backends.simulator.aio.threads import nanoseconds

FIRST_PAUSE_NS, LONGEST_PAUSE_NS = 100_000, 20_000_000


def _keep_trying(node: running.Life, attempt: Callable[[], bool], timeout_ns: int | None = None) -> bool:
    """Return whether an attempt has succeeded in time."""
    begun = node.now
    pause_ns = FIRST_PAUSE_NS
    while not attempt():
        left_ns = pause_ns
        if timeout_ns is not None:
            left_ns = begun + timeout_ns - node.now
        if left_ns <= 0:
            return False
        node.threads.use()  # the holder may be on another node, which runs only if this one waits
        node.block(min(pause_ns, left_ns))
        pause_ns = min(2 * pause_ns, LONGEST_PAUSE_NS)
    return True


def _flock(real: Callable[[Any, int], None], node: running.Life, file: Any, operation: int) -> None:
    def attempt() -> bool:
        try:
            real(file, operation | fcntl.LOCK_NB)
        except BlockingIOError:
            if operation & fcntl.LOCK_NB:
                raise
            return False
        return True

    _keep_trying(node, attempt)


class SemLock(_multiprocessing.SemLock):  # type: ignore[misc]
    """The locks, events and queues of `multiprocessing` are built on this.  Programs also use them between threads."""

    def acquire(self, block: bool = True, timeout: float | None = None) -> bool:
        if running.node is None or not block:
            return bool(super().acquire(block, timeout))
        return _keep_trying(running.node, partial(super().acquire, False), nanoseconds(timeout))

    def __enter__(self) -> bool:
        return self.acquire()


def install() -> None:
    patch(fcntl, "flock", partial(_flock, fcntl.flock))
    vars(_multiprocessing)["SemLock"] = SemLock
