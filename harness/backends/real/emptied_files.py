"""Finds the files that a real power loss has emptied.  `checkers.evidence.emptied_files` says why that matters."""

from __future__ import annotations

import stat
from pathlib import Path

from harness.support import confined


def sizes_in(directory: Path | None) -> dict[str, int]:
    """Return the size of each regular file.  There are none if the directory is out of reach."""
    if directory is None:
        return {}
    try:
        entries = confined.entries(directory)
    except OSError:
        return {}
    return {str(path): status.st_size for path, status in entries.items() if stat.S_ISREG(status.st_mode)}


def emptied(before: dict[str, int], after: dict[str, int]) -> list[str]:
    return [path for path, size in after.items() if size == 0 and before.get(path)]
