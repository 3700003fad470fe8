"""The checkpoints of a simulated node of the reference mesh.  A real node has them in SQLite."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from copy import copy
from typing import NamedTuple

from knhk_mesh.archive.interface import Checkpoint
from knhk_mesh.effects import Record

UNSYNCED_MAX = 3
"""A power loss can undo so many checkpoints."""


class _Undo(NamedTuple):
    """What a checkpoint has replaced.  None stands for a key that was absent."""

    snapshot: bytes | None
    entries: dict[bytes, bytes | None]


class MemoryArchive:
    """The mesh's `Archive` in dicts.  `journal` has the durable records."""

    def __init__(self, journal: list[Record] | None = None) -> None:
        self.journal = journal or []
        self.discards: list[str] = []
        self._snapshot: bytes | None = None
        self._entries: dict[bytes, bytes] = {}
        self._undo: deque[_Undo] = deque(maxlen=UNSYNCED_MAX)

    def snapshot(self) -> bytes | None:
        return self._snapshot

    def row(self, key: bytes) -> bytes | None:
        return self._entries.get(key)

    def page(self, key: bytes) -> bytes:
        return self._entries[key]

    def row_keys(self, prefix: bytes) -> Iterator[bytes]:
        return (key for key in self._entries if key.startswith(prefix))

    def record(self, place: int) -> Record | None:
        return self.journal[place] if place < len(self.journal) else None

    def records_from(self, place: int) -> Iterator[Record]:
        return iter(self.journal[place:])

    def save(self, checkpoint: Checkpoint) -> None:
        entries = dict([*checkpoint.rows, *checkpoint.pages])
        self._undo.append(_Undo(self._snapshot, {key: self._entries.get(key) for key in entries}))
        self._snapshot = checkpoint.snapshot
        self._entries.update(entries)

    def discard(self, reason: str) -> None:
        self.discards.append(reason)
        self._snapshot, self._entries = None, {}
        self._undo.clear()

    def reopened(self, journal: list[Record]) -> MemoryArchive:
        """A copy for the next process.  The audit still reads the old process, which keeps this one."""
        new = copy(self)
        new.journal, new.discards = list(journal), []
        new._entries, new._undo = dict(self._entries), copy(self._undo)
        return new

    def lose_last(self, count: int) -> None:
        """Undo up to `count` checkpoints."""
        for _ in range(min(count, len(self._undo))):
            self._snapshot, entries = self._undo.pop()
            for key, value in entries.items():
                if value is None:
                    del self._entries[key]
                else:
                    self._entries[key] = value

    def damage(self) -> None:
        if self._snapshot is not None:
            self._snapshot = self._snapshot[: len(self._snapshot) // 2]
