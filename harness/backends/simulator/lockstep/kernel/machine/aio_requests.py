"""Carries out one request of native AIO as the plain read, write or sync that it stands for.

As on Linux, a request can fail in two ways.  A malformed one makes `io_submit` fail.  Any other gets an event, whose
result may be an error.
"""

from __future__ import annotations

import errno
import os
import stat
import struct
from typing import NamedTuple

from harness.backends.simulator.lockstep.kernel.abi import Call, failure
from harness.backends.simulator.lockstep.kernel.calls.streams import IO_VECTOR, VECTORS_MAX
from harness.backends.simulator.lockstep.kernel.decisions.by_flag import BY_FLAG
from harness.backends.simulator.lockstep.kernel.decisions.rows import Flags
from harness.backends.simulator.lockstep.kernel.machine.file_changes import FileChanges
from harness.backends.simulator.lockstep.kernel.machine.storage import Storage, answer_of, opened
from harness.backends.simulator.lockstep.kernel.machine.syncs import Outcome, Syncs
from harness.backends.simulator.lockstep.kernel.machine.writes import (
    WRITE_BYTES_MAX,
    Writes,
    flags_of_write,
    write_for,
)
from harness.backends.simulator.lockstep.kernel.process import Descriptor, Thread
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.stuck import refuse
from harness.backends.simulator.lockstep.kernel.tree import Tree
from harness.backends.simulator.undo_logs.ext4 import ALL_BYTES

IOCB = struct.Struct("<Q4xIH2xiQqqQIi")
PREAD, PWRITE, FSYNC, FDSYNC, POLL, PREADV, PWRITEV = 0, 1, 2, 3, 5, 7, 8

Buffers = list[tuple[int, int]]
"""The address and the length of each buffer."""


class Request(NamedTuple):
    """The fields of IOCB.  `data` comes back in the event, and `own_flags` are those of `pwritev2`."""

    data: int
    own_flags: int
    command: int
    descriptor: int
    buffer_at: int
    length: int
    offset: int
    reserved: int
    flags: int
    eventfd: int


class AioRequests:
    def __init__(self, disk: Storage, writes: Writes, syncs: Syncs, changes: FileChanges) -> None:
        self._changes = changes
        self._disk = disk
        self._writes = writes
        self._syncs = syncs

    def carry_out(self, tree: Tree, thread: Thread, request: Request) -> Outcome:
        """Raises OSError for a malformed request."""
        descriptor = thread.process.descriptor(request.descriptor)
        if request.command in (FSYNC, FDSYNC):
            return self._sync(tree, descriptor, request)
        if request.command == POLL:  # as before Linux 4.18.  Seastar tries it, and then takes epoll
            tree.note_absent("io_submit(IOCB_CMD_POLL)")
        if request.command not in (PREAD, PREADV, PWRITE, PWRITEV):
            raise failure(errno.EINVAL)
        _check_flags(tree, request)
        reads = request.command in (PREAD, PREADV)
        flags = flags_of_write(descriptor.fd, request.own_flags)
        if flags & os.O_PATH or flags & os.O_ACCMODE == (os.O_WRONLY if reads else os.O_RDONLY):
            raise failure(errno.EBADF)
        _check_file(descriptor)
        buffers = _buffers_of(thread, request)
        try:
            if reads:
                return Outcome(_read(thread, descriptor, buffers, request.offset))
            return self._write(tree, thread, request, buffers, flags)
        except OSError as error:
            return Outcome(answer_of(error))

    def _sync(self, tree: Tree, descriptor: Descriptor, request: Request) -> Outcome:
        if request.buffer_at or request.length or request.offset or request.own_flags:
            raise failure(errno.EINVAL)
        outcome = self._syncs.sync(tree, descriptor, data_only=request.command == FDSYNC)
        if outcome.answer == KERNEL:
            raise failure(errno.EINVAL)
        return outcome

    def _write(self, tree: Tree, thread: Thread, request: Request, buffers: Buffers, flags: int) -> Outcome:
        descriptor = thread.process.descriptor(request.descriptor)
        length = sum(size for _, size in buffers)
        offset = os.fstat(descriptor.fd).st_size if flags & os.O_APPEND else request.offset
        if not length:
            return Outcome(0)
        if offset >= ALL_BYTES:
            return Outcome(-errno.EFBIG)
        file = self._disk.find(descriptor.fd) if self._disk.follows_changes else None
        if file is not None:
            self._disk.may_fail_to_write()
            self._disk.will_write(file, offset, length)
        written = write_for(thread, descriptor.fd, buffers, offset)
        self._changes.note_write(tree, descriptor.fd)
        if file is None or not flags & os.O_DSYNC:
            return Outcome(written)
        return self._writes.sync_written(tree, descriptor, file, flags, range(offset, offset + written))


def _check_flags(tree: Tree, request: Request) -> None:
    table = BY_FLAG[Call.PWRITEV2]
    assert isinstance(table, Flags)
    if flag := table.obstacle_in((*[0] * table.place, request.own_flags)):
        tree.note_absent(f"io_submit({flag.name})")
        raise failure(flag.row.error)


def _check_file(descriptor: Descriptor) -> None:
    mode = os.fstat(descriptor.fd).st_mode
    if stat.S_ISDIR(mode):
        raise failure(errno.EINVAL)
    if not stat.S_ISREG(mode):  # `io_submit` itself would block
        raise refuse("native AIO on a pipe, a socket or a device")


def _buffers_of(thread: Thread, request: Request) -> Buffers:
    if request.length < 0 or request.offset < 0:
        raise failure(errno.EINVAL)
    if request.command in (PREAD, PWRITE):
        return [(request.buffer_at, min(request.length, WRITE_BYTES_MAX))]
    if request.length > VECTORS_MAX:
        raise failure(errno.EINVAL)
    vectors = thread.process.memory.read(request.buffer_at, request.length * IO_VECTOR.size)
    buffers, room = [], WRITE_BYTES_MAX
    for address, size in IO_VECTOR.iter_unpack(vectors):
        buffers.append((address, min(size, room)))
        room -= min(size, room)
    return buffers


def _read(thread: Thread, descriptor: Descriptor, buffers: Buffers, offset: int) -> int:
    done = 0
    with opened(f"/proc/self/fd/{descriptor.fd}", os.O_RDONLY) as plain:  # without the program's O_DIRECT
        for address, size in buffers:
            content = os.pread(plain, size, offset + done)
            thread.process.memory.write(address, content)
            done += len(content)
    return done
