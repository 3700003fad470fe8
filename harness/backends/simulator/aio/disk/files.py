"""The disk of an asyncio program: the front of `undo_logs.ext4` for Python's file calls.

Native code passes by these calls.  `native_files` says what a power loss does if such code has written a file.

A program that blocks in a sync runs ahead of the simulator's time.  A power loss undoes its later writes, but may
keep a change of names.  So the disk loses power no earlier than the latest such change.  Other nodes cannot tell.
"""

from __future__ import annotations

import fcntl
import os
import posix  # has the functions of `os` without the patches
import stat
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random
from typing import Any, NamedTuple

from harness.backends.simulator.aio import fence
from harness.backends.simulator.aio.disk.handles import Handles
from harness.backends.simulator.aio.disk.native_files import NativeFiles
from harness.backends.simulator.disk import Disk, Lost
from harness.backends.simulator.listing_order import ListingOrder
from harness.backends.simulator.undo_logs.copies import CopiedRecords, copy_as_it_is
from harness.backends.simulator.undo_logs.ext4 import ALL_BYTES, Ext4, OpenFile
from harness.backends.simulator.undo_logs.file_names import Naming
from harness.backends.simulator.undo_logs.unsynced import Unsynced
from harness.backends.simulator.view import AS_IT_IS, DiskView
from harness.plan.limits import SECOND
from harness.support import confined

BYTES_MAX = 1 << 30


class Entry(NamedTuple):
    name: Path
    mode: int
    modified: int
    content: bytes


class Files(Ext4):
    """`root` has the data directory `path`, and the node's home and temporary directory."""

    def __init__(
        self,
        random: Random,
        path: Path,
        now: Callable[[], int],
        *,
        program_time: Callable[[], int],
        sync_ns_max: int,
        listing_order: ListingOrder,
    ) -> None:
        super().__init__(random, path, [path.parent], now, sync_ns_max=sync_ns_max)
        self.root = path.parent
        self.cwd = str(path)
        self._time_of_life = program_time
        self.own_folders: set[str] = set()
        """The folders in `root` that stand for the home or for /tmp.  See `own_folders`."""
        self.handles = Handles()
        self.listing_order = listing_order
        self.native = ""
        """What writes to this disk without Python's file calls."""
        self.native_files = NativeFiles()
        self._powered_until = 0
        self.step_at = 0
        """While a step on a file is reported, the program's time.  A power loss at that step comes at this time."""
        path.mkdir(parents=True)

    def ready(self) -> None:
        """Call this when the node has started."""
        if not self.native_files.is_serving:
            self._backdate_native_files()
            self.native_files.is_serving = True
        self.watch.ready()

    def _backdate_native_files(self) -> None:
        """The kernel's clock is coarse.  A native write right after the start could leave the file's time as it is."""
        for path, record in self._files():
            if path.name in self.native_files.names:
                record.modified -= SECOND
                os.utime(path, ns=(record.modified, record.modified))

    def _program_time(self) -> int:
        return self._time_of_life()

    def _record_of(self, file: OpenFile, start: int = 0, end: int = ALL_BYTES) -> Unsynced:
        record = self.unsynced(file.path, file.status)
        record.forget_safe(self.now())
        return record

    @contextmanager
    def _opened(self, file: OpenFile, flags: int) -> Iterator[int]:
        """Lend the program's descriptor, which can always read.  With O_APPEND, our writes would go to the end."""
        number = file.descriptor
        position, own_flags = posix.lseek(number, 0, os.SEEK_CUR), fcntl.fcntl(number, fcntl.F_GETFL)
        fcntl.fcntl(number, fcntl.F_SETFL, own_flags & ~os.O_APPEND)
        try:
            yield number
        finally:
            fcntl.fcntl(number, fcntl.F_SETFL, own_flags)
            posix.lseek(number, position, os.SEEK_SET)

    def will_change_name(self, naming: Naming, path: Path, source: Path | None = None) -> None:
        if not self.native and self.root in path.parents:
            super().will_change_name(naming, path, source)

    def may_fail(self, *, syncs: bool) -> None:
        if not self.native:
            super().may_fail(syncs=syncs)

    def keep_power_until(self, time: int) -> None:
        self._powered_until = max(self._powered_until, time)

    def unsynced(self, path: str | Path, status: os.stat_result) -> Unsynced:
        """Return the record of a file, and notice whether native code has written the file."""
        if not self._is_known(status):
            self.records[status.st_ino] = Unsynced(status.st_mtime_ns)
            if status.st_size:
                self.native = self.native or f"native code writes {Path(path).name}"
                self.native_files.note_write(Path(path).name, self.records[status.st_ino])
        return self.records[status.st_ino]

    def _is_known(self, status: os.stat_result) -> bool:
        known = self.records.get(status.st_ino)
        return known is not None and known.modified == status.st_mtime_ns

    def _walk(self) -> list[tuple[Path, os.stat_result]]:
        return list(_entries_below(self.root))

    def _files(self) -> list[tuple[Path, Unsynced]]:
        return [(path, self.unsynced(path, status)) for path, status in self._walk() if stat.S_ISREG(status.st_mode)]

    def uncontrolled(self) -> str:
        self._files()  # this notices the writes of native code
        return self.native

    def spared_files(self) -> list[str]:
        is_uncontrolled = bool(self.uncontrolled())
        if is_uncontrolled and not self.native_files.leave_data_untested:
            return sorted(self.native_files.names)
        return []

    def why_no_power_loss(self) -> str:
        why = self.uncontrolled()
        native = self.native_files
        if not why or native.may_sync_any:
            return super().why_no_power_loss()
        if not native.leave_data_untested:
            return ""
        return f"a power loss cannot reach {', '.join(sorted(native.names)) or 'all files'}: {why}"

    def crash(self, fate: str) -> Lost:
        self.cwd = str(self.path)
        self.watch.stopped(wiped=fate == "wipe")
        has_native_files = fate != "wipe" and bool(self.uncontrolled())
        self.native_files.is_serving = False
        if has_native_files and not self.native_files.may_sync_any:
            self._renew_files_with_logs()
        elif fate == "wipe" or has_native_files:
            self._renew_files([] if fate == "wipe" else self.copy())
            return Lost()
        self.handles.close()
        return self._end_program(fate)

    def _renew_files(self, entries: list[Entry]) -> None:
        """In new files, no lock or descriptor of native code has an effect."""
        self.handles.close()
        self._fill(entries)

    def _renew_files_with_logs(self) -> None:
        """The files that only Python has written keep their logs.  The names lose theirs, so they are durable."""
        logs = {path: record.copy() for path, record in self._files() if record not in self.native_files.records}
        self._renew_files(self.copy())
        for path, record in logs.items():
            self.records[path.stat().st_ino] = record

    def _power_ends_at(self) -> int:
        return max(self.now(), self._powered_until, self.step_at)

    def view(self, folder: Path) -> DiskView:
        if native := self.native or self._unnoticed_native_writes():
            copy_as_it_is(self.path, folder)
            return DiskView(
                [AS_IT_IS], note=f"no copy after a power loss: {native}, and the simulator cannot undo that"
            )
        return self._copy_both_ways(folder, self.root, CopiedRecords())

    def _unnoticed_native_writes(self) -> str:
        """Return what `uncontrolled` would, but note nothing."""
        for path, status in self._walk():
            if stat.S_ISREG(status.st_mode) and status.st_size and not self._is_known(status):
                return f"native code writes {path.name}"
        return ""

    def copy(self) -> list[Any]:
        found = self._walk()
        entries = []
        if sum(status.st_size for _, status in found) > BYTES_MAX:
            fence.end_run("a node's files exceed 1 GiB, which is the most that the simulator copies")
        for path, status in found:
            name, mode = path.relative_to(self.root), status.st_mode
            if stat.S_ISREG(mode):
                self.unsynced(path, status)  # this notices the writes of native code
                entries.append(Entry(name, mode, status.st_mtime_ns, path.read_bytes()))
            elif stat.S_ISLNK(mode):  # a twin's link must lead to the twin's file
                target = path.readlink()
                link = os.path.relpath(target, path.parent) if target.is_relative_to(self.root) else target
                entries.append(Entry(name, mode, 0, os.fsencode(link)))
            elif stat.S_ISDIR(mode):
                entries.append(Entry(name, mode, 0, b""))
        return entries

    def restore(self, copy: list[Any]) -> bool:
        before = {entry.name: entry.content for entry in self.copy()}
        after = {entry.name: entry.content for entry in copy}
        self._fill(copy)
        return before != after

    def cloned_to(self, empty: Disk) -> Disk:
        assert isinstance(empty, Files)
        empty.own_folders = set(self.own_folders)
        empty._fill(self.copy())
        empty.native = self.native
        empty.native_files.may_sync_any = self.native_files.may_sync_any
        return empty

    def _fill(self, entries: list[Entry]) -> None:
        confined.remove(self.root)
        self.path.mkdir(parents=True)
        self.own_folders &= {str(entry.name) for entry in entries}
        self.records.clear()
        self.native_files.records.clear()
        self._names.clear()
        for name, mode, modified, content in entries:
            path = self.root / name
            if stat.S_ISDIR(mode):
                path.mkdir(stat.S_IMODE(mode) | 0o700, exist_ok=True)
            elif stat.S_ISLNK(mode):
                path.symlink_to(os.fsdecode(content))
            else:
                path.write_bytes(content)
                path.chmod(mode)
                os.utime(path, ns=(modified, modified))
                self.records[path.stat().st_ino] = Unsynced(modified)


def _entries_below(directory: Path) -> Iterator[tuple[Path, os.stat_result]]:
    """Yield each path below the directory with its status, in sorted order.  Symbolic links are not followed."""
    try:
        names = sorted(posix.listdir(directory))
    except (FileNotFoundError, PermissionError):
        return
    for name in names:
        path = directory / name
        status = posix.lstat(path)
        yield path, status
        if stat.S_ISDIR(status.st_mode):
            yield from _entries_below(path)
