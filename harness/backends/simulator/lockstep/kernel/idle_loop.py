"""Lets a loop that polls its input and finds nothing rest longer and longer.

Such a loop sleeps for a millisecond or not at all, and would cost thousands of held calls in each virtual second.  A
loop is idle while the program makes no held call but one thread's polls and sleeps.  Its sleeps then last longer than
it asks, which they always may.  If it never sleeps, it stands still after every few polls.

Input ends the extra time, so the program answers as soon as it otherwise would.  Only the loop's own timers are late,
by at most REST_NS_MAX.  A loop that sleeps without polling is left alone: it may count its sleeps to measure time.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from harness.backends.processors import PROCESSOR
from harness.backends.simulator.lockstep.kernel.abi import MILLISECOND, Call
from harness.backends.simulator.lockstep.kernel.calls import Handler
from harness.backends.simulator.lockstep.kernel.calls.table import never_restarted
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.scheduler import WAITS, Scheduler
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.tree import Tree

POLLS = (Call.POLL, Call.PPOLL, Call.SELECT, Call.PSELECT6, Call.EPOLL_WAIT)
SLEEPS = (Call.NANOSLEEP, Call.CLOCK_NANOSLEEP)
POLLS_A_REST = 8
"""A loop may do a piece of work between two polls, so it does not rest after each."""
REST_NS_MIN, REST_NS_MAX, REST_GROWTH = MILLISECOND, 16 * MILLISECOND, 4


class Rest(NamedTuple):
    """The thread's held call, and the time at which the thread would go on without a rest."""

    notice: int | None
    due: int


class IdleLoop:
    """Watches one program.  `held_calls` returns the number of its answered calls."""

    def __init__(self, scheduler: Scheduler, held_calls: Callable[[], int]) -> None:
        self._scheduler = scheduler
        self._held_calls = held_calls
        self._thread: Thread | None = None
        self._calls_if_idle = 0  # what `held_calls` returns at the thread's next call, if nothing else has happened
        self._polls = 0  # since the last sleep or rest
        self._rest_ns = REST_NS_MIN
        self._resting: dict[Thread, Rest] = {}

    def watch(self, handlers: dict[int, Handler]) -> None:
        for number in POLLS:
            handlers[number] = partial(self._poll, handlers[number])
        if "epoll_wait" not in PROCESSOR.calls:  # the C library then makes the same call as Go's runtime
            handlers[Call.EPOLL_PWAIT] = partial(self._poll_unless_go, handlers[Call.EPOLL_PWAIT])
        for number in SLEEPS:
            handlers[number] = partial(self._sleep, handlers[number])

    def note_input(self) -> None:
        self._rest_ns = REST_NS_MIN
        for thread, rest in list(self._resting.items()):
            if thread.notice == rest.notice and thread in self._scheduler.waiting:
                thread.deadline = rest.due
            elif thread.notice != rest.notice:
                del self._resting[thread]

    def _poll_unless_go(self, handler: Handler, tree: Tree, thread: Thread) -> int:
        if thread.process.memory.is_go:
            return handler(tree, thread)
        return self._poll(handler, tree, thread)

    def _poll(self, handler: Handler, tree: Tree, thread: Thread) -> int:
        rest = self._resting.pop(thread, None)
        if rest is not None and rest.notice == thread.notice:
            thread.deadline = None  # it was ours, and not the call's
        answer = handler(tree, thread)
        if answer == WAITS:
            return answer
        self._follow(thread)
        if answer == KERNEL and self._polls >= POLLS_A_REST:
            self._rest(thread, due=self._scheduler.now())
            return self._scheduler.wait(thread, interrupted=never_restarted)
        self._polls += 1
        self._calls_if_idle += 1
        return answer

    def _sleep(self, handler: Handler, tree: Tree, thread: Thread) -> int:
        answer = handler(tree, thread)
        self._follow(thread)
        if self._polls and thread.deadline is not None and not thread.on_wall_clock:
            self._rest(thread, due=thread.deadline)
        self._calls_if_idle += 1
        return answer

    def _follow(self, thread: Thread) -> None:
        if thread is not self._thread or self._held_calls() != self._calls_if_idle:
            self._thread, self._calls_if_idle = thread, self._held_calls()
            self._polls, self._rest_ns = 0, REST_NS_MIN

    def _rest(self, thread: Thread, *, due: int) -> None:
        self._resting[thread] = Rest(thread.notice, due)
        thread.deadline = max(due, self._scheduler.now() + self._rest_ns)
        self._polls, self._rest_ns = 0, min(self._rest_ns * REST_GROWTH, REST_NS_MAX)
