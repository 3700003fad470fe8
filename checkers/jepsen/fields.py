"""Gives the fields beside an event's value one form, however the file spells them.

Many tools write each field as text.  So "900" is the time 900, "3" is process 3, and `"final?": "false"` marks nothing.
A time may also be a date with the year first, or a time of day.  Their text does not sort as they do, if the zones or
the lengths of the fractions differ.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from checkers.history import HistoryError
from checkers.linear.explain import show
from checkers.linear.values import amount, decimal
from checkers.places import named

_FALSE_IN_QUOTES = ("false", "nil", "null", "none", "no", "0", "")
_SEEKS = ("seek-to-beginning?", "seek-to-beginning", "seek_to_beginning?", "seek_to_beginning")
_REBALANCES = ("rebalance-log", "rebalance_log")
OF_KAFKA = ("seek", "rebalance")
"""A text without these words has no marks but `final?`."""

_INTEGER = re.compile(r"[+-]?[0-9]{1,99}")
_DECIMAL = re.compile(r"[+-]?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:[eE][+-]?[0-9]{1,2})?")
_CLOCK = re.compile(
    r"(?:(?P<year>\d{4})[-/.]?(?P<month>0\d|1[0-2])[-/.]?(?P<day>[0-3]\d)[T ])?"
    r"(?P<hour>\d\d?):?(?P<minute>\d\d)"
    r"(?::?(?P<second>\d\d)(?:[.,](?P<fraction>\d+))?)?"
    r" ?(?:Z|UTC|GMT|(?P<sign>[+-])(?P<zone_hours>\d\d):?(?P<zone_minutes>\d\d)?)?",
    re.ASCII | re.IGNORECASE,
)


class Marks(NamedTuple):
    """The fields `final?`, `seek-to-beginning?` and `rebalance-log`.  Of the last, only the keys are kept, as text."""

    final: bool = False
    seeks: bool = False
    rebalanced: frozenset[str] = frozenset()

    def joined(self, other: Marks) -> Marks:
        return Marks(self.final or other.final, self.seeks or other.seeks, self.rebalanced | other.rebalanced)


NO_MARKS, FINAL = Marks(), Marks(final=True)


class ClockTime(int):
    """A date or a time of day, in nanoseconds.  It cannot be compared with a time that the file gives as a number."""

    __slots__ = ()


def marks_of(event: Mapping[Any, Any]) -> Marks | None:
    """None if the event has no mark."""
    final = _is_true(event.get("final?")) or _is_true(event.get("final"))
    if event.keys().isdisjoint(_SEEKS + _REBALANCES):
        return FINAL if final else None
    seeks = any(_is_true(event.get(name)) for name in _SEEKS)
    changes = [change for name in _REBALANCES for change in _as_list(event.get(name)) if isinstance(change, Mapping)]
    rebalanced = frozenset(str(key) for change in changes for key in _as_list(change.get("keys")))
    marks = Marks(final, seeks, rebalanced)
    return None if marks == NO_MARKS else marks


def final_mark(*fields: Any) -> Marks | None:
    return FINAL if any(map(_is_true, fields)) else None


def _is_true(field: Any) -> bool:
    return field.strip().lower() not in _FALSE_IN_QUOTES if isinstance(field, str) else bool(field)


def _as_list(field: Any) -> list[Any]:
    return list(field) if isinstance(field, list | tuple | set | frozenset) else []


def process_of(field: Any) -> Any:
    """A table's export may write 3 as 3.0."""
    if isinstance(field, float) and field.is_integer():
        return int(field)
    return int(field) if type(field) is str and _INTEGER.fullmatch(field) else field


def time_of(field: Any) -> Any:
    """Text that is no time stays as it is.  Only `require_time` refuses it, because most checks need no times."""
    if hasattr(field, "isoformat"):  # events from Python may have a datetime
        field = field.isoformat()
    if not isinstance(field, str):
        return field
    text = field.strip()
    if _INTEGER.fullmatch(text):
        return int(text)
    if _DECIMAL.fullmatch(text):
        return decimal(text)
    clock = _CLOCK.fullmatch(text)
    if clock is None:
        return field
    days = _days(int(clock["year"]), int(clock["month"]), int(clock["day"])) if clock["year"] else 0
    minutes = 60 * (24 * days + int(clock["hour"])) + int(clock["minute"])
    if clock["sign"]:
        ahead_of_utc = 60 * int(clock["zone_hours"]) + int(clock["zone_minutes"] or 0)
        minutes -= ahead_of_utc if clock["sign"] == "+" else -ahead_of_utc
    seconds = 60 * minutes + int(clock["second"] or 0)
    nanoseconds = int((clock["fraction"] or "")[:9].ljust(9, "0"))
    return ClockTime(seconds * 10**9 + nanoseconds)


def _days(year: int, month: int, day: int) -> int:
    """Count the days of the Gregorian calendar.  Here a year begins in March, so that its leap day comes last."""
    year, months_since_march = divmod(12 * year + month - 3, 12)
    leap_days = year // 4 - year // 100 + year // 400
    return 365 * year + leap_days + (153 * months_since_march + 2) // 5 + day


def require_time(time: Any, line: int, first_time: Any) -> Any:
    """Return the time as an exact number.  Raises HistoryError unless it is of the same kind as `first_time`."""
    if time is None:
        raise HistoryError(f"{named(line)}: the event has no `time`")
    exact = time if isinstance(time, ClockTime) else amount(time)
    if exact is None:
        rule = "a time is a number, or a date such as 2024-05-17T09:30:00.25Z"
        raise HistoryError(f"{named(line)}: `time` is {show(time)}; {rule}")
    if isinstance(time, ClockTime) != isinstance(first_time, ClockTime):
        kinds = "a date, but the first one is a number"
        if isinstance(first_time, ClockTime):
            kinds = "a number, but the first one is a date"
        raise HistoryError(f"{named(line)}: `time` is {kinds}")
    return exact
