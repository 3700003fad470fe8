"""Descriptors from which a program reads its signals (signalfd(2)).

They stay real, and the kernel does each read.  But a signalfd is readable for a thread that has one of its signals
pending, whoever has made it.  So our copy is never readable, and an epoll that we poll even forgets its event.

Therefore, while we poll for a thread, we make its pending signals pending for ourselves.  The kernel then gives us the
answer that the thread would get, also for an epoll within another, or one that reports only edges.
"""

from __future__ import annotations

import ctypes
import os
import signal
import threading
from functools import partial

from harness.backends.simulator.lockstep.kernel import procfs
from harness.backends.simulator.lockstep.kernel.abi import LONG, TIME, Call, system_call
from harness.backends.simulator.lockstep.kernel.calls.signals import signals_at
from harness.backends.simulator.lockstep.kernel.calls.table import handles
from harness.backends.simulator.lockstep.kernel.process import Condition, Thread
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.tree import Tree

UNBLOCKABLE = procfs.signal_bit(signal.SIGKILL) | procfs.signal_bit(signal.SIGSTOP)
_NO_WAIT = ctypes.create_string_buffer(TIME.size)


@handles(Call.SIGNALFD, Call.SIGNALFD4)
def signalfd(tree: Tree, thread: Thread) -> int:
    tree.signalfd_signals |= signals_at(thread, thread.arguments[1]) & ~UNBLOCKABLE
    for other in thread.process.threads:
        if other in tree.scheduler.waiting and other.watched:
            tree.scheduler.wake(other)  # its wait began without these signals, and may soon include the signalfd
    return KERNEL


def as_seen_by(tree: Tree, thread: Thread, is_ready: Condition) -> Condition:
    """Return the same test of our copies, with the signals that the thread has pending now."""
    pending = _pending(tree, thread)
    return partial(_poll_with, pending, is_ready) if pending else is_ready


def await_signalfds(tree: Tree, thread: Thread) -> None:
    """Call this before the thread waits.  Its handler is called again when it gets a further signal of a signalfd."""
    thread.awaited_signals |= tree.signalfd_signals & ~_pending(tree, thread)


def _pending(tree: Tree, thread: Thread) -> int:
    if not tree.signalfd_signals:
        return 0
    return procfs.status_of(thread.process.pid, thread.tid).pending & tree.signalfd_signals


def _poll_with(signals: int, is_ready: Condition) -> object:
    """The C library would keep two of the signals from us, so we make the calls ourselves."""
    wanted, before = ctypes.c_uint64(signals), ctypes.c_uint64()
    wanted_at, before_at = ctypes.addressof(wanted), ctypes.addressof(before)
    numbers = [number for number in range(1, signals.bit_length() + 1) if signals & procfs.signal_bit(number)]
    system_call(Call.RT_SIGPROCMASK, signal.SIG_BLOCK, wanted_at, before_at, LONG.size)
    try:
        for number in numbers:
            system_call(Call.TGKILL, os.getpid(), threading.get_native_id(), number)
        return is_ready()
    finally:
        for _ in numbers:
            system_call(Call.RT_SIGTIMEDWAIT, wanted_at, 0, ctypes.addressof(_NO_WAIT), LONG.size)
        system_call(Call.RT_SIGPROCMASK, signal.SIG_SETMASK, before_at, 0, LONG.size)
