"""Waits for the record locks of fcntl(2).  The locks stay real, and the kernel takes one once nothing is in its way."""

from __future__ import annotations

import fcntl
import struct
from functools import partial

from harness.backends.simulator.lockstep.kernel.abi import as_int
from harness.backends.simulator.lockstep.kernel.calls.table import handles_operations
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.tree import Tree

LOCK = struct.Struct("<h22xi4x")  # its type and its holder; the range lies between them
F_GETLK, F_SETLKW, F_OFD_GETLK = 5, 7, 36


@handles_operations("F_SETLKW", "F_OFD_SETLKW")
def wait_for_lock(tree: Tree, thread: Thread) -> int:
    number, operation, lock_at = thread.arguments[:3]
    descriptor = thread.process.descriptor(as_int(number))
    wanted = thread.process.memory.read(lock_at, LOCK.size)
    if LOCK.unpack(wanted)[0] == fcntl.F_UNLCK:
        return KERNEL
    owner = thread.process.pid if as_int(operation) == F_SETLKW else None
    is_free = partial(_is_free, descriptor.fd, wanted, owner)
    if is_free():
        return KERNEL
    return tree.scheduler.wait(thread, until=is_free, watched=(descriptor,))


def _is_free(fd: int, wanted: bytes, owner: int | None) -> bool:
    """`owner` is the process that would have the lock, or None for the open file, which our copy shares.

    Linux names only one lock that is in the way.  If that is the owner's, another may still block the call.  The
    watchdog then refuses the program.
    """
    kind, holder = LOCK.unpack(fcntl.fcntl(fd, F_OFD_GETLK if owner is None else F_GETLK, wanted))
    return bool(kind == fcntl.F_UNLCK or holder == owner)
