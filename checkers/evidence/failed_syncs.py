"""Says when a failure may come from bytes that a failed sync has left in the cache alone.

Such a loss looks like a mistake of the harness: the program has read the bytes, and each later sync has succeeded.  It
needs no power loss, and a log that ends at the hole also loses entries that were written long after the fault.
"""

from __future__ import annotations

from contextlib import suppress

import msgspec

from checkers.evidence.evidence import Evidence
from checkers.words import clip

NEVER_WRITTEN = "never-written"
PATH_SHOWN = 40
SQLITE_LOG_ENDING = "-wal"


class NeverWritten(msgspec.Struct, frozen=True):
    """The data of the event.  The file `path` has lost bytes whose sync had failed, the first of them at `offset`."""

    path: str
    offset: int

    @property
    def words(self) -> str:
        return f"bytes of {clip(self.path, PATH_SHOWN)} from offset {self.offset:,}"


def never_written(evidence: Evidence) -> dict[int, tuple[int, NeverWritten]]:
    """Return the node and the data of each such event, by its line."""
    found = {}
    for told in evidence.told(NEVER_WRITTEN):
        with suppress(msgspec.ValidationError):
            found[told.number] = (told.node, msgspec.convert(told.data, NeverWritten))
    return found


def failed_sync_notes(evidence: Evidence) -> list[str]:
    """Return a note for an invalid run, about the first file that has lost such bytes."""
    for node, lost in never_written(evidence).values():
        if lost.path.endswith(SQLITE_LOG_ENDING):
            remedy = "SQLite then loses all later commits; run PRAGMA wal_checkpoint(TRUNCATE) at each start"
        else:
            remedy = "Write them again or truncate the file, also at the next start; another fsync is not enough"
        return [
            f"node {node} lost {lost.words}, whose sync had failed. Linux shows such bytes from its cache, even after "
            f"a restart, but never writes them, although later syncs succeed. {remedy}"
        ]
    return []
