"""Tells whether a run has saturated the machine's CPUs by itself, or whether other programs have.

`starvation` only sees that no CPU was idle, and the cause matters.  Load from outside can excuse late nodes, but a
subject that burns all CPU time may have a bug.  So `RealBackend` also polls `OwnLoad`, which measures the harness, its
nodes and relays, and all their child processes.  This works only on Linux.

The run *fills the machine* if both hold:

    share    It has really used most of the time of its CPUs (SHARE_MIN).
    demand   It would have used nearly all of that time (DEMAND_MIN).  Even a spinning node loses some time to the
             kernel, the Docker engine and other programs.  So if a thread hardly ever sleeps, the time in which it
             waited for a CPU counts, too.

The demand alone proves nothing.  Under heavy outside load, even a modest thread stops sleeping, because its next work
is due before it gets a CPU.

Processes outside the harness's PID namespace cannot be inspected.  They count only by the total CPU time that
`Machines.unseen_cpu_ns` reports.

Limitation: a node that spins while other programs take much of the machine is not detected.  The load then counts as
outside load, so a late run is rerun.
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
"""The environment variable that marks each process of a run.  Its value begins with the harness's process id."""
DEMAND_MIN = 1 - IDLE_MIN
"""The minimum share of the CPU time that a run which fills the machine would have used, had it never waited."""
SHARE_MIN = 0.75
"""The minimum share of the CPU time that such a run has really used."""
CPU_BOUND_SHARE = 0.7
"""A thread is CPU-bound if it runs for this share of the time in which it is not waiting for a CPU."""
READING_INTERVAL_NS = 400_000_000
READINGS = 6
"""The number of readings in the sliding window, about two seconds.  In less time, a burst would look like spinning."""
UNSEEN = -1
"""The pseudo process id for all processes that the harness cannot inspect."""


class Usage(NamedTuple):
    """The CPU time of one process since its start.  `used_ns` includes its children that have exited.

    A *reading* is a dict with the Usage of each process of the run, by process id.
    """

    parent: int
    used_ns: int
    threads: dict[int, ThreadTimes]


def used_between(before: dict[int, Usage], after: dict[int, Usage]) -> int:
    """Return the CPU time (ns) that the processes have used between two readings."""
    used = sum(usage.used_ns - (before[pid].used_ns if pid in before else 0) for pid, usage in after.items())
    # The kernel adds the whole time of an exited process to its parent.  Subtract the part from before the interval.
    used -= sum(before[pid].used_ns for pid in before.keys() - after.keys() if _has_living_ancestor(pid, before, after))
    return max(0, used)


def _has_living_ancestor(ended: int, before: dict[int, Usage], after: dict[int, Usage]) -> bool:
    """Return whether an ancestor of the exited process still runs.  None does if its whole container has ended."""
    ancestor = ended
    for _ in before:  # reused process ids could form a cycle
        ancestor = before[ancestor].parent
        if ancestor not in before:
            return False
        if ancestor in after:
            return True
    return False


def demand(before: dict[int, Usage], after: dict[int, Usage], elapsed_ns: int) -> float:
    """Return how many CPUs the processes would have used between two readings, had they never waited for one."""
    needed = used_between(before, after) / elapsed_ns
    for pid, usage in after.items():
        for thread, times in usage.threads.items():
            earlier = (before[pid].threads if pid in before else {}).get(thread, ThreadTimes(0, 0))
            ran, waited = times.ran_ns - earlier.ran_ns, times.waited_ns - earlier.waited_ns
            share = ran / max(elapsed_ns - waited, ran, 1)
            if share >= CPU_BOUND_SHARE:
                needed += max(0, share - ran / elapsed_ns)
    return needed


def is_filling(before: dict[int, Usage], after: dict[int, Usage], elapsed_ns: int, processors: int) -> bool:
    """Return whether the processes have saturated this number of CPUs between two readings."""
    if processors == 0:
        return False
    share = used_between(before, after) / (elapsed_ns * processors)
    return share >= SHARE_MIN and demand(before, after, elapsed_ns) >= DEMAND_MIN * processors


class OwnLoad:
    """Tracks the processes of this harness's run, and their CPU use over a sliding window."""

    def __init__(
        self, now: int, containers: frozenset[str] = frozenset(), unseen_ns: Callable[[], int] = lambda: 0
    ) -> None:
        """Take the first reading.  `unseen_ns` returns the CPU time of the processes that cannot be inspected.

        Pass the ids of the containers that already run.  If they were only found later, all their CPU time since their
        start would count as recent.
        """
        self._unseen_ns = unseen_ns
        self.processors: set[int] = set()
        """The CPUs on which any process of the run may be scheduled."""
        self._containers = containers
        self._members = {os.getpid(): psutil.Process()}  # the processes of the run, by process id
        self._examined: dict[int, int] = {}  # process id -> the number of scans that have seen it
        self._readings = deque([(now, self.read())], maxlen=READINGS)
        self._fills = False

    def follow(self, containers: frozenset[str]) -> None:
        """Count the processes in the containers with these ids, too."""
        if containers != self._containers:
            self._containers, self._examined = containers, {}

    def fills_machine(self, now: int) -> bool:
        """Take a reading if one is due.  Return whether the run has filled its CPUs in the latest window."""
        if now - self._readings[-1][0] >= READING_INTERVAL_NS:
            after = self.read()
            self._readings.append((now, after))
            window_start, before = self._readings[0]
            self._fills = is_filling(before, after, now - window_start, len(self.processors))
        return self._fills

    def read(self) -> dict[int, Usage]:
        """Return the usage of each process of the run, by process id.  Return {} on systems other than Linux."""
        if not psutil.LINUX:
            return {}
        self._find_members()
        usage, processors = {UNSEEN: Usage(0, self._unseen_ns(), {})}, set[int]()
        for pid, process in self._members.items():
            with suppress(psutil.Error, OSError), process.oneshot():
                threads = [] if pid == os.getpid() else map(int, os.listdir(f"/proc/{pid}/task"))  # noqa: PTH208
                times = {thread: thread_times(pid, thread) for thread in threads}
                usage[pid] = Usage(process.ppid(), int(sum(process.cpu_times()[:4]) * 1e9), times)
                processors.update(os.sched_getaffinity(pid))
        self.processors = processors
        return usage

    def _find_members(self) -> None:
        """Scan the machine's processes: add the new ones that belong to the run, and drop those that have exited."""
        self._examined = {pid: self._examined.get(pid, 0) + 1 for pid in psutil.pids()}
        self._members = {pid: process for pid, process in self._members.items() if pid in self._examined}
        for pid, scans in self._examined.items():
            # Check each process twice, because it only gets the OWNER variable with its exec.
            if scans <= 2 and pid not in self._members:
                with suppress(psutil.Error, OSError):
                    process = psutil.Process(pid)
                    if self._belongs_to_run(process):
                        self._members[pid] = process

    def _belongs_to_run(self, process: psutil.Process) -> bool:
        """Return whether the process is a child of one of the run's, is in the run's containers, or has our OWNER mark.

        Being a child of the harness itself is not enough, because the harness also starts workers for other runs.
        """
        parent = process.ppid()
        if parent != os.getpid() and parent in self._members:
            return True
        groups = Path(f"/proc/{process.pid}/cgroup").read_text() if self._containers else ""
        if any(container in groups for container in self._containers):
            return True
        return process.environ().get(OWNER, "").startswith(f"{os.getpid()}:")
