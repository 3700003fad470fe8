"""The disk of a server: a real directory in memory, and the changes in it that are not synced.

The directory always shows what the server would read, and a kill leaves it alone.  The disk keeps the logs of
`simulator.undo_logs`: an `Unsynced` for the content of each file, and `Names` for the directory entries.
`kernel/machine/` tells of each change before the kernel makes it.  A change that we do not see is durable at once, so
it blames nobody.

Where file systems differ, this disk does as ext4 does, so that a verdict agrees with that of real nodes:

- One commit of the journal saves all names and the sizes that `Names` tells of, whichever file's sync has caused it.
- The sync of a directory commits.  So does the `fsync` of a file whose content or names have changed.
- `fdatasync`, O_DSYNC and `msync` commit only if the file is new, or has a new size or new blocks.
- A power loss undoes all that is not safe.  With a torn write, the first few changes stay.

Writes are followed only in a script, or in a plan with a kill, a disk fault, a slow disk, a late join or a user's own
fault.  In other plans, O_SYNC takes no time, and the sync of an unchanged file takes as long as any other.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Callable
from pathlib import Path
from random import Random

from faults.kinds.kill import POWER_LOSSES
from harness.backends.damage import damage
from harness.backends.disk_watch import DiskWatch
from harness.backends.simulator.disk import Disk, Lost
from harness.backends.simulator.lockstep.kernel.machine.storage import ALL_BYTES, OpenFile, opened
from harness.backends.simulator.lockstep.kernel.own_folders import OwnFolders
from harness.backends.simulator.lockstep.kernel.root import Root, path_behind
from harness.backends.simulator.lockstep.servers.mapped import MappedFile
from harness.backends.simulator.lockstep.servers.twin_disk import copy_directory
from harness.backends.simulator.loop import Loop
from harness.backends.simulator.undo_logs.changes import Change, Kind, is_in_hole
from harness.backends.simulator.undo_logs.copies import CopiedRecords, copy_as_it_is, copy_both_ways
from harness.backends.simulator.undo_logs.file_names import Names, Naming
from harness.backends.simulator.undo_logs.power_loss import Logs, end_program, lose_power
from harness.backends.simulator.undo_logs.sparse import read_sparse
from harness.backends.simulator.undo_logs.unsynced import OLD_BYTES_MAX, Unsynced
from harness.backends.simulator.view import AS_IT_IS, DiskView
from harness.plan.plan import Plan
from harness.support import confined

CLEAN_SYNC_NS = 50_000
"""The time of a sync that has nothing to save.  After each crash, PostgreSQL syncs a thousand unchanged files."""
SECTOR_BYTES = 512
"""A disk writes a sector whole or not at all, and databases rely on that."""
SPARE_RECORDS = 1024
NOT_FOLLOWED = "no copy after a power loss: the simulator follows writes only in a plan with a kill or a fault of disks"


class Directory(Disk):
    """Without `follows_changes`, writes are not held.  The disk then loses nothing, and no sync is clean."""

    def __init__(self, random: Random, path: Path, loop: Loop, *, sync_ns_max: int, follows_changes: bool) -> None:
        super().__init__(random, sync_ns_max=sync_ns_max)
        path.mkdir(mode=0o700, parents=True)
        self.path = path.resolve()
        self.follows_changes = follows_changes
        self._directories = [self.path]
        self._folders: OwnFolders | None = None
        self.watch = DiskWatch(self._directories, self._flush)
        self.root: Root | None = None
        """A running container has parts of the disk at other paths."""
        self._loop = loop
        self._prefixes: tuple[str, ...] = (f"{self.path}/",)
        self._device = path.stat().st_dev
        # All by inode.  A file system in memory never gives a number to a second file.
        self._records: dict[int, Unsynced] = {}
        self._mapped: dict[int, MappedFile] = {}
        self._records_max = SPARE_RECORDS
        self._names = Names(random, self._records)

    def add_folders(self, folders: OwnFolders) -> None:
        """Make the machine's home and /tmp a part of this disk."""
        self._folders = folders
        self._directories += [folders.home.path, folders.tmp.path]
        self._prefixes = tuple(f"{directory}/" for directory in self._directories)

    def _entries(self) -> dict[Path, os.stat_result]:
        return {top / name: status for top in self._directories for name, status in confined.entries(top).items()}

    def has(self, path: str) -> bool:
        return f"{path}/".startswith(self._prefixes)

    def source_of(self, path: str) -> str:
        if self._folders is not None:
            return self._folders.outer_of(path)
        return path if self.root is None else self.root.source_of(path)

    def find(self, descriptor: int) -> OpenFile | None:
        status = os.fstat(descriptor)
        if status.st_dev != self._device or not (stat.S_ISREG(status.st_mode) or stat.S_ISDIR(status.st_mode)):
            return None
        path = self.source_of(path_behind(descriptor))
        return OpenFile(descriptor, path, status) if self.has(path) else None

    def _will_change(self) -> None:
        self.watch.note_write()
        self._names.forget_safe(self._loop.now)

    def will_create(self, path: str, *, is_link: bool = False) -> None:
        self._will_change_name(Naming.LINK if is_link else Naming.CREATE, Path(path))

    def will_remove(self, path: str) -> None:
        self._will_change_name(Naming.REMOVE, Path(path))

    def will_rename(self, source: str, target: str, *, swaps: bool) -> None:
        self._will_change_name(Naming.SWAP if swaps else Naming.RENAME, Path(target), Path(source))

    def _will_change_name(self, naming: Naming, path: Path, source: Path | None = None) -> None:
        self._will_change()
        if os.path.lexists(path):  # a power loss may bring this file back, and then undo its writes
            status = path.lstat()
            if stat.S_ISREG(status.st_mode):
                self._record_of(status)
        self._names.will_change(naming, path, self._loop.now, source=source)

    def may_fail_to_write(self) -> None:
        if not self.finds_no_space_later(self._random):
            self.may_fail(syncs=False)

    def will_write(self, file: OpenFile, offset: int, length: int) -> None:
        self.watch.note_write()
        record = self._record_of(file.status, offset, offset + length)
        self._drop(file, record, record.dropped_before_write(offset, offset + length))
        self._log(file, record, Change(self._loop.now, offset, length, b"", file.status.st_size), offset + length)

    def will_resize(self, file: OpenFile, size: int) -> None:
        if size == file.status.st_size:
            if record := self._records.get(file.status.st_ino):
                record.keep_size(size, self._loop.now)
            return
        self._will_change()
        change = Change(self._loop.now, size, 0, b"", file.status.st_size, Kind.RESIZE)
        self._log(file, self._record_of(file.status, size), change, ALL_BYTES)

    def will_remap(self, file: OpenFile, start: int, end: int, remap: Callable[[int], None]) -> None:
        """`remap` frees or moves the whole pages from `start` to `end`."""
        self._will_change()
        size = file.status.st_size
        change = Change(self._loop.now, start, min(end, size) - start, b"", size, Kind.REMAP, remap=remap)
        record = self._record_of(file.status, start, end)
        self._drop(file, record, record.failed_pages.between(start, end))  # ext4 empties the cache of that range
        self._log(file, record, change, end)

    def _drop(self, file: OpenFile, record: Unsynced, failed_pages: list[int]) -> None:
        if failed_pages and file.status.st_ino not in self._mapped:  # the cache keeps a page that is in use
            with opened(file.link, os.O_RDWR) as writable:
                record.failed_pages.drop(writable, failed_pages)

    def _log(self, file: OpenFile, record: Unsynced, change: Change, end: int) -> None:
        """Give the change the bytes that it will replace, up to `end`, and add it to the record."""
        old_bytes = min(end, change.size) - change.offset
        if old_bytes > OLD_BYTES_MAX:  # the log would forget it at once
            record.clear()
            return
        if old_bytes > 0:
            with opened(file.link, os.O_RDONLY) as readable:
                change.old = read_sparse(readable, old_bytes, change.offset)
                change.fills_hole = is_in_hole(readable, change.offset, change.old)
        record.add(change)
        if change.is_journaled:
            self._names.note_resize(record)

    def will_map(self, file: OpenFile) -> None:
        if file.status.st_ino not in self._mapped:
            self._record_of(file.status)
            self._mapped[file.status.st_ino] = MappedFile(file.link)

    def _record_of(self, status: os.stat_result, start: int = 0, end: int = ALL_BYTES) -> Unsynced:
        """Return the changes of a file that are not safe.  Those by a memory map are complete from `start` to `end`."""
        inode = status.st_ino
        if inode not in self._records:
            if len(self._records) >= self._records_max:
                self._forget_removed_files()
            self._records[inode] = Unsynced(status.st_mtime_ns)
        record = self._records[inode]
        record.modified = status.st_mtime_ns
        if inode in self._mapped:
            self._log_mapped_writes(inode, start, end)
        record.forget_safe(self._loop.now)
        return record

    def _log_mapped_writes(self, inode: int, start: int = 0, end: int = ALL_BYTES) -> None:
        for change in self._mapped[inode].changes(start, end, self._loop.now):
            self._records[inode].add(change)
            self.watch.note_write()

    def _forget_removed_files(self) -> None:
        present = {status.st_ino for status in self._entries().values()}
        for inode in self._records.keys() - present:
            del self._records[inode]
            if inode in self._mapped:
                self._mapped.pop(inode).close()
        self._records_max = 2 * len(self._records) + SPARE_RECORDS

    def may_fail_to_sync(self, file: OpenFile) -> None:
        """After a failure, Linux does not try the writes again.  So the next sync may succeed without them."""
        if not self.errors or file.is_directory:
            return
        record = self._record_of(file.status)
        if not record.dirty:
            return
        try:
            self.may_fail(syncs=True)
        except OSError:
            with opened(file.link, os.O_RDONLY) as readable:
                record.fail_sync(readable, self._loop.now, self._random)
            self._names.note_resize(record)
            raise

    def sync(self, file: OpenFile, *, data_only: bool, start: int = 0, end: int = ALL_BYTES) -> int:
        self._names.forget_safe(self._loop.now)
        if not self.follows_changes:
            return self._draw_sync_ns()
        if file.is_directory:
            return self._sync_directory()
        now, status = self._loop.now, file.status
        record = self._record_of(status, start, end)
        if data_only:
            commits = record.needs_commit(now) or self._names.is_new(now, status.st_ino)
        else:
            commits = bool(record.changes) or self._names.has_unsafe(now, status.st_ino)
        if not record.changes and not commits:
            return CLEAN_SYNC_NS
        span_ns = self._draw_sync_ns()
        if (start, end) == (0, ALL_BYTES):
            record.sync(now + span_ns)
        else:
            with opened(file.link, os.O_RDONLY) as readable:
                record.sync_range(readable, start, end, now, now + span_ns)
        if commits:
            self._commit(now + span_ns)
        return span_ns

    def write_back(self, file: OpenFile) -> None:
        self._record_of(file.status).sync(self._loop.now)

    def save_at_once(self, file: OpenFile) -> None:
        self._names.forget_safe(self._loop.now)
        self.write_back(file)
        self._commit(self._loop.now)

    def _sync_directory(self) -> int:
        if not self._names.has_unsafe(self._loop.now):
            return CLEAN_SYNC_NS
        span_ns = self._draw_sync_ns()
        self._commit(self._loop.now + span_ns)
        return span_ns

    def sync_all(self) -> int:
        self._names.forget_safe(self._loop.now)
        span_ns = self._draw_sync_ns()
        self._save_all(self._loop.now + span_ns)
        return span_ns

    def _draw_sync_ns(self) -> int:
        """A slow disk is slow only once its node was ready, also after a wipe.  `initdb` syncs a thousand files."""
        return self.sync_ns(self._loop.now, is_quick=not self.watch.is_installed)

    def _commit(self, done_at: int) -> None:
        self._names.sync(done_at)
        self._names.sync_sizes(done_at)

    def _save_all(self, done_at: int) -> None:
        for inode in self._mapped:
            self._log_mapped_writes(inode)
        for record in self._records.values():
            record.sync(done_at)
            record.forget_safe(self._loop.now)
        self._commit(done_at)

    def _flush(self) -> None:
        self._save_all(self._loop.now)

    def written(self) -> bool:
        return self.watch.written()

    def crash(self, fate: str) -> Lost:
        for inode in list(self._mapped):  # the maps have ended with their processes
            self._log_mapped_writes(inode)
            self._mapped.pop(inode).close()
        self.watch.stopped(wiped=fate == "wipe")
        if fate == "wipe":
            self._flush()
            self._empty()
        if fate not in POWER_LOSSES:
            return end_program(Logs(self.path, self._names, self._files), self._records.values())
        self.watch.before_power_loss()
        return self._lose(self._random if fate == "torn" else None)

    def _empty(self) -> None:
        confined.remove(self.path)
        self.path.mkdir(mode=0o700)
        if self._folders is not None:
            for directory in self._directories[1:]:  # these stay, because the clients have /tmp mounted
                for entry in directory.iterdir():
                    confined.remove(entry)
            self._folders.fill()

    def _lose(self, tear: Random | None) -> Lost:
        logs = Logs(self.path, self._names, self._files)
        lost = lose_power(logs, self._loop.now, keeps_some_names=tear is not None, tear=tear, sector_bytes=SECTOR_BYTES)
        self._flush()
        self._records.clear()
        return lost

    def _files(self) -> list[tuple[Path, Unsynced]]:
        """Return the regular files that have a record."""
        return [
            (path, self._records[status.st_ino])
            for path, status in self._entries().items()
            if status.st_ino in self._records
        ]

    def directory(self) -> Path:
        return self.path

    def view(self, folder: Path) -> DiskView:
        if not self.follows_changes:
            copy_as_it_is(self.path, folder)
            return DiskView([AS_IT_IS], note=NOT_FOLLOWED)
        now, copies = self._loop.now, CopiedRecords()
        if not self.watch.is_installed:  # a power loss takes nothing of the set-up
            return copy_both_ways(self.path, folder, Names(Random(0), {}), {}, now=now, root=self.path, copies=copies)
        root = self.path if self._folders is None else self.path.parent
        for inode, mapped in self._mapped.items():
            for change in mapped.peek_at_changes(now):
                copies[self._records[inode]].add(change)
        return copy_both_ways(self.path, folder, self._names, self._records, now=now, root=root, copies=copies)

    def cloned_to(self, empty: Disk) -> Disk:
        assert isinstance(empty, Directory)
        for original, copy in zip(self._directories, empty._directories, strict=True):
            for link in copy.iterdir():
                link.unlink()
            copy_directory(original, copy)
        empty._sync_ns_range = self._sync_ns_range
        return empty

    def damage(self, how: str, plan: Plan, fault: str, node: int) -> str:
        self._flush()
        for record in self._records.values():  # a later power loss must not repair the file
            record.clear()
        return damage(self.path, how, plan, fault, node)
