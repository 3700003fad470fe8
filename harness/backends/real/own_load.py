"""Measures how much of the machine a run needs: the harness, its nodes and relays, and all that they start.

Processor time alone is too little.  Beside outside load, a node that spins gets only a part of what it would take.  So
a thread that hardly ever sleeps counts with the time that it would have used without waiting for a processor.

Cannot see: containers whose processes are outside of the harness's PID namespace.
"""

from __future__ import annotations

import os
from collections import deque
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import psutil

from harness.backends.real.starvation import IDLE_MIN
from harness.support.scheduler import ThreadTimes, thread_times

OWNER = "KNHK_HARNESS_OWNER"
"""In the environment of each process of a run.  The value begins with the process id of its harness."""
FULL = 1 - IDLE_MIN
"""A run that needs this share of its processors fills the machine."""
RESTLESS = 0.7
"""A thread that runs for this share of the time in which it could, would also use the time in which it waits."""
EVERY_NS, READINGS = 400_000_000, 6
"""A measurement spans so many readings, about two seconds.  In a shorter time, a burst of work looks like spinning."""


class Usage(NamedTuple):
    """What a process has used since its start.  `used_ns` includes its children that have ended."""

    parent: int
    used_ns: int
    threads: dict[int, ThreadTimes]


def demand(before: dict[int, Usage], after: dict[int, Usage], elapsed_ns: int) -> float:
    """Return how many processors the processes needed between two readings, which are by process id."""
    used = sum(usage.used_ns - (before[pid].used_ns if pid in before else 0) for pid, usage in after.items())
    # The whole time of an ended process moves to its parent, and a part of it was counted before.
    used -= sum(usage.used_ns for pid, usage in before.items() if pid not in after and usage.parent in before)
    needed = max(0, used) / elapsed_ns
    for pid, usage in after.items():
        for thread, times in usage.threads.items():
            former = (before[pid].threads if pid in before else {}).get(thread, ThreadTimes(0, 0))
            ran, waited = times.ran_ns - former.ran_ns, times.waited_ns - former.waited_ns
            share = ran / max(elapsed_ns - waited, ran, 1)
            if share >= RESTLESS:
                needed += max(0, share - ran / elapsed_ns)
    return needed


class OwnLoad:
    """Follows the processes of this harness's run.  `processors` are those on which any of them may run."""

    def __init__(self, now: int) -> None:
        self.processors: set[int] = set()
        self._containers: frozenset[str] = frozenset()
        self._members = {os.getpid(): psutil.Process()}
        self._examined: dict[int, int] = {}
        self._readings = deque([(now, self.read())], maxlen=READINGS)
        self._fills = False

    def follow(self, containers: frozenset[str]) -> None:
        """Count the processes in the containers with these ids, too."""
        if containers != self._containers:
            self._containers, self._examined = containers, {}

    def fills(self, now: int) -> bool:
        """Return whether the run alone would have filled its processors in the latest measurement."""
        if now - self._readings[-1][0] >= EVERY_NS:
            after = self.read()
            self._readings.append((now, after))
            begun, before = self._readings[0]
            self._fills = demand(before, after, now - begun) >= FULL * len(self.processors) > 0
        return self._fills

    def read(self) -> dict[int, Usage]:
        """Return the usage of each process of the run.  Empty on other systems than Linux."""
        if not psutil.LINUX:
            return {}
        self._find_members()
        found, processors = {}, set[int]()
        for pid, process in self._members.items():
            with suppress(psutil.Error, OSError), process.oneshot():
                threads = [] if pid == os.getpid() else map(int, os.listdir(f"/proc/{pid}/task"))  # noqa: PTH208
                times = {thread: thread_times(pid, thread) for thread in threads}
                found[pid] = Usage(process.ppid(), int(sum(process.cpu_times()[:4]) * 1e9), times)
                processors.update(os.sched_getaffinity(pid))
        self.processors = processors
        return found

    def _find_members(self) -> None:
        self._examined = {pid: self._examined.get(pid, 0) + 1 for pid in psutil.pids()}
        self._members = {pid: process for pid, process in self._members.items() if pid in self._examined}
        for pid, times in self._examined.items():
            if times <= 2 and pid not in self._members:  # twice, because a process has no mark before its exec
                with suppress(psutil.Error, OSError):
                    process = psutil.Process(pid)
                    if self._belongs(process):
                        self._members[pid] = process

    def _belongs(self, process: psutil.Process) -> bool:
        """A child of the harness needs the mark, because the harness also starts workers for other runs."""
        parent = process.ppid()
        if parent != os.getpid() and parent in self._members:
            return True
        groups = Path(f"/proc/{process.pid}/cgroup").read_text() if self._containers else ""
        if any(container in groups for container in self._containers):
            return True
        return process.environ().get(OWNER, "").startswith(f"{os.getpid()}:")
