"""Gives each file a device and an inode that are the same in each run.

on the disks       Their file system is new in each run, so the kernel's inodes repeat.  A container's are numbered
                   as they are first seen, because the making of its root takes some inodes there.
in a container     The inodes of an overlay differ between machines, users and runs.  So the inode is a hash of the
or in /tmp         path.  A renamed file then gets another one, and two hard links differ.
anywhere else      The file is one of the real machine, and the kernel answers.
"""

from __future__ import annotations

import os
import stat
from hashlib import blake2b
from typing import NamedTuple

from harness.backends.simulator.lockstep.kernel.own_tmp import OwnTmp

DISK_MINOR, BY_PATH_MINOR = 4095, 4094
INODE_BYTES = 6


class Identity(NamedTuple):
    minor: int
    inode: int


class FileIdentities:
    """For all programs and lives of one machine.  Without a `tmp`, that machine has a container."""

    def __init__(self, disk_device: int, tmp: OwnTmp | None) -> None:
        self.disk_device = disk_device
        self._tmp = tmp
        self._numbers: dict[int, int] = {}

    def on_disk(self, inode: int) -> Identity:
        if self._tmp is None:
            inode = self._numbers.setdefault(inode, len(self._numbers) + 2)
        return Identity(DISK_MINOR, inode)

    def goes_by_path(self, status: os.stat_result) -> bool:
        if self._tmp is not None:
            return status.st_dev == self._tmp.device
        return status.st_dev != self.disk_device and not stat.S_ISCHR(status.st_mode)

    def by_path(self, path: str) -> Identity:
        """The paths of a machine's /tmp have two forms: the program's, and ours."""
        if self._tmp is not None:
            path = self._tmp.outer_of(path)
        digest = blake2b(os.fsencode(path), digest_size=INODE_BYTES).digest()
        return Identity(BY_PATH_MINOR, int.from_bytes(digest) + 2)
