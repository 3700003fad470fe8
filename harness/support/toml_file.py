"""Gives an error in a TOML file its line and its table.

Checks know a mistake only by its place, such as `faults[1].nodes`, and pass on a `source` that names the file.  If that
source is a TomlFile, BadInput asks it for the line.  So no check deals with lines, and only an error pays for them.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from harness.support.toml_outline import Entry, Outline

TOML_BYTES_MAX = 1 << 20
AT_THE_TOP = "at the top of the file, before the first table"
LINES_SHOWN = 5
NAME_CHARACTERS_MAX = 80
_WRONG_CHOICE = r"""["']([^"']{1,80})["'][^;"']*; (?:one of|they find) ([^;]+)"""
"""The form in which all checks refuse a word: unknown shape "halfs"; one of bridge, halves."""


class TomlFile(str):
    """The name of a TOML file in errors.  It knows the file's content, or the path from which to read it."""

    content: bytes | Path

    def __new__(cls, name: str, content: bytes | Path = b"") -> TomlFile:
        file = super().__new__(cls, name)
        file.content = content
        return file

    def explain(self, place: str, problem: str) -> tuple[str, str]:
        """Return where `place` is, such as "line 7 in [cluster]", and the problem with a hint, if there is one.

        A key that is not written has the line of its table.  No line is named if it could be a wrong one.
        """
        if wrong_choice := re.search(_WRONG_CHOICE, problem):
            problem += did_you_mean(wrong_choice[1], wrong_choice[2].split(", "))
        if not place:
            return "", problem
        root = self.outline().root
        entry = find(root, place)
        if entry is root:
            return "", problem + _in_another_table(root, place)
        return position_of(entry) if entry else "", problem

    def outline(self) -> Outline:
        from harness.support.toml_outline import Outline  # only errors need it

        content = self.content if isinstance(self.content, bytes) else _read_again(self.content)
        return Outline(content.decode("utf-8-sig", errors="replace"))


def _read_again(path: Path) -> bytes:
    with suppress(OSError):
        if path.is_file() and path.stat().st_size <= TOML_BYTES_MAX:  # a pipe cannot be read twice
            return path.read_bytes()
    return b""


def spelt(key: str) -> str:
    """Return a key as a part of a place: in quotes, unless it is a bare key."""
    return key if re.fullmatch(r"[\w-]+", key, re.ASCII) else f'"{repr(key)[1:-1]}"'


def find(entry: Entry, place: str) -> Entry | None:
    """Return the entry at `place`, or else the innermost table on the way to it.

    Return None for an element that the file lacks, and if the place can be read in two ways.
    """
    while place:
        steps = [(part, rest) for key, part in entry.parts.items() for rest in _after(key, place)]
        if not steps:
            return None if place.startswith("[") and entry.parts else entry
        if len(steps) > 1:
            return None
        entry, place = steps[0]
    return entry


def _after(key: str | int, place: str) -> Iterator[str]:
    """Yield the rest of `place`, if it begins with `key`.  Most checks do not quote the names that a user chose."""
    for start in (f"[{key}]",) if isinstance(key, int) else {key, spelt(key)}:
        rest = place.removeprefix(start)
        if rest != place and rest[:1] in ("", ".", "["):
            yield rest.removeprefix(".")


def position_of(entry: Entry) -> str:
    """Return "line 7 in [cluster]".  An implied table and an array of tables have the lines of their parts."""
    written = list(_written(entry))
    lines = sorted({part.line for part in written})
    numbers = ", ".join(map(str, lines[:LINES_SHOWN])) + (", ..." if len(lines) > LINES_SHOWN else "")
    position = f"line {numbers}" if len(lines) == 1 else f"lines {numbers}"
    header, *others = {part.header for part in written}
    return f"{position} in {header:.{NAME_CHARACTERS_MAX}}" if header and not others else position


def _written(entry: Entry) -> Iterator[Entry]:
    if entry.written or not entry.parts:
        yield entry
        return
    for part in entry.parts.values():
        yield from _written(part)


def _in_another_table(root: Entry, key: str) -> str:
    """Return a hint if a key that the top of the file lacks was written below a header."""
    for table in root.parts.values():
        if (entry := table.parts.get(key)) and table.written and table.header:
            return f"; {position_of(entry)} has this key, but it belongs {AT_THE_TOP}"
    return ""


def nearest(word: str, choices: Iterable[str]) -> str | None:
    """Return the choice that `word` is probably a misspelling of."""
    from difflib import get_close_matches  # only errors need it

    by_lower_case = {choice.lower(): choice for choice in choices if choice != word}
    close = get_close_matches(word[:NAME_CHARACTERS_MAX].lower(), by_lower_case, n=1, cutoff=0.7)
    return by_lower_case[close[0]] if close else None


def did_you_mean(word: str, choices: Iterable[str]) -> str:
    """Return the end of a message that suggests the nearest choice, or ""."""
    choice = nearest(word, choices)
    return f'; did you mean "{choice}"?' if choice else ""
