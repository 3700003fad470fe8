"""Calls that only let time pass."""

from __future__ import annotations

import errno
from contextlib import suppress

from harness.backends.simulator.lockstep.kernel.abi import (
    MICROSECOND,
    Call,
    as_int,
    pack_time,
)
from harness.backends.simulator.lockstep.kernel.calls.table import handles
from harness.backends.simulator.lockstep.kernel.clock_code import TICK_NS
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.scheduler import MONOTONIC_CLOCKS, SLACK_NS, WALL_CLOCKS
from harness.backends.simulator.lockstep.kernel.stuck import refuse
from harness.backends.simulator.lockstep.kernel.tree import Tree

YIELD_MIN_NS, YIELD_DOUBLINGS_MAX = 4 * MICROSECOND, 8
SLEEP_DOUBLINGS_MAX = 5
TIMER_ABSTIME = 1


@handles(Call.NANOSLEEP)
def nanosleep(tree: Tree, thread: Thread) -> int:
    duration_at, rest_at = thread.arguments[:2]
    return _sleep_for(tree, thread, duration_at, rest_at)


@handles(Call.CLOCK_NANOSLEEP)
def clock_nanosleep(tree: Tree, thread: Thread) -> int:
    clock, flags, time_at, rest_at = thread.arguments[:4]
    if as_int(clock) not in WALL_CLOCKS + MONOTONIC_CLOCKS:
        raise refuse("clock_nanosleep with a clock of CPU time")
    if not flags & TIMER_ABSTIME:
        return _sleep_for(tree, thread, time_at, rest_at)
    thread.deadline = thread.process.memory.read_time(time_at) + SLACK_NS
    if as_int(clock) in WALL_CLOCKS:
        thread.deadline -= tree.scheduler.wall_offset
        thread.on_wall_clock = True
    return tree.scheduler.wait(thread, timed_out=0)


def _sleep_for(tree: Tree, thread: Thread, duration_at: int, rest_at: int) -> int:
    memory, scheduler = thread.process.memory, tree.scheduler
    duration = thread.sleep_ns = memory.read_time(duration_at)
    end = scheduler.now() + duration
    thread.deadline = end + SLACK_NS
    if duration < SLACK_NS:  # a loop of such sleeps, as in Go's monitor, waits for another thread as yields do
        thread.deadline = end + (SLACK_NS << min(thread.yields, SLEEP_DOUBLINGS_MAX))
        thread.yields = min(thread.yields + 1, YIELD_DOUBLINGS_MAX)

    def tell_the_rest() -> int:
        if rest_at:
            with suppress(OSError):
                memory.write(rest_at, pack_time(end - scheduler.now()))
        return -errno.EINTR

    return scheduler.wait(thread, timed_out=0, interrupted=tell_the_rest)


@handles(Call.SCHED_YIELD)
def sched_yield(tree: Tree, thread: Thread) -> int:
    """A thread that yields again and again waits for another.  Its pauses grow, so that it costs few calls."""
    thread.deadline = tree.scheduler.now() + (YIELD_MIN_NS << thread.yields)
    thread.yields = min(thread.yields + 1, YIELD_DOUBLINGS_MAX)
    return tree.scheduler.wait(thread, timed_out=0, interrupted=lambda: 0)


@handles(Call.TUXCALL)
def many_readings(tree: Tree, thread: Thread) -> int:
    """The thread has read the clock very often at one time.  It waits until the loop has caught up."""
    now = tree.scheduler.now()
    thread.process.clock_loop.look(now, thread.tid, may_wait_long=bool(tree.stopped))
    thread.deadline = now + TICK_NS
    return tree.scheduler.wait(thread, timed_out=0, interrupted=lambda: 0)
