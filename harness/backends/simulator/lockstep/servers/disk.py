"""The disk of a server: the front of `undo_logs.ext4` for system calls.  Its directory lies in memory.

`kernel/machine/` tells of each change before the kernel makes it.  A write through a memory map makes no call, so this
module looks for such writes whenever the model needs a file's log.

Writes are followed only in a script, or in a plan with a kill, a disk fault, a slow disk, a late join or a user's own
fault.  In other plans, O_SYNC takes no time, and the sync of an unchanged file takes as long as any other.
"""

from __future__ import annotations

import os
import stat
from contextlib import AbstractContextManager
from pathlib import Path
from random import Random

from faults.kinds.kill import POWER_LOSSES
from harness.backends.simulator.disk import Disk, Lost
from harness.backends.simulator.lockstep.kernel.machine.storage import opened
from harness.backends.simulator.lockstep.kernel.own_folders import OwnFolders
from harness.backends.simulator.lockstep.kernel.root import Root, path_behind
from harness.backends.simulator.lockstep.servers.mapped import MappedFile
from harness.backends.simulator.lockstep.servers.twin_disk import copy_directory
from harness.backends.simulator.loop import Loop
from harness.backends.simulator.undo_logs.copies import CopiedRecords, copy_as_it_is
from harness.backends.simulator.undo_logs.ext4 import ALL_BYTES, Ext4, OpenFile
from harness.backends.simulator.undo_logs.file_names import Naming
from harness.backends.simulator.undo_logs.unsynced import Unsynced
from harness.backends.simulator.view import AS_IT_IS, DiskView
from harness.support import confined

SPARE_RECORDS = 1024
NOT_FOLLOWED = "no copy after a power loss: the simulator follows writes only in a plan with a kill or a fault of disks"


class Directory(Ext4):
    """Without `follows_changes`, writes are not held.  The disk then loses nothing, and no sync is clean."""

    def __init__(self, random: Random, path: Path, loop: Loop, *, sync_ns_max: int, follows_changes: bool) -> None:
        path.mkdir(mode=0o700, parents=True)
        self._directories = [path.resolve()]
        super().__init__(random, path.resolve(), self._directories, lambda: loop.now, sync_ns_max=sync_ns_max)
        self.follows_changes = follows_changes
        self._folders: OwnFolders | None = None
        self.root: Root | None = None
        """A running container has parts of the disk at other paths."""
        self._prefixes: tuple[str, ...] = (f"{self.path}/",)
        self._device = path.stat().st_dev
        # By inode.  A file system in memory never gives a number to a second file.
        self._mapped: dict[int, MappedFile] = {}
        self._records_max = SPARE_RECORDS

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

    def will_create(self, path: str, *, is_link: bool = False) -> None:
        self.will_change_name(Naming.LINK if is_link else Naming.CREATE, Path(path))

    def will_remove(self, path: str) -> None:
        self.will_change_name(Naming.REMOVE, Path(path))

    def will_rename(self, source: str, target: str, *, swaps: bool) -> None:
        self.will_change_name(Naming.SWAP if swaps else Naming.RENAME, Path(target), Path(source))

    def will_change_name(self, naming: Naming, path: Path, source: Path | None = None) -> None:
        if os.path.lexists(path):  # a power loss may bring this file back, and then undo its writes
            status = path.lstat()
            if stat.S_ISREG(status.st_mode):
                self._record_by(status)
        super().will_change_name(naming, path, source)

    def _opened(self, file: OpenFile, flags: int) -> AbstractContextManager[int]:
        return opened(file.link, flags)

    def _drop(self, file: OpenFile, record: Unsynced, failed_pages: list[int]) -> None:
        if file.status.st_ino not in self._mapped:  # the cache keeps a page that is in use
            super()._drop(file, record, failed_pages)

    def will_map(self, file: OpenFile) -> None:
        if file.status.st_ino not in self._mapped:
            self._record_of(file)
            self._mapped[file.status.st_ino] = MappedFile(file.link)

    def _record_of(self, file: OpenFile, start: int = 0, end: int = ALL_BYTES) -> Unsynced:
        return self._record_by(file.status, start, end)

    def _record_by(self, status: os.stat_result, start: int = 0, end: int = ALL_BYTES) -> Unsynced:
        inode = status.st_ino
        if inode not in self.records:
            if len(self.records) >= self._records_max:
                self._forget_removed_files()
            self.records[inode] = Unsynced(status.st_mtime_ns)
        record = self.records[inode]
        record.modified = status.st_mtime_ns
        if inode in self._mapped:
            self._log_mapped_writes(inode, start, end)
        record.forget_safe(self.now())
        return record

    def _log_mapped_writes(self, inode: int, start: int = 0, end: int = ALL_BYTES) -> None:
        for change in self._mapped[inode].changes(start, end, self.now()):
            self.records[inode].add(change)
            self.watch.note_write()

    def _forget_removed_files(self) -> None:
        present = {status.st_ino for status in self._entries().values()}
        for inode in self.records.keys() - present:
            del self.records[inode]
            if inode in self._mapped:
                self._mapped.pop(inode).close()
        self._records_max = 2 * len(self.records) + SPARE_RECORDS

    def sync(self, file: OpenFile, *, data_only: bool, start: int = 0, end: int = ALL_BYTES) -> int:
        if not self.follows_changes:
            return self._draw_sync_ns()
        return super().sync(file, data_only=data_only, start=start, end=end)

    def write_back(self, file: OpenFile) -> None:
        self._record_of(file).sync(self.now())

    def save_at_once(self, file: OpenFile) -> None:
        self._names.forget_safe(self.now())
        self.write_back(file)
        self._names.commit(self.now())

    def _save_all(self, done_at: int) -> None:
        for inode in self._mapped:
            self._log_mapped_writes(inode)
        super()._save_all(done_at)

    def crash(self, fate: str) -> Lost:
        for inode in list(self._mapped):  # the maps have ended with their processes
            self._log_mapped_writes(inode)
            self._mapped.pop(inode).close()
        self.watch.stopped(wiped=fate == "wipe")
        if fate == "wipe":
            self._flush()
            self._empty()
        lost = self._end_program(fate)
        if fate in POWER_LOSSES:
            self.records.clear()
        return lost

    def _empty(self) -> None:
        confined.remove(self.path)
        self.path.mkdir(mode=0o700)
        if self._folders is not None:
            for directory in self._directories[1:]:  # these stay, because the clients have /tmp mounted
                for entry in directory.iterdir():
                    confined.remove(entry)
            self._folders.fill()

    def _files(self) -> list[tuple[Path, Unsynced]]:
        return [
            (path, self.records[status.st_ino])
            for path, status in self._entries().items()
            if status.st_ino in self.records
        ]

    def view(self, folder: Path) -> DiskView:
        if not self.follows_changes:
            copy_as_it_is(self.path, folder)
            return DiskView([AS_IT_IS], note=NOT_FOLLOWED)
        copies = CopiedRecords()
        for inode, mapped in self._mapped.items():
            for change in mapped.peek_at_changes(self.now()):
                copies[self.records[inode]].add(change)
        return self._copy_both_ways(folder, self.path if self._folders is None else self.path.parent, copies)

    def cloned_to(self, empty: Disk) -> Disk:
        assert isinstance(empty, Directory)
        for original, copy in zip(self._directories, empty._directories, strict=True):
            for link in copy.iterdir():
                link.unlink()
            copy_directory(original, copy)
        empty._sync_ns_range = self._sync_ns_range
        return empty
