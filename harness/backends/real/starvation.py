"""Detects times at which this machine, which all nodes share, had no idle processor.

A node that gets no processor is late with everything.  So the history has these times, and `own_load` says whether the
run itself caused them.  This works only on Linux.  On other systems, no such time is recorded.

The checkers use these times by the following rules (`checkers.evidence.load`).  Something is late if more time could
have mended it: a missed deadline, a time-out, a write that only some core nodes have, or work and traffic up to twice
their budgets.  A run is unknown in these cases:

- Something was late, and outside load filled the machine for half of that time.
- A fault did not prove its effect, and outside load filled the machine for a tenth of its time.
- The run itself filled the machine while something was late, or for half of its time.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from pathlib import Path
from typing import NamedTuple

import psutil

CPU_POLL_INTERVAL_S = 0.1
IDLE_MIN = 0.1
"""If less than this share of the processors' time was idle, the machine had no idle processor."""

REPORT_INTERVAL_NS = 500_000_000
"""A longer time is reported in pieces.  So a time that lasts until the end of the run is reported, too."""

_IDLE, _IOWAIT, _COLUMNS = 3, 4, 8
_TICKS_PER_S = 100


class CpuTimes(NamedTuple):
    """Time of all processors together since the machine was started, in the kernel's ticks."""

    idle: int
    total: int


def read_cpu_times(stat: Path | None = None, *, processors: Collection[int] = ()) -> CpuTimes | None:
    """Return the time of `processors`, or else of all; None if it is not known.  `stat` is a saved /proc/stat.

    Time of processes with a lower priority (`nice`) is not idle.  Linux may share processors among sessions and
    containers first, and each node has its own.  The columns for guests are left out, because the first columns include
    their time.
    """
    if stat is None:
        each = [
            times
            for number, times in enumerate(psutil.cpu_times(percpu=True))
            if not processors or number in processors
        ]
        ticks = [round(sum(column) * _TICKS_PER_S) for column in zip(*each, strict=True)][:_COLUMNS]
        return CpuTimes(ticks[_IDLE] + ticks[_IOWAIT], sum(ticks)) if psutil.LINUX and ticks else None
    names = tuple(f"cpu{number} " for number in processors) or "cpu "
    try:
        rows = [line.split()[1 : 1 + _COLUMNS] for line in stat.read_text().splitlines() if line.startswith(names)]
        columns = [sum(map(int, column)) for column in zip(*rows, strict=True)]
        return CpuTimes(columns[_IDLE] + columns[_IOWAIT], sum(columns))
    except (OSError, ValueError, IndexError):
        return None


class StarvedPeriod(NamedTuple):
    """A time without an idle processor: its end, as given to `look` (ns), and its length (ns)."""

    end: int
    duration_ns: int


class Starvation:
    """Finds the times without an idle processor.  Call `look` every EVERY_S.  `read` returns the processors' time."""

    def __init__(self, now: int, read: Callable[[], CpuTimes | None] = read_cpu_times) -> None:
        self._read = read
        self._before = read()
        self._looked = now
        self._lasting = 0

    def poll(self, now: int) -> StarvedPeriod | None:
        """Return a time without an idle processor that has just ended or has reached TELL_NS, else None."""
        ticks, before, looked = self._read(), self._before, self._looked
        self._before, self._looked = ticks, now
        starved = _is_starved(before, ticks)
        self._lasting += now - looked if starved else 0
        if not self._lasting or (starved and self._lasting < REPORT_INTERVAL_NS):
            return None
        span = StarvedPeriod(now if starved else looked, self._lasting)
        self._lasting = 0
        return span


def _is_starved(before: CpuTimes | None, after: CpuTimes | None) -> bool:
    if before is None or after is None:
        return False
    return (after.idle - before.idle) < IDLE_MIN * (after.total - before.total)
