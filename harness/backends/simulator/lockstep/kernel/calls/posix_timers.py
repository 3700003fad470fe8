"""The timers of timer_create(2).  Ruby interrupts its threads with one, and so does the command `timeout`.

The kernel never sees such a timer.  We keep it, and send its signal with the information that the kernel would give.
A timer that aims at one thread can be made but not started.  Some runtimes make one in case they need it.
"""

from __future__ import annotations

import errno
import signal
import struct
from itertools import count
from typing import NamedTuple

from harness.backends.simulator.lockstep.kernel import procfs
from harness.backends.simulator.lockstep.kernel.abi import Call, as_int, failure
from harness.backends.simulator.lockstep.kernel.calls.signals import send_signal
from harness.backends.simulator.lockstep.kernel.calls.table import handles
from harness.backends.simulator.lockstep.kernel.calls.timers import (
    read_setting,
    set_on_clock,
    swap_processor_timer,
    tell_setting,
)
from harness.backends.simulator.lockstep.kernel.process import Process, Thread
from harness.backends.simulator.lockstep.kernel.scheduler import MONOTONIC_CLOCKS, WALL_CLOCKS, Timer
from harness.backends.simulator.lockstep.kernel.stuck import refuse
from harness.backends.simulator.lockstep.kernel.tree import Tree

TIMERS_MAX = 1024
SIGEV_SIGNAL, SIGEV_NONE = 0, 1
SI_TIMER = -2
TIMER_ID = struct.Struct("i")
SIGEVENT = struct.Struct("Qii")
SIGINFO = struct.Struct("iii4xiiQ96x")
"""The signal, errno and the code; then the timer's id, its overruns and its value."""
OVERRUNS_MAX = 2**31 - 1


class SignalEvent(NamedTuple):
    """The beginning of a `struct sigevent`."""

    value: int
    signal: int
    notify: int


class PosixTimer(Timer):
    def __init__(self, tree: Tree, process: Process, number: int, clock: int, event: SignalEvent) -> None:
        super().__init__(self._ring)
        self.number, self.clock, self.event = number, clock, event
        self.counts_processor_time = clock not in WALL_CLOCKS + MONOTONIC_CLOCKS
        self.overruns = 0
        self._tree, self._process, self._memory = tree, process, process.memory

    def exists(self) -> bool:
        """An exec deletes the timers of its process, and gives the process another memory."""
        return not self._process.has_ended and self._process.memory is self._memory

    def _ring(self, expirations: int) -> None:
        if not self.exists():
            self.deadline = None
        elif self.event.notify == SIGEV_SIGNAL:
            self._signal(expirations)

    def _signal(self, expirations: int) -> None:
        """A timer has at most one signal pending.  Further expirations are its overruns."""
        pid, number = self._process.pid, self.event.signal
        if procfs.status_of(pid, pid).pending & 1 << number - 1:
            self.overruns = min(self.overruns + expirations, OVERRUNS_MAX)
            return
        self.overruns = min(expirations - 1, OVERRUNS_MAX)
        information = SIGINFO.pack(number, 0, SI_TIMER, self.number, self.overruns, self.event.value)
        send_signal(self._tree, self._process, number, information)


@handles(Call.TIMER_CREATE)
def timer_create(tree: Tree, thread: Thread) -> int:
    clock, event_at, number_at = thread.arguments[:3]
    process, timers = thread.process, tree.scheduler.timers
    for key, timer in list(timers.items()):
        if isinstance(timer, PosixTimer) and not timer.exists():
            del timers[key]
    if len(timers) >= TIMERS_MAX:
        return -errno.EAGAIN
    number = next(number for number in count() if (process, number) not in timers)
    if event_at:
        event = SignalEvent(*SIGEVENT.unpack(process.memory.read(event_at, SIGEVENT.size)))
    else:
        event = SignalEvent(value=number, signal=signal.SIGALRM, notify=SIGEV_SIGNAL)
    if event.notify != SIGEV_NONE and not 0 < event.signal <= signal.SIGRTMAX:
        return -errno.EINVAL
    process.memory.write(number_at, TIMER_ID.pack(number))
    timers[process, number] = PosixTimer(tree, process, number, as_int(clock), event)
    return 0


@handles(Call.TIMER_SETTIME)
def timer_settime(tree: Tree, thread: Thread) -> int:
    _, flags, new_at, old_at = thread.arguments[:4]
    timer = _timer_of(tree, thread)
    interval, time = read_setting(thread, new_at)
    if timer.counts_processor_time:
        return swap_processor_timer(thread, timer, new_at, old_at)
    if time and timer.event.notify not in (SIGEV_SIGNAL, SIGEV_NONE):
        raise refuse("a POSIX timer that wakes one thread (SIGEV_THREAD or SIGEV_THREAD_ID)")
    tell_setting(tree, thread, timer, old_at)
    set_on_clock(tree, timer, timer.clock, time, interval, flags=flags)
    return 0


@handles(Call.TIMER_GETTIME)
def timer_gettime(tree: Tree, thread: Thread) -> int:
    timer, setting_at = _timer_of(tree, thread), thread.arguments[1]
    if timer.counts_processor_time:
        return swap_processor_timer(thread, timer, 0, setting_at)
    tell_setting(tree, thread, timer, setting_at)
    return 0


@handles(Call.TIMER_GETOVERRUN)
def timer_getoverrun(tree: Tree, thread: Thread) -> int:
    return _timer_of(tree, thread).overruns


@handles(Call.TIMER_DELETE)
def timer_delete(tree: Tree, thread: Thread) -> int:
    timer = _timer_of(tree, thread)
    del tree.scheduler.timers[thread.process, timer.number]
    thread.process.processor_timers.pop(timer, None)
    return 0


def _timer_of(tree: Tree, thread: Thread) -> PosixTimer:
    timer = tree.scheduler.timers.get((thread.process, as_int(thread.arguments[0])))
    if not (isinstance(timer, PosixTimer) and timer.exists()):
        raise failure(errno.EINVAL)
    return timer
