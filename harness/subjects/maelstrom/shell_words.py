"""Gives the words of a shell command their values: removes quotes, and puts in variables.

No command is run.  So a word with the output of a command, an unset variable or a placeholder has no value.  It stays
as it is written, and is marked, so that nobody takes it for a path or an argument.
"""

from __future__ import annotations

import os
import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from harness.subjects.maelstrom.shell_syntax import PIECE, TEMPLATE, VARIABLE

_IN_DOUBLE_QUOTES = re.compile(
    rf'(?P<placeholder>{TEMPLATE}|<[^\s<>]+>)|(?P<variable>{VARIABLE})|(?P<escaped>\\["\\$`])|.', re.S
)
_NAME = re.compile(r"\$\$?(?:(?P<bare>\w+)|[({](?P<name>\w+)(?::?-(?P<default>[^$`'\"]*))?[)}])")
_DIRECTORY_OF_MAKE = ("$(CURDIR)", "${CURDIR}", "$(PWD)", "$(shell pwd)")
"""Make puts these in before the shell runs a `cd`."""
_DIRECTORY_OF_SHELL = ("$PWD", "${PWD}", "$(pwd)", "`pwd`", "$$PWD", "$${PWD}", "$$(pwd)")


class Word(NamedTuple):
    text: str
    has_value: bool = True


@dataclass
class Variables:
    """The variables that the text has set so far, before those of our environment.  None is an unknown value."""

    values: dict[str, str | None] = field(default_factory=dict)
    used: set[str] = field(default_factory=set)

    def value_of(self, written: str, directory: Path | None) -> str | None:
        if written in _DIRECTORY_OF_MAKE:
            return str(Path.cwd())
        if written in _DIRECTORY_OF_SHELL:
            return None if directory is None else str(Path.cwd() / directory)
        if not (match := _NAME.fullmatch(written)):
            return None
        name = match["bare"] or match["name"]
        self.used.add(name)
        if name in self.values:
            return self.values[name]
        if name == "HOME":
            return "~"  # which also works on another machine
        return os.environ.get(name) or match["default"]


def expanded(written: str, variables: Variables, directory: Path | None, *, splits: bool = True) -> list[Word]:
    """Return the words that one written word gives.  With `splits`, a variable outside quotes may give several."""
    texts = [""]
    has_value = True
    for kind, text, is_quoted in _pieces(written):
        value = variables.value_of(text, directory) if kind == "variable" else text
        if kind == "variable" and value and texts[-1] not in ("", "--bin="):
            value = os.path.expanduser(value)  # noqa: PTH111 - only a word's first character may stand for the home
        if value is None or kind == "placeholder":
            has_value = False
            texts[-1] += text
        elif kind == "escaped":
            texts[-1] += text[1]
        elif (
            kind == "variable" and splits and not is_quoted and text not in (*_DIRECTORY_OF_MAKE, *_DIRECTORY_OF_SHELL)
        ):
            first, *others = re.split(r"\s+", value)
            texts[-1] += first
            texts += others
        else:
            texts[-1] += value
    may_be_empty = written in ("''", '""')
    return [Word(text, has_value) for text in texts if text or may_be_empty]


def _pieces(written: str) -> list[tuple[str | None, str, bool]]:
    """Return the kind and the text of each piece, and whether it stands in quotes."""
    pieces: list[tuple[str | None, str, bool]] = []
    for piece in PIECE.finditer(written):
        inner = piece[0][1:-1]
        if piece.lastgroup == "double":
            pieces += [(part.lastgroup, part[0], True) for part in _IN_DOUBLE_QUOTES.finditer(inner)]
        elif piece.lastgroup == "single":  # a template or make fills in its part before a shell sees the quotes
            is_open = re.search(rf"{TEMPLATE}|\$\(\w+\)|^<[^<>]+>$", inner)
            pieces.append(("placeholder" if is_open else "plain", inner, True))
        else:
            pieces.append((piece.lastgroup, piece[0], False))
    return pieces
