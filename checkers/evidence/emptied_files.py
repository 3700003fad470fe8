"""Says when a failure may depend on how our disks are mounted.

A program may replace a file by a rename, or by a truncation to 0, and never sync the new content.  Default ext4 sees
these two patterns, and writes the content early.  POSIX does not promise that, so our disks have `noauto_da_alloc`.  A
user who cannot repeat the failure on a default machine must learn why.
"""

from __future__ import annotations

from typing import Any

from checkers.evidence.evidence import Evidence
from checkers.words import clip, counted

FILES_EMPTIED = "files-emptied"
PATHS_MAX = 5
PATH_SHOWN = 60


def emptied_files(paths: list[str], *, were_replaced: bool) -> dict[str, Any]:
    """Return the data of the event.  Only a simulated disk knows that the files `were_replaced`."""
    return {"paths": paths[:PATHS_MAX], "files": len(paths), "replaced": were_replaced}


def emptied_files_notes(evidence: Evidence) -> list[str]:
    """Return a note for an invalid run, about the first power loss that has emptied a file."""
    for told in evidence.told(FILES_EMPTIED):
        paths, count = told.data.get("paths"), told.data.get("files")
        if not (isinstance(paths, list) and paths and isinstance(count, int)):
            continue
        files = clip(str(paths[0]), PATH_SHOWN)
        if count > 1:
            files += f" and {counted(count - 1, 'other file')}"
        if told.data.get("replaced"):
            cause = "which had replaced an older content without a sync. Default ext4 mostly hides this bug"
        else:
            cause = (
                "which had no sync. If that was a replacement by a rename or O_TRUNC, default ext4 mostly hides the bug"
            )
        return [
            f"a power loss on node {told.node} took the content of {files}, {cause}; "
            "our disks are ext4 with noauto_da_alloc, as POSIX allows"
        ]
    return []
