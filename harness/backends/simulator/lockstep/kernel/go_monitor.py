"""Lets the monitor of Go's runtime sleep on while its process only waits for input.

The monitor is a thread that looks after goroutines which block in a call or run for long.  Each input wakes it, and it
then naps for 20 µs, finds nothing to do, and waits to be woken again.  That is a third of a Go server's held calls.

A nap may always last longer than asked.  So it ends on time only when the monitor may have work.
"""

from __future__ import annotations

from functools import partial

from harness.backends.simulator.lockstep.kernel.abi import MICROSECOND, MILLISECOND, Call
from harness.backends.simulator.lockstep.kernel.calls import Handler
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.scheduler import Scheduler
from harness.backends.simulator.lockstep.kernel.tree import Tree

NAP_NS, LONG_NAP_NS = 20 * MICROSECOND, 100 * MILLISECOND
FUTEX, EPOLL_PWAIT = Call.FUTEX, Call.EPOLL_PWAIT
FUTEX_WAIT_PRIVATE = 128
"""An idle thread of Go waits with this operation.  A condition variable of C uses another."""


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
            else:
                monitor.deadline = max(due, self._scheduler.now())
                del self._naps[monitor]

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
