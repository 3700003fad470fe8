"""Reads a history with one event in each line, in JSON or EDN, a block at a time.  One list may enclose them.

The result is that of `formats.rows`, which needs the whole text and is several times slower.  That reader gets each
unusual line.  From the first block with anything but one whole event in each line, it gets the rest.  So all errors
and notes are its.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import cache
from itertools import chain, count, islice, repeat, starmap
from operator import itemgetter
from typing import Any, Literal

import msgspec

from checkers.history import HistoryError
from checkers.jepsen import edn
from checkers.jepsen.edn_transactions import Atom, Steps, usual_transactions
from checkers.jepsen.fields import OF_KAFKA, final_mark, process_of, time_of
from checkers.jepsen.formats import MISSING, Reading, Row, decode, is_event, json_items, row, rows
from checkers.linear.values import decimal

_Plain = Atom | tuple[Atom | tuple[Atom | tuple[Atom, ...], ...], ...]
"""The values that msgspec decodes to their final form: without booleans, decimals and maps."""


class _Event(msgspec.Struct, gc=False):
    process: Any = None
    type: Any = None
    f: Any = None
    value: _Plain = MISSING
    key: Atom = None
    time: Any = None
    marked_final: Any = msgspec.field(default=None, name="final?")
    final: Any = None


class _Transaction(_Event, gc=False):
    f: Literal["txn"] | None = None
    value: Steps = MISSING


_EVENTS = [msgspec.json.Decoder(kind, float_hook=decimal) for kind in (_Transaction, _Event)]
_COLUMNS = [msgspec.json.Decoder(list[kind]) for kind in (Steps | None, _Plain)]  # type: ignore[valid-type]
_NOT_READ = (ValueError, RecursionError, msgspec.DecodeError, edn.EdnError, HistoryError)

_JSON_START = re.compile(rb'\s*+\{\s*+"')
_EDN_START = re.compile(rb"(?:\s|;.*+)*+(?:#[a-z][\w.]*+ ?)?\{:")
_EDN_KEYS = ("process", "type", "f", "value", "key", "time", "final?", "final")
_KEYWORD = re.compile(r":([A-Za-z][\w-]*+)")


def stream(chunks: Iterable[bytes], reading: Reading) -> Iterator[Row]:
    """Yield the events in the bytes of a file, which may be split anywhere.  Raises HistoryError."""
    return chain.from_iterable(_blocks(iter(chunks), reading))


def _blocks(chunks: Iterator[bytes], reading: Reading) -> Iterator[Iterable[Row]]:
    data, line = bytearray(), 1
    last, events_in_last, events_read = "", 0, 0
    opener, start = "", _EDN_START
    for chunk in chunks:
        data += chunk
        if b"\n" not in chunk:
            continue
        end = data.rindex(b"\n") + 1
        block = data[:end]
        if not last:
            if block[0] in b"[(":
                opener = chr(block.pop(0))
            start = _JSON_START if opener != "(" and _JSON_START.match(block) else _EDN_START
        if not start.match(block) or b"\x1b" in block:
            break
        try:
            text = block.decode().replace("\r\n", "\n") if b"\r" in block else block.decode()
            if "\r" in text:
                break
            lines = text.count("\n")
            events = _json(text, line, lines) if start is _JSON_START else _edn(text, line)
        except _NOT_READ:
            break
        if not events:
            break
        if not last and not is_event(events[0]):  # a log may begin with such a line
            break
        yield events
        last, events_in_last, line = text, len(events), line + lines
        events_read += len(events)
        del data[:end]
    for chunk in chunks:
        data += chunk
    if not last:
        yield rows(decode(data), reading)
    elif data or opener:  # the last block again tells the format, and that a whole event precedes a torn one
        before = opener + "\n" * (line - 1 - last.count("\n")) + last
        rest = rows(before + data.decode("utf-8", "surrogateescape"), reading, events_read - events_in_last)
        yield islice(rest, events_in_last, None)


def _json(text: str, first: int, lines: int) -> list[Row]:
    if text.endswith("},\n"):
        text = text.replace("},\n", "}\n")
    if any(word in text for word in OF_KAFKA):
        return [found for line, words in enumerate(text.split("\n"), first) for found in _json_line(words, line)]
    if text.count("}\n{") == lines - 1:  # in JSON, this stands only between two events
        for decoder in _EVENTS:
            with suppress(*_NOT_READ):
                if len(events := decoder.decode_lines(text)) == lines:
                    return _json_rows(events, first)
    found: list[Row] = []
    for line, words in enumerate(text.split("\n"), first):
        try:
            found += _json_rows([_EVENTS[-1].decode(words)], line)
        except _NOT_READ:
            found += _json_line(words, line)
    return found


def _json_line(words: str, line: int) -> list[Row]:
    return _only_row(json_items(words.strip(), 0, ""), line)


def _edn_line(words: str, line: int) -> list[Row]:
    # After the offset 0, a vector is a wrong event, and not the history.
    return _only_row(edn.items(f" {words}", 1), line)


def _only_row(items: Iterable[tuple[int, Any]], line: int) -> list[Row]:
    """Return the event of a line, if it has one.  Raises ValueError for several, which `rows` must number."""
    found = [row(line, event) for _, event in islice(items, 2)]
    if len(found) > 1:
        raise ValueError("the line has several events")
    return found


def _json_rows(events: Iterable[_Event], first: int) -> list[Row]:
    return [
        (
            line,
            event.process if type(event.process) is int else process_of(event.process),
            event.type,
            event.f,
            event.value,
            event.key,
            event.time if type(event.time) is int else time_of(event.time),
            final_mark(event.marked_final, event.final) if event.marked_final or event.final else None,
        )
        for line, event in enumerate(events, first)
    ]


@cache
def _edn_lines(keys: tuple[str, ...]) -> Callable[[str], list[tuple[str, ...]]]:
    """Return a function that finds in each line the words of these keys' values, or else the whole line.

    The values of other keys are never read, so they may only have forms that cannot be wrong.
    """
    vector = r"\[[\w :-]*+\]"
    for _ in range(2):
        vector = rf"\[[\w :-]*+(?:{vector}[\w :-]*+)*+\]"
    string = r'"[^"\\\n]*+"'
    wanted = "|".join(rf"{re.escape(key)} ([\w:.+/?!-]++|{vector}|{string})" for key in keys)
    atom = rf"(?:\d{{1,99}}+|[:A-Za-z][\w:.+/?!-]*+|{string})(?=[ ,\]}}])"
    other = rf"(?!(?:{'|'.join(map(re.escape, keys))}) )[\w?-]++ (?:{atom}|\[(?:{atom} ?)*+\])"
    return re.compile(rf" *+(?:#[a-z][\w.]*+ ?)?\{{(?::(?>{wanted}|{other})[ ,]*+)*\}}\n|(.*+\n)", re.ASCII).findall


def _edn(text: str, first: int) -> list[Row]:
    if any(word in text for word in OF_KAFKA):
        return [found for line, words in enumerate(text.split("\n"), first) for found in _edn_line(words, line)]
    events, others = usual_transactions(text, first)
    if not events:
        return _any_edn(text, first)
    if others:
        lines, texts = zip(*others, strict=True)
        events += [(lines[event[0]], *event[1:]) for event in _any_edn("".join(texts), 0)]
        events.sort(key=itemgetter(0))
    return events


def _any_edn(text: str, first: int) -> list[Row]:
    keys = tuple(key for key in _EDN_KEYS if key in _EDN_KEYS[:4] or f":{key} " in text)
    lines = _edn_lines(keys)(text)
    *words, unusual = zip(*lines, strict=True)
    if any(unusual):  # a line that failed late may have left words in its groups
        *words, _ = zip(*(("",) * len(found) if found[-1] else found for found in lines), strict=True)
    columns: dict[str, Iterable[Any]] = dict(zip(keys, map(_column, words), strict=True))
    if "" in words[3]:
        columns["value"] = [value if word else MISSING for word, value in zip(words[3], columns["value"], strict=True)]
    if "final?" in keys or "final" in keys:
        marks = zip(*(columns.get(key, repeat(None)) for key in _EDN_KEYS[-2:]), strict=False)
        columns["final?"] = list(starmap(final_mark, marks))
    for name, convert in (("process", process_of), ("time", time_of)):
        if name in columns and set(map(type, columns[name])) != {int}:
            columns[name] = map(convert, columns[name])
    found: list[Any] = list(zip(count(first), *(columns.get(key, repeat(None)) for key in _EDN_KEYS[:-1])))
    if not any(unusual):
        return found
    mixed: list[Row] = []
    for event, whole in zip(found, unusual, strict=True):
        mixed += _edn_line(whole, event[0]) if whole else [event]
    return mixed


def _column(words: tuple[str, ...]) -> list[Any]:
    """Short words repeat, and are cached.  Long numbers and vectors become JSON, which msgspec reads at once."""
    if len(words[0]) > 8 or len(words[-1]) > 8 or words[-1].isdecimal():
        text = ",".join([word or "nil" for word in words] if "" in words else words)
        parts = _KEYWORD.split(text)
        if '"' not in text and "null" not in text and "nil" not in "".join(parts[1::2]):
            text = '"'.join(parts).replace(" ", ",").replace("nil", "null")
            for decoder in _COLUMNS:
                with suppress(msgspec.DecodeError):
                    return decoder.decode(f"[{text}]")
    return list(map(edn.simple, words))
