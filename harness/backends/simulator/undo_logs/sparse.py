"""Reads a range of a file without paying for its holes.

Servers reserve logs of many megabytes, and truncate them at each start.  The undo log must keep what a truncation
removes.  To copy those zeros would cost a fifth of a restart of etcd.
"""

from __future__ import annotations

import errno
import mmap
import os
from collections.abc import Iterator

SPARSE_BYTES_MIN = 1 << 20


def read_sparse(descriptor: int, size: int, offset: int) -> bytes | mmap.mmap:
    """Return what `os.pread` would.  The range must lie within the file.  This moves the descriptor's position."""
    if size < SPARSE_BYTES_MIN:
        return os.pread(descriptor, size, offset)
    content = mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE)  # its pages take no memory until they are written
    with memoryview(content) as view:
        for start, end in extents(descriptor, offset, offset + size):
            os.preadv(descriptor, [view[start - offset : end - offset]], start)
    return content


def extents(descriptor: int, start: int, end: int) -> Iterator[tuple[int, int]]:
    """Yield the start and the end of each piece of the range that is no hole."""
    while start < end:
        try:
            start = os.lseek(descriptor, start, os.SEEK_DATA)
        except OSError as error:
            if error.errno == errno.ENXIO:  # only a hole is left
                return
            raise
        hole_at = os.lseek(descriptor, start, os.SEEK_HOLE)
        if start < end:
            yield start, min(hole_at, end)
        start = hole_at
