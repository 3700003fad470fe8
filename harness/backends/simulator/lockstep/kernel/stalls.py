"""Lets a thread stand still before a held call, as if it had lost its processor.

Computing takes no virtual time.  Without stalls, a request would run to its end before the next one arrives, and two
threads would meet only where one of them waits.  During a stall, time passes and other threads get new input.
"""

from __future__ import annotations

from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.scheduler import Timer
from harness.backends.simulator.lockstep.kernel.tree import Tree
from harness.plan.scheduling import STALL_NS_MAX, STALL_NS_MIN


def stall(tree: Tree, thread: Thread) -> None:
    """Make the thread ready again after a drawn time.  Each order of magnitude is equally likely.

    The stall is a timer and no wait, so a signal cannot end it.  The signal stays pending until the thread goes on.
    """
    scheduler = tree.scheduler

    def go_on(expirations: int) -> None:
        del scheduler.timers[key]
        if tree.threads.get(thread.tid) is thread:  # else its process has ended meanwhile
            scheduler.ready.append(thread)

    key = ("stall", thread)
    span_ns = STALL_NS_MIN * (STALL_NS_MAX / STALL_NS_MIN) ** tree.random.random()
    timer = scheduler.timers[key] = Timer(go_on)
    timer.deadline = scheduler.now() + int(span_ns)
