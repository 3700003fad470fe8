"""The number by which checkers know an event, and its name in messages.

The number is usually the event's line.  But a file may have several events in one line, as a JSON array often has.
From the first such line on, the readers count the events instead, from 1.  They add COUNTED to that count, so the
number stays a plain integer that is unique and rises through the file.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

COUNTED = 1 << 30
"""More than any file has lines.  With the count of its events, it still fits into a signed integer of 32 bits."""


def named(line: int) -> str:
    """Return "line 3" or "event 3"."""
    return f"event {line - COUNTED}" if line > COUNTED else f"line {line}"


def all_named(lines: Sequence[int], separator: str = " and ") -> str:
    """Return "lines 3 and 5", or "event 3 and event 5"."""
    if len(lines) == 1 or max(lines) > COUNTED:
        return separator.join(map(named, lines))
    return f"lines {separator.join(map(str, lines))}"


def public_number(line: int) -> int:
    """The number in the event's name."""
    return line % COUNTED


def place_data(line: int) -> dict[str, Any]:
    """The fields that name an event in an anomaly's data."""
    if line > COUNTED:
        return {"line": public_number(line), "name": named(line)}
    return {"line": line}


def named_in_data(data: dict[str, Any]) -> str:
    """The name of the event whose `place_data` are in `data`."""
    return str(data.get("name") or named(data["line"]))
