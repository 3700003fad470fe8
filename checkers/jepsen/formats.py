"""Finds the events in the text of a history: EDN, Jepsen's log lines, JSON, or JSON Lines.  The content tells which."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from itertools import chain, count
from typing import Any

from checkers.history import HistoryError
from checkers.jepsen import edn
from checkers.linear.model import frozen

Row = tuple[int, Any, Any, Any, Any, Any]
"""An event: its line, process, type, f, value and key.  Values are hashable."""

_JSON = re.compile(r'\s*+(\[?)\s*+(?=\{\s*+")')
_EDN = re.compile(r"[\s,]*+(?:[;{(#]|\[[\s,]*+[;{#\]]|\Z)")
_COMMA = re.compile(r"\s*+,?\s*+")
_LOG = re.compile(r"(?:^|\s)(\d{1,18}|:?nemesis)\s++:(\w++)\s++:?(\S++)\s*+(.*)")
_LOG_TYPE = re.compile(r"(?:jepsen\.(?:util|print):?(?: -)?|^)\s*\d+\s+:")


def rows(text: str) -> Iterator[Row]:
    """Yield the events in the order of the text.  Raises HistoryError, which begins with the line."""
    if found := _JSON.match(text):
        return _numbered(text, _json(text, found.end(), "]" if found[1] else ""))
    return chain.from_iterable(_edn(text)) if _EDN.match(text) else _log(text)


def _edn(text: str) -> Iterator[Iterable[Any]]:
    line, offset = 1, 0
    for end, columns in edn.flat_lines(text, ("process", "type", "f", "value", "key")):
        yield zip(count(line), *columns)
        line, offset = line + len(columns[0]), end
    yield _numbered(text, edn.items(text, offset))


def row(line: int, event: Any) -> Row:
    if type(event) is not dict and not isinstance(event, Mapping):
        raise HistoryError(f"line {line}: an event is a map with process, type, f and value")
    get = event.get
    return line, get("process"), get("type"), get("f"), frozen(get("value")), frozen(get("key"))


def _numbered(text: str, events: Iterable[tuple[int, Any]]) -> Iterator[Row]:
    line, counted = 1, 0
    try:
        for offset, event in events:
            line, counted = line + text.count("\n", counted, offset), offset
            yield row(line, event)
    except edn.EdnError as error:
        line += text.count("\n", counted, error.offset)
        raise HistoryError(f"line {line}: {error}") from None
    except json.JSONDecodeError as error:
        cause = f"{error.msg.removesuffix(' at')} at column {error.colno}"
        raise HistoryError(f"line {error.lineno}: is not JSON: {cause}") from None
    except (RecursionError, ValueError):
        raise HistoryError(f"line {line}: this or the next event is nested too deeply, or has a huge number") from None


def _json(text: str, offset: int, closer: str) -> Iterator[tuple[int, Any]]:
    decode = json.JSONDecoder().raw_decode
    while text[offset : offset + 1] != closer:
        event, end = decode(text, offset)
        yield offset, event
        offset = _COMMA.match(text, end).end()  # type: ignore[union-attr]
    if text[offset + 1 :].strip():
        raise json.JSONDecodeError("more follows the array", text, offset)


def _log(text: str) -> Iterator[Row]:
    """A log also has other lines, which are skipped."""
    found = False
    for line, words in enumerate(text.split("\n"), 1):
        try:
            event = _log_event(words)
        except edn.EdnError as error:
            raise HistoryError(f"line {line}: {error}") from None
        if event is not None:
            found = True
            yield (line, *event)
    if not found:
        raise HistoryError("line 1: is neither EDN nor JSON, and no line is an operation of Jepsen's log")


@lru_cache(maxsize=4096)
def _log_event(words: str) -> tuple[Any, Any, Any, Any, None] | None:
    found = _LOG.search(words)
    if found is not None and found[2] in ("invoke", "ok", "fail", "info"):
        process, kind, action, value = found.groups()
        if not process.isdecimal():
            return "nemesis", kind, action, None, None
        if kind in ("fail", "info"):  # such a value may be the text of an error
            return int(process), kind, action, None, None
        if value:
            return int(process), kind, action, edn.first(value), None
    if _LOG_TYPE.search(words):
        raise edn.EdnError("an operation is PROCESS :TYPE :F VALUE, with the type invoke, ok, fail or info", 0)
    return None
