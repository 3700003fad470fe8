"""Finds what a real power loss has undone, from the names and sizes of the files before and after it.

It cannot see a lost write that has left the size alone.  `checkers.evidence.emptied_files` says why an emptied file
matters.
"""

from __future__ import annotations

import stat
from pathlib import Path

from harness.backends.undone import LostContent, LostName, Undone, path_text
from harness.support import confined


def file_sizes(directory: Path | None) -> dict[str, int]:
    """Return the size of each regular file.  There are none if the directory is out of reach."""
    if directory is None:
        return {}
    try:
        entries = confined.entries(directory)
    except OSError:
        return {}
    return {path_text(path): status.st_size for path, status in entries.items() if stat.S_ISREG(status.st_mode)}


def emptied_paths(before: dict[str, int], after: dict[str, int]) -> list[str]:
    return [path for path, size in after.items() if size == 0 and before.get(path)]


def undone_between(before: dict[str, int], after: dict[str, int]) -> Undone:
    gone = [LostName("appear", path) for path in before if path not in after]
    back = [LostName("vanish", path) for path in after if path not in before]
    resized = [LostContent(path, before[path], size) for path, size in after.items() if before.get(path, size) != size]
    return Undone([*back, *gone], resized)
