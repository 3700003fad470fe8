"""`fallocate`, with the modes of ext4.  The files lie in memory, where Linux has only some of them.

Reserving space only sets the size.  Logs of 64 MiB are common, and would take real memory and time.  Zeroing a range is
the same as punching a hole, because ext4 leaves the range's whole pages unwritten in both cases.
"""

from __future__ import annotations

import errno
import fcntl
import os
from collections.abc import Callable
from functools import partial

from harness.backends.simulator.lockstep.kernel.abi import Call, as_int, system_call
from harness.backends.simulator.lockstep.kernel.machine.storage import Storage, answer_of, opened
from harness.backends.simulator.lockstep.kernel.machine.writes import Watcher
from harness.backends.simulator.lockstep.kernel.process import Kind, Thread
from harness.backends.simulator.lockstep.kernel.tree import Tree
from harness.backends.simulator.undo_logs.changes import PAGE_BYTES
from harness.backends.simulator.undo_logs.ext4 import ALL_BYTES, OpenFile

KEEP_SIZE, PUNCH_HOLE, COLLAPSE_RANGE, ZERO_RANGE, INSERT_RANGE = 1, 2, 8, 0x10, 0x20
RESERVING = (0, KEEP_SIZE)
ZEROING = (ZERO_RANGE, ZERO_RANGE | KEEP_SIZE, PUNCH_HOLE | KEEP_SIZE)
MOVING = (COLLAPSE_RANGE, INSERT_RANGE)
CHUNK_BYTES = 1 << 20


class Allocations:
    def __init__(self, disk: Storage) -> None:
        self._disk = disk
        self.watchers: dict[int, Watcher] = {Call.FALLOCATE: self._fallocate}

    def _fallocate(self, tree: Tree, thread: Thread) -> int | None:
        """The kernel gets each call that ext4 would refuse for its mode or its descriptor, and refuses it too."""
        number, mode, offset, length = thread.arguments[:4]
        mode, end = as_int(mode), offset + length
        descriptor = thread.process.descriptor(as_int(number))
        is_on_disk = self._disk.find(descriptor.fd) is not None
        is_writable = fcntl.fcntl(descriptor.fd, fcntl.F_GETFL) & os.O_ACCMODE != os.O_RDONLY
        if not (is_on_disk or descriptor.kind == Kind.FILE) or not is_writable or not 0 < length <= end < ALL_BYTES:
            return None
        if mode not in (*RESERVING, *ZEROING, *MOVING):
            return None
        size = os.fstat(descriptor.fd).st_size
        if mode in MOVING and not _can_move(mode, offset, length, size):
            return -errno.EINVAL
        try:
            if self._followed(descriptor.fd):
                self._disk.may_fail(syncs=False)
        except OSError as error:
            return answer_of(error)

        if mode in MOVING:
            self._move(descriptor.fd, offset, -length if mode == COLLAPSE_RANGE else length)
            return 0
        if mode in ZEROING:
            self._zero(descriptor.fd, offset, end, size)
        if not mode & KEEP_SIZE and end > size:
            if file := self._followed(descriptor.fd):
                self._disk.will_resize(file, end)
            os.ftruncate(descriptor.fd, end)
        return 0

    def _followed(self, descriptor: int) -> OpenFile | None:
        return self._disk.find(descriptor) if self._disk.follows_changes else None

    def _zero(self, descriptor: int, start: int, end: int, size: int) -> None:
        """The journal frees the whole pages.  The bytes before and after them are ordinary writes."""
        whole_start = min(start + -start % PAGE_BYTES, end)
        whole_end = max(end - end % PAGE_BYTES, whole_start)
        for first, last in ((start, whole_start), (whole_end, end)):
            length = min(last, size) - first
            if length > 0:
                if file := self._followed(descriptor):
                    self._disk.will_write(file, first, length)
                _punch(first, length, descriptor)
        if whole_start < min(whole_end, size):
            self._remap(descriptor, whole_start, whole_end, partial(_punch, whole_start, whole_end - whole_start))

    def _move(self, descriptor: int, offset: int, distance: int) -> None:
        if file := self._followed(descriptor):
            self._disk.write_back(file)  # as ext4 does before it moves blocks
        self._remap(descriptor, offset, ALL_BYTES, partial(_shift, offset, distance))

    def _remap(self, descriptor: int, start: int, end: int, remap: Callable[[int], None]) -> None:
        if file := self._followed(descriptor):
            self._disk.will_remap(file, start, end, remap)
        with opened(f"/proc/self/fd/{descriptor}", os.O_RDWR) as own:  # without the program's O_APPEND and O_WRONLY
            remap(own)


def _can_move(mode: int, offset: int, length: int, size: int) -> bool:
    """ext4 moves only whole blocks, and there must be bytes to move."""
    moved_from = offset + length if mode == COLLAPSE_RANGE else offset
    return offset % PAGE_BYTES == 0 and length % PAGE_BYTES == 0 and moved_from < size


def _punch(offset: int, length: int, descriptor: int) -> None:
    system_call(Call.FALLOCATE, descriptor, PUNCH_HOLE | KEEP_SIZE, offset, length)


def _shift(offset: int, distance: int, descriptor: int) -> None:
    """Insert a hole of `distance` bytes at `offset`.  With a negative distance, remove so many bytes there."""
    size = os.fstat(descriptor).st_size
    chunks = range(offset + max(0, -distance), size, CHUNK_BYTES)
    for start in reversed(chunks) if distance > 0 else chunks:  # so no chunk is overwritten before it has moved
        os.pwrite(descriptor, os.pread(descriptor, min(CHUNK_BYTES, size - start), start), start + distance)
    os.ftruncate(descriptor, size + distance)
    if distance > 0:
        _punch(offset, distance, descriptor)
