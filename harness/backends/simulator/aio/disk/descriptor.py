"""An open file of a node.  Each change can fail, is part of the trace, and can be undone until it is synced.

The disk learns of a change, and then the real file gets it at once.  So reads need no patch.
"""

from __future__ import annotations

import os
import posix  # has the functions of `os` without the patches
import stat
from pathlib import Path
from typing import Any

from harness.backends.simulator.aio import fence, running
from harness.backends.simulator.aio.disk import file_fence
from harness.backends.simulator.aio.disk.files import BYTES_MAX
from harness.backends.simulator.aio.disk.handles import descriptors
from harness.backends.simulator.aio.node import AsyncioNode
from harness.backends.simulator.aio.patching import outside
from harness.backends.simulator.undo_logs.ext4 import ALL_BYTES, OpenFile
from harness.backends.simulator.undo_logs.file_names import Naming
from harness.backends.simulator.undo_logs.unsynced import Unsynced

_SYNCS_EACH_WRITE = os.O_SYNC | os.O_DSYNC
_WHOLE_FILE = range(ALL_BYTES)
_WRITABLE = os.O_WRONLY | os.O_RDWR
_RWF_DSYNC, _RWF_SYNC = 2, 4  # conda's Python and that of macOS lack these names


class Descriptor:
    """Duplicates share this object, so the methods get the number."""

    def __init__(self, node: AsyncioNode, path: str, flags: int, *, on_disk: bool) -> None:
        self.node = node
        self.disk = node.host.disk
        self.path = path
        self.flags = flags
        self.on_disk = on_disk
        """Whether this is a regular file that faults can touch."""
        self.known_error: OSError | None = None
        """The latest failure of a sync that this descriptor has reported, or that came before it was opened."""

    def write(self, number: int, data: Any, offset: int | None = None) -> int:
        return self._write(number, data, offset, self.flags)

    def write_many(self, number: int, buffers: Any, offset: int | None = None, flags: int = 0) -> int:
        open_flags = self.flags
        if flags & _RWF_DSYNC:
            open_flags |= os.O_DSYNC
        if flags & _RWF_SYNC:
            open_flags |= os.O_SYNC
        return self._write(number, b"".join(buffers), offset, open_flags)

    def _write(self, number: int, data: Any, offset: int | None, flags: int) -> int:
        size = memoryview(data).nbytes
        if not size:
            return 0
        self.disk.may_fail_to_write()

        file = self._file(number)
        position = posix.lseek(number, 0, os.SEEK_CUR)
        if flags & os.O_APPEND:  # on Linux, even `pwrite` then appends
            start = file.status.st_size
        else:
            start = position if offset is None else offset
        self._limit(start + size)
        self.disk.will_write(file, start, size)
        if offset is None:
            length = posix.write(number, data)
        else:
            length = posix.pwrite(number, data, offset)
        self._changed(file)

        if flags & _SYNCS_EACH_WRITE:
            try:
                self._may_fail_to_sync(number)
            except OSError:  # the bytes stay readable, and the position stays
                posix.lseek(number, position, os.SEEK_SET)
                raise
            # A buffered file holds its native lock here, so with a flag of `open` the whole node waits.
            self.sync(
                number,
                data_only=flags & os.O_SYNC != os.O_SYNC,
                written=range(start, start + length),
                whole_node=bool(self.flags & _SYNCS_EACH_WRITE),
            )
        return length

    def truncate(self, number: int, size: int) -> None:
        file = self._file(number)
        if size == file.status.st_size:
            self.disk.will_resize(file, size)
            return
        self._report("truncate", before=True)
        self._resize(number, size)
        self._report("truncate")

    def _resize(self, number: int, size: int) -> None:
        file = self._file(number)
        if size != file.status.st_size:
            self._limit(size)
            self.disk.will_resize(file, size)
            posix.ftruncate(number, size)
            self._changed(file)

    def allocate(self, number: int, offset: int, length: int) -> None:
        self.disk.may_fail(syncs=False)
        self._resize(number, max(offset + length, posix.fstat(number).st_size))

    def fdatasync(self, number: int) -> None:
        self.fsync(number, data_only=True)

    def fsync(self, number: int, *, data_only: bool = False) -> None:
        self._may_fail_to_sync(number)
        self.sync(number, data_only=data_only)

    def _may_fail_to_sync(self, number: int) -> None:
        """Each descriptor that was open at a failure gets the error once."""
        file = self._file(number)
        unsynced = self.disk.unsynced(self.path, file.status)
        try:
            self.disk.may_fail_to_sync(file)
        except OSError as error:
            unsynced.error = OSError(*error.args)  # a traceback would keep the program's objects
            self.node.host.simulator.note(b"node %d fails to sync a file: " % self.node.place.number)
        if unsynced.error is not None and unsynced.error is not self.known_error:
            self.known_error = unsynced.error
            raise OSError(*unsynced.error.args)

    def sync(self, number: int, *, data_only: bool, written: range = _WHOLE_FILE, whole_node: bool = False) -> None:
        """Sync a directory, or the pages of a file that have the bytes `written`."""
        self._report("sync", before=True)
        file = self._file(number)
        span = self.disk.sync(file, data_only=data_only, start=written.start, end=written.stop)
        self.node.block(span, whole_node=whole_node)
        what = b"directory" if file.is_directory else b"file"
        self.node.host.simulator.note(b"node %d syncs a %b: " % (self.node.place.number, what))
        self._report("sync")

    def _file(self, number: int) -> OpenFile:
        return OpenFile(number, self.path, posix.fstat(number))

    def _report(self, action: str, *, before: bool = False) -> None:
        file_fence.report_step(self.node, action, self.path, before=before)

    def stamp(self, number: int, unsynced: Unsynced) -> None:
        """Give the file the node's time.  Any other time later shows that native code has written it."""
        now = self.node.wall()
        posix.utime(number, ns=(now, now))
        unsynced.modified = posix.fstat(number).st_mtime_ns  # the file system may round it

    def _limit(self, size: int) -> None:
        if size > BYTES_MAX:
            fence.end_run(f"{fence.place()} makes {Path(self.path).name} larger than 1 GiB, the simulator's limit")

    def _changed(self, file: OpenFile) -> None:
        unsynced = self.disk.records[file.status.st_ino]
        self.disk.native_files.note_own_write(unsynced)
        self.stamp(file.descriptor, unsynced)
        persisted(self.node, "changes a file")


def persisted(node: AsyncioNode, what: str) -> None:
    """The trace has no names or contents.  These may hold the path of the run's directory, which differs each time."""
    host = node.host
    host.simulator.note(f"node {host.number} {what}: at {node.now} ns".encode(errors="backslashreplace"))
    if host.watch is not None and running.node is node and not file_fence.collecting:
        host.disk.keep_power_until(node.now)
        host.watch("persist")  # a trigger may kill the node here
        file_fence.require_life(node)


def open_descriptor(node: AsyncioNode, path: Any, flags: int, mode: int = 0o777, *, dir_fd: int | None = None) -> int:
    found = file_fence.locate(node, path, dir_fd)
    disk = node.host.disk
    if flags & file_fence.WRITING:
        file_fence.require_life(node)
        file_fence.require_own(node, found)
    if not file_fence.is_own(node, found):
        return posix.open(path, flags, mode, dir_fd=dir_fd)
    file_fence.require_life(node)

    is_below_disk = file_fence.is_below(found, disk.root)
    is_new = not Path(found).is_file()
    real_flags = _real_flags(flags, is_below_disk=is_below_disk)
    if flags & os.O_CREAT and not os.path.lexists(found):
        file_fence.report_step(node, "create", found, before=True)
        disk.will_change_name(Naming.CREATE, Path(found))
    number = outside(posix.open, path, real_flags, mode, dir_fd=dir_fd)  # the audit event lacks dir_fd

    status = posix.fstat(number)
    descriptor = Descriptor(node, found, flags, on_disk=is_below_disk and stat.S_ISREG(status.st_mode))
    descriptors[number] = descriptor
    if not descriptor.on_disk:
        return number
    if is_new:
        disk.records[status.st_ino] = Unsynced(0)  # a removed file may have had this inode
        descriptor.stamp(number, disk.records[status.st_ino])
        disk.keep_power_until(node.now)
        file_fence.report_step(node, "create", found)
    elif flags & os.O_TRUNC:
        descriptor.truncate(number, 0)
    if unsynced := disk.records.get(status.st_ino):
        descriptor.known_error = unsynced.error
    return number


def _real_flags(flags: int, *, is_below_disk: bool) -> int:
    """Syncs are simulated, so the real file needs none."""
    real = flags & ~(_SYNCS_EACH_WRITE | getattr(os, "O_DIRECT", 0))
    if is_below_disk and flags & _WRITABLE:  # the old bytes must be read before they are replaced
        real &= ~(os.O_WRONLY | os.O_TRUNC)
        real |= os.O_RDWR
    return real
