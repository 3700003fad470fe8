"""Judges the requests with which the harness repeats the real load, for `recovery` and for `failover`.

One client sends them in short series, such as a write and then a `cas` from that value.  The harness tries a series on
each node until a deadline has passed, and ends with the first series that no node serves.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from checkers.evidence.operations import Operation
from checkers.service.absent_nodes import TRIES_MIN
from checkers.service.errors import ERRORS_MIN, LARGE_SHARE, is_error
from checkers.words import short

_SERIES = "again"
CLEAN_MIN = 20
"""After an error, the load goes on until so many requests in a row have none, or a deadline has passed."""


def series_name(number: int) -> str:
    """Return the part of a process's name by which the history tells the series."""
    return f"{_SERIES}{number}"


def series_of(op: Operation) -> str:
    """Return the name of the operation's series, or "" if it is no part of the repeated load."""
    parts = op.process.replace("/", ".").split(".")
    return next((part for part in parts[1:] if part.startswith(_SERIES) and part[len(_SERIES) :].isdecimal()), "")


def unserved(requests: Iterable[Operation], deadline_ns: int) -> list[Operation]:
    """Return all tries of an action in the last series, if none has succeeded within a deadline."""
    repeated = [op for op in requests if series_of(op)]
    last = [op for op in repeated if series_of(op) == series_of(repeated[-1])]
    if len(last) < TRIES_MIN or last[-1].end_ns - last[0].start_ns < deadline_ns:
        return []
    served = {op.action for op in last if op.ok}
    failing = next((op.action for op in last if op.action not in served), None)
    return [op for op in last if op.action == failing]


def in_words(op: Operation) -> str:
    """Return the action.  A transaction names its keys only in its value."""
    return f"{op.action} {short(op.value)}" if op.action in ("txn", "transfer") else op.action


def on_serving_nodes(requests: Sequence[Operation]) -> list[Operation]:
    """Leave out the requests whose action has never succeeded on their node, as a write on a follower."""
    served = {(op.node, op.action) for op in requests if op.ok}
    return [op for op in requests if (op.node, op.action) in served]


def has_come_to_rest(requests: Sequence[Operation]) -> bool:
    return not any(map(is_error, requests[-CLEAN_MIN:]))


def lasting_errors(requests: Sequence[Operation], deadline_ns: int) -> list[Operation]:
    """Return the last requests, if a large share of them still ended in errors after a deadline."""
    repeated = on_serving_nodes([op for op in requests if series_of(op)])
    errors = [place for place, op in enumerate(repeated) if is_error(op)]
    if len(errors) < ERRORS_MIN or has_come_to_rest(repeated):
        return []
    if repeated[-1].end_ns - repeated[0].start_ns < deadline_ns:
        return []
    last = repeated[errors[-ERRORS_MIN] :]
    return last if LARGE_SHARE * len(last) <= ERRORS_MIN else []
