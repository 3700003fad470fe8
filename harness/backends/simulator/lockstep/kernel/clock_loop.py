"""Ends a thread that spins on its clock.  The watchdog cannot see it, because the clock's code makes held calls."""

from __future__ import annotations

from harness.backends.simulator.lockstep.kernel import stuck
from harness.backends.simulator.lockstep.kernel.abi import MILLISECOND, SECOND
from harness.backends.simulator.lockstep.kernel.procfs import processor_time
from harness.backends.simulator.lockstep.kernel.stuck import EndlessLoop

READING_MAX_NS = 2 * SECOND
"""In virtual time.  A shorter loop that reads the clock may be a wait."""
READING_PAUSE_NS = 5 * MILLISECOND


class ClockLoop:
    """Watches a process that reads its clock without a pause.  Call `look` each time the clock's code makes its call.

    Other calls in between do not end the loop: Go preempts a spinning goroutine, and then goes back to it.
    """

    def __init__(self, pid: int) -> None:
        self._pid = pid
        self._began_at = self._last_at = 0
        self._cpu_at_start = 0.0

    def look(self, now: int, tid: int, *, may_wait_long: bool) -> None:
        """Raises Stuck.  With `may_wait_long`, only processor time counts: the loop may wait for a stopped thread."""
        used = processor_time(self._pid)
        if now - self._last_at > READING_PAUSE_NS:
            self._began_at, self._cpu_at_start = now, used
        if may_wait_long:
            self._began_at = now
        self._last_at = now
        if used - self._cpu_at_start > stuck.COMPUTING_MAX_S or now - self._began_at > READING_MAX_NS:
            raise EndlessLoop("stays in a loop without a system call that can wait, and keeps reading the clock", tid)
