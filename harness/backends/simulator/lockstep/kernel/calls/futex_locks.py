"""Futexes with priority inheritance, which uWSGI uses for its locks.  No thread has a priority here.

The word of such a futex has the id of the thread that holds it.  An unlock hands it to the first waiter, as on Linux.
The word can also become free behind our back: by the end of its holder, or by another program.  So a waiter looks, too.

Not emulated: the end of a holder frees only a robust mutex.
"""

from __future__ import annotations

import errno
import struct
from collections.abc import Hashable
from functools import partial

from harness.backends.simulator.lockstep.kernel.abi import Call
from harness.backends.simulator.lockstep.kernel.calls.futex_words import ON_WALL_CLOCK, OPERATION_BITS, key_of
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.scheduler import SLACK_NS
from harness.backends.simulator.lockstep.kernel.tree import Tree

LOCK, UNLOCK, TRYLOCK, LOCK_ON_EITHER_CLOCK = 6, 7, 8, 13
OPERATIONS = (LOCK, UNLOCK, TRYLOCK, LOCK_ON_EITHER_CLOCK)
WORD = struct.Struct("<I")
HAS_WAITERS, HOLDER_BITS = 1 << 31, (1 << 30) - 1
ERESTARTNOINTR = 513
"""The call begins again after a signal's handler.  The C library would take EINTR for success."""


def carry_out(tree: Tree, thread: Thread, operation: int) -> int:
    if operation == UNLOCK:
        return _unlock(tree, thread)
    word = _read(thread)
    holder = word & HOLDER_BITS
    if holder == thread.own_tid:
        return -errno.EDEADLK
    if not holder:
        _write(thread, word | thread.own_tid)  # the mark of a holder that has died stays
        return 0
    if operation == TRYLOCK:
        return -errno.EAGAIN
    _, flags, _, timeout_at = thread.arguments[:4]
    if timeout_at and thread.deadline is None:
        time = thread.process.memory.read_time(timeout_at) + SLACK_NS
        thread.on_wall_clock = operation == LOCK or bool(flags & ON_WALL_CLOCK)
        thread.deadline = time - tree.scheduler.wall_offset if thread.on_wall_clock else time
    _write(thread, word | HAS_WAITERS)  # the holder then unlocks by a call
    return tree.scheduler.wait(
        thread, timed_out=-errno.ETIMEDOUT, until=partial(_is_free, thread), interrupted=lambda: -ERESTARTNOINTR
    )


def _unlock(tree: Tree, thread: Thread) -> int:
    if _read(thread) & HOLDER_BITS != thread.own_tid:
        return -errno.EPERM
    key = _key(thread)
    for waiter in tree.scheduler.waiting:
        if _waits_for_a_lock(waiter) and _key(waiter) == key:
            _write(thread, waiter.own_tid | HAS_WAITERS)
            tree.scheduler.wake(waiter, 0)
            return 0
    _write(thread, 0)
    return 0


def _waits_for_a_lock(thread: Thread) -> bool:
    return thread.number == Call.FUTEX and thread.arguments[1] & OPERATION_BITS in (LOCK, LOCK_ON_EITHER_CLOCK)


def _key(thread: Thread) -> Hashable:
    address, flags = thread.arguments[:2]
    return key_of(thread.process, address, flags)


def _is_free(waiter: Thread) -> bool:
    try:
        return not _read(waiter) & HOLDER_BITS
    except OSError:  # another thread has unmapped the word
        return False


def _read(thread: Thread) -> int:
    word: int = WORD.unpack(thread.process.memory.read(thread.arguments[0], WORD.size))[0]
    return word


def _write(thread: Thread, word: int) -> None:
    thread.process.memory.write(thread.arguments[0], WORD.pack(word))
