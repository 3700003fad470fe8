"""Follows the log file of a real process."""

from __future__ import annotations

import os
from pathlib import Path

BYTES_AT_ONCE = 1 << 18


class GrowingLog:
    """`offset` is where the reading begins.  If the file has grown by more than `bytes_at_once`, its end is taken."""

    def __init__(self, path: Path, offset: int = 0, *, bytes_at_once: int = BYTES_AT_ONCE) -> None:
        self._bytes_at_once = bytes_at_once
        self._path = path
        self._offset = offset

    def new_text(self) -> str:
        """Return what was written since the last call."""
        try:
            size = self._path.stat().st_size
            if size == self._offset:
                return ""
            if size < self._offset:  # `Process.trim_log` has emptied the file
                self._offset = 0
            begin = max(self._offset, size - self._bytes_at_once)
            with self._path.open("rb") as file:
                text = os.pread(file.fileno(), size - begin, begin).decode(errors="replace")
        except OSError:
            return ""
        if begin > self._offset:
            text = f"\n({begin - self._offset} bytes are left out)\n{text}"
        self._offset = size
        return text
