"""One program's processes.  Lets a thread run, and waits until all stand still again.

A thread that runs comes back in one of four ways: with its next held call, with a new thread or process beside it, with
a new program, or not at all because its process has ended.  We poll the listener together with a pidfd for each
process, so a crash is noticed at once.
"""

from __future__ import annotations

import os
import select
import signal
from collections import Counter, deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from random import Random
from typing import cast

from harness.backends.simulator.lockstep.kernel import procfs
from harness.backends.simulator.lockstep.kernel.abi import Call
from harness.backends.simulator.lockstep.kernel.memory import Memory
from harness.backends.simulator.lockstep.kernel.process import Process, Thread
from harness.backends.simulator.lockstep.kernel.scheduler import Scheduler
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL, Listener
from harness.backends.simulator.lockstep.kernel.spawn import Launch
from harness.backends.simulator.lockstep.kernel.spins.parking import Parking
from harness.backends.simulator.lockstep.kernel.stuck import Stuck, refuse
from harness.backends.simulator.lockstep.kernel.watchdog import LOOK_EVERY_MS, Watchdog

CLONE_VFORK, CLONE_THREAD = 0x4000, 0x10000
THREADS_MAX, PROCESSES_MAX = 2000, 128
LAST_CALLS_MAX, ABSENT_CALLS_MAX = 50, 100

HELD_CALLS: Counter[int] = Counter()
"""The answered calls of all programs of this process, by their numbers.  `knhk bench server_costs` shows them."""


class Killed(Exception):
    """A fault has killed the program in the middle of its turn."""


class Tree:
    """`first_ending` says how the first process has ended.  `ending` says the same once the whole program is over.

    `signalled` has the processes that may have a new signal.  A value of `signalled` has the only threads that can have
    such a signal, or is None if each thread can.

    `signalfd_signals` is the union of the masks of all signalfds that the program has made.  `has_io_signals` says
    whether it has asked for signals such as SIGIO.  `absent_calls` and `last_calls` are for `account.py`.
    """

    def __init__(self, pid: int, listener: int, random: Random, launch: Launch) -> None:
        self.random = random
        self.container = launch.container
        self._launch = launch
        self.scheduler = Scheduler()
        self.listener = Listener(listener)
        self.processes: list[Process] = []  # in the order of their births, until they are reaped
        self.threads: dict[int, Thread] = {}
        self.signalled: dict[Process, set[Thread] | None] = {}
        self.stopped: set[Thread] = set()  # by a fault; they are neither ready nor among those that wait
        self.parking = Parking()
        self.signalfd_signals = 0
        self.has_io_signals = False
        self.absent_calls: dict[str, None] = {}
        self.on_absent: Callable[[str], None] | None = None
        self.last_calls: deque[tuple[int, int, tuple[int, ...], int]] = deque(maxlen=LAST_CALLS_MAX)
        self.first_ending: str | None = None
        self.ending: str | None = None
        self.was_killed = False
        self.after_call: Callable[[], None] | None = None
        """A handler may set this.  It is called once, when the thread has gone on to its next held call."""
        self.first_pid = pid
        self._poller = select.poll()
        self._poller.register(listener, select.POLLIN)
        self._only_a_notice = [(listener, select.POLLIN)]
        self._running: list[Thread] = []
        self._arrived: list[Thread] = []
        self._cloning: tuple[Thread, int] | None = None  # the caller and its flags, until the new thread has arrived

    def start(self) -> None:
        """Let the first process go as far as its exec.  Until then it runs our own Python code."""
        thread = self._add_thread(self.first_pid, self._add_process(self.first_pid, None))
        self._running.append(thread)
        self._await_all()
        while self.ending is None and thread.number != Call.EXECVE:
            self.scheduler.forget(thread)
            self.run(thread, KERNEL)

    def run(self, thread: Thread, answer: int) -> None:
        """Answer the thread's call, and wait for its next one.  It is then ready again."""
        self._release(thread, answer)
        if self._poller.poll(LOOK_EVERY_MS) == self._only_a_notice:
            notice = self.listener.receive()
            if notice and notice[1] == thread.tid:  # the usual case, kept short
                thread.notice, thread.number, thread.arguments = notice[0], notice[2], notice[4:]
                self.scheduler.ready.append(thread)
                return
            self._running.append(thread)
            self._note_arrival(notice)
        else:
            self._running.append(thread)
        self._await_all()

    def run_clone(self, thread: Thread, flags: int) -> None:
        if len(self.threads) >= THREADS_MAX:
            raise Stuck(f"the program has more than {THREADS_MAX} threads")
        self._close_reaped()
        if len(self.processes) >= PROCESSES_MAX:
            raise Stuck(f"the program has more than {PROCESSES_MAX} processes")
        self._cloning = (thread, flags)
        self._release(thread, KERNEL)
        self._running.append(thread)
        self._await_all()

    def run_exec(self, thread: Thread) -> None:
        """The thread goes on with the process's id if the exec succeeds, and all other threads are gone."""
        process = thread.process
        if thread.tid != process.pid:
            raise refuse("exec in a thread that is not the first of its process")
        self.scheduler.now()  # the counter goes away with the old program
        self.run(thread, KERNEL)
        if process.has_ended:
            return
        memory = Memory(process.pid)
        try:
            is_new = memory.take_over(self.random)
            if is_new:
                memory, process.memory = process.memory, memory
        finally:
            memory.close()
        if is_new:
            for other in process.threads[:]:
                if other is not thread:
                    self._remove_thread(other)
            process.close_copies()
            caller = process.vfork_caller
            self._resume_vfork_caller(process)
            self._await_all()
            if caller in self.scheduler.ready:  # it may have arrived before its child, or after
                self.scheduler.ready.remove(caller)
                self.scheduler.ready.append(caller)

    def run_thread_exit(self, thread: Thread) -> None:
        """Returns when the kernel has cleared the word that `pthread_join` waits on."""
        self._release(thread, KERNEL)
        procfs.await_state(thread.process.pid, thread.tid, (procfs.ZOMBIE, procfs.GONE))
        self._remove_thread(thread)
        self._look_after_children(thread.process)
        self._await_all()

    def hold(self, thread: Thread) -> bool:
        """After the watchdog has refused a running thread, bring it into a held call.  Return whether that worked."""
        if self._running == [thread] and self.parking.park_anywhere(thread):
            self._await_all()
        return thread.notice is not None

    def await_end_of(self, process: Process) -> None:
        """For a process that has got a fatal signal."""
        process.await_end()
        self._note_end(process)
        self._await_all()

    def give_descriptor(self, thread: Thread, ours: int, *, close_on_exec: bool, at: int | None = None) -> int:
        """Give the thread's process a copy of our descriptor, in place of the number `at` if given."""
        assert thread.notice is not None
        if at is not None:
            self.forget_descriptor(thread.process, at)
        return self.listener.add_descriptor(thread.notice, ours, close_on_exec=close_on_exec, at=at)

    def forget_descriptor(self, process: Process, number: int) -> None:
        descriptor = process.descriptors.pop(number, None)
        if descriptor is None:
            return
        for thread in [thread for thread in self.scheduler.waiting if descriptor in thread.watched]:
            self.scheduler.wake(thread)
        os.close(descriptor.fd)

    def visible_processes(self) -> dict[Process, Tree]:
        """Return the processes that the program can name, each with its tree.  These are all of its container."""
        trees = cast("list[Tree]", list(self.container.trees)) if self.container else [self]
        return {process: tree for tree in trees for process in tree.processes if not process.is_reaped()}

    def wake_soon(self) -> None:
        """Another program of the container has sent this one a signal."""
        assert self.container is not None
        self.container.trees[self]()

    def reap_first(self) -> None:
        if self.first_ending is None and self.processes:
            self.processes[0].reap()

    def note_absent(self, call: str) -> None:
        if len(self.absent_calls) < ABSENT_CALLS_MAX:
            self.absent_calls[call] = None
            if self.on_absent is not None:
                self.on_absent(call)

    def kill(self) -> None:
        self.was_killed = True
        for process in self.processes:
            process.send_signal(signal.SIGKILL)
        if self._cloning:  # a child that we do not know yet would survive
            with suppress(OSError):
                os.killpg(self.first_pid, signal.SIGKILL)
        for process in self.processes:
            process.await_end()
        for process in self.processes:
            process.reap()
            process.close()
        self.processes.clear()
        if self.container:
            self.container.trees.pop(self, None)
        for timer in self.scheduler.timers.values():
            timer.close()
        self.scheduler.timers.clear()
        os.close(self.listener.fd)

    def _release(self, thread: Thread, answer: int) -> None:
        notice = thread.notice
        assert notice is not None
        thread.notice = thread.answer = thread.deadline = None
        thread.on_wall_clock = False
        thread.masked_signals = 0
        thread.process.held_calls += 1
        HELD_CALLS[thread.number] += 1
        self.last_calls.append((thread.tid, thread.number, thread.arguments, answer))
        self.scheduler.show_time_in(thread.process.memory)
        if thread in self.parking.parked:
            self.parking.resume(thread, partial(self.listener.answer, notice, 0))
        else:
            self.listener.answer(notice, answer)

    def _await_all(self) -> None:
        watchdog = Watchdog(self.parking)
        while self.ending is None and (self._running or self._awaits_newborn()):
            events = dict(self._poller.poll(LOOK_EVERY_MS))
            if self.container and not any(event & select.POLLIN for event in events.values()):
                self.container.reap_visitors(self.first_pid)  # if that process is ending, the listener shows POLLHUP
            if not events:
                watchdog.look(self._running, is_alone=len(self._running) == 1 and self._cloning is None)
            for process in self.processes:
                if process.pidfd in events and not process.has_ended:
                    self._note_end(process)
            if events.get(self.listener.fd, 0) & select.POLLIN:
                self._note_arrival(self.listener.receive())
        self._cloning = None
        # The real order of their arrivals is a race.  `threads` has the order of their births.
        arrived = [thread for thread in self.threads.values() if thread in self._arrived]
        self._arrived.clear()
        for thread in arrived:
            self.scheduler.catch_up_with(thread.process.memory)
        self.scheduler.ready += arrived

    def _awaits_newborn(self) -> bool:
        """The caller of `clone` is back before its new thread.  The call may also have failed, or been interrupted."""
        if self._cloning is None or self._cloning[0].process.has_ended:
            return False
        caller, flags = self._cloning
        if flags & CLONE_THREAD:
            ids = procfs.threads_of(caller.process.pid)
        else:
            ids = procfs.children_of(caller.process.pid, caller.tid)
        known = {*self.threads, *(process.pid for process in self.processes)}
        for tid in ids:
            if tid not in known:
                self._running.append(self._add_newborn(tid))
                return True
        return False

    def _note_arrival(self, notice: tuple[int, ...] | None) -> None:
        if notice is None:
            return
        identity, tid, number = notice[:3]
        thread = self.threads.get(tid) or self._add_newborn(tid)
        thread.notice, thread.number, thread.arguments = identity, number, notice[4:]
        self._arrived.append(thread)
        if thread in self._running:
            self._running.remove(thread)

    def _add_newborn(self, tid: int) -> Thread:
        if self._cloning is None:
            raise Stuck("a thread has appeared that no known call has started")
        (caller, flags), self._cloning = self._cloning, None
        if flags & CLONE_THREAD:
            return self._add_thread(tid, caller.process)
        child = self._add_process(tid, caller.process)
        if flags & CLONE_VFORK:
            child.vfork_caller = caller
            self._running.remove(caller)
        return self._add_thread(tid, child)

    def _add_process(self, pid: int, parent: Process | None) -> Process:
        process = Process(pid, parent, self._launch)
        self.processes.append(process)
        self._poller.register(process.pidfd, select.POLLIN)
        if parent:
            parent.children.append(process)
        return process

    def _add_thread(self, tid: int, process: Process) -> Thread:
        thread = self.threads[tid] = Thread(tid, process)
        process.threads.append(thread)
        return thread

    def _remove_thread(self, thread: Thread) -> None:
        del self.threads[thread.tid]
        thread.process.threads.remove(thread)
        self.stopped.discard(thread)
        self.parking.parked.pop(thread, None)
        self.scheduler.forget(thread)
        if thread in self._running:
            self._running.remove(thread)

    def _resume_vfork_caller(self, child: Process) -> None:
        caller, child.vfork_caller = child.vfork_caller, None
        if caller and caller.notice is None and not caller.process.has_ended:
            self._running.append(caller)

    def _note_end(self, process: Process) -> None:
        process.has_ended = True
        self._poller.unregister(process.pidfd)
        for thread in process.threads[:]:
            self._remove_thread(thread)
        process.close_copies()
        result = process.reap()  # this call also waits until the kernel has sent SIGCHLD to the parent
        if process.parent is None:
            self.first_ending = _describe(result)
            if not self._launch.outlives_first:
                self.ending = self.first_ending
                return
        else:
            self.signalled[process.parent] = None
            self._resume_vfork_caller(process)
            if process.parent.has_ended:
                self._tell_process_one()
        self._look_after_children(process)
        if all(other.has_ended for other in self.processes):
            self.ending = self.first_ending

    def _tell_process_one(self) -> None:
        """An orphan has ended.  If this is a visitor, its SIGCHLD goes to another program."""
        if self.container is None or self.first_pid == self.container.first_pid:
            return
        for process, tree in self.visible_processes().items():
            if process.pid == self.container.first_pid:
                tree.signalled[process] = None
                tree.wake_soon()

    def _look_after_children(self, parent: Process) -> None:
        """A thread of the parent has ended.  A child may get a signal for that, and a subreaper may adopt it."""
        for child in parent.children[:]:
            if parent.has_ended:
                self._note_adoption(child, parent)
            if child.has_ended:
                continue
            self.signalled[child] = None
            if self._is_killed(child):
                child.await_end()
                self._note_end(child)

    def _note_adoption(self, child: Process, parent: Process) -> None:
        if child.is_reaped():
            return
        adopter = self.threads.get(procfs.status_of(child.pid, child.pid).parent)
        if adopter is not None:
            parent.children.remove(child)
            child.parent = adopter.process
            adopter.process.children.append(child)
            self.signalled[adopter.process] = None

    def _is_killed(self, process: Process) -> bool:
        for thread in process.threads:
            if thread.notice is not None:
                procfs.await_state(process.pid, thread.tid, procfs.STANDING)
                return not self.listener.is_held(thread.notice)
        return False

    def _close_reaped(self) -> None:
        for process in [process for process in self.processes if process.has_ended]:
            if process.parent and (process.is_reaped() or process.parent.has_ended):
                process.reap()
                process.close()
                process.parent.children.remove(process)
                self.processes.remove(process)


def _describe(result: os.waitid_result | None) -> str:
    if result is None:
        return "an unknown cause"
    if result.si_code == os.CLD_EXITED:
        return f"exit code {result.si_status}"
    try:
        return f"signal {signal.Signals(result.si_status).name}"
    except ValueError:
        return f"signal {result.si_status}"
