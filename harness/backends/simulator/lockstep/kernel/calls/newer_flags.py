"""Two flags that work here although the real kernel may lack them.

O_DIRECT       Files in memory have it since Linux 6.6, and it has no effect on them.  So we leave it out, and mark the
               open file.  The mark is its signal of F_SETSIG, which follows it through `dup`, `fork` and `exec`.  We
               set SIGIO, which is also the signal that an open file without the mark would send.
RWF_NOAPPEND   It exists since Linux 6.9.  We make the write, and take O_APPEND from the open file meanwhile.

The same calls are held on each kernel, so the run is the same.
"""

from __future__ import annotations

import errno
import fcntl
import os
import signal
import stat
from contextlib import suppress
from functools import cache, partial

from harness.backends.simulator.lockstep.kernel import procfs
from harness.backends.simulator.lockstep.kernel.abi import Call, as_int, file_in_memory
from harness.backends.simulator.lockstep.kernel.calls.streams import buffers_of
from harness.backends.simulator.lockstep.kernel.calls.table import Handler, handles_operations
from harness.backends.simulator.lockstep.kernel.paths import OPENS, flags_of_open, reach_as_mounted
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.tree import Tree

RWF_APPEND, RWF_NOAPPEND = 0x10, 0x20
AT_POSITION = (1 << 64) - 1
"""The offset -1 of `pwritev2`."""
OFFSET_MAX = (1 << 63) - 1
DIRECT_MARK = signal.SIGIO


@cache
def memory_has_direct() -> bool:
    descriptor = file_in_memory()
    try:
        os.close(os.open(f"/proc/self/fd/{descriptor}", os.O_DIRECT))  # only `open` enables it, also on a new kernel
    except OSError:
        return False
    finally:
        os.close(descriptor)
    return True


def add_newer_flags(handlers: dict[int, Handler]) -> None:
    """Take the kernel's place behind these handlers."""
    stand_ins = {Call.PWRITEV2: _write_without_append}
    if not memory_has_direct():
        stand_ins |= dict.fromkeys((Call.OPEN, Call.OPENAT), _open_without_direct)
    for number, stand_in in stand_ins.items():
        handlers[number] = partial(_behind, handlers[number], stand_in)


def _behind(handler: Handler, stand_in: Handler, tree: Tree, thread: Thread) -> int:
    answer = handler(tree, thread)
    if answer != KERNEL:
        return answer
    try:
        return stand_in(tree, thread)
    except OSError as error:
        return -(error.errno or errno.EIO)


def _open_without_direct(tree: Tree, thread: Thread) -> int:
    flags, argument = as_int(flags_of_open(thread)), OPENS[thread.number]
    if not flags & os.O_DIRECT or flags & os.O_PATH:
        return KERNEL
    path = reach_as_mounted(thread, argument, follows=not flags & (os.O_NOFOLLOW | os.O_EXCL))
    if not path or not _will_be_regular(path, flags):
        return KERNEL
    mode = thread.arguments[argument.path + 2] & 0o7777
    our_umask = os.umask(procfs.umask_of(thread.tid))
    try:
        ours = os.open(path, flags & ~os.O_DIRECT, mode)
    finally:
        os.umask(our_umask)
    try:
        fcntl.fcntl(ours, fcntl.F_SETSIG, DIRECT_MARK)
        return tree.give_descriptor(thread, ours, close_on_exec=bool(flags & os.O_CLOEXEC))
    finally:
        os.close(ours)


def _will_be_regular(path: str, flags: int) -> bool:
    """To open anything else could block us."""
    with suppress(FileNotFoundError):
        return flags & os.O_TMPFILE == os.O_TMPFILE or stat.S_ISREG(os.stat(path).st_mode)  # noqa: PTH116
    return True


@handles_operations("F_GETFL", "F_SETFL")
def status_flags(tree: Tree, thread: Thread) -> int:
    if memory_has_direct():
        return KERNEL
    number, operation, wanted = map(as_int, thread.arguments[:3])
    ours = thread.process.descriptor(number).fd
    flags = fcntl.fcntl(ours, fcntl.F_GETFL)
    if flags & os.O_PATH or not stat.S_ISREG(os.fstat(ours).st_mode):
        return KERNEL
    is_marked = fcntl.fcntl(ours, fcntl.F_GETSIG) == DIRECT_MARK
    if operation == fcntl.F_GETFL:
        return flags | os.O_DIRECT if is_marked else flags
    if wanted & os.O_DIRECT:
        fcntl.fcntl(ours, fcntl.F_SETFL, wanted & ~os.O_DIRECT)
        fcntl.fcntl(ours, fcntl.F_SETSIG, DIRECT_MARK)
        return 0
    if is_marked:
        fcntl.fcntl(ours, fcntl.F_SETSIG, 0)
    return KERNEL


def _write_without_append(tree: Tree, thread: Thread) -> int:
    number, _, _, offset, _, own_flags = thread.arguments
    if not own_flags & RWF_NOAPPEND:
        return KERNEL
    theirs = thread.process.descriptor(as_int(number)).fd
    if not stat.S_ISREG(os.fstat(theirs).st_mode):
        tree.note_absent("pwritev2(RWF_NOAPPEND)")
        return -errno.EOPNOTSUPP
    if own_flags & RWF_APPEND or OFFSET_MAX < offset < AT_POSITION:
        return -errno.EINVAL
    content = b"".join(thread.process.memory.read(address, size) for address, size in buffers_of(thread) if size)
    flags = fcntl.fcntl(theirs, fcntl.F_GETFL)
    fcntl.fcntl(theirs, fcntl.F_SETFL, flags & ~(os.O_APPEND | os.O_DIRECT))  # none of the program's threads runs now
    try:
        return os.write(theirs, content) if offset == AT_POSITION else os.pwrite(theirs, content, offset)
    finally:
        fcntl.fcntl(theirs, fcntl.F_SETFL, flags)
