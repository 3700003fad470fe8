"""Reads files that a user writes or edits.  An error is one line with the file, the place, and what would be right."""

from __future__ import annotations

import fcntl
import os
import re
import sys
from codecs import BOM_UTF8
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import Any, TypeVar

import msgspec

from checkers.history import HistoryError, numbered_lines
from harness.errors import BadInput
from harness.output import say

T = TypeVar("T")
_PLACE = re.compile(r" - at `(?:key in )?\$\.?(.*)`$")


def read_bytes(path: Path) -> bytes:
    """Return the content of a file.  Raises BadInput."""
    try:
        return path.read_bytes().removeprefix(BOM_UTF8)
    except OSError as error:
        raise BadInput(str(path), "", f"cannot be read: {error.strerror}") from None


def decode(data: Any, shape: type[T], decoder: Callable[..., T], *, source: str, kind: str) -> T:
    """Decode `data`, bytes or plain tables, to the type `shape` with msgspec's `decoder`.  Raises BadInput.

    The error names `source`, and `kind`, such as "TOML".
    """
    try:
        return decoder(data, type=shape)
    except msgspec.ValidationError as error:
        place, problem = split_place(str(error))
        words = _words(shape, place) if problem.startswith("Invalid") else []
        problem += f"; one of {', '.join(words)}" if words else ""
        raise BadInput(source, place, problem) from None
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise BadInput(source, "", f"is not {kind}: {error}") from None


def read_lines(path: Path, shape: type[T]) -> list[T]:
    """Read a file with one JSON object a line.  Return [] if there is no such file.  Raises BadInput.

    A line that is not JSON was torn by a crash or a full disk.  It is skipped, with a note on standard error.
    """
    if not path.is_file():
        return []
    records, torn = [], []
    try:
        with path.open("rb") as stream:
            for number, line in numbered_lines(stream, str(path)):
                if line.isspace():
                    continue
                if _is_torn(line):
                    torn.append(number)
                else:
                    source = f"{path}: line {number}"
                    records.append(decode(line, shape, msgspec.json.decode, source=source, kind="JSON"))
    except OSError as error:
        raise BadInput(str(path), "", f"cannot be read: {error.strerror}") from None
    except HistoryError as error:
        raise BadInput("", "", str(error)) from None
    if torn:
        others = f", like {len(torn) - 1} more" if len(torn) > 1 else ""
        _note_once(f"{path}: line {torn[0]} is torn and was skipped{others}")
    return records


def _is_torn(line: bytes) -> bool:
    try:
        msgspec.json.decode(line, type=msgspec.Raw)
    except (msgspec.DecodeError, RecursionError):
        return True
    return False


@cache
def _note_once(note: str) -> None:
    say(note, file=sys.stderr)


def append_line(path: Path, record: object) -> None:
    """Append `record` as one line of JSON.  Several processes may do so at once.  Raises OSError.

    A torn last line is ended first, so that it does not spoil the new line.
    """
    line = msgspec.json.encode(record) + b"\n"
    with path.open("a+b") as stream:
        fcntl.flock(stream, fcntl.LOCK_EX)
        size = os.fstat(stream.fileno()).st_size
        torn = size > 0 and os.pread(stream.fileno(), 1, size - 1) != b"\n"
        stream.write(b"\n" + line if torn else line)


def split_place(message: str) -> tuple[str, str]:
    """Split msgspec's message "problem - at `$.a.b[0]`" into ("a.b[0]", "problem")."""
    found = _PLACE.search(message)
    if found is None:
        return "", message
    return found.group(1), message[: found.start()]


def _words(shape: Any, place: str) -> list[str]:
    """Return the values that the last field of `place` may have, if only certain words are allowed."""
    field = re.findall(r"\w*[a-z]\w*", place)[-1]
    _, tables = msgspec.json.schema_components([shape], schema_hook=lambda _kind: {"type": "string"})
    found = [table.get("properties", {}).get(field, {}) for table in tables.values()]
    return [word for one in found for word in one.get("enum") or one.get("items", {}).get("enum", ())]
