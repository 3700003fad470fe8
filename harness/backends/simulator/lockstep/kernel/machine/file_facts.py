"""What a server learns about its files besides their content: their times, their device and the free space.

The kernel would tell real figures, which differ in each run.  So we make the call ourselves, and correct its answer.

A file's time is the virtual time at which a program first saw its last change.  That is never earlier than the change.
A time that the program has set itself stays.  Files outside the run's directory keep their real times.
"""

from __future__ import annotations

import ctypes
import os
import struct
import time
from typing import NamedTuple

from harness.backends.simulator.lockstep.kernel.abi import SECOND, Call, as_int, system_call
from harness.backends.simulator.lockstep.kernel.calls import Handler
from harness.backends.simulator.lockstep.kernel.paths import AT, AT_FDCWD, FIRST, reach
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.tree import Tree

DEVICE_MINOR = 4095
DEVICE = os.makedev(0, DEVICE_MINOR)
DISK_BYTES, FREE_BYTES, INODES = 64 << 30, 48 << 30, 1 << 22
AT_SYMLINK_NOFOLLOW, AT_EMPTY_PATH = 0x100, 0x1000
STATX_BASIC_STATS = 0x7FF
CLOCK_LAG_NS = SECOND
"""The clock of file systems is a little behind the real one."""

STAT = struct.Struct("<QQQIII4xQqqq" + 3 * "qq" + "24x")
STATX = struct.Struct("<IIQIIIH2xQQQQ" + 4 * "qI4x" + "IIII112x")
STATFS = struct.Struct("<qqQQQQQ8xqqq32x")


class Seen(NamedTuple):
    real_ns: int
    size: int
    virtual_ns: int


class FileTimes:
    """The virtual times of the files below `directory`, for all programs and lives of one machine."""

    def __init__(self, directory: os.PathLike[str]) -> None:
        self.device = os.stat(directory).st_dev  # noqa: PTH116
        self._begun_ns = time.time_ns() - CLOCK_LAG_NS
        self._seen: dict[int, Seen] = {}

    def of(self, status: os.stat_result, *, now: int) -> int:
        if not self._begun_ns <= status.st_mtime_ns <= time.time_ns():
            return status.st_mtime_ns
        seen = self._seen.get(status.st_ino)
        if seen is None or (seen.real_ns, seen.size) != (status.st_mtime_ns, status.st_size):
            seen = self._seen[status.st_ino] = Seen(status.st_mtime_ns, status.st_size, now)
        return seen.virtual_ns


class FileFacts:
    """`ids` are the user and the group that the program sees in place of ours."""

    def __init__(self, times: FileTimes, ids: tuple[int, int] | None) -> None:
        self._times = times
        self._ids = ids
        self.calls: dict[int, Handler] = {
            **dict.fromkeys((Call.STAT, Call.LSTAT, Call.FSTAT, Call.NEWFSTATAT), self._stat),
            Call.STATX: self._statx,
            **dict.fromkeys((Call.STATFS, Call.FSTATFS), _statfs),
        }

    def _stat(self, tree: Tree, thread: Thread) -> int:
        if thread.number == Call.NEWFSTATAT:
            result_at, flags = thread.arguments[2:4]
            status = self._status_at(thread, flags)
        else:
            result_at = thread.arguments[1]
            path = _of_descriptor(thread) if thread.number == Call.FSTAT else reach(thread, FIRST)
            status = self._status(path, follows=thread.number != Call.LSTAT)
        if status is None:
            return KERNEL
        identity = (DEVICE, status.st_ino, status.st_nlink, status.st_mode, *self._owner(status), status.st_rdev)
        sizes = (status.st_size, status.st_blksize, status.st_blocks)
        thread.process.memory.write(result_at, STAT.pack(*identity, *sizes, *3 * self._time(tree, status)))
        return 0

    def _statx(self, tree: Tree, thread: Thread) -> int:
        flags, _, result_at = thread.arguments[2:5]
        status = self._status_at(thread, flags)
        if status is None:
            return KERNEL
        head = (STATX_BASIC_STATS, status.st_blksize, 0, status.st_nlink, *self._owner(status), status.st_mode)
        sizes = (status.st_ino, status.st_size, status.st_blocks, 0)
        devices = (os.major(status.st_rdev), os.minor(status.st_rdev), 0, DEVICE_MINOR)
        thread.process.memory.write(result_at, STATX.pack(*head, *sizes, *4 * self._time(tree, status), *devices))
        return 0

    def _status_at(self, thread: Thread, flags: int) -> os.stat_result | None:
        path = reach(thread, AT) if thread.arguments[AT.path] else ""
        if not path and flags & AT_EMPTY_PATH:
            return self._status(_of_descriptor(thread), follows=True)
        return self._status(path, follows=not flags & AT_SYMLINK_NOFOLLOW)

    def _status(self, path: str, *, follows: bool) -> os.stat_result | None:
        """Return None if the kernel's own answer will do, as for an error."""
        try:
            status = os.stat(path, follow_symlinks=follows)  # noqa: PTH116 (a Path would drop a last slash)
        except OSError:
            return None
        return status if status.st_dev == self._times.device else None

    def _owner(self, status: os.stat_result) -> tuple[int, int]:
        return self._ids or (status.st_uid, status.st_gid)

    def _time(self, tree: Tree, status: os.stat_result) -> tuple[int, int]:
        now = tree.scheduler.now() + tree.scheduler.wall_offset
        return divmod(self._times.of(status, now=now), SECOND)


def _statfs(tree: Tree, thread: Thread) -> int:
    path = _of_descriptor(thread) if thread.number == Call.FSTATFS else reach(thread, FIRST)
    name, result = ctypes.create_string_buffer(os.fsencode(path)), ctypes.create_string_buffer(STATFS.size)
    try:
        system_call(Call.STATFS, ctypes.addressof(name), ctypes.addressof(result))
    except OSError:
        return KERNEL
    kind, block_bytes, blocks, _, _, _, _, *rest = STATFS.unpack(result.raw)
    if not blocks:  # such as /proc
        return KERNEL
    free = FREE_BYTES // block_bytes
    figures = (DISK_BYTES // block_bytes, free, free, INODES, INODES // 2)
    thread.process.memory.write(thread.arguments[1], STATFS.pack(kind, block_bytes, *figures, *rest))
    return 0


def _of_descriptor(thread: Thread) -> str:
    number = as_int(thread.arguments[0])
    name = "cwd" if number == AT_FDCWD else f"fd/{number}"
    return f"/proc/{thread.process.pid}/{name}"
