"""Orders the events of a file by `time`, so that the order of its lines does not matter.

The lines decide only what the times cannot: the order of a process's events that have one time, or whose operations
overlap by their times.

A `fail`, an `info` or an event of the nemesis may lack a time.  It takes the time before it: that of its process, or
for the nemesis that of the line above.  A file with any other event without a time is refused.  But if no time goes
back, and the model is not one for transactions, the order of the lines counts instead, with a note.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from operator import itemgetter
from typing import Any, Final

from checkers.history import HistoryError
from checkers.jepsen.fields import require_time
from checkers.jepsen.formats import Row
from checkers.places import named
from checkers.transactions.scan import NEMESIS

_LINE: Final = 0
_PROCESS: Final = 1
_TYPE: Final = 2
_TIME: Final = 6
time_of_row = itemgetter(_TIME)


def needs_time(row: Row) -> bool:
    """An operation that has failed or timed out has no end that counts."""
    return row[_PROCESS] not in NEMESIS and row[_TYPE] not in ("fail", "info")


def by_process(rows: Sequence[Row]) -> list[Row]:
    """Return the rows with exact times, one process after the other, each in its own order.  Raises HistoryError."""
    first = next(filter(needs_time, rows), None)
    if first is None:
        return [(*row[:_TIME], 0, row[7]) for row in rows]
    first_time = latest = require_time(first[_TIME], first[_LINE], first[_TIME])
    processes: dict[str, list[Row]] = defaultdict(list)
    for row in rows:
        own = processes[repr(row[_PROCESS])]
        if row[_TIME] is not None or needs_time(row):
            time = latest = require_time(row[_TIME], row[_LINE], first[_TIME])
        elif row[_PROCESS] in NEMESIS:
            time = latest
        else:
            time = own[-1][_TIME] if own else first_time
        own.append(row if time is row[_TIME] else (*row[:_TIME], time, row[7]))
    return [row for process in sorted(processes) for row in _in_own_order(processes[process])]


def _in_own_order(rows: list[Row]) -> list[Row]:
    by_time = sorted(rows, key=time_of_row)
    if rows[0][_PROCESS] in NEMESIS or _alternates(by_time):
        return by_time
    _require_ends_after_beginnings(rows)
    return rows


def _alternates(rows: Iterable[Row]) -> bool:
    """Whether each invocation is followed by its completion.  An `info` may also be a remark."""
    is_open = False
    for row in rows:
        is_invocation = row[_TYPE] == "invoke"
        if is_open == is_invocation and row[_TYPE] != "info":
            return False
        is_open = is_invocation
    return True


def _require_ends_after_beginnings(rows: Iterable[Row]) -> None:
    invoked_at: Any = None
    for row in rows:
        if row[_TYPE] != "invoke" and invoked_at is not None and row[_TIME] < invoked_at:
            raise HistoryError(f"{named(row[_LINE])}: by `time`, the operation ends before it begins")
        invoked_at = row[_TIME] if row[_TYPE] == "invoke" else None
