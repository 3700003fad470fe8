"""Follows the log file of a real process."""

from __future__ import annotations

import os
from pathlib import Path

BYTES_AT_ONCE = 1 << 18
"""If the file has grown by more than this since the last look, only its end is taken."""


class GrowingLog:
    """`offset` is where the reading begins."""

    def __init__(self, path: Path, offset: int = 0) -> None:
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
            begin = max(self._offset, size - BYTES_AT_ONCE)
            with self._path.open("rb") as file:
                text = os.pread(file.fileno(), size - begin, begin).decode(errors="replace")
        except OSError:
            return ""
        if begin > self._offset:
            text = f"\n({begin - self._offset} bytes are left out)\n{text}"
        self._offset = size
        return text
