"""Finds the events in the text of a history: EDN, Jepsen's log lines, JSON, or JSON Lines.  The content tells which.

Text that looks like an operation is read, or refused, or named in a note.

A file is refused if an action never has a `value`.  Colour codes, bytes that are not UTF-8 outside an operation, and a
torn last line get a note.  The text is decoded in one piece, which can pass the limit of memory for a moment.
"""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import chain, compress, count, islice, starmap
from operator import add, itemgetter
from typing import Any

from checkers.history import HistoryError
from checkers.jepsen import edn
from checkers.jepsen.fields import Marks, marks_of, process_of, time_of
from checkers.linear.values import decimal, strict
from checkers.places import COUNTED, named

Row = tuple[int, Any, Any, Any, Any, Any, Any, Marks | None]
"""An event: its line, process, type, f, value, key, time and marks.  Values are hashable.

No two events have the same "line": see `checkers.places`.
"""
_LogEvent = tuple[Any, ...]
"""A row without its line."""
MISSING: Any = object()
"""The value of an event without this field."""

_DECODER = json.JSONDecoder(parse_float=decimal)
_TYPES = "invoke|ok|fail|info"
_JSON = re.compile(r'\s*+(\[?)\s*+(?=\{\s*+")')
_EDN = re.compile(r"[\s,]*+(?:[;{(#]|\[[\s,]*+[;{#\]]|\Z)")
_COMMA = re.compile(r"\s*+,?\s*+")
_EVENT = re.compile(rf"\btype\W++(?:{_TYPES})\b")
_LAST_WORD = re.compile(r"[\w.+\\-]*+\s*+\Z")
_COLOUR = re.compile(r"\x1b(?:\[[0-9;:?]*+[A-Za-z]|\(B)")
_BYTE = "[\udc80-\udcff]"
_STRAY_BYTES = re.compile(rf"^{_BYTE}++(?=\s*+\{{|$)|(?<=[}},]){_BYTE}++$", re.MULTILINE)

_LOGGER = r"jepsen\.(?:util|print)\]?:?(?: +-)?"
_LOG = re.compile(rf"(?:^|\s)(?!\S*:type\s)([^\s,]++)\s++:({_TYPES})\s++(:?[^\s,]++)(?!,)\s*+(.*)")
_LOG_WITHOUT_COLONS = re.compile(rf"(?:^|\s)([^\s,]++)\s++({_TYPES})\s++(\S++)\s*+(.*)")
_LIKE_AN_OPERATION = re.compile(
    rf"(?:{_LOGGER}|^)\s*+\d++\s++(?::|(?:{_TYPES})\s)"
    rf"|{_LOGGER}\s++(?:\S++\s++(?::|(?:{_TYPES})\s)|:(?:{_TYPES})\s|\S*\{{.*{_EVENT.pattern})"
    rf"|\t:?(?:{_TYPES})\t|\S\t:\w++\t:"
)
_USUAL_LOG = re.compile(rf"[^:\t]*?jepsen\.util - ([0-9]{{1,18}}+)(?=\s++:(?:{_TYPES})\s++:)")
_LOG_LINES_AT_ONCE = 10_000
_INVOCATION_IN_LOG = re.compile(r"(?:^|[ \t])\d++[ \t]++:?invoke[ \t]++:?\w", re.MULTILINE)
_ANOTHER_OPERATION = re.compile(rf"(?:{_LOGGER}\s++\S++\s++|\t):(?:{_TYPES})\s++:")


@dataclass
class Reading:
    """What reading a history has found beside its calls."""

    notes: list[str] = field(default_factory=list)
    is_log: bool = False
    time_goes_back: bool = False
    """Whether `time` contradicts the order of the lines."""
    without_value: set[int] = field(default_factory=set)
    """The lines of the events that have no such field."""
    invoked_without_value: set[int] = field(default_factory=set)
    """The same for the invocations, by any line of their calls."""
    has_no_keys: bool = False
    """Whether no call has got a key so far."""
    may_have_keys: bool = False


def decode(data: bytes | bytearray) -> str:
    """Bytes that are not UTF-8 become surrogates, because only `rows` knows whether they matter."""
    return data.decode("utf-8-sig", "surrogateescape")


def rows(text: str, reading: Reading | None = None, events_before: int = 0) -> Iterator[Row]:
    """Yield the events in the order of the text.  Raises HistoryError, which begins with the line.

    `events_before` were in the part of the file that the caller has left out.
    """
    reading = reading or Reading()
    if "\r" in text:
        text = re.sub("\r+\n?", "\n", text.replace("\r\n", "\n"))
    if "\x1b" in text and (colour := _COLOUR.search(text)):
        reading.notes.append(f"line {_line(text, colour.start())}: colour codes are ignored, from here on")
        text = _COLOUR.sub("", text)
    if text.endswith(("\0", "\0\n")):
        text = text.rstrip("\0\n")
        reading.notes.append(f"line {_line(text, len(text))}: the zero bytes at the end of the file are ignored")
    if not text.isascii() and (byte := re.search(_BYTE, text)):
        if byte.start() == 0:  # as in UTF-16
            raise HistoryError("line 1: is not UTF-8; save the file as UTF-8")
        reading.notes.append(f"line {_line(text, byte.start())}: bytes that are not UTF-8 are ignored, from here on")
        return map(_in_utf8, _rows(_STRAY_BYTES.sub("", text), reading, events_before))
    return _rows(text, reading, events_before)


def _line(text: str, offset: int) -> int:
    return text.count("\n", 0, offset) + 1


def _in_utf8(event: Row) -> Row:
    if re.search(r"(?<!\\)\\udc[89a-f]", repr(event)):
        raise HistoryError(f"{named(event[0])}: the operation is not UTF-8")
    return event


def _rows(text: str, reading: Reading, events_before: int) -> Iterator[Row]:
    """A log may begin with any line, also with one that looks like EDN or JSON.  So the first event decides."""
    if _items(text) is None or (not _begins_with_an_event(text) and _INVOCATION_IN_LOG.search(text)):
        return _log(text, reading)
    return _numbered(_with_lines(text, _items(text) or (), reading), events_before)


def _items(text: str) -> Iterator[tuple[int, Any]] | None:
    """The offsets and values of a text that begins like JSON or EDN."""
    if found := _JSON.match(text):
        return json_items(text, found.end(), "]" if found[1] else "")
    return edn.items(text) if _EDN.match(text) else None


def _begins_with_an_event(text: str) -> bool:
    try:
        return any(is_event(row(1, event)) for _, event in islice(_items(text) or (), 1))
    except (edn.EdnError, HistoryError, ValueError, RecursionError):
        return False


def is_event(found: Row) -> bool:
    """Whether this is more than any map, such as the options of a test or a message of a logger."""
    _, process, kind, action, *_ = found
    return kind in ("invoke", "ok", "fail", "info") and (process is not None or action is not None)


def row(line: int, event: Any) -> Row:
    if type(event) is not dict and not isinstance(event, Mapping):
        raise HistoryError(f"{named(line)}: an event is a map with process, type, f and value")
    get = event.get
    try:
        value, key = strict(event["value"]) if "value" in event else MISSING, strict(get("key"))
    except RecursionError:
        raise HistoryError(f"{named(line)}: the event is nested too deeply") from None
    process, time = process_of(get("process")), time_of(get("time"))
    return line, process, get("type"), get("f"), value, key, time, marks_of(event)


def _numbered(events: Iterator[tuple[int, Any]], events_before: int) -> Iterator[Row]:
    """Number the events by their lines, and from the first line with several events on by their count."""
    taken = events_before
    current = next(events, None)
    while current is not None:
        line, event = current
        taken += 1
        try:
            following = next(events, None)
        except HistoryError:
            yield row(line, event)  # a fault in this event comes first
            raise
        if following is not None and following[0] == line:
            rest = map(itemgetter(1), chain([current, following], events))
            yield from starmap(row, enumerate(rest, COUNTED + taken))
            return
        yield row(line, event)
        current = following


def _with_lines(text: str, events: Iterable[tuple[int, Any]], reading: Reading) -> Iterator[tuple[int, Any]]:
    """Replace the offset of each event by its line."""
    line, counted, whole = 1, 0, False
    try:
        for offset, event in events:
            line, counted, whole = line + text.count("\n", counted, offset), offset, True
            yield line, event
        return
    except edn.EdnError as error:
        problem, at_end = f"line {_line(text, error.offset)}: {error}", error.at_end
    except json.JSONDecodeError as error:
        problem = f"line {error.lineno}: is not JSON: {error.msg.removesuffix(' at')} at column {error.colno}"
        at_end = error.msg.startswith("Unterminated") or bool(_LAST_WORD.match(text, error.pos))
    except (RecursionError, ValueError):
        raise HistoryError(f"line {line}: this or the next event is nested too deeply, or has a huge number") from None
    # A missing bracket or quote also reaches the end of the text, but across further events.
    if not whole or not at_end or any(islice(_EVENT.finditer(text, counted), 1 + whole, None)):
        raise HistoryError(problem)
    reading.notes.append(_cut_off(_line(text, len(text.rstrip()))))


def _cut_off(line: int) -> str:
    return f"line {line}: the last line is cut off; the verdict is about the whole events before the cut"


def json_items(text: str, offset: int, closer: str) -> Iterator[tuple[int, Any]]:
    """Yield (offset, value) of the values before `closer`; "" is the end.  Raises JSONDecodeError."""
    while text[offset : offset + 1] != closer:
        event, end = _DECODER.raw_decode(text, offset)
        yield offset, event
        offset = _COMMA.match(text, end).end()  # type: ignore[union-attr]
    if text[offset + 1 :].strip():
        raise json.JSONDecodeError("more follows the array", text, offset)


def _log(text: str, reading: Reading) -> Iterator[Row]:
    """A log also has other lines, which are skipped."""
    reading.is_log = True
    return chain.from_iterable(_log_blocks(text, reading))


def _log_blocks(text: str, reading: Reading) -> Iterator[Iterable[Row]]:
    *lines, last = text.rstrip().split("\n")
    found = False
    for start in range(0, len(lines), _LOG_LINES_AT_ONCE):
        events: list[Any] = []
        try:
            events.extend(map(_log_event, lines[start : start + _LOG_LINES_AT_ONCE]))
        except edn.EdnError as error:
            yield _log_rows(events, start + 1)  # a fault among these comes first
            raise HistoryError(f"line {start + len(events) + 1}: {error}") from None
        found = found or any(events)
        yield _log_rows(events, start + 1)

    line = len(lines) + 1
    try:
        event = _last_log_event(last, line, reading) if not text.endswith("\n") else _log_event(last)
    except edn.EdnError as error:
        if not found or not error.at_end:
            raise HistoryError(f"line {line}: {error}") from None
        reading.notes.append(_cut_off(line))
        return
    if not found and event is None:
        raise HistoryError("line 1: is neither EDN nor JSON, and no line is an operation of Jepsen's log")
    yield _log_rows([event], line)


def _log_rows(events: list[_LogEvent | None], first_line: int) -> Iterator[Row]:
    """Put its line before each event.  A loop in Python would take a tenth of the time of a short check."""
    lines = compress(zip(count(first_line)), events)
    return map(add, lines, filter(None, events))


def _last_log_event(words: str, line: int, reading: Reading) -> _LogEvent | None:
    """For a line without an end.  Raises EdnError."""
    event = _log_event(words)
    if event is None:
        return None
    if re.search(rf"\s(:({_TYPES})\s++\S++|ni?)\Z", words):
        raise edn.EdnError("the operation has no whole value", 0, at_end=True)
    if words[-1].isalnum() and event[3] is not None:
        reading.notes.append(f"line {line}: the last line has no end, so its value may be cut off")
    return event


@lru_cache(maxsize=4096)
def _log_event(words: str) -> _LogEvent | None:
    if usual := _USUAL_LOG.match(words):
        return int(usual[1]), *_after_process(words[usual.end() :])
    fields = _log_fields(words)
    return None if fields is None else (*fields, None, None, None)


@lru_cache(maxsize=4096)
def _after_process(words: str) -> tuple[Any, ...]:
    """Many processes log the same operations, and this reads each only once.  Raises EdnError."""
    fields = _log_fields(f"0{words}")
    assert fields is not None  # `_USUAL_LOG` has seen the type and the f
    _, kind, action, value = fields
    return sys.intern(kind), sys.intern(action), value, None, None, None  # interned strings compare faster


def _log_fields(words: str) -> tuple[Any, Any, Any, Any] | None:
    """Return the process, type, f and value.  Raises EdnError."""
    # Most lines are as Jepsen prints them, and the expression need not try each place of their long prefix.
    before = words.rfind(" ", 0, max(0, words.find("\t:")))
    found = _LOG.match(words, max(0, before)) or _LOG.search(words)
    if found is None or not (found[3][0] == ":" or found[1].isdecimal()):
        if not _LIKE_AN_OPERATION.search(words):
            return None
        found = found or _LOG_WITHOUT_COLONS.search(words)
    if found is not None and (found[1].isdecimal() or not re.search(rf"{_LOGGER}$|^-$", found[1])):
        name, kind, action, value = found.groups()
        process = int(name) if name.isdecimal() and len(name) < 19 else name.removeprefix(":")
        if ":" in value and _ANOTHER_OPERATION.search(value):
            raise edn.EdnError("two operations are in one line", 0)
        if process == "nemesis":
            return process, kind, action.removeprefix(":"), None
        if kind in ("fail", "info"):
            return process, kind, action.removeprefix(":"), _steps_if_any(value)
        if value:
            return process, kind, action.removeprefix(":"), edn.first(value)
    form = "an operation is PROCESS :TYPE :F VALUE, with the type invoke, ok, fail or info"
    raise edn.EdnError(form, 0, at_end=not re.search(r":\w++\s++:\S++\s++\S", words))


def _steps_if_any(value: str) -> Any:
    """The value of a call that did not succeed may be the text of an error.  But Kafka's steps show what was polled."""
    if not value.startswith(("[[:send", "[[:poll")):
        return None
    try:
        return edn.first(value)
    except edn.EdnError:
        return None
