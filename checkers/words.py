"""Keeps values and counts in messages short.  An anomaly's `data` and the history have the whole values."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import groupby
from typing import Any

VALUE_SHOWN = 48
NODES_SHOWN = 8
_JSON = {"None": "null", "True": "true", "False": "false"}
_CONSTANT = re.compile(r"""'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|\b(?:None|True|False)\b""")
"""Strings match, too, so that a word in them stays."""


def clip(text: str, width: int) -> str:
    """Return at most `width` characters.  A long text loses its middle, because values often differ at one end."""
    tail = width // 3
    return text if len(text) <= width else f"{text[: width - tail - 3]}...{text[-tail:]}"


def short(value: object) -> str:
    """Return the `repr` of a value, with JSON's null, true and false.  A long string is cut, and gets its length."""
    if isinstance(value, str) and len(value) > VALUE_SHOWN:
        return f"{clip(repr(value), VALUE_SHOWN // 2)} ({len(value):,} characters)"
    return clip(_CONSTANT.sub(lambda found: _JSON.get(found[0], found[0]), repr(value)), 2 * VALUE_SHOWN)


def counted(number: int, noun: str) -> str:
    """Return "1 node" or "1,000 nodes"."""
    return f"{number:,} {noun}{'' if number == 1 else 's'}"


def times(number: int) -> str:
    """Return "twice" or "3 times"."""
    return {1: "once", 2: "twice"}.get(number, f"{number:,} times")


def nodes(numbers: Iterable[int]) -> str:
    """Return "node 1" or "nodes 1, 2".  Many nodes are given as ranges."""
    named = sorted(numbers)
    if len(named) > NODES_SHOWN:
        runs = [[node for _, node in run] for _, run in groupby(enumerate(named), lambda pair: pair[1] - pair[0])]
        return "nodes " + clip(", ".join(f"{run[0]}-{run[-1]}" if run[1:] else str(run[0]) for run in runs), 60)
    return f"node{'s' if len(named) != 1 else ''} {', '.join(map(str, named))}"


def nodes_that(numbers: Collection[int], singular: str, plural: str) -> str:
    """Return the nodes with the right form of a verb: "node 1 has" or "nodes 1, 2 have"."""
    return f"{nodes(numbers)} {singular if len(numbers) == 1 else plural}"


def listed(parts: Sequence[str]) -> str:
    """Return "a", "a and b" or "a, b and c"."""
    return " and ".join(filter(None, [", ".join(parts[:-1]), *parts[-1:]]))


def duration(seconds: float) -> str:
    """Return a time such as "40 ns", "0.25 ms", "504 ms" or "65 s"."""
    if 0 < seconds < 1e-6:
        return f"{rounded(seconds * 1e9)} ns"
    return f"{rounded(seconds * 1000)} ms" if seconds < 1 else f"{rounded(seconds)} s"


def rounded(value: float) -> str:
    return f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}"


def named_files(data: Mapping[str, Any]) -> str:
    """Name the files of an event that has some `paths`, and the number of all `files`."""
    paths = [str(path) for path in data.get("paths", ())]
    named = ", ".join(paths)
    if (more := data.get("files", 0) - len(paths)) > 0:
        named += f" and {more} more"
    return named
