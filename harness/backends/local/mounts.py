"""Mounts in a run's directory.  They need root.

Each mount namespace that is made later has a copy of every mount, and a copy keeps its file system alive.  So the run's
directory is a shared mount (mount_namespaces(7)): the namespaces of nodes and clients follow all changes in it.
"""

from __future__ import annotations

import ctypes
import os
import sys
from pathlib import Path

MS_BIND, MS_PRIVATE, MS_SHARED = 0x1000, 0x40000, 0x100000
MNT_DETACH, UMOUNT_NOFOLLOW = 2, 8


def _call(name: str, *arguments: object) -> None:
    if getattr(ctypes.CDLL(None, use_errno=True), name)(*arguments):
        raise OSError(ctypes.get_errno(), f"{name}: {os.strerror(ctypes.get_errno())}")


def bind(source: Path, target: Path) -> None:
    _call("mount", bytes(source), bytes(target), None, MS_BIND, None)


def share(directory: Path) -> None:
    bind(directory, directory)
    for propagation in (MS_PRIVATE, MS_SHARED):  # first leave the group of the parent mount
        _call("mount", None, bytes(directory), None, propagation, None)


def detach(path: Path) -> bool:
    """Unmount `path` and all mounts below it.  Return whether that happened.  A symbolic link is not followed."""
    if sys.platform != "linux":  # the harness mounts nothing there
        return False
    try:
        _call("umount2", bytes(path), MNT_DETACH | UMOUNT_NOFOLLOW)
    except OSError:
        return False
    return True


def sync(descriptor: int) -> None:
    """Make all writes to the descriptor's file system durable."""
    _call("syncfs", descriptor)
