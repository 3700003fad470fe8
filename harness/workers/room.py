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

from harness.backends.real.starvation import read_cpu_times

BUSY_MAX = 0.7
"""The share of the processors that all clusters may use on average.  The rest is for bursts, such as a node's start."""
FREE_MIN = 0.15
"""The share of the memory that stays free."""
PER_PROCESSOR = 4
"""At most so many clusters share a processor, however little they use it."""
CLUSTERS_MAX = 16
FIRST_S = 8.0
"""The first cluster is measured for so long before a second one begins."""
APART_S = 2.0
"""Two clusters begin at least so far apart, because a start takes much processor time."""
REMEMBERED_S = 60.0
"""The load of a node is an average over so long a time."""
RECENT_S = 3.0
"""If the last seconds were busier than that average, the excess counts, too."""
TICKS_PER_S = 100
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
    ticks = read_cpu_times(processors=allowed)
    if ticks is None:
        return None
    processors = float(len(allowed))
    with suppress(OSError, ValueError):  # without a limit, the file says "max"
        quota, period = map(int, (cgroup / "cpu.max").read_text().split())
        processors = min(processors, quota / period)
    memory = psutil.virtual_memory()
    free, total = memory.available, memory.total
    with suppress(OSError, ValueError, KeyError):
        limit = int((cgroup / "memory.max").read_text())
        used = dict(line.split() for line in (cgroup / "memory.stat").read_text().splitlines())
        free = min(free, limit - int(used["anon"]) - int(used["shmem"]))  # the page cache gives way, and counts as free
        total = min(total, limit)
    busy_s = (ticks.total - ticks.idle) / TICKS_PER_S
    return Reading(time.monotonic(), processors, busy_s, free, total)


def processors() -> int:
    """Return how many processors this process may keep busy."""
    machine = read_machine()
    return max(1, round(machine.processors)) if machine is not None else os.cpu_count() or 1


@dataclass
class ClusterSlot:
    """A run with so many `nodes`, which may take `expected_s`.  Shrinking has no nodes, and needs no room."""

    nodes: int = 0
    expected_s: float = 0.0
    alone: bool = False
    """Whether it must have the machine alone."""
    had_neighbours: bool = False
    begun: float = 0.0


class _Interval(NamedTuple):
    """The `seconds` between two readings, in which so many `nodes` ran, and the machine used `busy_s`."""

    end: float
    seconds: float
    busy_s: float
    nodes: int


class Room:
    """The runs on one machine.  With `fixed`, so many run at once, whatever the readings say."""

    def __init__(self, fixed: int | None = None) -> None:
        self.slots: dict[Hashable, ClusterSlot] = {}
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
        before = self._last
        self._last = reading
        nodes = self._nodes
        if reading is None:
            return
        if not nodes:
            self._free_when_empty = reading.free_bytes
        elif before is not None:
            self._intervals.append(_Interval(reading.at, reading.at - before.at, reading.busy_s - before.busy_s, nodes))
            used_bytes = self._free_when_empty - reading.free_bytes
            self._bytes_per_node = max(self._bytes_per_node, used_bytes / nodes)
            while self._intervals[0].end < reading.at - REMEMBERED_S:
                self._intervals.popleft()

    def admits(self, slot: ClusterSlot) -> bool:
        """Return whether `slot` may begin now."""
        if not self.slots:
            return True
        if slot.alone or any(other.alone for other in self.slots.values()):
            return False
        if self._fixed is not None:
            return len(self.slots) < self._fixed
        if not slot.nodes:
            return len(self.slots) < CLUSTERS_MAX
        return self._has_room_for(slot.nodes)

    def outlasts(self, slot: ClusterSlot) -> bool:
        """Return whether a run that is here will probably end after `slot` would."""
        ends = (other.begun + other.expected_s for other in self.slots.values())
        return self._now + slot.expected_s < max(ends, default=-inf)

    def enter(self, key: Hashable, slot: ClusterSlot) -> None:
        slot.begun = self._now
        self.slots[key] = slot
        if slot.nodes:
            self._entered = slot.begun
        if len(self.slots) > 1:
            for other in self.slots.values():
                other.had_neighbours = True
        clusters = sum(other.nodes > 0 for other in self.slots.values())
        self.most = max(self.most, clusters)

    def leave(self, key: Hashable) -> None:
        self.slots.pop(key, None)

    @property
    def _now(self) -> float:
        return self._last.at if self._last else 0.0

    @property
    def _nodes(self) -> int:
        return sum(slot.nodes for slot in self.slots.values())

    def _has_room_for(self, nodes: int) -> bool:
        last = self._last
        if last is None or last.at - self._entered < APART_S:
            return False
        if sum(interval.seconds for interval in self._intervals) < FIRST_S:
            return False
        if len(self.slots) >= min(CLUSTERS_MAX, PER_PROCESSOR * last.processors):
            return False
        if self._processors_needed(self._nodes + nodes) > BUSY_MAX * last.processors:
            return False
        bytes_needed = 2 * nodes * self._bytes_per_node  # the new nodes may grow larger than any so far
        return last.free_bytes - bytes_needed >= FREE_MIN * last.total_bytes

    def _processors_needed(self, nodes: int) -> float:
        """Predict how many processors the machine will keep busy with so many nodes in all."""
        busy_s = sum(interval.busy_s for interval in self._intervals)
        node_seconds = sum(interval.seconds * interval.nodes for interval in self._intervals)
        per_node = busy_s / node_seconds
        recent = [interval for interval in self._intervals if interval.end > self._now - RECENT_S]
        recent_s = sum(interval.seconds for interval in recent)
        excess_s = sum(interval.busy_s - per_node * interval.nodes * interval.seconds for interval in recent)
        return per_node * nodes + max(0.0, excess_s) / max(recent_s, 0.001)
