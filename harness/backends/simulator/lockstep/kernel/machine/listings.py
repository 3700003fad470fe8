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
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.tree import Tree

HEAD = struct.Struct("<QqH")
"""The inode, the position after the entry, and the entry's length."""
ALIGNMENT = 8
TYPE_SHIFT = 12
"""The type of an entry is the type in its mode, shifted by so many bits."""


class Entry(NamedTuple):
    place: int
    name: bytes


class Listings:
    """`place_of` orders the names of each directory on `device`.  Other directories are left to the kernel."""

    def __init__(self, device: int, place_of: Callable[[bytes], int]) -> None:
        self._device = device
        self._place_of = place_of
        self.calls: dict[int, Handler] = dict.fromkeys((Call.GETDENTS, Call.GETDENTS64), self._list)

    def _list(self, tree: Tree, thread: Thread) -> int:
        number, address, capacity = thread.arguments[:3]
        directory = thread.process.descriptor(as_int(number)).fd
        status = os.fstat(directory)
        if status.st_dev != self._device or not stat.S_ISDIR(status.st_mode) or not status.st_nlink:
            return KERNEL
        position = os.lseek(directory, 0, os.SEEK_CUR)
        records = bytearray()
        for entry in self._entries_from(position, directory):
            record = _record(entry, directory, thread.number)
            if len(records) + len(record) > as_int(capacity):
                if not records:
                    return -errno.EINVAL
                break
            records += record
            position = entry.place + 1
        if records:
            thread.process.memory.write(address, bytes(records))
            os.lseek(directory, position, os.SEEK_SET)
        return len(records)

    def _entries_from(self, position: int, directory: int) -> list[Entry]:
        # The path opens the directory anew.  A listing of the descriptor itself would move the program's position.
        names = [b".", b"..", *os.listdir(b"/proc/self/fd/%d" % directory)]  # noqa: PTH208
        entries = (Entry(self._place_of(name), name) for name in names)
        return sorted(entry for entry in entries if entry.place >= position)


def _record(entry: Entry, directory: int, call: int) -> bytes:
    """`getdents64` has the type before the name, and `getdents` has it in the last byte."""
    status = os.lstat(entry.name, dir_fd=directory)
    kind = bytes([stat.S_IFMT(status.st_mode) >> TYPE_SHIFT])
    length = HEAD.size + len(kind) + len(entry.name) + 1
    length += -length % ALIGNMENT
    name = entry.name.ljust(length - HEAD.size - len(kind), b"\0")
    head = HEAD.pack(status.st_ino, entry.place + 1, length)
    return head + kind + name if call == Call.GETDENTS64 else head + name + kind
