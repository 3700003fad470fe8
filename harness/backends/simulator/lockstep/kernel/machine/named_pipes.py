"""The `open` of a named pipe, which waits until the other end is opened too (fifo(7)).

We open the pipe without blocking, and give the program that descriptor when the other end is there.  A reader's
descriptor exists during its wait, so that a writer can find it.

To look at the file of each `open` would be slow.  So we only begin with that when a program has made a named pipe.
"""

from __future__ import annotations

import errno
import os
import select
import stat
from collections.abc import Mapping
from functools import partial

from harness.backends.simulator.lockstep.kernel.abi import Call, system_call
from harness.backends.simulator.lockstep.kernel.calls import Handler
from harness.backends.simulator.lockstep.kernel.calls.signals import ERESTARTSYS
from harness.backends.simulator.lockstep.kernel.paths import AT, FIRST, reach
from harness.backends.simulator.lockstep.kernel.process import Descriptor, Thread
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.tree import Tree

SPLICE_F_NONBLOCK = 0x2


class NamedPipes:
    """One serves all machines of a run, because two containers may share a volume."""

    def __init__(self) -> None:
        self._may_exist = False

    def calls(self, others: Mapping[int, Handler]) -> dict[int, Handler]:
        """Return `others`, and the handlers that see a call before them."""
        opens = {call: partial(self._open, others[call]) for call in (Call.OPEN, Call.OPENAT)}
        return {**others, **opens, Call.MKNOD: self._make, Call.MKNODAT: self._make}

    def _make(self, tree: Tree, thread: Thread) -> int:
        self._may_exist = True
        return KERNEL

    def _open(self, otherwise: Handler, tree: Tree, thread: Thread) -> int:
        if not self._may_exist:
            return otherwise(tree, thread)
        argument = AT if thread.number == Call.OPENAT else FIRST
        flags = thread.arguments[argument.path + 1]
        direction = flags & os.O_ACCMODE
        if direction == os.O_RDWR or flags & (os.O_NONBLOCK | os.O_PATH | os.O_DIRECTORY | os.O_EXCL):
            return otherwise(tree, thread)
        path = reach(thread, argument, follows=True)
        if _slot_of(thread) not in thread.process.descriptors and not _is_named_pipe(path):
            return otherwise(tree, thread)
        has_other_end = partial(_has_other_end, thread, path, direction)
        if not has_other_end():
            return tree.scheduler.wait(thread, until=has_other_end, interrupted=partial(_give_up, tree, thread))
        return _hand_over(tree, thread, close_on_exec=bool(flags & os.O_CLOEXEC))


def _is_named_pipe(path: str) -> bool:
    """A path such as /dev/fd/63 leads to a pipe without a name, whose `open` never waits."""
    try:
        is_pipe = stat.S_ISFIFO(os.stat(path).st_mode)  # noqa: PTH116
    except OSError:
        return False
    return is_pipe and os.path.exists(os.path.realpath(path))  # noqa: PTH110


def _slot_of(thread: Thread) -> int:
    """The process keeps our descriptor under this number, which no program can name.  So its end closes ours too."""
    return -1000 - thread.tid


def _has_other_end(thread: Thread, path: str, direction: int) -> bool:
    descriptors, slot = thread.process.descriptors, _slot_of(thread)
    if slot not in descriptors:
        try:
            descriptors[slot] = Descriptor(os.open(path, direction | os.O_NONBLOCK))
        except OSError:  # ENXIO: the pipe has no reader yet
            return False
    return direction == os.O_WRONLY or _has_had_writer(descriptors[slot].fd)


def _has_had_writer(reader: int) -> bool:
    """Data and POLLHUP show a writer.  Otherwise `tee` tells an empty pipe from one without a writer."""
    poller = select.poll()
    poller.register(reader, select.POLLIN)
    if poller.poll(0):
        return True
    scratch = os.pipe()
    try:
        system_call(Call.TEE, reader, scratch[1], 1, SPLICE_F_NONBLOCK)
    except BlockingIOError:
        return True
    finally:
        for end in scratch:
            os.close(end)
    return False


def _hand_over(tree: Tree, thread: Thread, *, close_on_exec: bool) -> int:
    ours = thread.process.descriptors.pop(_slot_of(thread)).fd
    try:
        os.set_blocking(ours, True)
        return tree.give_descriptor(thread, ours, close_on_exec=close_on_exec)
    except OSError as error:  # such as too many open files
        return -(error.errno or errno.EIO)
    finally:
        os.close(ours)


def _give_up(tree: Tree, thread: Thread) -> int:
    """A signal has interrupted the wait."""
    tree.forget_descriptor(thread.process, _slot_of(thread))
    return -ERESTARTSYS
