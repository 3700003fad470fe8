"""What a server learns about its files besides their content: their times, their device and the free space.

The kernel would tell real figures, which differ in each run.  So we make the call ourselves, and correct its answer.

A file's time is the virtual time of its last change, which `file_changes.py` reports.  If the harness has made or
resized the file, it is the time at which a program first saw that.
A time that the program has set itself stays.  `file_identities.py` says which files keep their real figures.
"""

from __future__ import annotations

import ctypes
import math
import os
import stat
import struct
import time
from pathlib import Path
from typing import NamedTuple

from harness.backends.processors import PROCESSOR
from harness.backends.processors.processor import Stat
from harness.backends.simulator.lockstep.kernel.abi import SECOND, Call, as_int, system_call
from harness.backends.simulator.lockstep.kernel.calls import Handler
from harness.backends.simulator.lockstep.kernel.machine.file_identities import DISK_MINOR, FileIdentities, Identity
from harness.backends.simulator.lockstep.kernel.paths import (
    AT,
    AT_EMPTY_PATH,
    AT_SYMLINK_NOFOLLOW,
    FIRST,
    PathArgument,
    inner_path,
    link_to,
    reach,
    read_path,
)
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.tree import Tree
from harness.backends.simulator.undo_logs.changes import PAGE_BYTES

DISK_BYTES, FREE_BYTES, INODES = 64 << 30, 48 << 30, 1 << 22
BLOCKS_A_PAGE = 8
STATX_BASIC_STATS = 0x7FF
CLOCK_LAG_NS = SECOND
"""The clock of file systems is a little behind the real one."""

STATX = struct.Struct("<IIQIIIH2xQQQQ" + 4 * "qI4x" + "IIII112x")
STATFS = struct.Struct("<qqQQQQQ8xqqq32x")


class Seen(NamedTuple):
    """`size` is None until a program has looked at the changed file."""

    size: int | None
    virtual_ns: int


class FileTimes:
    """The virtual times of the files.  One serves all machines of a run, because two containers may share a volume.

    A file's key is `key_on_disk`, or else its identity.  A file of the real machine has None.
    """

    def __init__(self) -> None:
        self._begun_ns = time.time_ns() - CLOCK_LAG_NS
        self._seen: dict[Identity, Seen] = {}

    def is_real(self, status: os.stat_result) -> bool:
        """Whether the kernel has set the file's time during this run."""
        return self._begun_ns <= status.st_mtime_ns <= time.time_ns()

    @staticmethod
    def key_on_disk(status: os.stat_result) -> Identity:
        """Unlike the file's identity, it is the same for all containers."""
        return Identity(DISK_MINOR, status.st_ino)

    def note_change(self, key: Identity | None, now: int) -> None:
        if key is not None:
            self._seen[key] = Seen(None, now)

    def note_rename(self, old_key: Identity | None, new_key: Identity | None) -> None:
        """A key that is made from the path changes with it, and the time must follow."""
        if old_key is None or new_key is None or old_key == new_key:
            return
        self._seen.pop(new_key, None)
        if old_key in self._seen:
            self._seen[new_key] = self._seen.pop(old_key)

    def of(self, file: File, *, now: int) -> int:
        if not self.is_real(file.status):
            return file.status.st_mtime_ns
        key = self.key_on_disk(file.status) if file.identity.minor == DISK_MINOR else file.identity
        seen = self._seen.get(key)
        changed_at = seen.virtual_ns if seen is not None and seen.size in (None, file.size) else now
        self._seen[key] = Seen(file.size, changed_at)
        return changed_at


class File(NamedTuple):
    """What a program learns of a file, apart from its owner and its time."""

    identity: Identity
    status: os.stat_result
    links: int
    size: int
    blocks: int


class FileFacts:
    """`ids` are the user and the group that the program sees in place of ours."""

    def __init__(self, identities: FileIdentities, times: FileTimes, ids: tuple[int, int] | None) -> None:
        self._identities = identities
        self._times = times
        self._ids = ids
        self._proc_device = Path("/proc").stat().st_dev
        self.calls: dict[int, Handler] = {
            **dict.fromkeys((Call.STAT, Call.LSTAT, Call.FSTAT, Call.NEWFSTATAT), self._stat),
            Call.STATX: self._statx,
            **dict.fromkeys((Call.STATFS, Call.FSTATFS), _statfs),
        }

    def _stat(self, tree: Tree, thread: Thread) -> int:
        result_at = thread.arguments[1]
        if thread.number == Call.NEWFSTATAT:
            result_at, flags = thread.arguments[2:4]
            file = self._file_at(thread, flags)
        elif thread.number == Call.FSTAT:
            file = self._file_of_descriptor(thread)
        else:
            file = self._file_of_path(thread, FIRST, follows=thread.number == Call.STAT)
        if file is None:
            return KERNEL
        (minor, inode), status, links, size, blocks = file
        head = (os.makedev(0, minor), inode, links, status.st_mode, *self._owner(thread, status), status.st_rdev)
        result = Stat(*head, size, PAGE_BYTES, blocks, times=3 * self._time(tree, file))
        thread.process.memory.write(result_at, PROCESSOR.pack_stat(result))
        return 0

    def _statx(self, tree: Tree, thread: Thread) -> int:
        flags, _, result_at = thread.arguments[2:5]
        file = self._file_at(thread, flags)
        if file is None:
            return KERNEL
        (minor, inode), status, links, size, blocks = file
        head = (STATX_BASIC_STATS, PAGE_BYTES, 0, links, *self._owner(thread, status), status.st_mode)
        devices = (os.major(status.st_rdev), os.minor(status.st_rdev), 0, minor)
        content = STATX.pack(*head, inode, size, blocks, 0, *4 * self._time(tree, file), *devices)
        thread.process.memory.write(result_at, content)
        return 0

    def _file_at(self, thread: Thread, flags: int) -> File | None:
        if flags & AT_EMPTY_PATH and not read_path(thread, AT):
            return self._file_of_descriptor(thread)
        return self._file_of_path(thread, AT, follows=not flags & AT_SYMLINK_NOFOLLOW)

    def _file_of_descriptor(self, thread: Thread) -> File | None:
        """This and the next two methods return None if the kernel's own answer will do, as for an error."""
        link = _of_descriptor(thread)
        try:
            return self._file_with(os.stat(link), link)  # noqa: PTH116 (a Path would cost as much as the call)
        except OSError:
            return None

    def _file_of_path(self, thread: Thread, argument: PathArgument, *, follows: bool) -> File | None:
        try:
            if thread.process.container is None:
                descriptor = os.open(reach(thread, argument), os.O_PATH if follows else os.O_PATH | os.O_NOFOLLOW)
            else:
                root, path = inner_path(thread, argument)
                descriptor = root.open(path, follows=follows)
        except OSError:
            return None
        try:
            return self._file_with(os.fstat(descriptor), f"/proc/self/fd/{descriptor}")
        finally:
            os.close(descriptor)

    def _file_with(self, status: os.stat_result, link: str) -> File | None:
        if status.st_dev == self._identities.disk_device:
            identity = self._identities.on_disk(status.st_ino)
            return File(identity, status, status.st_nlink, status.st_size, status.st_blocks)
        if status.st_dev == self._proc_device and (path := str(Path(link).readlink())).endswith("/fd"):
            # Since Linux 6.2, its size is the number of descriptors.  Prometheus's client then does not list them.
            return File(self._identities.by_path(path), status, status.st_nlink, 0, 0)
        if not self._identities.goes_by_path(status):
            return None
        path = os.readlink(link)  # noqa: PTH115
        if not path.startswith("/"):  # a pipe, a socket or an eventfd
            return None
        # The other figures would come from the file system that has the image.
        identity = self._identities.by_path(path)
        if stat.S_ISDIR(status.st_mode):
            return File(identity, status, 1, PAGE_BYTES, BLOCKS_A_PAGE)
        pages = math.ceil(status.st_size / PAGE_BYTES)
        return File(identity, status, status.st_nlink, status.st_size, pages * BLOCKS_A_PAGE)

    def _owner(self, thread: Thread, status: os.stat_result) -> tuple[int, int]:
        process = thread.process
        if process.container:
            return process.ids.users[1], process.ids.groups[1]
        return self._ids or (status.st_uid, status.st_gid)

    def _time(self, tree: Tree, file: File) -> tuple[int, int]:
        return divmod(self._times.of(file, now=tree.scheduler.wall_time()), SECOND)


def _statfs(tree: Tree, thread: Thread) -> int:
    path = _of_descriptor(thread) if thread.number == Call.FSTATFS else reach(thread, FIRST, follows=True)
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
    return link_to(thread, as_int(thread.arguments[0]))
