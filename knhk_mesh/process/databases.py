"""What the journal and the checkpoints have in common in their use of SQLite."""

from __future__ import annotations

import sqlite3
from collections.abc import Sequence
from itertools import chain
from pathlib import Path

ROWS_AT_ONCE = 256


def connect(path: Path) -> sqlite3.Connection:
    """A connection that shares the database only with other connections of this process, and so needs no file `-shm`.

    The event loop can read through a second connection while a thread waits for a sync.
    """
    uri = f"{path.absolute().as_uri()}?vfs=unix-excl"
    return sqlite3.connect(uri, uri=True, timeout=0.2, isolation_level=None, check_same_thread=False)


def insert_all(database: sqlite3.Connection, insert: str, rows: Sequence[tuple[object, ...]]) -> None:
    """Run `insert`, a statement without its VALUES, for all rows.

    `executemany` would release the GIL for each row, and each time wait for a busy event loop to give it back.  The
    number of rows in a statement is a power of two, so that few statements have to be compiled and cached.
    """
    done = 0
    while done < len(rows):
        count = min(ROWS_AT_ONCE, 1 << (len(rows) - done).bit_length() - 1)
        one_row = f"({','.join('?' * len(rows[done]))})"
        database.execute(f"{insert} VALUES {','.join([one_row] * count)}", [*chain(*rows[done : done + count])])
        done += count


def is_disk_failure(error: Exception) -> bool:
    """Whether SQLite's error is one of the disk, and not of the file's content."""
    code = getattr(error, "sqlite_errorcode", 0) & 0xFF
    return code in (sqlite3.SQLITE_IOERR, sqlite3.SQLITE_FULL)
