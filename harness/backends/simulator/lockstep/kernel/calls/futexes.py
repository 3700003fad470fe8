"""Futexes, on which all locks and condition variables wait (futex(2)).  The kernel never sees them.

So its own wakes reach nobody: those at a thread's exit, for `pthread_join` and for each robust mutex that the thread
has held.  Nor does the wake of another program that shares the memory.  But in all these cases the word changes, and
we end the wait for that.  Its thread cannot tell this from a wait that came too late.
"""

from __future__ import annotations

import errno
import operator
from functools import partial

from harness.backends.simulator.lockstep.kernel.abi import (
    INT,
    Call,
    as_int,
    failure,
)
from harness.backends.simulator.lockstep.kernel.calls import futex_locks
from harness.backends.simulator.lockstep.kernel.calls.futex_words import (
    ON_WALL_CLOCK,
    OPERATION_BITS,
    PRIVATE,
    SharedWord,
    key_of,
)
from harness.backends.simulator.lockstep.kernel.calls.table import handles
from harness.backends.simulator.lockstep.kernel.process import Process, Thread
from harness.backends.simulator.lockstep.kernel.scheduler import SLACK_NS
from harness.backends.simulator.lockstep.kernel.tree import Tree

WAIT, WAKE, REQUEUE, CMP_REQUEUE, WAIT_BITSET, WAKE_BITSET = 0, 1, 3, 4, 9, 10
WAIT_OPERATIONS = (WAIT, WAIT_BITSET)
ANY_BIT = -1
WAKE_OP = 5
CHANGES = (lambda old, operand: operand, operator.add, operator.or_, lambda old, operand: old & ~operand, operator.xor)
COMPARISONS = (operator.eq, operator.ne, operator.lt, operator.le, operator.gt, operator.ge)
"""Both are in the order of their numbers in FUTEX_WAKE_OP."""


@handles(Call.FUTEX)
def futex(tree: Tree, thread: Thread) -> int:
    address, flags, value, timeout_at, _, third_value = thread.arguments
    operation, process, scheduler = flags & OPERATION_BITS, thread.process, tree.scheduler
    if operation in futex_locks.OPERATIONS:
        return futex_locks.carry_out(tree, thread, operation)
    key = key_of(process, address, flags)
    if operation in WAIT_OPERATIONS:
        if not _holds(process, address, value):
            return -errno.EAGAIN
        if timeout_at and thread.deadline is None:
            timeout = process.memory.read_time(timeout_at) + SLACK_NS
            if operation == WAIT:
                thread.deadline = scheduler.now() + timeout
            elif flags & ON_WALL_CLOCK:
                thread.deadline, thread.on_wall_clock = timeout - scheduler.wall_offset, True
            else:
                thread.deadline = timeout
        thread.futex, thread.yields = key, 0
        scheduler.futexes.setdefault(key, []).append(thread)
        until = partial(_has_changed, thread) if isinstance(key, SharedWord) else None
        return scheduler.wait(thread, timed_out=-errno.ETIMEDOUT, until=until)

    waiters = scheduler.futexes.get(key, [])
    if operation == WAKE:
        woken = waiters[: max(as_int(value), 1)]
    elif operation == WAKE_BITSET:
        woken = [waiter for waiter in waiters if _bits_of(waiter) & as_int(third_value)][: max(as_int(value), 1)]
    elif operation in (REQUEUE, CMP_REQUEUE):
        if operation == CMP_REQUEUE and not _holds(process, address, third_value):
            return -errno.EAGAIN
        woken = waiters[:]  # in place of moving them: each waiter must expect a wake without a reason
    else:
        second_waiters = _change_second_word(tree, thread)
        woken = waiters[: max(as_int(value), 1)]
        woken += [waiter for waiter in second_waiters if waiter not in woken][: max(as_int(timeout_at), 1)]
    for waiter in woken:
        scheduler.wake(waiter, 0)
    return len(woken)


def _change_second_word(tree: Tree, thread: Thread) -> list[Thread]:
    """Do the arithmetic of FUTEX_WAKE_OP.  Return the waiters of that word, if its old value passes the comparison."""
    _, flags, _, _, address, code = thread.arguments
    shifts, change, comparison = code >> 31 & 1, code >> 28 & 7, code >> 24 & 15
    operand, compared = (as_int(code << unused) >> 20 for unused in (8, 20))  # twelve bits each, with a sign
    if change >= len(CHANGES) or comparison >= len(COMPARISONS):
        raise failure(errno.EINVAL)
    if shifts:
        operand = 1 << (operand & 31)
    process = thread.process
    (old,) = INT.unpack(process.memory.read(address, INT.size))
    process.memory.write(address, INT.pack(as_int(CHANGES[change](old, operand))))
    if not COMPARISONS[comparison](old, compared):
        return []
    return tree.scheduler.futexes.get(key_of(process, address, flags), [])


def wake_joiners(tree: Tree, process: Process) -> None:
    """Call this after a thread's exit."""
    for thread in process.threads:
        if thread.futex is not None and not thread.arguments[1] & PRIVATE and _has_changed(thread):
            tree.scheduler.wake(thread, 0)


def _has_changed(waiter: Thread) -> bool:
    address, _, value = waiter.arguments[:3]
    try:
        return not _holds(waiter.process, address, value)
    except OSError:  # another thread has unmapped the word, and Linux lets the wait go on
        return False


def _holds(process: Process, address: int, value: int) -> bool:
    return int.from_bytes(process.memory.read(address, INT.size), "little") == value & 0xFFFFFFFF


def _bits_of(waiter: Thread) -> int:
    if waiter.arguments[1] & OPERATION_BITS == WAIT_BITSET:
        return as_int(waiter.arguments[5])
    return ANY_BIT
