"""One program's time, and which of its threads are ready or wait.

Times here are readings of the program's monotonic clock.  That clock is the loop's plus UPTIME_NS, or a little more:
each reading advances it.  While a process runs, the true reading is the counter in its memory.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable

from harness.backends.simulator.host import WALL_START_NS
from harness.backends.simulator.lockstep.kernel.abi import MICROSECOND, SECOND
from harness.backends.simulator.lockstep.kernel.clock_code import READINGS_MAX
from harness.backends.simulator.lockstep.kernel.memory import Memory
from harness.backends.simulator.lockstep.kernel.process import Condition, Descriptor, Thread
from harness.backends.simulator.loop import do_nothing

UPTIME_NS = 86_400 * SECOND
"""The monotonic clock at the start of a run.  Programs subtract durations from it, and some fail below zero."""

TIME_MAX_NS = 90 * UPTIME_NS
"""The counter has no room for a later time, so a later deadline never comes."""

SLACK_NS = 50 * MICROSECOND
"""Linux ends each sleep about so much late.  Without it, a loop of short sleeps would cost many more calls."""

WAITS = -(1 << 21)
"""What a handler returns if its thread gets no answer now."""

WALL_CLOCKS = (0, 5, 8, 11)  # REALTIME, REALTIME_COARSE, REALTIME_ALARM, TAI
MONOTONIC_CLOCKS = (1, 4, 6, 7, 9)  # MONOTONIC, MONOTONIC_RAW, MONOTONIC_COARSE, BOOTTIME, BOOTTIME_ALARM


class Timer:
    """An alarm, a timerfd or a POSIX timer.

    `expire` gets the number of expirations.  `deadline` is None while the timer is off.
    """

    def __init__(self, expire: Callable[[int], None], close: Callable[[], None] = do_nothing) -> None:
        self.expire, self.close = expire, close
        self.deadline: int | None = None
        self.on_wall_clock = False
        self.interval = 0


class Scheduler:
    """`waiting`, `futexes` and `ready` keep the order of arrival, so no decision depends on an id or an address."""

    def __init__(self) -> None:
        self.ready: list[Thread] = []
        self.waiting: dict[Thread, None] = {}
        self.conditions: dict[Thread, Condition] = {}
        """The waiting threads that have an `until`.  They are few, and only they are looked at in each step."""
        self.futexes: dict[Hashable, list[Thread]] = {}
        self.timers: dict[Hashable, Timer] = {}
        self.wall_offset = WALL_START_NS - UPTIME_NS
        self.draw_readings: Callable[[], int] | None = None
        """Returns which reading of the clock is the next to make a held call."""
        self._now = UPTIME_NS
        self._shown_in: Memory | None = None  # the memory whose counter is up to date
        self._has_run = False  # since that counter was read

    def now(self) -> int:
        if self._has_run and self._shown_in is not None:
            self._has_run = False
            self.catch_up_with(self._shown_in)
        return self._now

    def wall_time(self) -> int:
        return self.now() + self.wall_offset

    def catch_up_with(self, memory: Memory) -> None:
        reading = memory.read_clock()
        if reading > self._now:
            self._now = reading
            if memory is not self._shown_in:
                self._shown_in = None

    def advance_to(self, time: int) -> None:
        if time > self.now():
            self._now = time
            self._shown_in = None

    def show_time_in(self, memory: Memory) -> None:
        """Call this before a thread of that memory runs."""
        if memory is not self._shown_in:
            readings = self.draw_readings() if self.draw_readings else READINGS_MAX
            memory.set_clock(self.now(), self.wall_offset, readings)
            self._shown_in = memory
        self._has_run = True

    def count_readings_anew(self) -> None:
        self.now()
        self._shown_in = None

    def set_wall_offset(self, offset_ns: int) -> None:
        """A wait until a wall-clock time now ends earlier or later, as on Linux.  A wait for a duration does not."""
        wall_offset = WALL_START_NS - UPTIME_NS + max(offset_ns, -WALL_START_NS)
        waits: list[Thread | Timer] = [*self.waiting, *self.timers.values()]
        for wait in waits:
            if wait.on_wall_clock and wait.deadline is not None:
                wait.deadline -= wall_offset - self.wall_offset
        self.now()
        self.wall_offset, self._shown_in = wall_offset, None

    def wait(
        self,
        thread: Thread,
        *,
        timed_out: int | None = None,
        until: Condition | None = None,
        watched: tuple[Descriptor, ...] = (),
        interrupted: Callable[[], int] | None = None,
    ) -> int:
        """Let a thread wait until it is woken, or `thread.deadline` has come.  Return WAITS.

        `timed_out` is its answer at the deadline.  With None, its handler is called again.  The handler is also called
        again when `until` is true, or when a descriptor of `watched` is closed.  `interrupted` gives the answer if a
        signal's handler must run.  Without it, the call restarts, or fails with EINTR if it has a deadline.
        """
        thread.timed_out, thread.watched, thread.interrupted = timed_out, watched, interrupted
        self.waiting[thread] = None
        if until is not None:
            self.conditions[thread] = until
        return WAITS

    def wake(self, thread: Thread, answer: int | None = None) -> None:
        self._end_wait(thread)
        thread.answer = answer
        self.ready.append(thread)

    def forget(self, thread: Thread) -> None:
        if thread in self.waiting:
            self._end_wait(thread)
        elif thread in self.ready:
            self.ready.remove(thread)

    def _end_wait(self, thread: Thread) -> None:
        del self.waiting[thread]
        self.conditions.pop(thread, None)
        thread.awaited_signals = 0
        if thread.futex is not None:
            queue = self.futexes[thread.futex]
            queue.remove(thread)
            if not queue:
                del self.futexes[thread.futex]
            thread.futex = None

    def wake_satisfied(self) -> None:
        conditions = self.conditions
        for thread in tuple(conditions):
            if conditions[thread]():
                self.wake(thread)

    def is_any_satisfied(self) -> bool:
        for until in self.conditions.values():  # noqa: SIM110 (a generator would cost more than the tests)
            if until():
                return True
        return False

    def wake_due(self) -> None:
        now = self.now()
        for thread in tuple(self.waiting):
            if thread.deadline is not None and thread.deadline <= now:
                self.wake(thread, thread.timed_out)
        if self.timers:
            self._expire_timers(now)

    def _expire_timers(self, now: int) -> None:
        for timer in list(self.timers.values()):
            if timer.deadline is None or timer.deadline > now:
                continue
            expirations = 1
            if timer.interval:
                expirations += (now - timer.deadline) // timer.interval
                timer.deadline += expirations * timer.interval
            else:
                timer.deadline = None
            timer.expire(expirations)

    def next_deadline(self) -> int | None:
        earliest = TIME_MAX_NS
        for thread in self.waiting:
            if thread.deadline is not None and thread.deadline < earliest:
                earliest = thread.deadline
        for timer in self.timers.values():
            if timer.deadline is not None:
                earliest = min(earliest, timer.deadline + SLACK_NS)
        return earliest if earliest < TIME_MAX_NS else None
