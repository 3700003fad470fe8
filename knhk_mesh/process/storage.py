"""The journal on disk: SQLite in WAL mode with synchronous=FULL.  Records are durable when `append` returns.

The table `records` has the records in the order of the journal.  The table `meta` has the agent and the network.  The
folder is locked while the journal is open, so that two nodes never write one journal.  A database that is damaged,
newer than this program or of another agent is refused and not changed, so that a person can still rescue its data.

Each record has a checksum, which SQLite lacks, so a start need not verify all signatures again to notice damage.
Schema 1, until 0.5.0, has none.  Its first append adds them, after the node has verified the records.

The first append also raises the schema's number, because earlier releases would misread the new records.  Schema 2 may
have commits with dots ahead (`ledger/named_dots.py`).  Schema 3 may have commits with a time, rosters and
forgotten members.  Schema 4 may have operations with a time of their own.

A start checks the structure of a small journal, and of any journal that it reads from the beginning.  Of a large one
with a checkpoint, each record is checked when it is read.

After a crash, the newest records are only in the WAL, a file beside the database.  SQLite cannot tell that this file is
lost.  So the database has a mark from the first append until `close`.  A mark without a WAL is reported, not refused:
a tool that opens the database also removes the WAL, and loses nothing.
"""

from __future__ import annotations

import os
import sqlite3
import stat
import zlib
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, closing, suppress
from pathlib import Path

from knhk_mesh.effects import Record
from knhk_mesh.errors import StorageError, WriteFailed, one_line
from knhk_mesh.process.databases import connect, insert_all, is_disk_failure
from knhk_mesh.process.folder_lock import FolderLock

DATABASE = "journal.sqlite"
SCHEMA_VERSION = 4
SCHEMA_WITHOUT_CHECKSUMS = 1
APPLICATION_ID = 0x6B6E686B  # "knhk"
HEADER_BYTES = 100  # of every SQLite database; SQLite treats a shorter file as a new one
CHECKED_AT_START_BYTES = 32 << 20
SQLITE_MIN = (3, 37)
"""An earlier SQLite has no STRICT tables, and takes a database with them for damaged."""

_SCHEMA = """
CREATE TABLE meta (name TEXT PRIMARY KEY, value BLOB NOT NULL) STRICT;
CREATE TABLE records (place INTEGER PRIMARY KEY, kind TEXT NOT NULL, data BLOB NOT NULL, checksum INTEGER) STRICT;
"""


class Storage:
    """The journal of one agent in `directory`.  It is created if absent.  Raises StorageError.

    After the constructor, only one thread at a time may call it.  Another thread may call `record` meanwhile.
    """

    def __init__(self, directory: Path, *, agent: bytes, network: str) -> None:
        self.path = directory / DATABASE
        if sqlite3.sqlite_version_info < SQLITE_MIN:
            needed = ".".join(map(str, SQLITE_MIN))
            raise StorageError(f"{self.path}: needs SQLite {needed} or later; this Python has {sqlite3.sqlite_version}")
        try:
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        except OSError as error:
            raise StorageError(f"{directory}: cannot be made: {error.strerror}") from None
        self._lock = FolderLock(directory)
        with ExitStack() as on_failure:
            on_failure.callback(self._lock.release)
            self._load(agent, network)
            on_failure.pop_all()

    def _load(self, agent: bytes, network: str) -> None:
        was_empty = self.path.exists() and not self._size()
        had_wal = bool(self._size("-wal"))
        self._has_marked = False
        self._is_checked = False
        self._reader: sqlite3.Connection | None = None
        self._make_private()
        try:
            self._database = self._open(agent, network.encode())
        except sqlite3.OperationalError as error:
            if is_disk_failure(error):
                raise WriteFailed(f"{self.path}: cannot be written: {error}") from None
            raise StorageError(f"{self.path}: cannot be opened: {error}") from None
        # SQLite's message may quote bytes that are no text
        except (sqlite3.DatabaseError, UnicodeDecodeError) as error:
            raise StorageError(f"{self.path}: is damaged ({one_line(str(error))}); it is kept as it is") from None
        self._open_files = {file: file.stat() for file in (self.path, self.path.with_name(DATABASE + "-wal"))}
        self._had_checksums = self.has_checksums
        self.suspicion: str | None = None
        """Why the journal may lack records that it once had."""
        if was_empty:
            self.suspicion = f"{self.path} was an empty file"
        elif self._was_marked and not had_wal:
            self.suspicion = f"{self.path} was not closed, and {DATABASE}-wal with its newest records is missing"

    def _make_private(self) -> None:
        """Let only the owner read the journal, whatever its directory allows.  SQLite gives new files the same mode.

        SQLite reports what fails here, if it matters.
        """
        with suppress(OSError):
            if not self._size("-wal"):  # otherwise the database is lost, which `_look` must see
                os.close(os.open(self.path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600))
        for suffix in ("", "-wal", "-shm", "-journal"):
            file = self.path.with_name(DATABASE + suffix)
            with suppress(OSError):
                mode = stat.S_IMODE(file.stat().st_mode)
                if mode & 0o077:
                    file.chmod(mode & 0o700)

    def _look(self, agent: bytes, network: bytes) -> None:
        """Check the files that a killed process left, in read-only mode.  So a refused database is not changed.

        A connection that can write would move the WAL into the database when it closes, even if one of them is damaged.
        """
        if self._size("-journal"):  # the process was killed while it created the database; SQLite will roll that back
            return
        size, wal = self._size(), self._size("-wal")
        if 0 < size < HEADER_BYTES or (wal and not size):
            raise StorageError(f"{self.path}: is damaged (it was cut off); it is kept as it is")
        if wal:
            uri = f"{self.path.absolute().as_uri()}?mode=ro"
            with closing(sqlite3.connect(uri, uri=True, timeout=0.2, isolation_level=None)) as database:
                self._check(database, agent, network)

    def _size(self, suffix: str = "") -> int:
        try:
            return self.path.with_name(DATABASE + suffix).stat().st_size
        except OSError:  # SQLite will report the problem
            return 0

    def _open(self, agent: bytes, network: bytes) -> sqlite3.Connection:
        self._look(agent, network)
        database = connect(self.path)
        try:
            tables = self._check(database, agent, network)
            database.execute("PRAGMA journal_mode=WAL")
            database.execute("PRAGMA synchronous=FULL")
            database.execute("PRAGMA fullfsync=ON")  # on macOS, `fsync` leaves the data in the cache of the drive
            database.execute("BEGIN IMMEDIATE")
            if not tables:
                for statement in _SCHEMA.strip().splitlines():
                    database.execute(statement)
                database.execute(f"PRAGMA user_version={SCHEMA_VERSION}")
                database.execute(f"PRAGMA application_id={APPLICATION_ID}")
                database.executemany("INSERT INTO meta VALUES (?, ?)", [("agent", agent), ("network", network)])
            database.execute("COMMIT")
            self._was_marked = bool(database.execute("SELECT 1 FROM meta WHERE name = 'open'").fetchall())
            self._schema: int = database.execute("PRAGMA user_version").fetchone()[0]
        except BaseException:
            database.close()
            raise
        return database

    def _check(self, database: sqlite3.Connection, agent: bytes, network: bytes) -> bool:
        """Whether `database` has a journal.

        False if it is empty.  Raises StorageError if it is another journal, or damaged.
        """
        (version,) = database.execute("PRAGMA user_version").fetchone()
        (application,) = database.execute("PRAGMA application_id").fetchone()
        tables = database.execute("SELECT count(*) FROM sqlite_schema").fetchone()[0]
        if not tables and not version and not application:
            return False
        if application != APPLICATION_ID:
            raise StorageError(f"{self.path}: is not a journal of this program; it is kept as it is")
        if not SCHEMA_WITHOUT_CHECKSUMS <= version <= SCHEMA_VERSION:
            raise StorageError(f"{self.path}: has schema {version}, this program knows {SCHEMA_VERSION}")
        if self._size() <= CHECKED_AT_START_BYTES:
            self._check_structure(database)
        meta = dict(database.execute("SELECT name, value FROM meta"))
        if meta.get("agent") != agent:
            raise StorageError(f"{self.path}: belongs to agent {bytes(meta.get('agent', b'')).hex()}, not to this one")
        if meta.get("network") != network:
            said = bytes(meta.get("network", b"")).decode(errors="replace")
            raise StorageError(f'{self.path}: belongs to the network "{said}", not to this one')
        return True

    def _check_structure(self, database: sqlite3.Connection) -> None:
        """This reads the whole file."""
        found = [row[0] for row in database.execute("PRAGMA quick_check(3)")]
        if found != ["ok"]:
            said = one_line("; ".join(map(str, found)))[:200]
            raise StorageError(f"{self.path}: is damaged ({said}); it is kept as it is")
        self._is_checked = True

    def size(self) -> int:
        """The bytes of the journal's files."""
        return self._size() + self._size("-wal")

    @property
    def has_checksums(self) -> bool:
        return self._schema > SCHEMA_WITHOUT_CHECKSUMS

    def records(self) -> list[Record]:
        """All records, in order.  Raises StorageError."""
        return list(self.each_record())

    def each_record(self, first: int = 0) -> Iterator[Record]:
        """Like `records`, but reads each one when it is needed.  `first` counts from 0."""
        try:
            if not first and not self._is_checked:
                self._check_structure(self._database)
            rows = self._database.execute(f"{self._select} WHERE place > ? ORDER BY place", (first,))
            for place, row in enumerate(rows, first):
                yield self._checked(place, *row)
        except sqlite3.DatabaseError as error:
            raise StorageError(f"{self.path}: cannot be read: {error}") from None

    def record(self, place: int) -> Record | None:
        """The record at `place`, which counts from 0, or None if there is none.  Raises StorageError."""
        try:
            if self._reader is None:
                self._reader = connect(self.path)
            rows = self._reader.execute(f"{self._select} WHERE place = ?", (place + 1,)).fetchall()
        except sqlite3.DatabaseError as error:
            raise StorageError(f"{self.path}: cannot be read: {error}") from None
        return self._checked(place, *rows[0]) if rows else None

    @property
    def _select(self) -> str:
        return f"SELECT place, kind, data, {'checksum' if self.has_checksums else 'NULL'} FROM records"

    def _checked(self, place: int, row: int, kind: str, data: bytes, checksum: int | None) -> Record:
        """SQLite numbers its rows from 1.  A row that was selected before the first append may lack its checksum."""
        if row != place + 1:
            damage = "is missing"
        elif (checksum is not None or self._had_checksums) and checksum != _checksum(kind, data):
            damage = "has a wrong checksum"
        else:
            return Record(kind, data)
        raise StorageError(f"{self.path}: is damaged (journal record {place} {damage}); it is kept as it is")

    def append(self, records: Iterable[Record]) -> None:
        """Append `records` in one transaction.  They are durable when this returns.  Raises StorageError."""
        rows = [(record.kind, record.data, _checksum(record.kind, record.data)) for record in records]
        try:
            self._database.execute("BEGIN IMMEDIATE")
            if not self.has_checksums:
                self._add_checksums()
            if self._schema != SCHEMA_VERSION:
                self._database.execute(f"PRAGMA user_version={SCHEMA_VERSION}")
            if not self._has_marked:
                self._database.execute("INSERT OR REPLACE INTO meta VALUES ('open', x'')")
            insert_all(self._database, "INSERT INTO records (kind, data, checksum)", rows)
            self._database.execute("COMMIT")
            if not self._has_marked:
                self._database.execute("PRAGMA wal_checkpoint").fetchall()  # moves the mark out of the WAL
                self._has_marked = True
        except sqlite3.DatabaseError as error:
            raise WriteFailed(f"{self.path}: cannot be written: {error}") from None
        self._schema = SCHEMA_VERSION
        if not self._is_in_place():  # SQLite goes on writing to a deleted file, which no start would find
            raise WriteFailed(f"{self.path}: was deleted or moved while the node ran")

    def _is_in_place(self) -> bool:
        """Whether the paths still lead to the open files.

        A restored folder has other files, and another lock.  And a tool that gets to open the database deletes its WAL.
        """
        try:
            return all(os.path.samestat(file.stat(), status) for file, status in self._open_files.items())
        except OSError:
            return False

    def _add_checksums(self) -> None:
        self._database.create_function("checksum_of", 2, _checksum, deterministic=True)
        self._database.execute("ALTER TABLE records ADD COLUMN checksum INTEGER")
        self._database.execute("UPDATE records SET checksum = checksum_of(kind, data)")

    def close(self) -> None:
        """Close the file and release the folder."""
        if self._reader is not None:
            self._reader.close()
        if self._has_marked or self._was_marked:
            with suppress(sqlite3.Error):  # a disk that has failed; the next start then only warns
                self._database.execute("DELETE FROM meta WHERE name = 'open'")
        self._database.close()
        self._lock.release()


def _checksum(kind: str, data: bytes) -> int:
    return zlib.crc32(data, zlib.crc32(kind.encode()))
