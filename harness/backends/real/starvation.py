"""Detects CPU starvation: periods in which the machine that all nodes share had no idle CPU.

A node that gets no CPU is late with everything, which is not its fault.  So `RealBackend` polls `Starvation`, and
records these periods in the history.  `own_load` adds whether the run itself caused them.  This works only on Linux; on
other systems, no period is recorded.

The checkers use the periods as follows (`checkers.evidence.load`).  Something is *late* if more time could have fixed
it: a missed deadline, a timeout, a write that has not reached all nodes, or work and traffic up to twice their budgets.
*Outside load* is the CPU use of other programs.  The verdict is unknown in these cases:

- Something was late, and outside load filled the machine for half of that time.  After the heal, the nodes get more
  time instead, and are then judged if they answer (`checkers.evidence.stuck`).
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
"""The machine is starved if less than this share of its CPU time was idle."""

REPORT_INTERVAL_NS = 500_000_000
"""A longer period is reported in pieces of this length.  Otherwise one that outlasts the run would be missed."""

# The indexes of two columns in /proc/stat, and the number of columns that are used.
_IDLE, _IOWAIT, _COLUMNS = 3, 4, 8
_TICKS_PER_S = 100


class CpuTimes(NamedTuple):
    """The idle time and the total time of some CPUs since boot, in the kernel's clock ticks (1/100 s)."""

    idle: int
    total: int


def read_cpu_times(stat: Path | None = None, *, processors: Collection[int] = ()) -> CpuTimes | None:
    """Return the summed times of the CPUs in `processors`, or of all CPUs.  Return None if they are unknown.

    `stat` is a file in the format of /proc/stat to read in place of this machine's counters.

    Time of low-priority (`nice`) processes does not count as idle.  Linux may divide the CPUs among sessions and
    containers first, and each node has its own, so such processes do compete with the nodes.  The columns for guests
    are left out, because the first columns already include their time.
    """
    if stat is None:
        per_cpu = [
            times
            for number, times in enumerate(psutil.cpu_times(percpu=True))
            if not processors or number in processors
        ]
        ticks = [round(sum(column) * _TICKS_PER_S) for column in zip(*per_cpu, strict=True)][:_COLUMNS]
        return CpuTimes(ticks[_IDLE] + ticks[_IOWAIT], sum(ticks)) if psutil.LINUX and ticks else None
    names = tuple(f"cpu{number} " for number in processors) or "cpu "
    try:
        rows = [line.split()[1 : 1 + _COLUMNS] for line in stat.read_text().splitlines() if line.startswith(names)]
        columns = [sum(map(int, column)) for column in zip(*rows, strict=True)]
        return CpuTimes(columns[_IDLE] + columns[_IOWAIT], sum(columns))
    except (OSError, ValueError, IndexError):
        return None


class StarvedPeriod(NamedTuple):
    """A period without an idle CPU.  `end` is in nanoseconds, on the clock that is passed to `Starvation.poll`."""

    end: int
    duration_ns: int


class Starvation:
    """Finds the periods without an idle CPU.  Call `poll` every CPU_POLL_INTERVAL_S.  `read` returns the CPU times."""

    def __init__(self, now: int, read: Callable[[], CpuTimes | None] = read_cpu_times) -> None:
        self._read = read
        self._previous_times = read()
        self._polled_at = now
        self._starved_ns = 0

    def poll(self, now: int) -> StarvedPeriod | None:
        """Return a starved period that has just ended or has reached REPORT_INTERVAL_NS, or else None."""
        times = self._read()
        is_starved = _is_starved(self._previous_times, times)
        previous_poll = self._polled_at
        self._previous_times, self._polled_at = times, now
        if is_starved:
            self._starved_ns += now - previous_poll
            if self._starved_ns < REPORT_INTERVAL_NS:
                return None
        if not self._starved_ns:
            return None
        period = StarvedPeriod(now if is_starved else previous_poll, self._starved_ns)
        self._starved_ns = 0
        return period


def _is_starved(before: CpuTimes | None, after: CpuTimes | None) -> bool:
    if before is None or after is None:
        return False
    return (after.idle - before.idle) < IDLE_MIN * (after.total - before.total)
