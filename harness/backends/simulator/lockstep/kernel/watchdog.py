"""Ends the wait for a thread that will never make its next held call: parks it if it spins, or else says why."""

from __future__ import annotations

from pathlib import Path

from harness.backends.simulator.lockstep.kernel import stuck
from harness.backends.simulator.lockstep.kernel.abi import name_of
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.procfs import ASLEEP, RUNNING, processor_time, status_of, ticks_of
from harness.backends.simulator.lockstep.kernel.spins.parking import STEPS_MAX, Parking
from harness.backends.simulator.lockstep.kernel.stuck import EndlessLoop, Stuck

LOOK_EVERY_MS = 20
ASLEEP_MAX_LOOKS = 50
STALLED_MAX_LOOKS = 3000
"""A thread may wait long for a slow disk, but not for ever."""
OWN_TICKS_MIN = 2
"""After so many ticks in its own code, a thread has left its last held call, which an interrupt could shorten."""
SEARCH_GROWTH = 1.5
STEPS_PER_SECOND = 5000
"""Of the processor time since the last search for a cycle.  So a real computation takes about a tenth longer."""


class Watchdog:
    """One for each wait.  Call `look` after each LOOK_EVERY_MS without news."""

    def __init__(self, parking: Parking) -> None:
        self._parking = parking
        self._cpu_at_first_look: dict[int, float] = {}
        self._ticks_at_first_look: dict[Thread, tuple[int, int]] = {}
        self._searched_at_s = 0.0
        self._looks_asleep = self._looks_stalled = 0

    def look(self, threads: list[Thread], *, is_alone: bool) -> None:
        """`threads` are those that should run.  With `is_alone`, that is one, and no other can run.  Raises Stuck."""
        states = {thread: status_of(thread.process.pid, thread.tid).state for thread in threads}
        for thread in threads:
            if thread not in self._parking.parked:  # else it is on its way into a held call
                self._check_computing(thread, may_park=is_alone and states[thread] == RUNNING)
        if RUNNING in states.values():
            self._looks_asleep = self._looks_stalled = 0
            return
        asleep = [thread for thread, state in states.items() if state == ASLEEP]
        self._looks_stalled += 1
        self._looks_asleep = self._looks_asleep + 1 if asleep else 0
        if self._looks_asleep >= ASLEEP_MAX_LOOKS:
            raise Stuck(f"a thread blocks in the system call {_call_of(asleep[0])}, which virtual time cannot wait for")
        if self._looks_stalled >= STALLED_MAX_LOOKS:
            raise Stuck(f"a thread has stood still for {STALLED_MAX_LOOKS * LOOK_EVERY_MS // 1000} s of real time")

    def _check_computing(self, thread: Thread, *, may_park: bool) -> None:
        pid = thread.process.pid
        used = processor_time(pid)
        computed_s = used - self._cpu_at_first_look.setdefault(pid, used)
        is_over = computed_s > stuck.COMPUTING_MAX_S
        is_due = is_over or computed_s > SEARCH_GROWTH * self._searched_at_s
        if may_park and self._has_left_its_call(thread) and is_due:
            # The last search is a full one.  So real time does not decide whether a cycle is found.
            steps = STEPS_MAX if is_over else int((computed_s - self._searched_at_s) * STEPS_PER_SECOND)
            is_parked = self._parking.park_if_spinning(thread, steps)
            self._searched_at_s = computed_s
            self._cpu_at_first_look[pid] += processor_time(pid) - used  # our steps are not its computing
            if is_parked:
                return
        if is_over:
            doing = f"has computed for {stuck.COMPUTING_MAX_S:g} s in a loop without a system call that can wait"
            raise EndlessLoop(doing, thread.tid)

    def _has_left_its_call(self, thread: Thread) -> bool:
        own, in_kernel = ticks_of(thread.process.pid, thread.tid)
        own_before, in_kernel_before = self._ticks_at_first_look.setdefault(thread, (own, in_kernel))
        return own - own_before >= max(OWN_TICKS_MIN, in_kernel - in_kernel_before)


def _call_of(thread: Thread) -> str:
    try:
        return name_of(int(Path(f"/proc/{thread.process.pid}/task/{thread.tid}/syscall").read_text().split()[0]))
    except (OSError, ValueError):
        return "that it made last"
