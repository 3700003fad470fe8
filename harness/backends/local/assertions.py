"""Reads what programs assert with the Antithesis SDK, which writes JSON lines to the file named in VARIABLE.

Each start of a node gets a new file, because an SDK may empty its file when it opens it.  The files lie beside the
node's disk, so a power loss or a wipe takes nothing from them.  They are read during the run, and each outcome of an
assertion becomes one event for its node.

All processes of a node share its file.  An older SDK empties the file in each of them, and a failure that was written
since the last read is then lost without a trace.  So such an SDK makes the verdict unknown, as does a file that is seen
to have been emptied.

A condition counts as in Python: `None`, `0` and `[]` are false.  If a kill leaves half a line in the file, the verdict
only notes that.  Any other line that is not understood makes the verdict unknown.
"""

from __future__ import annotations

import mmap
import os
import time
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path, PurePath
from typing import Any

import msgspec

from checkers.service.assertions import ASSERTED, UNREAD, Asserted
from harness.backends.local.sdk_lines import Assertion, Location, Record, parse_record, records_around_tear

VARIABLE = "ANTITHESIS_SDK_LOCAL_OUTPUT"
POLL_BYTES = 1 << 20
LINE_BYTES_MAX = 4 << 20
LAST_BYTES_MAX = 256 << 20
"""So much of each file is still read after the run."""
KEPT_BYTES = 16 << 20
"""The space of a file's beginning is freed whenever so much more has been read."""
OUTCOMES_MAX = 10_000
"""For each node, so many failures are recorded, and so many other outcomes."""
CHARS_MAX = 500
TAIL_BYTES = 1024
"""So much of what was read last is read again, to see whether the file was emptied and has grown since."""
EMPTIED = "a process of the node has emptied the file; use an SDK that appends to it"
TORN = "a line is torn"

Event = tuple[int, str, int, dict[str, Any]]


@dataclass
class _File:
    node: int
    path: Path
    offset: int = 0
    freed: int = 0
    rest: bytes = b""  # a line without its end
    tail: bytes = b""  # the bytes before `offset`


class AssertionFiles:
    """The files of one run.  Only the files of the first `nodes` instances are read: the others are no members."""

    def __init__(self, nodes: int) -> None:
        self._nodes = nodes
        self._made = 0
        self._files: list[_File] = []
        self._events: list[Event] = []
        self._seen: set[tuple[object, ...]] = set()
        self._counts: Counter[tuple[int, bool]] = Counter()

    def environment(self, instance: int, home: Path) -> dict[str, str]:
        """Make the file for one start of an instance, and return the variable that names it.  Raises OSError."""
        self._made += 1
        path = home / f"assertions-{self._made}.jsonl"
        path.touch()
        path.chmod(0o666)  # a server may change its user
        if instance < self._nodes:
            self._files.append(_File(instance, path))
        return {VARIABLE: str(path)}

    def take_events(self) -> list[Event]:
        for file in self._files.copy():
            self._read(file)
        events, self._events = self._events, []
        return events

    def finish(self) -> None:
        """Read the rest, after all nodes have ended.  This method blocks."""
        files, self._files = self._files, []
        for file in files:
            if all(self._read(file) for _ in range(LAST_BYTES_MAX // POLL_BYTES + 1)):
                self._unread(file, f"more than {LAST_BYTES_MAX >> 20} MiB were left after the run")
            else:
                self._line(file, file.rest, ended=False)

    def _read(self, file: _File) -> bool:
        """Read the next part of the file.  Return whether there was one."""
        try:
            if file.path.stat().st_size == file.offset == 0:
                return False
            descriptor = os.open(file.path, os.O_RDWR | os.O_NOFOLLOW | os.O_NONBLOCK)
            try:
                if os.pread(descriptor, len(file.tail), file.offset - len(file.tail)) != file.tail:
                    self._unread(file, EMPTIED)
                    file.offset, file.freed, file.rest, file.tail = 0, 0, b"", b""
                data = os.pread(descriptor, POLL_BYTES, file.offset)
                file.offset += len(data)
                file.tail = (file.tail + data)[-TAIL_BYTES:]
                _free(file, descriptor)
            finally:
                os.close(descriptor)
        except OSError as error:
            if file.offset or not isinstance(error, FileNotFoundError):  # most programs never use their file
                self._unread(file, f"the file cannot be read: {error.strerror}")
            return False
        *lines, file.rest = (file.rest + data).split(b"\n")
        for line in lines:
            self._line(file, line, ended=True)
        if len(file.rest) > LINE_BYTES_MAX:
            file.rest = b""
            self._unread(file, f"a line has more than {LINE_BYTES_MAX >> 20} MiB")
        return bool(data)

    def _line(self, file: _File, line: bytes, *, ended: bool) -> None:
        if b"\0" in line:  # a process has written on at its old offset, which leaves a hole in an emptied file
            self._unread(file, EMPTIED)
            line = line.rpartition(b"\0")[2]
        if not line.strip():
            return
        if (whole := parse_record(line)) is not None:
            self._record(file, whole)
            return
        records = records_around_tear(line)
        if records or not ended:
            self._unread(file, TORN, harmless=True)
        else:
            self._unread(file, "a whole line is not understood", example=line)
        for record in records:
            self._record(file, record)

    def _record(self, file: _File, record: Record) -> None:
        if record.antithesis_sdk is not None and (why := record.antithesis_sdk.why_too_old()):
            self._unread(file, why)
        if record.antithesis_assert is not None:
            self._assertion(file, record.antithesis_assert)

    def _assertion(self, file: _File, found: Assertion) -> None:
        if (outcome := found.outcome()) is None:
            return
        key, failed = (file.node, found.message[:CHARS_MAX], outcome), outcome == "failed"
        if key in self._seen:
            return
        if self._counts[file.node, failed] >= OUTCOMES_MAX:
            self._unread(file, f"there are more than {OUTCOMES_MAX} assertions", harmless=True)
            return
        self._counts[file.node, failed] += 1
        self._seen.add(key)
        where = found.location or Location()
        place = f"{PurePath(where.file).name[:CHARS_MAX]}:{where.begin_line}" if where.file else ""
        details = bytes(found.details)[:CHARS_MAX].decode(errors="replace") if failed else ""
        asserted = Asserted(found.assert_type, key[1], outcome, place, "" if details in ("null", "{}") else details)
        self._events.append((file.node, ASSERTED, time.monotonic_ns(), msgspec.structs.asdict(asserted)))

    def _unread(self, file: _File, why: str, *, harmless: bool = False, example: bytes = b"") -> None:
        if (file.node, why) in self._seen:
            return
        self._seen.add((file.node, why))
        if example:
            why += f": {example[:CHARS_MAX].decode(errors='replace')!r}"
        self._events.append((file.node, UNREAD, time.monotonic_ns(), {"error": why, "harmless": harmless}))


def _free(file: _File, descriptor: int) -> None:
    """Make a hole of what has been read.  To empty the file would lose the lines that are being written."""
    if file.offset - file.freed >= KEPT_BYTES:
        length = (file.offset - len(file.tail) - file.freed) // mmap.PAGESIZE * mmap.PAGESIZE
        with suppress(OSError, ValueError), mmap.mmap(descriptor, length, offset=file.freed) as read:
            read.madvise(mmap.MADV_REMOVE)
        file.freed += length
