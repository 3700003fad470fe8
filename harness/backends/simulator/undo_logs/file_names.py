"""The changes of file names that a power loss can still undo.

POSIX makes a name durable only when its directory is synced.  ext4 promises more, and programs rely on that.  Its
journal has these changes in their order, so a power loss keeps the first few, or none.  A commit saves all of them.
The journal also commits by itself: at any moment, and at the latest after 30 s.

A commit of ext4's journal also saves sizes without their bytes.  So the sync of one file can leave another empty after
O_TRUNC, or with zeros in place of a short append.
"""

from __future__ import annotations

import os
import stat
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from enum import Enum
from io import FileIO
from itertools import takewhile
from pathlib import Path
from random import Random
from typing import NamedTuple

from harness.backends.simulator.undo_logs.changes import Change
from harness.backends.simulator.undo_logs.unsynced import CHANGES_MAX, OLD_BYTES_MAX, Unsynced
from harness.support import confined

COMMIT_NS = 30 * 10**9


class Naming(Enum):
    """What a call does with a name."""

    CREATE = "create"
    LINK = "link"
    REMOVE = "remove"
    RENAME = "rename"
    SWAP = "swap"


class Removed(NamedTuple):
    """What a name stood for.  `content` is the target of a symbolic link.  Only a regular file has a `record`."""

    mode: int
    content: bytes
    record: Unsynced | None


@dataclass(slots=True)
class NameChange:
    """`path` is created or removed, or gets the file of `source`.  An `fsync` of one of `inodes` saves the change."""

    naming: Naming
    path: Path
    source: Path | None
    removed: Removed | None
    inodes: set[int | None]
    safe_at: int
    created: int | None = None
    """The inode of a new file."""
    last_write: Change | None = None
    """The last unsynced change of a file that has replaced another one."""
    sizes_before: Sequence[Change] = ()
    """The new sizes that the journal has between the previous change of a name and this one."""


class Names:
    """`records` has the record of each regular file by its inode."""

    def __init__(self, records: dict[int, Unsynced]) -> None:
        self._records = records
        self._changes: deque[NameChange] = deque()
        self._old_bytes = 0
        self._attempt: tuple[NameChange, int | None] | None = None
        self._resized: dict[Unsynced, None] = {}  # the files whose size no commit has begun to save
        self._latest_sizes: deque[Change] = deque(maxlen=CHANGES_MAX)  # since the last change of a name

    def copy(
        self, records: dict[int, Unsynced], moved: Callable[[Path], Path], copied: Callable[[Unsynced], Unsynced]
    ) -> Names:
        """Return a log that can undo the same changes in a copy of the disk.  That has other paths and `records`."""
        changes = list(self._changes)
        if self._attempt is not None and _inode(self._attempt[0].path) != self._attempt[1]:
            changes.append(self._attempt[0])
        names = Names(records)
        for change in changes:
            removed = change.removed
            if removed is not None and removed.record is not None:
                removed = removed._replace(record=copied(removed.record))
            source = change.source and moved(change.source)
            names._changes.append(
                replace(change, path=moved(change.path), source=source, removed=removed, last_write=None)
            )
            names._old_bytes += _size(change)
        return names

    def will_change(self, naming: Naming, path: Path, now: int, *, source: Path | None = None) -> None:
        """Call this before the system call.  The next use of this object sees whether the call has succeeded."""
        self._settle()
        try:
            removed = None if naming is Naming.SWAP else self._removed(path)
        except OSError:  # such a change is durable at once, and so are the earlier ones
            self.clear()
            return
        inodes = {_inode(name.parent) for name in (path, source) if name}
        change = NameChange(naming, path, source, removed, inodes, now + COMMIT_NS)
        if source is not None and removed is not None:
            record = self._records.get(_inode(source) or 0)
            if record is not None and record.dirty:
                change.last_write = record.changes[-1]
        self._attempt = change, _inode(path)

    def _removed(self, path: Path) -> Removed | None:
        if _inode(path) is None:
            return None
        status = path.lstat()
        if stat.S_ISDIR(status.st_mode):
            return Removed(status.st_mode, b"", None)
        if stat.S_ISLNK(status.st_mode):
            return Removed(status.st_mode, os.fsencode(path.readlink()), None)
        if not stat.S_ISREG(status.st_mode) or status.st_size > OLD_BYTES_MAX:
            raise OSError("this file cannot be brought back")
        record = self._records.get(status.st_ino)
        if record is None or record.modified != status.st_mtime_ns:
            record = Unsynced(status.st_mtime_ns)
        with FileIO(path) as file:  # a hard link would be cheaper, but the program would see it in st_nlink
            return Removed(status.st_mode, file.readall(), record)

    def _settle(self) -> None:
        """Record the latest attempt, if it has succeeded.  Its name then stands for another inode, or for none."""
        if self._attempt is None:
            return
        change, inode_before = self._attempt
        self._attempt = None
        inode = _inode(change.path)
        if inode == inode_before:
            return
        change.inodes |= {inode, inode_before}
        if change.naming is Naming.CREATE:
            change.created = inode
        if change.last_write is not None:
            change.last_write.precedes_replacement = True
        change.sizes_before = list(self._latest_sizes)
        self._latest_sizes.clear()
        self._changes.append(change)
        self._old_bytes += _size(change)

    def forget_safe(self, now: int) -> None:
        self._settle()
        changes = self._changes
        while changes:
            is_too_large = len(changes) > CHANGES_MAX or self._old_bytes > OLD_BYTES_MAX
            if changes[0].safe_at > now and not is_too_large:
                return
            self._old_bytes -= _size(changes.popleft())

    def commit(self, done_at: int) -> None:
        """Save all names, and the sizes of `note_resize`."""
        self._settle()
        for change in reversed(self._changes):
            if change.safe_at <= done_at:
                break
            change.safe_at = done_at
        for record in self._resized:
            record.sync_size(done_at)
        self._resized.clear()
        self._latest_sizes.clear()

    def has_unsafe(self, now: int, inode: int | None = None) -> bool:
        """Return whether a name of this file is not safe.  Without `inode`, whether any name or size is not."""
        if inode is None:
            return bool(self._resized) or any(self._unsafe(now))
        return any(inode in change.inodes for change in self._unsafe(now))

    def is_new(self, now: int, inode: int) -> bool:
        """Return whether the creation of this file is not safe."""
        return any(change.created == inode for change in self._unsafe(now))

    def _unsafe(self, now: int) -> Iterator[NameChange]:
        self._settle()
        return takewhile(lambda change: change.safe_at > now, reversed(self._changes))

    def note_resize(self, record: Unsynced) -> None:
        """Note that the journal has the last change of this record."""
        self._settle()
        self._resized[record] = None
        self._latest_sizes.append(record.changes[-1])

    def clear(self) -> None:
        self._changes.clear()
        self._latest_sizes.clear()
        self._old_bytes = 0
        self._attempt = None

    def lose(self, now: int, files: Callable[[], list[tuple[Path, Unsynced]]], draw: Random | None) -> list[NameChange]:
        """Undo the unsafe changes, and return them, the oldest first.  `files` lists the disk's regular files.

        `draw` chooses after which of them the journal has last committed by itself.  Without it, all are lost.
        """
        self.forget_safe(now)
        lost = list(self._changes)
        if draw is not None and lost:
            # If no write is lost, at least one name is.  Otherwise the power loss would test no more than a kill.
            loses_writes = any(record.has_unsafe(now) for record in self._records.values())
            kept = len(lost) - draw.randint(0 if loses_writes else 1, len(lost))
            for change in lost[:kept]:
                for size in change.sizes_before:
                    size.save_size(now)
            del lost[:kept]
        for change in reversed(lost):
            with suppress(OSError):  # native code has changed the name since
                self._undo(change, files)
        self.clear()
        return lost

    def _undo(self, change: NameChange, files: Callable[[], list[tuple[Path, Unsynced]]]) -> None:
        if change.last_write is not None:
            change.last_write.precedes_replacement = False
        if change.source is None:
            if change.removed is None:
                confined.remove(change.path)
        elif change.naming is Naming.SWAP:
            _swap(change.path, change.source)
        else:
            change.path.rename(change.source)
        if change.removed is not None:
            self._bring_back(change.path, change.removed, files)

    def _bring_back(self, path: Path, removed: Removed, files: Callable[[], list[tuple[Path, Unsynced]]]) -> None:
        mode, content, record = removed
        if stat.S_ISDIR(mode):
            path.mkdir(stat.S_IMODE(mode))
        elif record is None:
            path.symlink_to(os.fsdecode(content))
        elif other_names := [name for name, other in files() if other is record]:
            path.hardlink_to(other_names[0])
        else:
            path.write_bytes(content)
            path.chmod(mode)
            os.utime(path, ns=(record.modified, record.modified))
            self._records[path.stat().st_ino] = record


def _swap(first: Path, second: Path) -> None:
    aside = first.rename(first.with_name(".knhk-swap"))
    second.rename(first)
    aside.rename(second)


def _inode(path: Path) -> int | None:
    try:
        return path.lstat().st_ino
    except OSError:
        return None


def _size(change: NameChange) -> int:
    return len(change.removed.content) if change.removed else 0
