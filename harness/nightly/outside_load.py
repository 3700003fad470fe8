"""Measures whether other programs took the processors from a sweep in the simulator.

Such a sweep fills the machine by itself, so an idle processor is no measure.  The load of other programs is what the
machine has worked, less what this process and its descendants have.  Runs on real nodes measure their own load.

Cannot see: anything on other systems than Linux.  The time of a descendant that outlives its parent counts as outside.
"""

from __future__ import annotations

import os
from contextlib import suppress
from typing import NamedTuple

import psutil

from harness.backends.real.starvation import IDLE_MIN, processor_ticks
from harness.search.room import TICKS_PER_S


class ProcessorTime(NamedTuple):
    """Seconds of all processors that this process may use.  Only the difference of two readings has a meaning."""

    total_s: float
    idle_s: float
    own_s: float


def read_processor_time() -> ProcessorTime | None:
    ticks = processor_ticks(processors=os.sched_getaffinity(0)) if psutil.LINUX else None
    if ticks is None:
        return None
    harness = psutil.Process()
    own_s = 0.0
    for process in (harness, *harness.children(recursive=True)):
        with suppress(psutil.Error):
            times = process.cpu_times()
            own_s += times.user + times.system + times.children_user + times.children_system
    return ProcessorTime(ticks.total / TICKS_PER_S, ticks.idle / TICKS_PER_S, own_s)


def outside_share(before: ProcessorTime | None, after: ProcessorTime | None) -> float:
    """Return the share of the processors that other programs took.  It is 0 if the machine had time to spare."""
    if before is None or after is None:
        return 0.0
    total_s = after.total_s - before.total_s
    idle_s = after.idle_s - before.idle_s
    if idle_s >= IDLE_MIN * total_s:
        return 0.0
    outside_s = total_s - idle_s - (after.own_s - before.own_s)
    return round(max(0.0, outside_s / total_s), 2)
