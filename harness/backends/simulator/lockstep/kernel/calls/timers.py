"""Timers that run beside the threads: the alarm of a process, and timerfds.

A program that asks for a timerfd gets an eventfd.  Both are read and polled in the same way, and we can write to it.

A timer of processor time keeps its setting and never expires, because a computation takes no virtual time.  PHP sets
one for each request, and so do profilers.
"""

from __future__ import annotations

import errno
import os
import select
import signal
from collections.abc import Hashable
from functools import partial
from pathlib import Path

from harness.backends.simulator.lockstep.kernel import procfs
from harness.backends.simulator.lockstep.kernel.abi import (
    MICROSECOND,
    SECOND,
    TIME,
    Call,
    as_int,
    failure,
    pack_time,
)
from harness.backends.simulator.lockstep.kernel.calls.signals import send_signal
from harness.backends.simulator.lockstep.kernel.calls.sleeps import TIMER_ABSTIME
from harness.backends.simulator.lockstep.kernel.calls.table import handles
from harness.backends.simulator.lockstep.kernel.process import Process, Thread, readiness
from harness.backends.simulator.lockstep.kernel.scheduler import MONOTONIC_CLOCKS, WALL_CLOCKS, Timer
from harness.backends.simulator.lockstep.kernel.tree import Tree

SETTING_BYTES = 2 * TIME.size
TIMERS_BEFORE_A_SEARCH = 16
"""We see no last close of a timerfd.  So a program with many timers is searched for those that it still has."""


@handles(Call.ALARM)
def alarm(tree: Tree, thread: Thread) -> int:
    timer = _alarm_of(tree, thread.process)
    rest = _rest_of(tree, timer)
    _set(tree, timer, as_int(thread.arguments[0]) * SECOND, 0)
    return -(-rest // SECOND)


@handles(Call.SETITIMER)
def setitimer(tree: Tree, thread: Thread) -> int:
    which, new_at, old_at = thread.arguments[:3]
    interval, duration = read_setting(thread, new_at, MICROSECOND) if new_at else (0, 0)
    if as_int(which) != signal.ITIMER_REAL:
        return swap_processor_timer(thread, _processor_itimer(which), new_at, old_at)
    timer = _alarm_of(tree, thread.process)
    tell_setting(tree, thread, timer, old_at, MICROSECOND)
    _set(tree, timer, duration, interval)
    return 0


@handles(Call.GETITIMER)
def getitimer(tree: Tree, thread: Thread) -> int:
    which, setting_at = thread.arguments[:2]
    if as_int(which) != signal.ITIMER_REAL:
        return swap_processor_timer(thread, _processor_itimer(which), 0, setting_at)
    tell_setting(tree, thread, _alarm_of(tree, thread.process), setting_at, MICROSECOND)
    return 0


def _processor_itimer(which: int) -> int:
    if as_int(which) not in (signal.ITIMER_VIRTUAL, signal.ITIMER_PROF):
        raise failure(errno.EINVAL)
    return as_int(which)


def swap_processor_timer(thread: Thread, timer: Hashable, new_at: int, old_at: int) -> int:
    """Tell the timer's setting at `old_at`, and keep the one at `new_at`.  Either address may be 0."""
    memory, settings = thread.process.memory, thread.process.processor_timers
    old = settings.get(timer, bytes(SETTING_BYTES))
    if new_at:
        settings[timer] = memory.read(new_at, SETTING_BYTES)
    if old_at:
        memory.write(old_at, old)
    return 0


def _alarm_of(tree: Tree, process: Process) -> Timer:
    timers = tree.scheduler.timers

    def ring(expirations: int) -> None:
        if process.has_ended:
            del timers[process]
        else:
            send_signal(tree, process, signal.SIGALRM)

    return timers.setdefault(process, Timer(ring))


class TimerFd(Timer):
    def __init__(self, clock: int, flags: int) -> None:
        self.clock = clock
        self.fd = os.eventfd(0, os.EFD_CLOEXEC | flags & os.EFD_NONBLOCK)
        self.is_readable = readiness({self.fd: select.POLLIN})
        super().__init__(partial(os.eventfd_write, self.fd), partial(os.close, self.fd))


@handles(Call.TIMERFD_CREATE)
def timerfd_create(tree: Tree, thread: Thread) -> int:
    clock, flags = map(as_int, thread.arguments[:2])
    if clock not in WALL_CLOCKS + MONOTONIC_CLOCKS:
        return -errno.EINVAL
    if len(tree.scheduler.timers) >= TIMERS_BEFORE_A_SEARCH:
        _drop_closed_timerfds(tree)
    timer = TimerFd(clock, flags)
    tree.scheduler.timers[_eventfd_id("self", timer.fd)] = timer
    return tree.give_descriptor(thread, timer.fd, close_on_exec=bool(flags & os.O_CLOEXEC))


@handles(Call.TIMERFD_SETTIME)
def timerfd_settime(tree: Tree, thread: Thread) -> int:
    _, flags, new_at, old_at = thread.arguments[:4]
    timer = _timerfd_of(tree, thread)
    interval, time = read_setting(thread, new_at)
    tell_setting(tree, thread, timer, old_at)
    if timer.is_readable():
        os.eventfd_read(timer.fd)
    set_on_clock(tree, timer, timer.clock, time, interval, flags=flags)
    return 0


@handles(Call.TIMERFD_GETTIME)
def timerfd_gettime(tree: Tree, thread: Thread) -> int:
    tell_setting(tree, thread, _timerfd_of(tree, thread), thread.arguments[1])
    return 0


def _eventfd_id(pid: int | str, fd: int | str) -> str | None:
    return procfs.descriptor_info(pid, fd).get("eventfd-id")


def _timerfd_of(tree: Tree, thread: Thread) -> TimerFd:
    timer = tree.scheduler.timers.get(_eventfd_id(thread.process.pid, as_int(thread.arguments[0])))
    if not isinstance(timer, TimerFd):
        raise failure(errno.EINVAL)
    return timer


def _drop_closed_timerfds(tree: Tree) -> None:
    in_use = set()
    for process in tree.processes:
        if not process.has_ended:
            in_use |= {_eventfd_id(process.pid, entry.name) for entry in Path(f"/proc/{process.pid}/fdinfo").iterdir()}
    timers = tree.scheduler.timers
    for key in [key for key, timer in timers.items() if isinstance(timer, TimerFd) and key not in in_use]:
        timers.pop(key).close()


def read_setting(thread: Thread, address: int, unit: int = 1) -> tuple[int, int]:
    """Return the interval and the time of an itimerspec, or with the unit MICROSECOND of an itimerval."""
    memory = thread.process.memory
    return memory.read_time(address, unit), memory.read_time(address + TIME.size, unit)


def tell_setting(tree: Tree, thread: Thread, timer: Timer, address: int, unit: int = 1) -> None:
    if address:
        thread.process.memory.write(address, pack_time(timer.interval, unit) + pack_time(_rest_of(tree, timer), unit))


def _rest_of(tree: Tree, timer: Timer) -> int:
    if timer.deadline is None:
        return 0
    return max(timer.deadline - tree.scheduler.now(), MICROSECOND)  # zero would mean that it is off


def set_on_clock(tree: Tree, timer: Timer, clock: int, time: int, interval: int, *, flags: int) -> None:
    """`time` is a duration, or with the flag TIMER_ABSTIME a reading of the clock.  Zero stops the timer."""
    _set(tree, timer, time, interval)
    if time and flags & TIMER_ABSTIME:
        timer.on_wall_clock = clock in WALL_CLOCKS
        timer.deadline = time - tree.scheduler.wall_offset if timer.on_wall_clock else time


def _set(tree: Tree, timer: Timer, duration: int, interval: int) -> None:
    timer.deadline = tree.scheduler.now() + duration if duration else None
    timer.interval, timer.on_wall_clock = interval, False
