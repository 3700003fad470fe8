"""Reads and writes EDN, as far as Clojure prints it in histories.

All values are hashable: lists and vectors become tuples.  Keywords, symbols and characters become strings, as they do
in Jepsen's JSON.  A tag is dropped, so a record is a map.  A boolean is a Truth, except from `loads`.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from fractions import Fraction
from functools import lru_cache
from math import inf, isfinite, nan
from typing import Any

from checkers.linear.model import FrozenDict
from checkers.linear.values import FALSE, TRUE, decimal, plain

DEPTH_MAX = 100
_SPACE = r"(?:[\s,]++|;[^\n]*+)*+"
_ATOM = r'[^\s,;"\\()\[\]{}]'
_TOKEN = re.compile(rf'{_SPACE}("(?:[^"\\]++|\\.)*+"|#[_{{]|\\.\w*+|{_ATOM}++|.|\Z)', re.DOTALL)
_SIMPLE = r'[\w:.+/?!-]++|"[^"\\]*+"|\[[\w :-]*+\]'
_FLAT = re.compile(rf"{_SPACE}(\{{)(?::[\w?-]++ ++(?:{_SIMPLE})[\s,]*+)*+\}}")
"""Most events are maps of this form.  Two expressions read such a map several times faster than its tokens."""
_PAIR = re.compile(rf":([\w?-]++) ++({_SIMPLE})")
_NUMBER = re.compile(r"[+-]?\d")
_WORDS = {"nil": None, "true": TRUE, "false": FALSE, "##Inf": inf, "##-Inf": -inf, "##NaN": nan}
_CHARACTERS = {"newline": "\n", "return": "\r", "space": " ", "tab": "\t", "formfeed": "\f", "backspace": "\b"}
_CLOSERS = {"(": ")", "[": "]", "{": "}", "#{": "}"}
_END: Any = object()


class EdnError(Exception):
    """`offset` is the place in the text.  With `at_end`, more text could have completed the value."""

    def __init__(self, problem: str, offset: int, *, at_end: bool = False) -> None:
        super().__init__(problem)
        self.offset, self.at_end = offset, at_end


def loads(text: str) -> Any:
    """Return the only value in `text`.  Raises EdnError."""
    value, _, end = _value(text, 0, "", 0)
    if value is _END or _value(text, end, "", 0)[0] is not _END:
        raise EdnError("one value is expected", end)
    return plain(value)


def first(text: str) -> Any:
    """Return the first value in `text`, or None.  Raises EdnError."""
    value = _value(text, 0, "", 0)[0]
    return None if value is _END else value


def items(text: str, offset: int = 0) -> Iterator[tuple[int, Any]]:
    """Yield (offset, value) of values that follow each other, or that stand in one list or vector.  Raises EdnError."""
    token, begin, end = _token(text, offset)
    closer, end = (_CLOSERS[token], end) if token in ("(", "[") and not offset else ("", offset)
    while True:
        if flat := _FLAT.match(text, end):
            begin, end = flat.start(1), flat.end()
            try:
                value: Any = {key: simple(word) for key, word in _PAIR.findall(text, begin, end)}
            except EdnError as error:
                raise EdnError(str(error), begin) from None
        else:
            value, begin, end = _value(text, end, closer, 1)
            if value is _END:
                break
        yield begin, value
    token, begin, _ = _token(text, end)
    if token:
        raise EdnError(f"{token[:20]} follows the end of the history", begin)


@lru_cache(maxsize=4096)
def simple(word: str) -> Any:
    """Return the value of an atom, or of a vector without strings and commas.  Raises EdnError."""
    if not word:
        return None
    if word.isdecimal() and len(word) < 100:
        return int(word)
    if word[0] != "[":
        return _atom(word, 0)
    return first(word) if "[" in word[1:] else tuple(map(simple, word[1:-1].split()))


def _token(text: str, offset: int) -> tuple[str, int, int]:
    found = _TOKEN.match(text, offset)
    assert found is not None
    return found[1], found.start(1), found.end()


def _value(text: str, offset: int, closer: str | None, depth: int) -> tuple[Any, int, int]:
    """Return (value, its offset, the offset after it).  The value is _END at `closer`; "" is the end."""
    if depth > DEPTH_MAX:
        raise EdnError(f"is nested deeper than {DEPTH_MAX} levels", offset)
    token, begin, end = _token(text, offset)
    while token == "#_":
        token, begin, end = _token(text, _value(text, end, None, depth + 1)[2])
    if token == closer:
        return _END, begin, end
    if token in ("", ")", "]", "}"):
        problem = f"{closer or 'a value'} is missing before {token or 'the end'}"
        raise EdnError(problem, begin if token else offset, at_end=not token)
    if token in _CLOSERS:
        inner: list[Any] = []
        while True:
            value, _, end = _value(text, end, _CLOSERS[token], depth + 1)
            if value is _END:
                return _collection(token, inner, begin), begin, end
            if token == "{" and type(value) is FrozenDict and "type" in value and len(inner) % 2 == 0 and depth == 1:
                raise EdnError("} is missing before the next event", begin)
            inner.append(value)
    if token[0] == "#" and token not in _WORDS and not token.startswith("#'"):
        value, _, end = _value(text, end, None, depth + 1)
        return value, begin, end
    try:
        return _atom(token, begin), begin, end
    except EdnError as error:
        error.at_end = token == '"' or not _token(text, end)[0]
        raise


def _collection(opener: str, inner: list[Any], offset: int) -> Any:
    if opener != "{":
        return frozenset(inner) if opener == "#{" else tuple(inner)
    if len(inner) % 2:
        raise EdnError("a map has a key without a value", offset)
    return FrozenDict(zip(inner[::2], inner[1::2], strict=True))


def _atom(token: str, offset: int) -> Any:
    try:
        if token[0] == '"':
            return json.loads(token, strict=False) if "\\" in token or len(token) < 2 else token[1:-1]
        if token[0] == "\\":
            return (
                token[1] if len(token) == 2 else _CHARACTERS.get(token[1:]) or chr(int(token.removeprefix("\\u"), 16))
            )
        if not _NUMBER.match(token):
            return _WORDS.get(token, token.removeprefix(":"))
        if "0x" in token:
            return int(token, 16)
        if "/" in token:
            return Fraction(token)
        if any(mark in token for mark in ".eEM"):
            return decimal(token.removesuffix("M"))
        return int(token.removesuffix("N"))
    except (ValueError, ArithmeticError):
        kind = {'"': "complete string", "\\": "character"}.get(token[0], "number")
        raise EdnError(f"{token[:40]} is no {kind}", offset) from None


class Keyword(str):
    """A string that `dumps` writes as a keyword, if a keyword can have its characters."""

    __slots__ = ()


def dumps(value: Any) -> str:
    if isinstance(value, Keyword) and re.fullmatch(r"[A-Za-z][\w?!.-]*", value, re.ASCII):
        return f":{value}"
    if isinstance(value, dict):
        return "{" + ", ".join(f"{dumps(key)} {dumps(inner)}" for key, inner in value.items()) + "}"
    if isinstance(value, list | tuple):
        return f"[{' '.join(map(dumps, value))}]"
    if isinstance(value, float) and not isfinite(value):
        return "##Inf" if value > 0 else "##-Inf" if value < 0 else "##NaN"
    return "nil" if value is None else json.dumps(value, ensure_ascii=False)
