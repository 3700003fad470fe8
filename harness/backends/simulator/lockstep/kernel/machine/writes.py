"""The calls that change the content or the size of a file.  Each tells the machine's disk, and goes on as usual.

Whether a write syncs is read from its open file.  So it does not matter how the descriptor was opened or passed on.
"""

from __future__ import annotations

import errno
import fcntl
import mmap
import os
from collections.abc import Callable
from typing import NamedTuple

from harness.backends.simulator.lockstep.kernel.abi import LONG, Call, as_int
from harness.backends.simulator.lockstep.kernel.calls.newer_flags import AT_POSITION, RWF_APPEND, RWF_NOAPPEND
from harness.backends.simulator.lockstep.kernel.calls.streams import IO_VECTOR, VECTORS_MAX
from harness.backends.simulator.lockstep.kernel.machine.file_steps import FileSteps
from harness.backends.simulator.lockstep.kernel.machine.storage import (
    Storage,
    answer_of,
    file_behind,
    opened,
)
from harness.backends.simulator.lockstep.kernel.machine.syncs import Outcome, Syncs
from harness.backends.simulator.lockstep.kernel.process import Descriptor, Thread
from harness.backends.simulator.lockstep.kernel.tree import Tree
from harness.backends.simulator.undo_logs.ext4 import ALL_BYTES, OpenFile

Watcher = Callable[[Tree, Thread], int | None]
"""A handler that returns None if the call shall go on as usual."""

WRITES: tuple[int, ...] = (Call.WRITE, Call.WRITEV, Call.PWRITE64, Call.PWRITEV, Call.PWRITEV2)
RWF_DSYNC, RWF_SYNC, RWF_NOWAIT = 2, 4, 8
MAP_SYNC = 0x80000
"""Only persistent memory has it, so such a map fails."""
WRITE_BYTES_MAX = 0x7FFFF000


class Copy(NamedTuple):
    """Which arguments of a call that copies have the target's descriptor, the address of its offset, and the length."""

    target: int
    offset_at: int | None
    length: int


COPIES: dict[int, Copy] = {
    Call.SENDFILE: Copy(0, None, 3),
    Call.SPLICE: Copy(2, 3, 4),
    Call.COPY_FILE_RANGE: Copy(2, 3, 4),
}


class Writes:
    def __init__(self, disk: Storage, steps: FileSteps, syncs: Syncs) -> None:
        self._disk = disk
        self._steps = steps
        self._syncs = syncs
        self.watchers: dict[int, Watcher] = {Call.PREADV2: self._preadv2}
        if disk.follows_changes:
            self.watchers.update(dict.fromkeys(WRITES, self._write))
            self.watchers.update(dict.fromkeys(COPIES, self._copy))
            self.watchers[Call.FTRUNCATE] = self._ftruncate
            self.watchers[Call.MMAP] = self._mmap

    def _writable(self, thread: Thread, number: int) -> OpenFile | None:
        file = file_behind(self._disk, thread, number)
        if file is None or _flags_of(file.descriptor) & os.O_ACCMODE == os.O_RDONLY:
            return None
        return file

    def _preadv2(self, tree: Tree, thread: Thread) -> int | None:
        """ext4 can read only what its cache has, but a file in memory lacks that flag.  Sockets have it."""
        if thread.arguments[5] & RWF_NOWAIT and file_behind(self._disk, thread, thread.arguments[0]):
            tree.note_absent("preadv2(RWF_NOWAIT)")
            return -errno.EOPNOTSUPP
        return None

    def _write(self, tree: Tree, thread: Thread) -> int | None:
        file = self._writable(thread, thread.arguments[0])
        if file is None:
            return None
        flags = flags_of_write(file.descriptor, thread.arguments[5] if thread.number == Call.PWRITEV2 else 0)
        buffers = _buffers(thread)
        length = sum(size for _, size in buffers)
        is_at_position = thread.number in (Call.WRITE, Call.WRITEV)
        is_at_position |= thread.number == Call.PWRITEV2 and thread.arguments[3] == AT_POSITION
        offset = os.lseek(file.descriptor, 0, os.SEEK_CUR) if is_at_position else thread.arguments[3]
        if not 0 < length <= WRITE_BYTES_MAX or offset >= ALL_BYTES:
            return None
        if flags & os.O_APPEND:  # on Linux, even `pwrite` then appends
            offset = file.status.st_size
        try:
            self._disk.may_fail_to_write()
            self._disk.will_write(file, offset, length)
            if not flags & os.O_DSYNC:  # O_SYNC includes this flag
                return None
            written = write_for(thread, file.descriptor, buffers, offset)
        except OSError as error:
            return answer_of(error)
        descriptor = thread.process.descriptor(as_int(thread.arguments[0]))
        outcome = self.sync_written(tree, descriptor, file, flags, range(offset, offset + written))
        if is_at_position and outcome.answer >= 0:  # after a failure, the bytes stay readable, and the position stays
            os.lseek(file.descriptor, offset + written, os.SEEK_SET)
        return self._syncs.answer_with(tree, thread, outcome)

    def sync_written(self, tree: Tree, descriptor: Descriptor, file: OpenFile, flags: int, written: range) -> Outcome:
        """The second half of a write with O_DSYNC or O_SYNC in its `flags`."""
        file = file._replace(status=os.fstat(file.descriptor))
        data_only = flags & os.O_SYNC != os.O_SYNC
        self._steps.before(tree, "sync", file.path)
        if failure := self._syncs.failure_of(tree, descriptor, file):
            return Outcome(failure)
        span_ns = self._disk.sync(file, data_only=data_only, start=written.start, end=written.stop)
        return Outcome(len(written), span_ns, file.path)

    def _copy(self, tree: Tree, thread: Thread) -> int | None:
        """Only the kernel knows how many bytes there are, so a copy that syncs cannot wait.  It is durable at once."""
        copy = COPIES[thread.number]
        file = self._writable(thread, thread.arguments[copy.target])
        if file is None:
            return None
        if copy.offset_at is not None and thread.arguments[copy.offset_at]:
            (offset,) = LONG.unpack(thread.process.memory.read(thread.arguments[copy.offset_at], LONG.size))
        else:
            offset = os.lseek(file.descriptor, 0, os.SEEK_CUR)
        length = min(thread.arguments[copy.length], WRITE_BYTES_MAX)
        if not length or not 0 <= offset < ALL_BYTES:
            return None
        syncs = bool(_flags_of(file.descriptor) & os.O_DSYNC)
        try:
            if syncs:
                self._disk.may_fail(syncs=True)
            else:
                self._disk.may_fail_to_write()
        except OSError as error:
            return answer_of(error)
        self._disk.will_write(file, offset, length)
        if syncs:
            self._disk.save_at_once(file)
        return None

    def _ftruncate(self, tree: Tree, thread: Thread) -> None:
        number, size = thread.arguments[:2]
        file = self._writable(thread, number)
        if file is None or size >= ALL_BYTES:
            return
        if size != file.status.st_size:
            self._steps.around_call(tree, "truncate", file.path)
        self._disk.will_resize(file, size)

    def _mmap(self, tree: Tree, thread: Thread) -> None:
        """The filter holds only shared maps."""
        _, _, rights, flags, number = thread.arguments[:5]
        if not rights & mmap.PROT_WRITE or not flags & mmap.MAP_SHARED or flags & (mmap.MAP_ANONYMOUS | MAP_SYNC):
            return
        file = self._writable(thread, number)
        if file is not None:
            self._disk.will_map(file)


def _flags_of(descriptor: int) -> int:
    return fcntl.fcntl(descriptor, fcntl.F_GETFL)


def flags_of_write(descriptor: int, own_flags: int) -> int:
    """Return the flags of the open file, with those that `own_flags` such as RWF_DSYNC set for one write."""
    flags = _flags_of(descriptor)
    if not own_flags:
        return flags
    for own_flag, flag in ((RWF_DSYNC, os.O_DSYNC), (RWF_SYNC, os.O_SYNC), (RWF_APPEND, os.O_APPEND)):
        if own_flags & own_flag:
            flags |= flag
    if own_flags & RWF_NOAPPEND:
        flags &= ~os.O_APPEND
    return flags


def _buffers(thread: Thread) -> list[tuple[int, int]]:
    """Return the address and the length of each buffer.  There are none if the kernel will refuse their number."""
    _, address, count = thread.arguments[:3]
    if thread.number in (Call.WRITE, Call.PWRITE64):
        return [(address, count)]
    if not 0 < as_int(count) <= VECTORS_MAX:
        return []
    return list(IO_VECTOR.iter_unpack(thread.process.memory.read(address, as_int(count) * IO_VECTOR.size)))


def write_for(thread: Thread, descriptor: int, buffers: list[tuple[int, int]], offset: int) -> int:
    """The thread must wait after its write, which it could not if the kernel did the call."""
    content = b"".join(thread.process.memory.read(address, size) for address, size in buffers if size)
    with opened(f"/proc/self/fd/{descriptor}", os.O_WRONLY) as plain:  # without the program's O_APPEND and O_DIRECT
        return os.pwrite(plain, content, offset)
