"""Finds the writes that a server makes through a memory map.  They are no calls, so we compare the file with a copy.

The copy leaves out holes, because servers preallocate large files.  A comparison costs time for each block with data.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator

from harness.backends.simulator.undo_logs.changes import PAGE_BYTES, Change

BLOCK_BYTES = 16 * PAGE_BYTES


class MappedFile:
    def __init__(self, path: str) -> None:
        self._descriptor = os.open(path, os.O_RDONLY)
        self._copy: dict[int, bytes] = {}  # by the offset of each block
        self.forget_changes()

    def close(self) -> None:
        os.close(self._descriptor)

    def forget_changes(self) -> None:
        size = os.fstat(self._descriptor).st_size
        self._copy = {offset: self._read(offset) for offset in self._blocks_with_data(0, size)}

    def changes(self, start: int, end: int, now: int) -> Iterator[Change]:
        """Yield a change for each page that differs from the copy, at least from `start` to `end`.  Update the copy."""
        size = os.fstat(self._descriptor).st_size
        start -= start % BLOCK_BYTES
        copied = (offset for offset in self._copy if start <= offset < end)  # these may be holes by now
        for offset in sorted({*copied, *self._blocks_with_data(start, end)}):
            new = self._read(offset)
            old = self._copy.get(offset, b"")
            if new == old:
                continue
            self._copy[offset] = new
            old = old[: len(new)].ljust(len(new), b"\0")
            for within in range(0, len(new), PAGE_BYTES):
                page = old[within : within + PAGE_BYTES]
                if page != new[within : within + PAGE_BYTES]:
                    was_hole = not page.strip(b"\0")  # the write has filled it, so we can no longer ask the kernel
                    yield Change(now, offset + within, len(page), page, size, fills_hole=was_hole)

    def peek_at_changes(self, now: int) -> list[Change]:
        """Return all changes, and leave the copy as it is."""
        kept, self._copy = self._copy, dict(self._copy)
        try:
            return list(self.changes(0, os.fstat(self._descriptor).st_size, now))
        finally:
            self._copy = kept

    def _read(self, offset: int) -> bytes:
        return os.pread(self._descriptor, BLOCK_BYTES, offset)

    def _blocks_with_data(self, start: int, end: int) -> Iterator[int]:
        while start < end:
            try:
                data_at = os.lseek(self._descriptor, start, os.SEEK_DATA)
            except OSError as error:
                if error.errno != errno.ENXIO:
                    raise
                return
            block = data_at - data_at % BLOCK_BYTES
            if block < end:
                yield block
            start = block + BLOCK_BYTES
