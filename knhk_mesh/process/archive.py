"""A node's checkpoints on disk: a second SQLite database beside the journal.

It has only what follows from the journal, so it may be deleted while the node is stopped.  As a file of its own it can
be written by its own thread, and no write of a client waits for a checkpoint.  It is synced seldom: a power loss may
take the last checkpoints, but always whole ones.  The file is made with the first checkpoint.

Each value ends with a checksum of its key and itself.  A damaged key makes its row, or a row near it, look absent, and
the node might then apply a commit twice.  But such a search always ends next to the damaged key.  So "absent" is
believed only if the rows on both sides are sound.

A start checks a small file whole.  Damage in a large one is found when it is read.  The node then ends, and its next
start rebuilds the file.
"""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Iterator
from contextlib import suppress
from operator import itemgetter
from typing import Any
from zlib import crc32

from knhk_mesh.archive.interface import Checkpoint
from knhk_mesh.effects import Record
from knhk_mesh.errors import CheckpointDamaged, StorageError, WriteFailed, one_line
from knhk_mesh.process.databases import connect, insert_all, is_disk_failure
from knhk_mesh.process.partition_log import LOGGER
from knhk_mesh.process.storage import Storage

CHECKPOINTS = "checkpoint.sqlite"
SUFFIXES = ("", "-wal", "-shm", "-journal")
CHECKSUM_BYTES = 4
SNAPSHOT = b""
"""The key of the snapshot among the pages."""
CHECKED_AT_START_BYTES = 4 << 20
LOGGED_EVERY_RECORDS = 100_000
WAL_BYTES_MAX = 16 << 20

_SCHEMA = (
    "CREATE TABLE IF NOT EXISTS rows (key BLOB PRIMARY KEY, value BLOB NOT NULL) STRICT, WITHOUT ROWID",
    "CREATE TABLE IF NOT EXISTS pages (key BLOB UNIQUE NOT NULL, value BLOB NOT NULL) STRICT",
)


class DiskArchive:
    """The `Archive` of a node with this journal.  One thread may call `save` while another one reads."""

    def __init__(self, journal: Storage) -> None:
        self.path = journal.path.with_name(CHECKPOINTS)
        self.is_damaged = False
        self._journal = journal
        self._writer: sqlite3.Connection | None = None
        self._reader: sqlite3.Connection | None = None

    def snapshot(self) -> bytes | None:
        if not self.path.exists():
            return None
        if not self._query("SELECT 1 FROM sqlite_schema"):  # the process was killed before its first checkpoint
            return None
        if self.size() <= CHECKED_AT_START_BYTES:
            self._check_all()
        return self.page(SNAPSHOT)

    def _check_all(self) -> None:
        if self._query("PRAGMA integrity_check(1)") != [("ok",)]:
            raise self._damaged("SQLite's check has failed")
        for key, value in self._query("SELECT key, value FROM rows UNION ALL SELECT key, value FROM pages"):
            self._checked(key, value)

    def row(self, key: bytes) -> bytes | None:
        for found, value in self._query("SELECT key, value FROM rows WHERE key >= ? ORDER BY key LIMIT 1", key):
            data = self._checked(found, value)
            if found == key:
                return data
        for found, value in self._query("SELECT key, value FROM rows WHERE key < ? ORDER BY key DESC LIMIT 1", key):
            self._checked(found, value)
        return None

    def page(self, key: bytes) -> bytes:
        rows = self._query("SELECT value FROM pages WHERE key = ?", key)
        if not rows:
            raise self._damaged("it lacks a page")
        return self._checked(key, rows[0][0])

    def row_keys(self, prefix: bytes) -> Iterator[bytes]:
        rows = self._query("SELECT key FROM rows") if self.path.exists() else []
        return (key for (key,) in rows if key.startswith(prefix))

    def record(self, place: int) -> Record | None:
        try:
            return self._journal.record(place)
        except StorageError:
            self.is_damaged = True  # so the next start reads the whole journal, and refuses it
            raise

    def records_from(self, place: int) -> Iterator[Record]:
        for count, record in enumerate(self._journal.each_record(place), 1):
            if count % LOGGED_EVERY_RECORDS == 0:
                LOGGER.info("%s: the start has read %d records", self._journal.path, place + count)
            yield record

    def _query(self, statement: str, *arguments: bytes) -> list[Any]:
        try:
            if self._reader is None:
                self._reader = connect(self.path)
            return self._reader.execute(statement, arguments).fetchall()
        # SQLite's message may quote bytes that are no text
        except (sqlite3.DatabaseError, UnicodeDecodeError) as error:
            raise self._damaged(one_line(str(error))) from None

    def _checked(self, key: object, value: object) -> bytes:
        if (
            isinstance(key, bytes)
            and isinstance(value, bytes)
            and _with_checksum(key, value[:-CHECKSUM_BYTES]) == value
        ):
            return value[:-CHECKSUM_BYTES]
        raise self._damaged("an entry has a wrong checksum")

    def _damaged(self, why: str) -> CheckpointDamaged:
        self.is_damaged = True
        return CheckpointDamaged(why)

    def save(self, checkpoint: Checkpoint) -> None:
        """Raises WriteFailed, or CheckpointDamaged."""
        rows = [(key, _with_checksum(key, value)) for key, value in checkpoint.rows]
        rows.sort(key=itemgetter(0))  # so the rows of one page of SQLite are written together; the last of a key wins
        pages = [
            (key, _with_checksum(key, value)) for key, value in (*checkpoint.pages, (SNAPSHOT, checkpoint.snapshot))
        ]
        try:
            database = self._writer = self._writer or self._open_writer()
            database.execute("BEGIN IMMEDIATE")
            for statement in _SCHEMA:
                database.execute(statement)
            insert_all(database, "INSERT OR REPLACE INTO rows", rows)
            insert_all(database, "INSERT OR REPLACE INTO pages", pages)
            database.execute("COMMIT")
        except OSError as error:
            raise WriteFailed(f"{self.path}: cannot be written: {error.strerror}") from None
        except (sqlite3.DatabaseError, UnicodeDecodeError) as error:
            if is_disk_failure(error):
                raise WriteFailed(f"{self.path}: cannot be written: {error}") from None
            raise self._damaged(one_line(str(error))) from None

    def _open_writer(self) -> sqlite3.Connection:
        # SQLite gives its other files the mode of this one.
        with suppress(FileExistsError):
            os.close(os.open(self.path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600))
        database = connect(self.path)
        try:
            database.execute("PRAGMA journal_mode=WAL")
            database.execute("PRAGMA synchronous=NORMAL")
            database.execute(f"PRAGMA journal_size_limit={WAL_BYTES_MAX}")
        except BaseException:
            database.close()
            raise
        return database

    def discard(self, reason: str) -> None:
        LOGGER.warning("%s: is rebuilt from the journal, because %s", self.path, reason)
        self._disconnect()
        self._delete()

    def _delete(self) -> None:
        """Raises StorageError.  The WAL goes first, because a new database must never meet an old WAL."""
        try:
            for suffix in reversed(SUFFIXES):
                self.path.with_name(CHECKPOINTS + suffix).unlink(missing_ok=True)
        except OSError as error:
            raise StorageError(f"{self.path}: cannot be deleted: {error.strerror}") from None
        self.is_damaged = False

    def size(self) -> int:
        """The bytes of the checkpoints' files."""
        size = 0
        for suffix in SUFFIXES:
            with suppress(OSError):
                size += self.path.with_name(CHECKPOINTS + suffix).stat().st_size
        return size

    def close(self) -> None:
        """Close the file.  A damaged one is deleted, so that the next start rebuilds it."""
        self._disconnect()
        if self.is_damaged:
            with suppress(StorageError):
                self._delete()

    def _disconnect(self) -> None:
        for database in (self._reader, self._writer):
            if database is not None:
                database.close()
        self._reader = self._writer = None


def _with_checksum(key: bytes, value: bytes) -> bytes:
    return value + crc32(value, crc32(key)).to_bytes(CHECKSUM_BYTES, "big")
