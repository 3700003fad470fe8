"""Decides how many clusters of real nodes share one machine.

A real run mostly waits, so several fit.  The first cluster runs alone until its load is measured.  Another one begins
if the processors and the memory would still have a reserve.  The measurement covers the whole machine, so other
programs leave less room.  Readings are arguments, because the machine may be that of a dask worker.

Cannot see: a busy disk.
"""

from __future__ import annotations

import os
import time
from collections import deque
from collections.abc import Hashable
from contextlib import suppress
from dataclasses import dataclass
from math import inf
from pathlib import Path
from typing import NamedTuple

import psutil

from harness.backends.real.starvation import processor_ticks

BUSY_MAX = 0.7
"""The share of the processors that all clusters may use on average.  The rest is for bursts, such as a node's start."""
FREE_MIN = 0.15
"""The share of the memory that stays free."""
PER_PROCESSOR, CLUSTERS_MAX = 4, 16
FIRST_S = 8.0
"""The first cluster is measured for so long before a second one begins."""
APART_S = 2.0
"""Two clusters begin at least so far apart, because a start takes much processor time."""
RECENT_S, REMEMBERED_S = 3.0, 60.0
CGROUP = Path("/sys/fs/cgroup")


class Reading(NamedTuple):
    """A machine at the time `at` of its own clock.  `busy_s` is the processor time that it has used since its start."""

    at: float
    processors: float
    busy_s: float
    free_bytes: int
    total_bytes: int


def read_machine(cgroup: Path = CGROUP) -> Reading | None:
    """Measure this machine, within the limits of its container.  Return None on other systems than Linux."""
    allowed = os.sched_getaffinity(0) if psutil.LINUX else set()
    if (ticks := processor_ticks(processors=allowed)) is None:
        return None
    memory, processors = psutil.virtual_memory(), float(len(allowed))
    free, total = memory.available, memory.total
    with suppress(OSError, ValueError):  # without a limit, the file says "max"
        quota, period = map(int, (cgroup / "cpu.max").read_text().split())
        processors = min(processors, quota / period)
    with suppress(OSError, ValueError, KeyError):
        limit = int((cgroup / "memory.max").read_text())
        used = dict(line.split() for line in (cgroup / "memory.stat").read_text().splitlines())
        free, total = min(free, limit - int(used["anon"]) - int(used["shmem"])), min(total, limit)
    return Reading(time.monotonic(), processors, (ticks.total - ticks.idle) / 100, free, total)


@dataclass
class Guest:
    """A run with so many `nodes`, which may take `expected_s`.  Shrinking has no nodes, and needs no room."""

    nodes: int = 0
    expected_s: float = 0.0
    alone: bool = False
    """Whether it must have the machine alone."""
    had_neighbours: bool = False
    begun: float = 0.0


class _Interval(NamedTuple):
    end: float
    seconds: float
    busy_s: float
    nodes: int


class Room:
    """The runs on one machine.  With `fixed`, so many run at once, whatever the readings say."""

    def __init__(self, fixed: int | None = None) -> None:
        self.guests: dict[Hashable, Guest] = {}
        self.most = 0
        """The greatest number of clusters that ran at once."""
        self._fixed = fixed
        self._last: Reading | None = None
        self._intervals: deque[_Interval] = deque()
        self._entered = -inf
        self._free_when_empty = 0
        self._bytes_per_node = 0.0

    def note(self, reading: Reading | None) -> None:
        """Take a reading.  Call this about once a second, and before `enter` and `leave`."""
        before, self._last, nodes = self._last, reading, self._nodes
        if reading is None:
            return
        if not nodes:
            self._free_when_empty = reading.free_bytes
        elif before is not None:
            self._intervals.append(_Interval(reading.at, reading.at - before.at, reading.busy_s - before.busy_s, nodes))
            self._bytes_per_node = max(self._bytes_per_node, (self._free_when_empty - reading.free_bytes) / nodes)
            while self._intervals[0].end < reading.at - REMEMBERED_S:
                self._intervals.popleft()

    def admits(self, guest: Guest) -> bool:
        """Return whether `guest` may begin now."""
        if not self.guests:
            return True
        if guest.alone or any(other.alone for other in self.guests.values()):
            return False
        if self._fixed is not None:
            return len(self.guests) < self._fixed
        return self._has_room_for(guest.nodes) if guest.nodes else len(self.guests) < CLUSTERS_MAX

    def outlasts(self, guest: Guest) -> bool:
        """Return whether a run that is here will probably end after `guest` would."""
        ends = (other.begun + other.expected_s for other in self.guests.values())
        return self._now + guest.expected_s < max(ends, default=-inf)

    def enter(self, key: Hashable, guest: Guest) -> None:
        guest.begun = self._now
        self.guests[key] = guest
        if guest.nodes:
            self._entered = guest.begun
        for other in self.guests.values():
            other.had_neighbours |= len(self.guests) > 1
        self.most = max(self.most, sum(other.nodes > 0 for other in self.guests.values()))

    def leave(self, key: Hashable) -> None:
        self.guests.pop(key, None)

    @property
    def _now(self) -> float:
        return self._last.at if self._last else 0.0

    @property
    def _nodes(self) -> int:
        return sum(guest.nodes for guest in self.guests.values())

    def _has_room_for(self, nodes: int) -> bool:
        last, intervals = self._last, self._intervals
        if last is None or last.at - self._entered < APART_S or sum(one.seconds for one in intervals) < FIRST_S:
            return False
        per_node = sum(one.busy_s for one in intervals) / sum(one.seconds * one.nodes for one in intervals)
        recent = [one for one in intervals if one.end > last.at - RECENT_S]
        beyond_s = sum(one.busy_s - per_node * one.nodes * one.seconds for one in recent)
        rise = max(0.0, beyond_s) / max(sum(one.seconds for one in recent), 0.001)
        return (
            len(self.guests) < min(CLUSTERS_MAX, PER_PROCESSOR * last.processors)
            and per_node * (self._nodes + nodes) + rise <= BUSY_MAX * last.processors
            and last.free_bytes - 2 * nodes * self._bytes_per_node >= FREE_MIN * last.total_bytes
        )
