"""Lets a thread stand still before a held call or at a reading of the clock, as if it had lost its processor.

Computing takes no virtual time.  Without stalls, a request would run to its end before the next one arrives, and two
threads would meet only where one of them waits.  During a stall, time passes and other threads get new input.

Some windows contain no system call.  But programs read the clock in many places, for their metrics and logs.  A reading
is no held call, except when the count of readings overflows (`clock_code.py`).  So we start that count near its end.

A stop is a stall at the clock that a fault orders, and that lasts until the fault ends.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from math import log

from harness.backends.simulator.lockstep.kernel.abi import Call
from harness.backends.simulator.lockstep.kernel.calls import Handler
from harness.backends.simulator.lockstep.kernel.clock_code import READINGS_MAX
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.scheduler import WAITS, Timer
from harness.backends.simulator.lockstep.kernel.tree import Tree
from harness.plan.scheduling import CLOCK_STALL_NS_MAX, CLOCK_STALL_NS_MIN, STALL_NS_MAX, STALL_NS_MIN

HELD_SHARE_MIN = 16 / READINGS_MAX
"""While a stop is awaited.  With a lower share, the count would often overflow before the drawn reading."""


def stall(tree: Tree, thread: Thread, shortest_ns: int = STALL_NS_MIN, longest_ns: int = STALL_NS_MAX) -> None:
    """Make the thread ready again after a drawn time.  Each order of magnitude is equally likely.

    The stall is a timer and no wait, so a signal cannot end it.  The signal stays pending until the thread goes on.
    """
    scheduler = tree.scheduler

    def go_on(expirations: int) -> None:
        del scheduler.timers[key]
        if tree.threads.get(thread.tid) is thread:  # else its process has ended meanwhile
            scheduler.ready.append(thread)

    key = ("stall", thread)
    span_ns = shortest_ns * (longest_ns / shortest_ns) ** tree.random.random()
    timer = scheduler.timers[key] = Timer(go_on)
    timer.deadline = scheduler.now() + int(span_ns)


@dataclass(eq=False)
class ThreadStop:
    """One fault's order to stop a thread, after `readings` readings of the clock on average.

    All programs of a node share it, so only the first thread that meets it stops.
    """

    readings: int
    has_hit: bool = False


class ClockStalls:
    """Stalls the threads of one program at a share of their readings of the clock, and stops single threads there."""

    def __init__(self, tree: Tree) -> None:
        self._tree = tree
        self._share = 0.0
        self._awaited_stops: list[ThreadStop] = []
        self._stopped: dict[ThreadStop, Thread] = {}
        self._held_share = 0.0  # of the readings, those that make a held call

    def watch(self, handlers: dict[int, Handler]) -> None:
        handlers[Call.TUXCALL] = partial(self._at_overflow, handlers[Call.TUXCALL])

    def set_share(self, share: float) -> None:
        self._share = share
        self._set_held_share()

    def add_stop(self, stop: ThreadStop) -> None:
        self._awaited_stops.append(stop)
        self._renew_stops()

    def remove_stop(self, stop: ThreadStop) -> None:
        if stop in self._awaited_stops:
            self._awaited_stops.remove(stop)
            self._renew_stops()
        thread = self._stopped.pop(stop, None)
        if thread is not None and thread in self._tree.stopped:  # else its process has ended meanwhile
            self._tree.stopped.remove(thread)
            self._tree.scheduler.ready.append(thread)

    def _renew_stops(self) -> None:
        self._awaited_stops = [stop for stop in self._awaited_stops if not stop.has_hit]
        self._set_held_share()
        self._tree.scheduler.count_readings_anew()

    def _set_held_share(self) -> None:
        share = self._share
        if self._awaited_stops:
            share += sum(1 / stop.readings for stop in self._awaited_stops)
            share = min(max(share, HELD_SHARE_MIN), 1.0)
        self._held_share = share
        self._tree.scheduler.draw_readings = self._draw_readings if share else None

    def _draw_readings(self) -> int:
        """Return which reading is held next.  The distribution is geometric, so a new draw at any time is as good."""
        if self._held_share == 1:
            return 1
        passing = log(1 - self._tree.random.random()) / log(1 - self._held_share)
        return int(min(passing + 1, READINGS_MAX))

    def _at_overflow(self, handler: Handler, tree: Tree, thread: Thread) -> int:
        if self._awaited_stops:
            return self._stop_or_stall(thread)
        if self._share:
            return self._stall(thread)
        return handler(tree, thread)

    def _stop_or_stall(self, thread: Thread) -> int:
        """Each stop and the stalls own their part of the held readings.  At the other ones, the thread goes on."""
        drawn = self._tree.random.random() * self._held_share
        for stop in self._awaited_stops:
            drawn -= 1 / stop.readings
            if drawn < 0 and not stop.has_hit:
                return self._stop(thread, stop)
        self._renew_stops()  # a thread of another program may have met one
        if 0 <= drawn < self._share:
            return self._stall(thread)
        return 0

    def _stop(self, thread: Thread, stop: ThreadStop) -> int:
        thread.answer = 0
        stop.has_hit = True
        self._stopped[stop] = thread
        self._tree.stopped.add(thread)
        self._renew_stops()
        return WAITS

    def _stall(self, thread: Thread) -> int:
        thread.answer = 0
        stall(self._tree, thread, CLOCK_STALL_NS_MIN, CLOCK_STALL_NS_MAX)
        self._tree.scheduler.count_readings_anew()
        return WAITS
