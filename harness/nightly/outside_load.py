"""Measures whether other programs took the processors from a sweep in the simulator.

Such a sweep fills the machine by itself, so an idle processor is no measure.  The load of other programs is what the
machine has worked, less what this process and its descendants have.  Runs on real nodes measure their own load.

The processes are read again and again while they live.  A reading after the sweep would miss most of their work,
because the fork server of a simulated program is killed with its worker, and nobody inherits its time.

Cannot see: anything on other systems than Linux.  A descendant that outlives its parent counts as outside.
"""

from __future__ import annotations

import os
from contextlib import suppress
from typing import NamedTuple

import psutil

from harness.backends.real.own_load import Usage, used_between
from harness.backends.real.starvation import IDLE_MIN, CpuTimes, read_cpu_times
from harness.workers.room import TICKS_PER_S

EVERY_S = 0.5
MEASURED_S_MIN = 2.0
"""Fewer seconds of all processors together give no share, because the kernel counts in steps of 10 ms."""


class ProcessorTime(NamedTuple):
    """Seconds of all processors that this process may use."""

    total_s: float = 0.0
    idle_s: float = 0.0
    own_s: float = 0.0


class _Reading(NamedTuple):
    machine: CpuTimes
    processes: dict[int, Usage]


class LoadMeter:
    """`spent` is the time between the first and the last reading.  Call `look` about once a second."""

    def __init__(self) -> None:
        self.spent = ProcessorTime()
        self._last: _Reading | None = None

    def look(self) -> None:
        processors = os.sched_getaffinity(0) if psutil.LINUX else set()
        machine, last = read_cpu_times(processors=processors), self._last
        if machine is None:
            return
        if last is None:
            self._last = _Reading(machine, _own_processes())
            return
        total_s = (machine.total - last.machine.total) / TICKS_PER_S
        if total_s < EVERY_S * len(processors):
            return
        self._last = _Reading(machine, _own_processes())
        self.spent = ProcessorTime(
            total_s=self.spent.total_s + total_s,
            idle_s=self.spent.idle_s + (machine.idle - last.machine.idle) / TICKS_PER_S,
            own_s=self.spent.own_s + used_between(last.processes, self._last.processes) / 1e9,
        )


def _own_processes() -> dict[int, Usage]:
    harness = psutil.Process()
    usages = {}
    for process in (harness, *harness.children(recursive=True)):
        with suppress(psutil.Error):
            times = process.cpu_times()
            used_s = times.user + times.system + times.children_user + times.children_system
            usages[process.pid] = Usage(process.ppid(), int(used_s * 1e9), threads={})
    return usages


def outside_share(spent: ProcessorTime) -> float:
    """Return the share of the processors that other programs took.  It is 0 if the machine had time to spare."""
    if spent.total_s < MEASURED_S_MIN or spent.idle_s >= IDLE_MIN * spent.total_s:
        return 0.0
    outside_s = spent.total_s - spent.idle_s - spent.own_s
    return round(max(0.0, outside_s / spent.total_s), 2)
