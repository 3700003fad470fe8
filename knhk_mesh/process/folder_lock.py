"""The lock that keeps a second node out of a data folder, in this process or in another one.

SQLite's own locks do not suffice.  They are POSIX locks, which end when the process closes any descriptor of the file,
for example after it has copied the folder.  A `flock` ends only with its own descriptor.  It is on the folder itself,
so there is no file that a backup could copy, or that a person could take for stale and delete.

A forked child shares the descriptor.  The child closes it, so that the folder is free once the parent is killed.
"""

from __future__ import annotations

import fcntl
import os
from pathlib import Path

from knhk_mesh.errors import StorageError

_descriptors: dict[FolderLock, int] = {}
"""Those of the locks that this process holds."""


class FolderLock:
    """Holds the lock of `folder` until `release`.  Raises StorageError, and does not wait."""

    def __init__(self, folder: Path) -> None:
        try:
            _descriptors[self] = os.open(folder, os.O_RDONLY)
            fcntl.flock(_descriptors[self], fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            if self in _descriptors:
                os.close(_descriptors.pop(self))
            is_held = isinstance(error, BlockingIOError)
            why = "another node or another process has it open" if is_held else error.strerror
            raise StorageError(f"{folder}: cannot be opened: {why}") from None

    def release(self) -> None:
        """Free the folder.  This does nothing in a forked child, and nothing a second time."""
        descriptor = _descriptors.pop(self, None)
        if descriptor is not None:
            fcntl.flock(descriptor, fcntl.LOCK_UN)  # a child that has only just been forked still has the descriptor
            os.close(descriptor)


def _close_in_child() -> None:
    for descriptor in _descriptors.values():
        os.close(descriptor)
    _descriptors.clear()


os.register_at_fork(after_in_child=_close_in_child)
