"""Limits the cache of images.  Each build of a project gives new images, so the least recently used ones must go.

A process holds a shared lock on the folder of each image that it uses, until it ends.  An image is evicted only with
the exclusive lock, by a rename.  So no run loses its root, and no run finds half an image.
"""

from __future__ import annotations

import os
from pathlib import Path

KEPT_MAX = 32
"""The cache keeps so many images, and those that are in use."""
IMAGE_NAMES = "[0-9a-f]" * 64


def hold(folder: Path) -> bool:
    """Keep an image from eviction until this process ends.  Return False if the cache lacks it.  Raises OSError."""
    import fcntl

    try:
        descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    except FileNotFoundError:
        return False
    fcntl.flock(descriptor, fcntl.LOCK_SH)
    if not folder.exists() or not os.path.samestat(folder.stat(), os.fstat(descriptor)):  # evicted just now
        os.close(descriptor)
        return False
    os.utime(descriptor)
    return True


def evict(images: Path, trash: Path) -> None:
    """Move the images beyond the limit to `trash`.  No other process may unpack meanwhile.  Raises OSError."""
    links = [path for path in images.glob(IMAGE_NAMES) if path.is_symlink()]
    folders = [path for path in images.glob(IMAGE_NAMES) if not path.is_symlink()]
    oldest_first = sorted(folders, key=lambda folder: folder.stat().st_mtime_ns)
    for folder in oldest_first[:-KEPT_MAX]:
        _move_unless_held(folder, trash / folder.name)
    for link in links:
        if not link.exists():
            link.unlink()


def _move_unless_held(folder: Path, target: Path) -> None:
    import fcntl

    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        folder.rename(target)
    except BlockingIOError:
        pass
    finally:
        os.close(descriptor)
