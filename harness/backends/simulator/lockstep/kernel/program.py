"""One unmodified program in virtual time: a process with all its threads and children.

Everything happens inside `settle`.  Between two such calls all threads stand still, and one event in the loop stands
for the program's earliest deadline.
"""

from __future__ import annotations

import errno
import fcntl
import signal
from collections.abc import Callable, Iterable, Mapping
from heapq import heappop, heappush
from random import Random
from types import MappingProxyType

from harness.backends.simulator.lockstep.kernel import procfs
from harness.backends.simulator.lockstep.kernel.abi import MICROSECOND, MILLISECOND, Call, as_int, name_of
from harness.backends.simulator.lockstep.kernel.account import Account, account_of
from harness.backends.simulator.lockstep.kernel.calls import Handler
from harness.backends.simulator.lockstep.kernel.calls.gate import all_handlers
from harness.backends.simulator.lockstep.kernel.calls.signals import deliver_signals, send_signal
from harness.backends.simulator.lockstep.kernel.endless_loops import loop_in_words
from harness.backends.simulator.lockstep.kernel.filter import make_filter
from harness.backends.simulator.lockstep.kernel.go_monitor import GoMonitors
from harness.backends.simulator.lockstep.kernel.go_waits import merge_go_waits
from harness.backends.simulator.lockstep.kernel.idle_loop import IdleLoop
from harness.backends.simulator.lockstep.kernel.path_search import PathSearch
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.scheduler import UPTIME_NS, WAITS
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.spawn import Launch, spawn
from harness.backends.simulator.lockstep.kernel.spin_waits import SpinWaits
from harness.backends.simulator.lockstep.kernel.stacks import with_stacks
from harness.backends.simulator.lockstep.kernel.stalls import ClockStalls, ThreadStop, stall
from harness.backends.simulator.lockstep.kernel.stuck import EndlessLoop, Stuck
from harness.backends.simulator.lockstep.kernel.tree import Killed, Tree
from harness.backends.simulator.lockstep.kernel.waits import NameFiles, waits_in
from harness.backends.simulator.loop import Loop, do_nothing
from harness.backends.simulator.view import ThreadsView
from harness.plan.scheduling import Scheduling

__all__ = ["Handler", "Launch", "Program", "Stuck"]

TURN_CALLS = 256
"""After so many held calls at one time, the program must rest.  Otherwise a loop of calls would stop the clock."""
UNSCHEDULED_MAX = 4096
REST_MIN_NS, REST_MAX_NS = 250 * MICROSECOND, 16 * MILLISECOND
"""The rest doubles while the program stays busy, so that an endless loop costs few calls a virtual second."""
LOG_LINES_MIN, LOGGING_TURNS_MAX = 32, 2000
"""A turn that logs so many lines is no idle loop, so the rest does not double, for up to so many turns without a wait.

Otherwise a program that logs much would fall ever further behind its load, which it does not on Linux.
"""
LEAD_MAX_NS = 50 * MICROSECOND
"""If readings have moved the program's clock further than this ahead, its output waits until the loop is there too."""
CALLERS_ERRORS = (errno.EBADF, errno.EFAULT, errno.EINVAL)
"""A handler raises these for a call with bad arguments, and the call fails with them."""


class Program:
    """It starts at the loop's next event.  `settle`, and so the loop, can raise Stuck; the program is then killed.

    `on_idle` is called when the program has stopped for now: read its output there, and give it more input.
    `on_exit` gets words such as "exit code 2" or "signal SIGSEGV", after a last `on_idle`.  It tells of the first
    process, whose end also ends its children unless the launch `outlives_first`.  `calls` adds handlers, or replaces
    ours.  `on_absent` gets the name of each absent call or flag that the program uses.  `wake_soon` must lead to a
    `settle`, and is called when another program of the container has sent this one a signal.

    Those of the `calls` that are `unscheduled` never wait.  They are held only so that the real kernel does not show.
    Their thread keeps its turn, as in a call that passes, so they do not change the schedule of a stored run.

    The constructor raises OSError.  A command that cannot be started ends with exit code 127.
    """

    def __init__(
        self,
        loop: Loop,
        launch: Launch,
        random: Random,
        *,
        on_idle: Callable[[], None],
        on_exit: Callable[[str], None],
        calls: Mapping[int, Handler] = MappingProxyType({}),
        unscheduled: Iterable[int] = (),
        on_absent: Callable[[str], None] | None = None,
        wake_soon: Callable[[], None] = do_nothing,
    ) -> None:
        self.held_calls = 0
        self.is_stuck = False
        self._loop, self._on_idle, self._on_exit = loop, on_idle, on_exit
        self._handlers = all_handlers(calls)
        if launch.container is None:  # an image has the same PATH everywhere
            PathSearch(launch.environment.get("PATH", "")).watch(self._handlers)
        self._is_paused = self._is_settling = self._is_dead = self._has_told_exit = False
        self._wakeups: list[int] = []  # a heap with the times of our events in the loop
        self._rest_ns = REST_MIN_NS
        self._lines_logged = self._logging_turns = 0
        self._machine_calls = frozenset(calls)
        self._unscheduled = frozenset({*unscheduled, Call.FCNTL})
        seccomp_filter = make_filter(self._machine_calls, holds_less=launch.container is not None)
        self._tree = Tree(*spawn(launch, seccomp_filter), random, launch)
        if launch.container:
            launch.container.trees[self._tree] = wake_soon
        self._tree.on_absent = on_absent
        self._scheduler = self._tree.scheduler
        self._stall_share = 0.0
        self._clock_stalls = ClockStalls(self._tree)
        self._clock_stalls.watch(self._handlers)
        SpinWaits(self._tree).watch(self._handlers)
        self._idle_loop: IdleLoop | None = None
        self._go_monitors = GoMonitors(self._scheduler)
        try:
            self._tree.start()
        except BaseException:
            self.kill()
            raise
        self._wake_at(loop.now + UPTIME_NS)

    def settle(self) -> None:
        """Call this after giving the program input.  It runs until all its threads wait, or its turn is over."""
        if self._idle_loop is not None:
            self._idle_loop.note_input()
        self._settle()

    def _settle(self) -> None:
        if self._is_dead or self._is_paused or self._is_settling:
            return
        self._is_settling = True
        calls_before = self.held_calls
        try:
            self._take_turn()
        except Killed:
            return
        except Stuck as error:
            self.is_stuck = True
            try:
                raise Stuck(self._explain(error)) from error
            finally:
                self.kill()
        except BaseException:
            self.kill()
            raise
        finally:
            self._is_settling = False
            self._loop.held_calls += self.held_calls - calls_before
        if self._tree.first_ending is not None and not self._is_dead:
            self._end(self._tree.first_ending)

    def _explain(self, error: Stuck) -> str:
        """Call this before the kill.  A stack can be read only while its thread lives."""
        has_stopped_thread = bool(self._tree.stopped)
        cause = loop_in_words(self._tree, error, self._machine_calls) if isinstance(error, EndlessLoop) else str(error)
        if has_stopped_thread:
            return f"{cause}; a pause had stopped one thread, for which another may have waited"
        return cause

    def _end(self, how: str) -> None:
        """The first process has ended, and the others may have too."""
        if self._tree.ending is not None:
            self.kill()
            self._on_idle()
        if not self._has_told_exit:
            self._has_told_exit = True
            self._on_exit(how)

    @property
    def is_alive(self) -> bool:
        return not self._is_dead and self._tree.ending is None

    @property
    def is_busy(self) -> bool:
        """In `on_idle`, whether the program has stopped only because its turn is over."""
        return bool(self._scheduler.ready)

    @property
    def has_input(self) -> bool:
        """Whether something outside the program has ended a thread's wait, so that it should be settled."""
        if self._is_dead or self._is_paused:
            return False
        return self._scheduler.is_any_satisfied()

    def account(self) -> Account:
        """It also works after the program's end."""
        return account_of(self._tree)

    def view_threads(self, name_files: NameFiles, *, asks_runtimes: bool) -> ThreadsView:
        """With `asks_runtimes`, the program cannot go on afterwards."""
        waiters = waits_in(self._tree, self._loop.now + UPTIME_NS, name_files)
        return with_stacks(self._tree, waiters, self._machine_calls) if asks_runtimes else ThreadsView(waiters)

    def note_log(self, text: str) -> None:
        """In `on_idle`, call this with what the program has written to its log."""
        self._lines_logged += text.count("\n")

    def pause(self) -> None:
        """Its clocks go on, as those of a stopped process do."""
        self._is_paused = True

    def resume(self) -> None:
        self._is_paused = False
        self.settle()

    def stop_thread(self, stop: ThreadStop) -> None:
        """Let one thread stand still at a later reading of the clock, until `release_thread`."""
        if not self._is_dead:
            self._clock_stalls.add_stop(stop)

    def release_thread(self, stop: ThreadStop) -> None:
        """In a paused program, the thread goes on with all others."""
        if not self._is_dead:
            self._clock_stalls.remove_stop(stop)
            self._settle()

    def kill(self) -> None:
        """End all its processes, without `on_exit`.  A second call does nothing."""
        if not self._is_dead:
            self._is_dead = True
            self._tree.kill()

    def terminate(self) -> None:
        """Send SIGTERM to its processes.  A wrapper that it would kill gets none: its end would end its children."""
        if self._is_dead:
            return
        for process in reversed(self._tree.processes[:]):
            status = procfs.status_of(process.pid, process.pid)
            takes_it = (status.blocked | status.caught) & procfs.signal_bit(signal.SIGTERM)
            is_wrapper = process.parent is None and process.children and not takes_it
            if not (process.has_ended or is_wrapper):
                send_signal(self._tree, process, signal.SIGTERM)
        self.settle()

    def signal_first(self, number: int) -> None:
        if self.is_alive:
            send_signal(self._tree, self._tree.processes[0], number)
            self.settle()

    def set_scheduling(self, scheduling: Scheduling) -> None:
        """From the first call on, idle loops must rest, and Go's runtime waits less often.  The set-up has no call."""
        self._stall_share = scheduling.stall_share
        self._clock_stalls.set_share(scheduling.clock_stall_share)
        if self._idle_loop is None:
            self._idle_loop = IdleLoop(self._scheduler, lambda: self.held_calls)
            self._idle_loop.watch(self._handlers)
            self._go_monitors.watch(self._handlers)
            merge_go_waits(self._handlers)

    def set_wall_offset(self, offset_ns: int) -> None:
        if not self._is_dead:
            self._scheduler.set_wall_offset(offset_ns)
            self._wake_at(self._loop.now + UPTIME_NS)

    def _take_turn(self) -> None:
        scheduler, tree = self._scheduler, self._tree
        loop_time = self._loop.now + UPTIME_NS
        scheduler.advance_to(loop_time)
        scheduler.wake_due()
        self._wake_others()
        turn_ends_at = self.held_calls + TURN_CALLS
        self._lines_logged = 0
        while True:
            self._run_ready(turn_ends_at)
            if tree.ending is not None:
                return
            now = scheduler.now()
            if now > loop_time + LEAD_MAX_NS and not scheduler.ready:
                self._wake_at(now)
                return
            self._on_idle()
            if self._is_dead or self._is_paused:
                return
            if scheduler.ready:
                self._rest(now)
                break
            scheduler.wake_satisfied()  # `on_idle` may have emptied a full pipe, or given input
            if not scheduler.ready:
                self._rest_ns, self._logging_turns = REST_MIN_NS, 0
                break
        self._go_monitors.end_turn()
        deadline = scheduler.next_deadline()
        if deadline is not None:
            self._wake_at(deadline)

    def _rest(self, now: int) -> None:
        self._wake_at(now + self._rest_ns)
        if self._lines_logged >= LOG_LINES_MIN and self._logging_turns < LOGGING_TURNS_MAX:
            self._logging_turns += 1
        else:
            self._rest_ns = min(2 * self._rest_ns, REST_MAX_NS)

    def _run_ready(self, turn_ends_at: int) -> None:
        tree, ready, handlers = self._tree, self._scheduler.ready, self._handlers
        draw, stall_share = tree.random.random, self._stall_share
        while ready and self.held_calls < turn_ends_at and tree.ending is None:
            thread = ready.pop(int(draw() * len(ready)) if len(ready) > 1 else 0)
            answer, number = thread.answer, thread.number
            if answer is None and stall_share and thread.deadline is None and draw() < stall_share:
                stall(tree, thread)
                answer = WAITS
            elif answer is None:
                try:
                    answer = handlers[thread.number](tree, thread)
                except OSError as error:
                    answer = self._answer_after(error, thread)
            if answer != WAITS:
                self.held_calls += 1
                tree.run(thread, answer)
            if tree.after_call is not None:
                self._end_call(tree.after_call)
            if thread.number in self._unscheduled and number not in self._unscheduled:
                self._run_unscheduled(thread)
            if not ready and tree.ending is None:
                self._wake_others()

    def _run_unscheduled(self, thread: Thread) -> None:
        """The rest of a longer row of such calls is scheduled after all, so that time passes beside an endless one."""
        tree, ready = self._tree, self._scheduler.ready
        for _ in range(UNSCHEDULED_MAX):
            if not self._is_unscheduled(thread) or thread not in ready or tree.ending is not None:
                return
            place = ready.index(thread)
            del ready[place]
            try:
                answer = self._handlers[thread.number](tree, thread)
            except OSError as error:
                answer = self._answer_after(error, thread)
            tree.run(thread, answer)
            thread.process.held_calls -= 1
            if thread in ready:
                ready.remove(thread)
                ready.insert(place, thread)
            if tree.after_call is not None:
                self._end_call(tree.after_call)

    def _is_unscheduled(self, thread: Thread) -> bool:
        if thread.number == Call.FCNTL:
            return as_int(thread.arguments[1]) in (fcntl.F_GETFL, fcntl.F_SETFL)
        return thread.number in self._unscheduled

    def _end_call(self, after_call: Callable[[], None]) -> None:
        self._tree.after_call = None
        after_call()
        if self._is_dead:
            raise Killed

    def _wake_others(self) -> None:
        if self._tree.signalled:
            deliver_signals(self._tree)
        self._scheduler.wake_satisfied()

    def _answer_after(self, error: OSError, thread: Thread) -> int:
        if thread.notice is not None:
            if error.errno is not None and error.errno in CALLERS_ERRORS:
                return -error.errno
            if not self._tree.listener.is_held(thread.notice):
                return KERNEL  # it has been killed from outside, and `run` will notice its end
        raise Stuck(f"virtual time cannot follow the program's call of {name_of(thread.number)}: {error}") from error

    def _wake_at(self, time: int) -> None:
        """An earlier event is enough, because each turn asks for its next deadline."""
        if not self._wakeups or time < self._wakeups[0]:
            heappush(self._wakeups, time)
            self._loop.at(time - UPTIME_NS, self._wake)

    def _wake(self) -> None:
        heappop(self._wakeups)
        self._settle()
