"""The interface between a node's core and the disk, for checkpoints and for lookups of old data."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Protocol

import msgspec

from knhk_mesh.effects import Record


class Checkpoint(msgspec.Struct, frozen=True):
    """One transaction of the archive.  `snapshot` replaces the former one, and each entry replaces that of its key.

    `rows` have values of a few bytes, and `pages` have large ones.
    """

    snapshot: bytes
    rows: list[tuple[bytes, bytes]]
    pages: list[tuple[bytes, bytes]]


class Archive(Protocol):
    """A node's journal, and the sum of its checkpoints.  A *place* is the index of a record in the journal, from 0.

    All calls are synchronous.  They raise CheckpointDamaged, or StorageError if the journal is damaged.
    """

    def snapshot(self) -> bytes | None:
        """The snapshot of the last checkpoint, or None if there is no checkpoint."""
        ...

    def row(self, key: bytes) -> bytes | None:
        """The value of a row, or None if no checkpoint had this key."""
        ...

    def page(self, key: bytes) -> bytes:
        """The value of a page that a checkpoint had."""
        ...

    def row_keys(self, prefix: bytes) -> Iterator[bytes]:
        """The keys of all rows that begin with `prefix`.  This is slow, and only for a check of the whole state."""
        ...

    def record(self, place: int) -> Record | None:
        """The record at `place`, or None if the journal is shorter."""
        ...

    def records_from(self, place: int) -> Iterator[Record]:
        """The records from `place` to the end of the journal."""
        ...

    def save(self, checkpoint: Checkpoint) -> None:
        """Write all of `checkpoint` or nothing.  The core calls this only while it replays the journal."""

    def discard(self, reason: str) -> None:
        """Delete all checkpoints, and keep the journal."""
