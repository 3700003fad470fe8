"""Pools of worker processes that can be ended at any time, without a traceback.

A signal interrupts the work of a worker, which cleans up and takes no more work.  A worker that does not end is killed.
A worker tells its pool when its run is past the heal, so that a search can let that run finish.
"""

from __future__ import annotations

import os
import signal
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, ProcessPoolExecutor
from contextlib import contextmanager
from ctypes import c_bool
from multiprocessing.sharedctypes import RawValue
from types import FrameType
from typing import Any, TypeVar

from harness.subjects.compose import build_record
from harness.support.ending import ENDING_S, end_with_parent, ending_signals

T = TypeVar("T")
LOWEST_PRIORITY = 19
IDLE_S = 2
"""An idle worker ends so long after a signal.  It may still be sending a result, and half of one blocks its pool."""
_working = threading.Lock()
"""Held while this worker process works."""
_signals: list[int] = []
"""The signals that this worker process has got."""
_past_heal = c_bool()
"""A worker process shares this flag with its pool."""


class Pool(ProcessPoolExecutor):
    """A pool of `jobs` processes.  If it `gives_way`, they have the lowest priority."""

    def __init__(self, jobs: int, *, gives_way: bool = False) -> None:
        self._past_heal = RawValue(c_bool)
        builds = build_record.so_far()
        super().__init__(max_workers=jobs, initializer=_begin, initargs=(gives_way, self._past_heal, builds))

    @property
    def is_past_heal(self) -> bool:
        """What the pool's only worker has last given to `tell_past_heal`, during its present work."""
        return bool(self._past_heal.value)

    def submit(self, call: Callable[..., T], /, *arguments: Any, **options: Any) -> Future[T]:
        # A new process inherits the mask, so no signal reaches it before it has its handlers.
        before = signal.pthread_sigmask(signal.SIG_BLOCK, ending_signals())
        try:
            return super().submit(_work, call, arguments, options)
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, before)


def tell_past_heal(is_past: bool) -> None:
    """Outside of a worker process, this has no effect."""
    _past_heal.value = is_past


def end_pools(pools: Iterable[Pool], limit_s: float = ENDING_S) -> None:
    """Interrupt the work of the pools, and wait until it has cleaned up.  Kill the processes left after `limit_s`."""
    pools = list(pools)
    processes = [process for pool in pools for process in list((pool._processes or {}).values())]
    for process in processes:
        process.terminate()
    closers = [threading.Thread(target=pool.shutdown, kwargs={"cancel_futures": True}, daemon=True) for pool in pools]
    for closer in closers:
        closer.start()
    try:
        _join(closers, limit_s)
    finally:
        for process in processes:
            process.kill()
    _join(closers, IDLE_S)


def _join(threads: list[threading.Thread], limit_s: float) -> None:
    until = time.monotonic() + limit_s
    for thread in threads:
        thread.join(max(0.0, until - time.monotonic()))


@contextmanager
def worker_pool(jobs: int, *, gives_way: bool = False) -> Iterator[ProcessPoolExecutor]:
    """Yield a `Pool`.  If an exception ends the block, the work that still runs is interrupted."""
    pool = Pool(jobs, gives_way=gives_way)
    try:
        yield pool
    except BaseException:
        end_pools([pool])
        raise
    pool.shutdown()


def _begin(gives_way: bool, past_heal: c_bool, builds: build_record.Record) -> None:
    global _past_heal
    _past_heal = past_heal
    build_record.adopt(builds)
    if _working.locked():  # this process was forked from a worker that works
        _working.release()
    _signals.clear()
    if gives_way:
        os.nice(LOWEST_PRIORITY)
    for number in ending_signals():
        signal.signal(number, _interrupt)
    end_with_parent(_working)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, ending_signals())


def _interrupt(number: int, _frame: FrameType | None) -> None:
    _signals.append(number)
    if not _working.locked():
        signal.signal(signal.SIGALRM, signal.SIG_DFL)
        signal.alarm(IDLE_S)
    elif len(_signals) == 1:  # the clean-up continues even if a signal comes again
        raise KeyboardInterrupt


def _work(call: Callable[..., T], arguments: tuple[Any, ...], options: dict[str, Any]) -> T:
    with _working:
        if _signals:
            raise KeyboardInterrupt
        tell_past_heal(False)
        return call(*arguments, **options)
