"""Measures how much of the machine a run needs: the harness, its nodes and relays, and all that they start.

The run fills the machine if both hold:

    Its share.   It has really used most of its processors' time.
    Its demand.  It would have used nearly all of that time.  A node that spins loses a part to the kernel, the Docker
                 engine and other programs.  So a thread that hardly ever sleeps counts with its waits for a processor.

The demand alone proves nothing.  Under heavy outside load, a modest thread also stops sleeping: its next work is due
before it gets a processor.

Processes outside of the harness's PID namespace count only by the total time that their machines report.

Cannot see: a node that spins while other programs take much of the machine.  The load then counts as outside load, so
a late run is tried again.
"""

from __future__ import annotations

import os
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import psutil

from harness.backends.real.starvation import IDLE_MIN
from harness.support.scheduler import ThreadTimes, thread_times

OWNER = "KNHK_HARNESS_OWNER"
"""In the environment of each process of a run.  The value begins with the process id of its harness."""
DEMAND_MIN = 1 - IDLE_MIN
"""The least demand of a run that fills the machine, for each processor."""
SHARE_MIN = 0.75
"""The least share of the processors' time that such a run has really used."""
CPU_BOUND_SHARE = 0.7
"""A thread that runs for this share of the time in which it could, would also use the time in which it waits."""
HELD_UP_SHARE = 0.25
"""A process is held up if its threads together wait for a processor for this share of the time."""
READING_INTERVAL_NS, READINGS = 400_000_000, 6
"""A measurement spans so many readings, about two seconds.  In a shorter time, a burst of work looks like spinning."""
UNSEEN = -1
"""In a reading, this id stands for all processes that the harness cannot see."""


class Usage(NamedTuple):
    """What a process has used since its start.  `used_ns` includes its children that have ended."""

    parent: int
    used_ns: int
    threads: dict[int, ThreadTimes]


def used_between(before: dict[int, Usage], after: dict[int, Usage]) -> int:
    """Return the processor time (ns) that the processes used between two readings, which are by process id."""
    used = sum(usage.used_ns - (before[pid].used_ns if pid in before else 0) for pid, usage in after.items())
    # The whole time of an ended process moves to its parent, and a part of it was counted before.
    used -= sum(before[pid].used_ns for pid in before.keys() - after.keys() if _has_living_ancestor(pid, before, after))
    return max(0, used)


def _has_living_ancestor(ended: int, before: dict[int, Usage], after: dict[int, Usage]) -> bool:
    """Return whether an ancestor of the process is still in the run.  None is, after the end of a whole container."""
    ancestor = ended
    for _ in before:  # reused process ids could form a cycle
        ancestor = before[ancestor].parent
        if ancestor not in before:
            return False
        if ancestor in after:
            return True
    return False


def demand(before: dict[int, Usage], after: dict[int, Usage], elapsed_ns: int) -> float:
    """Return how many processors the processes needed between two readings."""
    needed = used_between(before, after) / elapsed_ns
    for pid, usage in after.items():
        for thread, times in usage.threads.items():
            former = (before[pid].threads if pid in before else {}).get(thread, ThreadTimes(0, 0))
            ran, waited = times.ran_ns - former.ran_ns, times.waited_ns - former.waited_ns
            share = ran / max(elapsed_ns - waited, ran, 1)
            if share >= CPU_BOUND_SHARE:
                needed += max(0, share - ran / elapsed_ns)
    return needed


def is_filling(before: dict[int, Usage], after: dict[int, Usage], elapsed_ns: int, processors: int) -> bool:
    """Return whether the processes filled so many processors between two readings."""
    if processors == 0:
        return False
    share = used_between(before, after) / (elapsed_ns * processors)
    return share >= SHARE_MIN and demand(before, after, elapsed_ns) >= DEMAND_MIN * processors


def is_held_up(before: dict[int, Usage], after: dict[int, Usage], elapsed_ns: int) -> bool:
    """Return whether some process waited much between two readings.  One that works unseen may have."""
    if UNSEEN not in after or after[UNSEEN].used_ns > before[UNSEEN].used_ns:
        return True
    for pid, usage in after.items():
        former = before[pid].threads if pid in before else {}
        waits = (times.waited_ns - former.get(id, ThreadTimes(0, 0)).waited_ns for id, times in usage.threads.items())
        if sum(waits) >= HELD_UP_SHARE * elapsed_ns:
            return True
    return False


class OwnLoad:
    """Follows the processes of this harness's run.  `processors` are those on which any of them may run."""

    def __init__(
        self, now: int, containers: frozenset[str] = frozenset(), unseen_ns: Callable[[], int] = lambda: 0
    ) -> None:
        """`containers` run already.  Found later, all their work since their start would count as recent."""
        self._unseen_ns = unseen_ns
        self.processors: set[int] = set()
        self._containers = containers
        self._members = {os.getpid(): psutil.Process()}
        self._examined: dict[int, int] = {}
        self._readings = deque([(now, self.read())], maxlen=READINGS)
        self._fills = False
        self.held_up = False
        """Whether some process waited much for a processor in the latest measurement of `fills`."""

    def follow(self, containers: frozenset[str]) -> None:
        """Count the processes in the containers with these ids, too."""
        if containers != self._containers:
            self._containers, self._examined = containers, {}

    def fills_machine(self, now: int) -> bool:
        """Return whether the run alone would have filled its processors in the latest measurement."""
        if now - self._readings[-1][0] >= READING_INTERVAL_NS:
            after = self.read()
            self._readings.append((now, after))
            begun, before = self._readings[0]
            self._fills = is_filling(before, after, now - begun, len(self.processors))
            self.held_up = is_held_up(before, after, now - begun)
        return self._fills

    def read(self) -> dict[int, Usage]:
        """Return the usage of each process of the run.  Empty on other systems than Linux."""
        if not psutil.LINUX:
            return {}
        self._find_members()
        found, processors = {UNSEEN: Usage(0, self._unseen_ns(), {})}, set[int]()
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
