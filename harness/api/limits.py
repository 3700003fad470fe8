"""Holds a check to its limits of processor time and memory, whatever the check is doing.

Theory of operation.  While the work runs, the thread of `watcher` looks at the process's time and memory.  Past a
limit, it raises LimitReached in the working thread, once, as Ctrl-C raises KeyboardInterrupt.  So no reader, checker or
user's model needs to look at a clock.  A signal would do the same, but only in the main thread, and not on Windows.

A checker may catch LimitReached to return the anomalies that it has found.  A search that asks `reached` gets a moment
to stop by itself, because it can then say how far it came.

Cannot interrupt: one call into C, such as decoding a whole file.  The exception comes when that call returns.
"""

from __future__ import annotations

import ctypes
import mmap
import os
import threading
import time
from collections.abc import Callable
from functools import partial
from typing import TypeVar

from checkers.verdict import LimitReached
from harness.api.watcher import WATCHER, Watch

T = TypeVar("T")
Progress = Callable[[float, str], None]

PROGRESS_EVERY_S = 0.1
GRACE_S = 0.25
"""The processor time that a search gets to stop by itself."""


class Limits:
    """Both limits count from the making of this object, and for all work together."""

    def __init__(self, seconds: float, memory_mb: float, progress: Progress | None = None) -> None:
        self._seconds = seconds
        self._memory_mb = memory_mb
        self._progress = progress
        self._begun = self._progress_shown = time.process_time()
        self._first_resident = _resident_bytes()
        self._out_of_memory = False
        self._is_searching = False
        self._reached_at: float | None = None

    def spent(self) -> float:
        return time.process_time() - self._begun

    def allow_at_most(self, more_seconds: float) -> None:
        self._seconds = min(self._seconds, self.spent() + more_seconds)

    def reached(self, share: float) -> str | None:
        """For a search: takes the share of its work that is done, and returns the limit that it has reached."""
        self._is_searching = True
        now = time.process_time()
        if self._progress is not None and now - self._progress_shown >= PROGRESS_EVERY_S:
            self._progress_shown = now
            self._progress(share, f"searching, {share:.0%} of the operations after {self.spent():.0f} s")
        return self._limit()

    def require_some_left(self) -> None:
        if self._limit() is not None:
            raise LimitReached

    def enforce(self, work: Callable[[], T]) -> T:
        """Return the result of `work`.  Raises LimitReached, unless `work` catches it."""
        self.require_some_left()
        self._reached_at = None
        watch = Watch(partial(self._look, threading.get_ident()))
        results: list[T] = []
        try:
            try:
                WATCHER.add(watch)
                results.append(work())
            finally:
                watch.is_wanted = False  # unlike a call, this cannot be interrupted by Ctrl-C
                WATCHER.remove(watch)  # after this, no exception can come
        except LimitReached:
            if not results:
                raise
        return results[0]

    def explanation(self) -> str:
        option = "--memory-mb" if self._out_of_memory else "--seconds"
        return f"the check stopped at its limit of {self._limit()}; {option} raises it"

    def _limit(self) -> str | None:
        if self._out_of_memory:
            return f"{self._memory_mb:g} MB"
        return f"{self._seconds:g} s" if self.spent() > self._seconds else None

    def _look(self, worker: int) -> bool:
        """Runs in the watcher's thread.  Returns False once it has interrupted the worker."""
        if _resident_bytes() - self._first_resident > self._memory_mb * 1e6:
            self._out_of_memory = True
        if self._limit() is None:
            return True
        self._reached_at = self._reached_at or self.spent()
        if self._is_searching and self.spent() - self._reached_at <= GRACE_S:
            return True
        _interrupt(worker)
        return False


def _resident_bytes() -> int:
    try:
        # Three calls of the system and no more: after each, this thread must wait for its turn again.
        descriptor = os.open("/proc/self/statm", os.O_RDONLY)
    except OSError:
        import psutil  # on Linux, each check starts sooner without it

        return int(psutil.Process().memory_info().rss)
    try:
        resident_pages = int(os.read(descriptor, 200).split()[1])
    finally:
        os.close(descriptor)
    return resident_pages * mmap.PAGESIZE


def _interrupt(thread: int) -> None:
    ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), ctypes.py_object(LimitReached))
