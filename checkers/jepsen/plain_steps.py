"""Reads the plain operations of registers as transactions, so that a store without transactions can be judged.

A value is [key value], as from jepsen.independent.  Any other value belongs to the event's `key`, or to the only
register.  A compare-and-set reads the old value and writes the new one.  Jepsen's causal tests begin with `read-init`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from checkers.jepsen.formats import MISSING, Row
from checkers.transactions.scan import Steps

READS = ("read", "read-init")
ACTIONS = (*READS, "write", "cas")
ONLY_KEY = "register"


def as_transactions(events: Iterable[Row]) -> Iterator[Row]:
    """Yield the events, with steps as the values of plain operations."""
    invoked: dict[Any, Steps] = {}
    for event in events:
        if event[3] not in ACTIONS or not isinstance(event[1], int | str | None):
            yield event
            continue
        line, process, kind, action, value, key, time, marks = event
        asked = invoked.pop(process, None)
        if _has_steps(value) or (asked is None and kind in ("info", "fail") and not _is_pair(value)):
            yield event  # a transaction's own event, or a remark
            continue
        steps = _steps(action, None if value is MISSING else value, ONLY_KEY if key is None else key)
        if kind == "invoke":
            if action in READS:
                steps = [list(steps[0])]  # `_answer` may fill in the key
            invoked[process] = steps
        elif asked is not None and kind == "ok" and action in READS:
            steps = _answer(asked, steps)
        elif asked is not None:
            steps = asked  # the completion only acknowledges, with any value
        yield line, process, kind, "txn", steps, None, time, marks


def _answer(asked: Steps, answered: Steps) -> Steps:
    """Often only one of a read's two events names the key."""
    _, key, value = answered[0]
    if key == ONLY_KEY:
        key = asked[0][1]
    elif asked[0][1] == ONLY_KEY and isinstance(asked[0], list):
        asked[0][1] = key  # the scan holds this very list, and compares it with the answer next
    return (("r", key, value),)


def _is_pair(value: Any) -> bool:
    return isinstance(value, list | tuple) and len(value) == 2


def _has_steps(value: Any) -> bool:
    """Some tests call their transactions `read` and `write`."""
    return isinstance(value, list | tuple) and all(isinstance(step, list | tuple) for step in value)


def _steps(action: str, value: Any, key: Any) -> Steps:
    has_key = _is_pair(value) and (action != "cas" or _is_pair(value[1]))
    if has_key:
        key, value = value
    if action in READS:
        return (("r", key, value),)
    if action == "write":
        return (("w", key, value),)
    if _is_pair(value):
        return ("r", key, value[0]), ("w", key, value[1])
    return ((action, key, value),)  # the scan refuses this, and names its line
