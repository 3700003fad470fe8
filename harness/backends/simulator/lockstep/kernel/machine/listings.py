"""The calls that list a directory.  The files lie in memory, where Linux would list the newest first.

As on ext4, the position in an open directory is the hash of the next name.  The kernel keeps that number for us.  So
`seekdir`, `dup` and `fork` work, and a name that is added or removed during a listing does not disturb the others.
"""

from __future__ import annotations

import errno
import os
import stat
import struct
from collections.abc import Callable
from typing import NamedTuple

from harness.backends.simulator.lockstep.kernel.abi import Call, as_int
from harness.backends.simulator.lockstep.kernel.calls import Handler
from harness.backends.simulator.lockstep.kernel.machine.file_identities import FileIdentities
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.root import path_behind
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.tree import Tree

HEAD = struct.Struct("<QqH")
"""The inode, the position after the entry, and the entry's length."""
ALIGNMENT = 8
END = 1 << 57
"""The position after all names."""
TYPE_SHIFT = 12
"""The type of an entry is the type in its mode, shifted by so many bits."""


class Entry(NamedTuple):
    place: int
    name: str


class Listings:
    """`place_of` orders the names of each directory that has an identity of ours.  The kernel lists the others."""

    def __init__(self, identities: FileIdentities, place_of: Callable[[str], int]) -> None:
        self._identities = identities
        self._place_of = place_of
        self.calls: dict[int, Handler] = dict.fromkeys((Call.GETDENTS, Call.GETDENTS64), self._list)

    def _list(self, tree: Tree, thread: Thread) -> int:
        number, address, capacity = thread.arguments[:3]
        directory = thread.process.descriptor(as_int(number)).fd
        status = os.fstat(directory)
        if not stat.S_ISDIR(status.st_mode) or not status.st_nlink:
            return KERNEL
        path = None
        if status.st_dev != self._identities.disk_device:
            path = path_behind(directory)
            if not self._identities.goes_by_path(status) or _is_in_proc(path, thread):
                return KERNEL
        position = os.lseek(directory, 0, os.SEEK_CUR)
        if position == END:
            return 0
        records = bytearray()
        for entry in self._entries_from(position, directory):
            record = self._record(entry, directory, path, thread.number)
            if len(records) + len(record) > as_int(capacity):
                if not records:
                    return -errno.EINVAL
                break
            records += record
            position = entry.place + 1
        else:
            if path is not None:  # so a large directory of an image is not read again, only to find its end
                position = END
        if records:
            thread.process.memory.write(address, bytes(records))
            os.lseek(directory, position, os.SEEK_SET)
        return len(records)

    def _entries_from(self, position: int, directory: int) -> list[Entry]:
        # The path opens the directory anew.  A listing of the descriptor itself would move the program's position.
        names = [".", "..", *os.listdir(f"/proc/self/fd/{directory}")]  # noqa: PTH208
        entries = (Entry(self._place_of(name), name) for name in names)
        return sorted(entry for entry in entries if entry.place >= position)

    def _record(self, entry: Entry, directory: int, path: str | None, call: int) -> bytes:
        """`getdents64` has the type before the name, and `getdents` has it in the last byte."""
        status = os.lstat(entry.name, dir_fd=directory)
        if path is None:
            _, inode = self._identities.on_disk(status.st_ino)
        else:
            _, inode = self._identities.by_path(os.path.normpath(f"{path}/{entry.name}"))
        kind, name = bytes([stat.S_IFMT(status.st_mode) >> TYPE_SHIFT]), os.fsencode(entry.name)
        length = HEAD.size + len(kind) + len(name) + 1
        length += -length % ALIGNMENT
        name = name.ljust(length - HEAD.size - len(kind), b"\0")
        head = HEAD.pack(inode, entry.place + 1, length)
        return head + kind + name if call == Call.GETDENTS64 else head + name + kind


def _is_in_proc(path: str, thread: Thread) -> bool:
    container = thread.process.container
    return container is not None and f"{path}/".startswith(f"{container.root.path}/proc/")
