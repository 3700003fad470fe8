"""Gives each file a device and an inode that are the same in each run.

on the disks       The inodes are numbered as they are first seen, because the harness takes some inodes there.
in a container     The inodes of an overlay differ between machines, users and runs.  So the inode is a hash of the
                   path.  A renamed file then gets another one, and two hard links differ.
anywhere else      The file is one of the real machine, and the kernel answers.
"""

from __future__ import annotations

import os
import stat
from hashlib import blake2b
from typing import NamedTuple

DISK_MINOR, BY_PATH_MINOR = 4095, 4094
INODE_BYTES = 6


class Identity(NamedTuple):
    minor: int
    inode: int


class FileIdentities:
    """For all programs and lives of one machine."""

    def __init__(self, disk_device: int, *, has_container: bool) -> None:
        self.disk_device = disk_device
        self._has_container = has_container
        self._numbers: dict[int, int] = {}

    def on_disk(self, inode: int) -> Identity:
        return Identity(DISK_MINOR, self._numbers.setdefault(inode, len(self._numbers) + 2))

    def goes_by_path(self, status: os.stat_result) -> bool:
        return self._has_container and status.st_dev != self.disk_device and not stat.S_ISCHR(status.st_mode)

    def by_path(self, path: str) -> Identity:
        digest = blake2b(os.fsencode(path), digest_size=INODE_BYTES).digest()
        return Identity(BY_PATH_MINOR, int.from_bytes(digest) + 2)
