"""Lets the monitor of Go's runtime sleep on while its process only waits for input.

The monitor is a thread that looks after goroutines which block in a call or run for long.  Each input wakes it, and it
then naps for 20 µs, finds nothing to do, and waits to be woken again.  That is a third of a Go server's held calls.

A nap may always last longer than asked.  So it ends on time only when the monitor may have work.

Beside a thread that is busy or stands still, the monitor has two jobs.  It takes the processor from a goroutine in a
system call, when it sees that call for the second time.  And it preempts a goroutine after 10 ms.  So only two naps
end on time for each such call, and the others last BUSY_NAP_NS.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from harness.backends.simulator.lockstep.kernel.abi import MICROSECOND, MILLISECOND, Call
from harness.backends.simulator.lockstep.kernel.calls import Handler
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.scheduler import Scheduler
from harness.backends.simulator.lockstep.kernel.tree import Tree

NAP_NS, BUSY_NAP_NS, LONG_NAP_NS = 20 * MICROSECOND, 5 * MILLISECOND, 100 * MILLISECOND
FUTEX, EPOLL_PWAIT = Call.FUTEX, Call.EPOLL_PWAIT
FUTEX_WAIT_PRIVATE = 128
"""An idle thread of Go waits with this operation.  A condition variable of C uses another."""
FUTEX_WAKE_PRIVATE = 129
CALLS_OF_THE_RUNTIME = (EPOLL_PWAIT, Call.SCHED_YIELD, Call.TUXCALL)


class GoMonitors:
    """Watches the processes of one program."""

    def __init__(self, scheduler: Scheduler) -> None:
        self._scheduler = scheduler
        self._naps: dict[Thread, tuple[int | None, int]] = {}  # the held call, and when it is due

    def watch(self, handlers: dict[int, Handler]) -> None:
        handlers[Call.NANOSLEEP] = partial(self._sleep, handlers[Call.NANOSLEEP])

    def _sleep(self, handler: Handler, tree: Tree, thread: Thread) -> int:
        answer = handler(tree, thread)
        if thread.process.memory.is_go and thread.deadline is not None and thread.sleep_ns == NAP_NS:
            self._naps[thread] = (thread.notice, thread.deadline)
        return answer

    def end_turn(self) -> None:
        """Decide when each nap ends.  Call this when the program has stopped for now."""
        for monitor, (notice, due) in list(self._naps.items()):
            if monitor.notice != notice or monitor not in self._scheduler.waiting:
                del self._naps[monitor]
            elif self._is_idle_beside(monitor):
                monitor.deadline = due + LONG_NAP_NS
            elif not self._needs_a_look(monitor):
                self._limit_nap(monitor, due)
            else:
                monitor.deadline = max(due, self._scheduler.now())
                del self._naps[monitor]

    def _limit_nap(self, monitor: Thread, due: int) -> None:
        """BUSY_NAP_NS counts from the beginning of the nap, or from when its process was last idle."""
        assert monitor.deadline is not None
        latest = self._scheduler.now() + BUSY_NAP_NS
        if monitor.deadline == due or monitor.deadline > latest:
            monitor.deadline = latest

    def _needs_a_look(self, monitor: Thread) -> bool:
        """Return whether a goroutine's call may still have its processor.  If so, count the look that follows."""
        unseen = [caller for caller in self._callers_beside(monitor) if caller.looks != (caller.notice, caller.notice)]
        if not unseen:
            return False
        for caller in unseen:
            caller.looks = (caller.looks[-1], caller.notice)
        monitor.yields = 0  # short sleeps in a row grow longer, but the second look must come soon
        return True

    def _callers_beside(self, monitor: Thread) -> Iterator[Thread]:
        """Yield each thread whose held call may be a goroutine's.  The runtime's own calls lose no processor."""
        for thread in monitor.process.threads:
            if thread.number == FUTEX:
                is_of_runtime = thread.arguments[1] in (FUTEX_WAIT_PRIVATE, FUTEX_WAKE_PRIVATE)
            elif thread.number == Call.NANOSLEEP:
                is_of_runtime = thread in self._scheduler.waiting and thread.sleep_ns <= NAP_NS
            else:
                is_of_runtime = thread.number in CALLS_OF_THE_RUNTIME
            if not is_of_runtime:
                yield thread

    def _is_idle_beside(self, monitor: Thread) -> bool:
        waiting = self._scheduler.waiting
        for thread in monitor.process.threads:
            if thread not in waiting:
                return False
            if thread.number == FUTEX:
                if thread.arguments[1] != FUTEX_WAIT_PRIVATE:
                    return False
            elif thread.number != EPOLL_PWAIT and thread is not monitor:
                return False
        return True
