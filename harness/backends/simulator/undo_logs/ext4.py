"""The model of ext4 behind the disks of servers and of asyncio programs.

The disk is a real directory, which always shows what the program would read.  Undo logs say how the simulated disk
differs from that: an `Unsynced` for the content of each file, and `Names` for the directory entries.  A kill leaves
them alone, as it leaves a kernel's cache.  A power loss undoes first the changes of names, and then the writes.

Where file systems differ, the model does as ext4 does, so that a verdict agrees with that of real nodes:

- One commit of the journal saves all names and the sizes that `Names` tells of, whichever file's sync has caused it.
- The sync of a directory commits.  So does the `fsync` of a file whose content or names have changed.
- `fdatasync`, O_DSYNC and `msync` commit only if the file is new, or has a new size or new blocks.
- The journal may also commit by itself at any moment.  So a power loss keeps the first few unsafe names, or none.
- A power loss undoes all unsafe writes.  If it is torn, the first few of each file stay.

A subclass is the *front* for one kind of program.  It notices each change, and tells of it before the change is made.
A change that it does not see is durable at once, so it blames nobody.  A sync returns how long the program must wait.
"""

from __future__ import annotations

import os
import stat
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from random import Random
from typing import NamedTuple

from faults.kinds.kill import POWER_LOSSES
from harness.backends.damage import damage
from harness.backends.disk_watch import DiskWatch
from harness.backends.simulator.disk import Disk, Lost
from harness.backends.simulator.undo_logs.changes import Change, Kind, is_in_hole
from harness.backends.simulator.undo_logs.copies import CopiedRecords, copy_both_ways
from harness.backends.simulator.undo_logs.file_names import Names, Naming
from harness.backends.simulator.undo_logs.power_loss import Logs, end_program, lose_power
from harness.backends.simulator.undo_logs.sparse import read_sparse
from harness.backends.simulator.undo_logs.unsynced import OLD_BYTES_MAX, Unsynced
from harness.backends.simulator.view import DiskView
from harness.plan.plan import Plan

ALL_BYTES = 1 << 62
"""An offset beyond the end of each file."""
CLEAN_SYNC_NS = 50_000
"""The time of a sync that has nothing to save.  After each crash, PostgreSQL syncs a thousand unchanged files."""


class OpenFile(NamedTuple):
    """A regular file or a directory on the disk.  `descriptor` may share its position with a program's."""

    descriptor: int
    path: str
    status: os.stat_result

    @property
    def is_directory(self) -> bool:
        return stat.S_ISDIR(self.status.st_mode)

    @property
    def link(self) -> str:
        """On Linux, a path that opens the file anew, even if it has no name."""
        return f"/proc/self/fd/{self.descriptor}"


class Ext4(Disk, ABC):
    """`path` is the node's data directory, and `directories` are all on the disk.  `now` is the simulator's time."""

    def __init__(
        self, random: Random, path: Path, directories: Sequence[Path], now: Callable[[], int], *, sync_ns_max: int
    ) -> None:
        super().__init__(random, sync_ns_max=sync_ns_max)
        self.path = path
        self.now = now
        self.watch = DiskWatch(directories, self._flush)
        self.records: dict[int, Unsynced] = {}
        """By inode."""
        self._names = Names(self.records)

    # What a front provides

    @abstractmethod
    def _record_of(self, file: OpenFile, start: int = 0, end: int = ALL_BYTES) -> Unsynced:
        """Return the log of a file, which is complete from `start` to `end`.  It has forgotten the safe changes."""

    @abstractmethod
    def _opened(self, file: OpenFile, flags: int) -> AbstractContextManager[int]:
        """Give a descriptor with O_RDONLY or O_RDWR, whose use the program cannot notice."""

    @abstractmethod
    def _files(self) -> list[tuple[Path, Unsynced]]:
        """Return the regular files that have a log."""

    def _program_time(self) -> int:
        """Return the time of the program's present call, which may be ahead of the simulator's."""
        return self.now()

    def _power_ends_at(self) -> int:
        return self.now()

    # Changes

    def _will_change(self) -> None:
        self.watch.note_write()
        self._names.forget_safe(self.now())

    def will_change_name(self, naming: Naming, path: Path, source: Path | None = None) -> None:
        """Call this before the program creates, removes or replaces `path`."""
        self._will_change()
        self._names.will_change(naming, path, self._program_time(), source=source)

    def may_fail_to_write(self) -> None:
        """NFS and thin volumes notice a full disk only in the sync.  The first write under a fault always fails."""
        if not self.errors:
            return
        is_known_full = all(error == "full" and self.failures[fault] for fault, error in self.errors.items())
        is_noticed_later = is_known_full and self._random.random() < 0.5
        if not is_noticed_later:
            self.may_fail(syncs=False)

    def will_write(self, file: OpenFile, offset: int, length: int) -> None:
        self.watch.note_write()
        record = self._record_of(file, offset, offset + length)
        self._drop(file, record, record.dropped_before_write(offset, offset + length))
        change = Change(self._program_time(), offset, length, b"", file.status.st_size)
        self._log(file, record, change, offset + length)

    def will_resize(self, file: OpenFile, size: int) -> None:
        """Even with O_SYNC, ext4 does not sync a new size."""
        if size == file.status.st_size:
            if record := self.records.get(file.status.st_ino):
                record.keep_size(size, self._program_time())
            return
        self._will_change()
        change = Change(self._program_time(), size, 0, b"", file.status.st_size, Kind.RESIZE)
        self._log(file, self._record_of(file, size), change, ALL_BYTES)

    def will_remap(self, file: OpenFile, start: int, end: int, remap: Callable[[int], None]) -> None:
        """`remap` frees or moves the whole pages from `start` to `end`."""
        self._will_change()
        size = file.status.st_size
        change = Change(self._program_time(), start, min(end, size) - start, b"", size, Kind.REMAP, remap=remap)
        record = self._record_of(file, start, end)
        self._drop(file, record, record.failed_pages.between(start, end))  # ext4 empties the cache of that range
        self._log(file, record, change, end)

    def _drop(self, file: OpenFile, record: Unsynced, failed_pages: list[int]) -> None:
        if failed_pages:
            with self._opened(file, os.O_RDWR) as writable:
                record.failed_pages.drop(writable, failed_pages)

    def _log(self, file: OpenFile, record: Unsynced, change: Change, end: int) -> None:
        """Give the change the bytes that it will replace, up to `end`, and add it to the record."""
        old_bytes = min(end, change.size) - change.offset
        if old_bytes > OLD_BYTES_MAX:  # the log would forget it at once
            record.clear()
            return
        if old_bytes > 0:
            with self._opened(file, os.O_RDONLY) as readable:
                change.old = read_sparse(readable, old_bytes, change.offset)
                change.fills_hole = is_in_hole(readable, change.offset, change.old)
        record.add(change)
        if change.is_journaled:
            self._names.note_resize(record)

    # Syncs

    def may_fail_to_sync(self, file: OpenFile) -> None:
        """After a failure, Linux does not try the writes again.  So the next sync may succeed without them."""
        if not self.errors or file.is_directory:
            return
        record = self._record_of(file)
        if not record.dirty:
            return
        try:
            self.may_fail(syncs=True)
        except OSError:
            with self._opened(file, os.O_RDONLY) as readable:
                record.fail_sync(readable, self._program_time(), self._random)
            self._names.note_resize(record)
            raise

    def sync(self, file: OpenFile, *, data_only: bool, start: int = 0, end: int = ALL_BYTES) -> int:
        """Save the pages from `start` to `end`.  What another thread writes during the sync is not saved by it."""
        self._names.forget_safe(self.now())
        if file.is_directory:
            return self._sync_directory()
        now, inode = self._program_time(), file.status.st_ino
        record = self._record_of(file, start, end)
        has_changed = record.has_unsafe(now)
        if data_only:
            commits = record.needs_commit(now) or self._names.is_new(now, inode)
        else:
            commits = has_changed or self._names.has_unsafe(now, inode)
        if not has_changed and not commits:
            return CLEAN_SYNC_NS
        span_ns = self._draw_sync_ns()
        if (start, end) == (0, ALL_BYTES):
            record.sync(now + span_ns)
        else:
            with self._opened(file, os.O_RDONLY) as readable:
                record.sync_range(readable, start, end, now, now + span_ns)
        if commits:
            self._names.commit(now + span_ns)
        return span_ns

    def _sync_directory(self) -> int:
        if not self._names.has_unsafe(self._program_time()):
            return CLEAN_SYNC_NS
        span_ns = self._draw_sync_ns()
        self._names.commit(self._program_time() + span_ns)
        return span_ns

    def sync_all(self) -> int:
        self._names.forget_safe(self.now())
        span_ns = self._draw_sync_ns()
        self._save_all(self._program_time() + span_ns)
        return span_ns

    def _draw_sync_ns(self) -> int:
        """A slow disk is slow only once its node was ready, also after a wipe.  `initdb` syncs a thousand files."""
        return self.sync_ns(self._program_time(), is_quick=not self.watch.is_installed)

    def _save_all(self, done_at: int) -> None:
        for record in self.records.values():
            record.sync(done_at)
            record.forget_safe(self.now())
        self._names.commit(done_at)

    def _flush(self) -> None:
        self._save_all(self.now())

    # Faults, and what the harness asks

    def _end_program(self, fate: str) -> Lost:
        """Lose what a kill or a power loss takes."""
        logs = Logs(self.path, self._names, self._files)
        if fate not in POWER_LOSSES:
            return end_program(logs, self.records.values())
        self.watch.before_power_loss()
        lost = lose_power(logs, self._power_ends_at(), self._random, is_torn=fate == "torn")
        self._flush()
        return lost

    def damage(self, how: str, plan: Plan, fault: str, node: int) -> str:
        self._flush()
        for record in self.records.values():  # a later power loss must not repair the file
            record.clear()
        return damage(self.path, how, plan, fault, node)

    def written(self) -> bool:
        return self.watch.written()

    def directory(self) -> Path:
        return self.path

    def _copy_both_ways(self, folder: Path, root: Path, copies: CopiedRecords) -> DiskView:
        """Do the work of `view`.  The logs cover `root`."""
        names, records = self._names, self.records
        if not self.watch.is_installed:  # a power loss takes nothing of the set-up
            names, records = Names({}), {}
        return copy_both_ways(self.path, folder, names, records, now=self._power_ends_at(), root=root, copies=copies)
