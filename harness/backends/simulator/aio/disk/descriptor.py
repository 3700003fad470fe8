"""An open file of a node.  Each change can fail, is part of the trace, and can be undone until it is synced.

A write goes to the real file at once, so reads need no patch.  Before that, the bytes that it replaces go into the
file's undo log, an `Unsynced`.  A sync only marks the entries of that log as safe, and takes virtual time.
"""

from __future__ import annotations

import fcntl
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
from harness.backends.simulator.undo_logs.changes import Change, Kind, is_in_hole
from harness.backends.simulator.undo_logs.file_names import Naming
from harness.backends.simulator.undo_logs.unsynced import Unsynced

_SYNCS_EACH_WRITE = os.O_SYNC | os.O_DSYNC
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
        if not self.disk.finds_no_space_later(self.disk.strict):
            self._may_fail(syncs=False)

        status = posix.fstat(number)
        position = posix.lseek(number, 0, os.SEEK_CUR)
        if flags & os.O_APPEND:  # on Linux, even `pwrite` then appends
            start = status.st_size
        else:
            start = position if offset is None else offset
        self._limit(start + size)

        unsynced = self.disk.unsynced(self.path, status)
        if dropped := unsynced.dropped_before_write(start, start + size):
            self._drop(number, unsynced, dropped)
        old = posix.pread(number, size, start) if start < status.st_size else b""
        fills_hole = is_in_hole(number, start, old)
        if offset is None:
            length = posix.write(number, data)
        else:
            length = posix.pwrite(number, data, offset)
        self._changed(
            number, unsynced, Change(self.node.now, start, length, old, status.st_size, fills_hole=fills_hole)
        )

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

    def _drop(self, number: int, unsynced: Unsynced, pages: list[int]) -> None:
        flags = fcntl.fcntl(number, fcntl.F_GETFL)
        fcntl.fcntl(number, fcntl.F_SETFL, flags & ~os.O_APPEND)  # or the old bytes would go to the end
        unsynced.failed_pages.drop(number, pages)
        fcntl.fcntl(number, fcntl.F_SETFL, flags)

    def truncate(self, number: int, size: int) -> None:
        status = posix.fstat(number)
        if size != status.st_size:
            self._report("truncate", before=True)
            self._resize(number, size)
            self._report("truncate")
        elif unsynced := self.disk.inodes.get(status.st_ino):
            unsynced.keep_size(size, self.node.now)

    def _resize(self, number: int, size: int) -> None:
        """Even with O_SYNC, ext4 does not sync a new size."""
        status = posix.fstat(number)
        if size != status.st_size:
            self._limit(size)
            old = posix.pread(number, max(0, status.st_size - size), size)
            posix.ftruncate(number, size)
            change = Change(self.node.now, size, 0, old, status.st_size, Kind.RESIZE)
            self._changed(number, self.disk.unsynced(self.path, status), change)

    def allocate(self, number: int, offset: int, length: int) -> None:
        self._may_fail(syncs=False)
        self._resize(number, max(offset + length, posix.fstat(number).st_size))

    def fdatasync(self, number: int) -> None:
        self.fsync(number, data_only=True)

    def fsync(self, number: int, *, data_only: bool = False) -> None:
        self._may_fail_to_sync(number)
        self.sync(number, data_only=data_only)

    def _may_fail_to_sync(self, number: int) -> None:
        """After a failure, Linux does not try the writes again.  So the next sync may succeed without them.

        Each descriptor that was open at the failure gets the error once.
        """
        unsynced = self.disk.unsynced(self.path, posix.fstat(number))
        if unsynced.dirty:
            try:
                self._may_fail(syncs=True)
            except OSError as error:
                unsynced.error = OSError(*error.args)  # a traceback would keep the program's objects
                unsynced.fail_sync(number, self.node.now, self.disk.strict)
                self.disk.names.note_resize(unsynced)
                self.node.host.simulator.note(b"node %d fails to sync a file: " % self.node.place.number)
        if unsynced.error is not None and unsynced.error is not self.known_error:
            self.known_error = unsynced.error
            raise OSError(*unsynced.error.args)

    def sync(self, number: int, *, data_only: bool, written: range | None = None, whole_node: bool = False) -> None:
        """What another thread writes during the sync is not saved by it.  With `written`, only those pages are."""
        self._report("sync", before=True)
        span = self.disk.sync_ns(self.node.now)
        status = posix.fstat(number)
        done_at = self.node.now + span
        unsynced = self.disk.unsynced(self.path, status)
        now = self.node.now
        commits = not data_only or unsynced.needs_commit(now) or self.disk.names.is_new(now, status.st_ino)
        if commits and unsynced.awaits_sync:
            self.disk.names.sync_sizes(done_at)
        if written is None:
            unsynced.sync(done_at)
        else:
            unsynced.forget_safe(self.disk.now())
            unsynced.sync_range(number, written.start, written.stop, self.node.now, done_at)
        if commits:
            self.disk.names.sync(done_at, status.st_ino)
        self.node.block(span, whole_node=whole_node)
        self.node.host.simulator.note(b"node %d syncs a file: " % self.node.place.number)
        self._report("sync")

    def sync_directory(self, number: int) -> None:
        self._report("sync", before=True)
        span = self.disk.sync_ns(self.node.now)
        self.disk.names.sync(self.node.now + span, posix.fstat(number).st_ino)
        self.disk.names.sync_sizes(self.node.now + span)
        self.node.block(span)
        self.node.host.simulator.note(b"node %d syncs a directory: " % self.node.place.number)
        self._report("sync")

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

    def _may_fail(self, *, syncs: bool) -> None:
        if not self.disk.native:
            self.disk.may_fail(syncs=syncs)

    def _changed(self, number: int, unsynced: Unsynced, change: Change) -> None:
        unsynced.forget_safe(self.disk.now())
        unsynced.add(change)
        self.disk.native_files.note_own_write(unsynced)
        if change.is_journaled:
            self.disk.names.note_resize(unsynced)
        self.stamp(number, unsynced)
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
        disk.will_change_name(Naming.CREATE, found, node.now)
    number = outside(posix.open, path, real_flags, mode, dir_fd=dir_fd)  # the audit event lacks dir_fd

    status = posix.fstat(number)
    descriptor = Descriptor(node, found, flags, on_disk=is_below_disk and stat.S_ISREG(status.st_mode))
    descriptors[number] = descriptor
    if not descriptor.on_disk:
        return number
    if is_new:
        disk.inodes[status.st_ino] = Unsynced(0)  # a removed file may have had this inode
        descriptor.stamp(number, disk.inodes[status.st_ino])
        disk.keep_power_until(node.now)
        file_fence.report_step(node, "create", found)
    elif flags & os.O_TRUNC:
        descriptor.truncate(number, 0)
    if unsynced := disk.inodes.get(status.st_ino):
        descriptor.known_error = unsynced.error
    return number


def _real_flags(flags: int, *, is_below_disk: bool) -> int:
    """Syncs are simulated, so the real file needs none."""
    real = flags & ~(_SYNCS_EACH_WRITE | getattr(os, "O_DIRECT", 0))
    if is_below_disk and flags & _WRITABLE:  # the old bytes must be read before they are replaced
        real &= ~(os.O_WRONLY | os.O_TRUNC)
        real |= os.O_RDWR
    return real
