"""Signals between the threads and processes of one program.

Signals stay real.  The kernel chooses a thread, and runs the handler when the call of that thread returns.  A held call
does not return by itself.  So after a signal was sent, `deliver_signals` ends the wait of the chosen thread.

That thread can be recognised: the signal has woken it, and it has gone back to wait in a state that only a fatal signal
ends.  /proc shows this as the state D.
"""

from __future__ import annotations

import errno
import signal
from collections.abc import Iterable

from harness.backends.simulator.lockstep.kernel import procfs
from harness.backends.simulator.lockstep.kernel.abi import (
    LONG,
    Call,
    as_int,
)
from harness.backends.simulator.lockstep.kernel.calls.table import handles, handles_operations, never_restarted
from harness.backends.simulator.lockstep.kernel.process import Process, Thread
from harness.backends.simulator.lockstep.kernel.scheduler import WAITS
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.stuck import refuse
from harness.backends.simulator.lockstep.kernel.tree import Tree

ERESTARTSYS = 512
"""The kernel turns this into a restart or into EINTR, as the handler asks.  Only the chosen thread may get it."""
STOP_SIGNALS = (signal.SIGSTOP, signal.SIGTSTP, signal.SIGTTIN, signal.SIGTTOU)
ALL_SIGNALS = (1 << 64) - 1


def deliver_signals(tree: Tree) -> None:
    """A process stays in `tree.signalled` while a signal can reach a thread, which may still pass it on to another."""
    staying: dict[Process, set[Thread] | None] = {}
    while tree.signalled:  # a fatal signal adds the parent and the children
        process = next(iter(tree.signalled))
        targets = tree.signalled.pop(process)
        if _deliver_to(tree, process, targets):
            staying[process] = targets
    if tree.has_io_signals:
        staying |= {process: None for process in tree.processes if not process.has_ended}
    tree.signalled = staying


def _deliver_to(tree: Tree, process: Process, targets: set[Thread] | None) -> bool:
    scheduler, reaches_a_thread = tree.scheduler, False
    for thread in process.threads[:]:
        if targets is not None and thread not in targets:
            continue
        if thread.notice is None:  # suspended by its vfork
            reaches_a_thread = True
            continue
        status = procfs.await_state(process.pid, thread.tid, procfs.STANDING)
        if not tree.listener.is_held(thread.notice):
            tree.await_end_of(process)
            return False
        is_awaited = status.pending & thread.awaited_signals
        chosen_for = status.pending & ~status.blocked if status.state == procfs.IN_KILLABLE_WAIT else 0
        if not (is_awaited or chosen_for):
            continue
        reaches_a_thread = True
        if thread in scheduler.waiting and (is_awaited or chosen_for & ~thread.masked_signals):
            scheduler.wake(thread, None if is_awaited else _answer_to_signal(thread))
    return reaches_a_thread


def _answer_to_signal(thread: Thread) -> int:
    if thread.interrupted:
        return thread.interrupted()
    return -ERESTARTSYS if thread.deadline is None else -errno.EINTR


def send_signal(tree: Tree, process: Process, number: int, information: bytes | None = None) -> None:
    """We send it ourselves, so that a fatal signal has done its work before any thread goes on."""
    process.send_signal(number, information)
    tree.signalled[process] = None
    deliver_signals(tree)


def apply_mask(thread: Thread, mask_at: int) -> bool:
    """For a call that has a mask of its own, such as `ppoll`.  Return whether that lets a pending signal through."""
    thread.masked_signals = signals_at(thread, mask_at)
    return awaits_pending(thread, ALL_SIGNALS & ~thread.masked_signals)


def awaits_pending(thread: Thread, signals: int) -> bool:
    """Return whether one of these signals is pending.  If not, the thread's next wait ends with such a signal."""
    if procfs.status_of(thread.process.pid, thread.tid).pending & signals:
        return True
    thread.awaited_signals = signals
    return False


def signals_at(thread: Thread, address: int) -> int:
    return int.from_bytes(thread.process.memory.read(address, LONG.size), "little")


def _refuse_stops(number: int) -> None:
    if number in STOP_SIGNALS:
        raise refuse(f"the signal {signal.Signals(number).name}")


@handles(Call.KILL, Call.PIDFD_SEND_SIGNAL)
def kill(tree: Tree, thread: Thread) -> int:
    """A program sees only its own processes, or those of its container, as if it had a machine to itself."""
    which, number = map(as_int, thread.arguments[:2])
    sender = thread.process
    _refuse_stops(number)
    trees = tree.visible_processes()
    targets = _targets_of(thread, which, trees)
    if not targets:
        return -errno.ESRCH
    for process in targets:
        if trees[process] is not tree:
            trees[process].wake_soon()
    names_one_process = which > 0 or thread.number == Call.PIDFD_SEND_SIGNAL
    if names_one_process and _survives(targets[0], number):
        trees[targets[0]].signalled[targets[0]] = None
        return KERNEL  # so the signal has its true sender
    for process in targets:
        if not (_is_process_one(process) and number == signal.SIGKILL):  # only from outside does that kill it
            send_signal(trees[process], process, number)
    return WAITS if sender.has_ended or tree.ending else 0


def _targets_of(thread: Thread, which: int, processes: Iterable[Process]) -> list[Process]:
    sender = thread.process
    if thread.number == Call.PIDFD_SEND_SIGNAL:
        pid = procfs.pid_behind(sender.pid, which)
        return [process for process in processes if process.pid == pid]
    if which > 0:
        return [process for process in processes if process.own_pid == which]
    if which == -1:
        return [process for process in processes if process is not sender and not _is_process_one(process)]
    group = -which or sender.own_group()
    return [process for process in processes if process.own_group() == group]


def _is_process_one(process: Process) -> bool:
    return process.container is not None and process.own_pid == 1


def _survives(process: Process, number: int) -> bool:
    """Return whether the process has a handler for the signal, or blocks it in all threads."""
    if not 0 < number <= signal.SIGRTMAX:
        return False
    statuses = (procfs.status_of(process.pid, thread.tid) for thread in process.threads)
    return all((status.caught | status.blocked) & procfs.signal_bit(number) for status in statuses)


@handles(Call.TKILL, Call.TGKILL, Call.RT_SIGQUEUEINFO, Call.RT_TGSIGQUEUEINFO)
def tgkill(tree: Tree, thread: Thread) -> int:
    """The kernel sends these, because libraries check who the sender is."""
    names_process_too = thread.number in (Call.TGKILL, Call.RT_TGSIGQUEUEINFO)
    tid, number = map(as_int, thread.arguments[1:3] if names_process_too else thread.arguments[:2])
    _refuse_stops(number)
    target = next((other for other in tree.threads.values() if other.own_tid == tid), None)
    if target is None:
        return -errno.ESRCH
    if thread.number == Call.RT_SIGQUEUEINFO:  # it is for the whole process
        tree.signalled[target.process] = None
    else:
        _note_signal_for(tree, target)
    return KERNEL


def _note_signal_for(tree: Tree, target: Thread) -> None:
    """Go preempts by such signals.  To look at all threads for each of them would be slow."""
    targets = tree.signalled.setdefault(target.process, set())
    if targets is not None:
        targets.add(target)


@handles(Call.MQ_NOTIFY)
@handles_operations("F_SETOWN", "F_SETOWN_EX", "F_SETLEASE", "F_NOTIFY", "FIOSETOWN", "SIOCSPGRP")
def ask_for_io_signals(tree: Tree, thread: Thread) -> int:
    """The kernel sends a signal such as SIGIO without any call that we see.  So from now on we always look."""
    tree.has_io_signals = True
    tree.signalled[thread.process] = None
    return KERNEL


@handles(Call.PAUSE)
def pause(tree: Tree, thread: Thread) -> int:
    return tree.scheduler.wait(thread, interrupted=never_restarted)


@handles(Call.RT_SIGSUSPEND)
def sigsuspend(tree: Tree, thread: Thread) -> int:
    if apply_mask(thread, thread.arguments[0]):
        return KERNEL
    return tree.scheduler.wait(thread, interrupted=never_restarted)


@handles(Call.RT_SIGTIMEDWAIT)
def sigtimedwait(tree: Tree, thread: Thread) -> int:
    wanted_at, _, timeout_at = thread.arguments[:3]
    if timeout_at and thread.deadline is None:
        thread.deadline = tree.scheduler.now() + thread.process.memory.read_time(timeout_at)
    if awaits_pending(thread, signals_at(thread, wanted_at)):
        return KERNEL
    return tree.scheduler.wait(thread, timed_out=-errno.EAGAIN, interrupted=never_restarted)
