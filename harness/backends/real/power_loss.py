"""Finds out what a simulated power loss has done to the files of a real node.

The power loss drops all that the node has not synced.  The handler for kills lists the files with `file_sizes` before
and after that, and records the differences in the history.  They help to explain a later loss of data.

Only names and sizes are compared, so a lost write that did not change a file's size is not noticed.
"""

from __future__ import annotations

import stat
from pathlib import Path

from harness.backends.undone import LostContent, LostName, Undone, path_text
from harness.support import confined


def file_sizes(directory: Path | None) -> dict[str, int]:
    """Return the size of each regular file below `directory`, by path.  Return {} if the directory cannot be read."""
    if directory is None:
        return {}
    try:
        entries = confined.entries(directory)
    except OSError:
        return {}
    return {path_text(path): status.st_size for path, status in entries.items() if stat.S_ISREG(status.st_mode)}


def emptied_paths(before: dict[str, int], after: dict[str, int]) -> list[str]:
    """Return the files that had content before, and are empty now.  `checkers.evidence.emptied_files` uses them."""
    return [path for path, size in after.items() if size == 0 and before.get(path)]


def undone_between(before: dict[str, int], after: dict[str, int]) -> Undone:
    """Return the changes of the node that the power loss has undone.

    For example, if a file is missing afterwards, the change that was undone is that the file had appeared.
    """
    lost_creations = [LostName("appear", path) for path in before if path not in after]
    lost_removals = [LostName("vanish", path) for path in after if path not in before]
    resized = [LostContent(path, before[path], size) for path, size in after.items() if before.get(path, size) != size]
    return Undone([*lost_removals, *lost_creations], resized)
