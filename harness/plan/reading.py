"""Reads files that a user writes or edits.  An error is one line with the file, the place, and what would be right."""

from __future__ import annotations

import os
import pickle
import re
import sys
from collections.abc import Callable, Iterator
from functools import cache, lru_cache
from pathlib import Path
from typing import Any, TypeVar

import msgspec

from checkers.history import DEPTH_MAX, LINE_BYTES_MAX, TOO_DEEP, HistoryError, is_too_deep, numbered_lines
from harness.plan.table_errors import explain
from harness.plan.toml_syntax import syntax_error
from harness.support.errors import BadInput, require
from harness.support.output import say
from harness.support.system import has_posix
from harness.support.toml_file import TOML_BYTES_MAX, TomlFile

T = TypeVar("T")
_PLACE = re.compile(r" - at `(?:key`? in `?)?\$\.?(.*)`$")
JSON_BYTES_MAX = LINE_BYTES_MAX
NO_MEMORY = "is too large for the memory that this process may use"
_CHUNK_BYTES = 1 << 20
_DEEP_KEY = re.compile(rb"""(?:\.[ \t]*+(?:[\w-]++|"(?:[^"\\\n]|\\.)*+"|'[^'\n]*+')[ \t]*+){%d}""" % DEPTH_MAX)
"""A dotted key of TOML with too many parts.  The parser's memory grows with the square of their number."""


def read_bytes(path: Path, *, bytes_max: int | None = None) -> bytes:
    """Return what `read_text` does, in UTF-8."""
    return read_text(path, bytes_max=bytes_max).encode()


def read_text(path: Path, *, bytes_max: int | None = None) -> str:
    """Return the text of a file in UTF-8, without a byte order mark.  Raises BadInput.

    By default, a file *.json may have JSON_BYTES_MAX, and any other TOML_BYTES_MAX.
    """
    limit = bytes_max or (JSON_BYTES_MAX if path.suffix == ".json" else TOML_BYTES_MAX)
    too_large = f"is larger than the limit of {limit / (1 << 20):g} MiB"
    data = bytearray()
    try:
        require(path.stat().st_size <= limit, str(path), "", too_large)
        with path.open("rb") as stream:
            while chunk := stream.read(_CHUNK_BYTES):  # a pipe or a device has no size
                data += chunk
                require(len(data) <= limit, str(path), "", too_large)
        return data.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        problem = f"byte {error.object[error.start]:#x} is not UTF-8; save the file as UTF-8"
        raise BadInput(str(path), f"line {line}", problem) from None
    except OSError as error:
        raise BadInput(str(path), "", f"cannot be read: {error.strerror}") from None
    except MemoryError:
        raise BadInput(str(path), "", NO_MEMORY) from None


def read_json(
    path: Path, shape: type[T], upgrade: Callable[[Any], Any], *, source: str, kind: str, bytes_max: int | None = None
) -> T:
    """Read a JSON file whose tables `upgrade` brings to today's form.  See `decode` for the rest.  Raises BadInput."""
    tables = decode(read_bytes(path, bytes_max=bytes_max), object, msgspec.json.decode, source=source, kind=kind)
    return decode(msgspec.json.encode(upgrade(tables)), shape, msgspec.json.decode, source=source, kind=kind)


def decode(data: Any, shape: type[T], decoder: Callable[..., T], *, source: str, kind: str, under: str = "") -> T:
    """Decode `data`, bytes or plain tables, to the type `shape` with msgspec's `decoder`.  Raises BadInput.

    The error names `source`, and `kind`, such as "TOML".  `under` is the place of `data`, if it is a part of a file.
    """
    try:
        text = data.encode() if isinstance(data, str) else data
        if decoder is msgspec.toml.decode:
            return _convert(_parse_toml(text, source), shape, TomlFile(source, text), under)
        if decoder is msgspec.convert:
            return _convert(data, shape, source, under)
        if decoder is msgspec.json.decode and is_too_deep(text):
            raise ValueError(TOO_DEEP)
        return decoder(data, type=shape)
    except msgspec.ValidationError as error:
        place, problem = split_place(str(error))
        words = _words(shape, place) if problem.startswith("Invalid") else []
        problem += f"; one of {', '.join(words)}" if words else ""
        raise BadInput(source, place, problem) from None
    except (msgspec.DecodeError, ValueError) as error:  # ValueError: invalid UTF-8, or a number with too many digits
        raise BadInput(source, "", f"is not {kind}: {error}") from None
    except RecursionError:
        raise BadInput(source, "", f"is not {kind}: {TOO_DEEP}") from None
    except MemoryError:
        raise BadInput(source, "", NO_MEMORY) from None


def _convert(tables: Any, shape: type[T], source: str, under: str) -> T:
    try:
        return msgspec.convert(tables, shape, str_keys=True)
    except msgspec.ValidationError as error:
        place, problem = explain(str(error), tables, shape, in_file=isinstance(source, TomlFile) and not under)
        raise BadInput(source, ".".join(filter(None, (under, place))), problem) from None


def _parse_toml(text: bytes, source: str) -> Any:
    try:
        return pickle.loads(_pickled_tables(text))
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise syntax_error(str(source), text, error) from None


@lru_cache(maxsize=256)
def _pickled_tables(toml: bytes) -> bytes:
    """The parser of TOML is slow, and a process reads the same files often.  Pickle gives each caller its own copy."""
    if _DEEP_KEY.search(toml) or is_too_deep(msgspec.json.encode(tables := msgspec.toml.decode(toml))):
        raise ValueError(TOO_DEEP)
    return pickle.dumps(tables)


def read_lines(path: Path, shape: type[T]) -> list[T]:
    """Return all records of `each_line`.  Raises BadInput."""
    try:
        if path.is_file():
            require_memory_for(path)
        return list(each_line(path, shape))
    except OSError as error:
        raise BadInput(str(path), "", f"cannot be read: {error.strerror}") from None
    except MemoryError:
        raise BadInput(str(path), "", NO_MEMORY) from None


def each_line(path: Path, shape: type[T]) -> Iterator[T]:
    """Read a file with one JSON object a line.  Yield nothing if there is no such file.  Raises BadInput.

    A line that is not JSON was torn by a crash or a full disk.  It is skipped, with a note on standard error.
    """
    if not path.is_file():
        return
    torn = []
    try:
        with path.open("rb") as stream:
            for number, line in numbered_lines(stream, str(path)):
                if line.isspace():
                    continue
                if _is_torn(line):
                    torn.append(number)
                else:
                    yield decode(line, shape, msgspec.json.decode, source=f"{path}: line {number}", kind="JSON")
    except OSError as error:
        raise BadInput(str(path), "", f"cannot be read: {error.strerror}") from None
    except HistoryError as error:
        raise BadInput("", "", str(error)) from None
    if torn:
        others = f", like {len(torn) - 1} more" if len(torn) > 1 else ""
        note_once(f"{path}: line {torn[0]} is torn and was skipped{others}")


def require_memory_for(path: Path) -> None:
    """Raise BadInput if a file is larger than half of the memory that this process may use.  Raises OSError."""
    if not has_posix():
        return
    import resource

    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    allowed, _ = resource.getrlimit(resource.RLIMIT_AS)
    if allowed != resource.RLIM_INFINITY:
        memory = min(memory, allowed)
    require(2 * path.stat().st_size <= memory, str(path), "", f"{NO_MEMORY} ({memory >> 20} MiB)")


def _is_torn(line: bytes) -> bool:
    try:
        msgspec.json.decode(line, type=msgspec.Raw)
    except (msgspec.DecodeError, RecursionError):
        return not is_too_deep(line)
    return False


@cache
def note_once(note: str) -> None:
    """Print a remark about a file on standard error, unless this process has already printed it."""
    say(note, file=sys.stderr)


def append_line(path: Path, record: object) -> None:
    """Append `record` as one line of JSON.  Several processes may do so at once.  Raises OSError.

    A torn last line is ended first, so that it does not spoil the new line.
    """
    import fcntl  # see `harness.support.system`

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
    field = next(reversed(re.findall(r"\w*[a-z]\w*", place)), "")
    _, tables = msgspec.json.schema_components([shape], schema_hook=lambda _kind: {"type": "string"})
    found = [table.get("properties", {}).get(field, {}) for table in tables.values()]
    return [word for one in found for word in one.get("enum") or one.get("items", {}).get("enum", ())]
