"""Finds the line of each table, key and element of a TOML text.  `tomllib` keeps no positions.

This is no second parser: it skips over values, and relies on `tomllib` to have accepted the text.  A text that was cut
off at a syntax error is read as far as it goes.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field

_TOKEN = re.compile(
    "|".join((
        r"[ \t\r]++|#[^\n]*+",
        r'"""(?:[^"\\]|\\.|"(?!""))*+(?:"{3,5})?',
        r"'''(?:[^']|'(?!''))*+(?:'{3,5})?",
        r'"(?:[^"\\\n]|\\.)*+"',
        r"'[^'\n]*+'",
        r"[\w-]++",
        r".",
    )),
    re.DOTALL,
)  # fmt: skip


@dataclass(slots=True)
class Entry:
    """A table, an array or a value.  `header` is that of the table in which it is written, or "" at the top.

    A table that is only implied, as `roles` is by `[roles.db]`, is not `written`.  Its parts are.
    """

    line: int
    header: str
    written: bool = True
    parts: dict[str | int, Entry] = field(default_factory=dict)


class Outline:
    """The entries of a text.  `last` is the last header or key that was begun."""

    def __init__(self, text: str) -> None:
        self.root = self.last = Entry(1, "")
        self._header = ""
        self._tokens = _tokens(text)
        self._token, self._line = "\n", 1
        with suppress(StopIteration, ValueError, RecursionError):  # the end of the text, or of its valid part
            self._read_statements()

    def _advance(self) -> None:
        self._token, self._line = next(self._tokens)

    def _skip(self, *tokens: str) -> None:
        while self._token in tokens:
            self._advance()

    def _read_statements(self) -> None:
        table = self.root
        while True:
            self._skip("\n")
            if self._token == "[":
                self.last = Entry(self._line, "")
                table = self._read_header()
            else:
                self.last = Entry(self._line, self._header)
                self._read_pair(table)

    def _read_header(self) -> Entry:
        self._advance()
        is_array = self._token == "["
        self._skip("[")
        keys = self._read_key()
        name = ".".join(keys)
        self._header = f"[[{name}]]" if is_array else f"[{name}]"
        table = self.root
        for key in keys[:-1]:
            table = self._part(table, key)
            table = table.parts.get(len(table.parts) - 1, table)  # of an array of tables, the last one is meant
        table = self._part(table, keys[-1])
        if is_array:
            table = table.parts.setdefault(len(table.parts), Entry(self._line, self._header))
        table.line, table.header, table.written = self._line, self._header, True
        self._skip("]")
        return table

    def _read_key(self) -> list[str]:
        """Return the parts of a dotted key, as they are spelt."""
        keys = [self._token]
        self._advance()
        while self._token == ".":
            self._advance()
            keys.append(self._token)
            self._advance()
        return keys

    def _part(self, table: Entry, key: str) -> Entry:
        return table.parts.setdefault(_unquoted(key), Entry(self._line, self._header, written=False))

    def _read_pair(self, table: Entry) -> None:
        entry = table
        for key in self._read_key():
            entry = self._part(entry, key)
        entry.written = True
        self._skip("=")
        self._read_value(entry)

    def _read_value(self, entry: Entry) -> None:
        closing = {"[": "]", "{": "}"}.get(self._token)
        if closing is None:
            while self._token not in ("\n", ",", "]", "}"):  # a number or a date has several tokens
                self._advance()
            return
        self._advance()
        self._skip("\n")
        while self._token != closing:
            if self._token in ("]", "}"):
                raise ValueError("the brackets do not match")
            if closing == "]":
                self._read_value(entry.parts.setdefault(len(entry.parts), Entry(self._line, self._header)))
            else:
                self._read_pair(entry)
            self._skip("\n", ",")
        self._advance()


def _tokens(text: str) -> Iterator[tuple[str, int]]:
    """Yield each token with its line, but no spaces and comments."""
    line = 1
    for found in _TOKEN.finditer(text):
        token = found[0]
        if token[0] not in " \t\r#":
            yield token, line
        line += token.count("\n")


def _unquoted(key: str) -> str:
    if key[0] not in "\"'":
        return key
    import tomllib  # each process imports this module, and few need the parser

    return next(iter(tomllib.loads(f"{key} = 0")))
