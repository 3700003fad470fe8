"""An operation in the form that runs and files share, so that one checker can judge both."""

from __future__ import annotations

from math import inf
from typing import Any

import msgspec


class _Any:
    """The result of a call with an unknown outcome.  It equals every value, so most models need no case for it."""

    def __eq__(self, other: object) -> bool:
        return True

    def __hash__(self) -> int:
        return 0

    def __repr__(self) -> str:
        return "?"


ANY: Any = _Any()


READS = ("r", "read")


def answers_each_step(steps: Any, asked: Any) -> bool:
    """Return whether a transaction's completion has the [f, key, value] that it was `asked`, but for what it read."""
    try:
        at = 0
        for f, key, value in steps:
            asked_f, asked_key, asked_value = asked[at]
            if f != asked_f or key != asked_key or (value != asked_value and f not in READS):
                return False
            at += 1  # faster than zip or enumerate for so few steps
        return at == len(asked)
    except (ValueError, TypeError, LookupError):
        return False


class Call(msgspec.Struct, gc=False):
    """An operation that has happened, or may have.  It precedes the calls that start after its end.

    With an unknown outcome, `end` is infinite and `result` is ANY.  `line` is the call's last line in its history.
    `final` marks a read after the system had time to converge.  If the times come from a clock, `turn` numbers the
    calls of each process from 1, and orders those that meet at one time (`checkers.ties`).
    """

    action: str
    value: Any
    result: Any
    start: float
    end: float
    key: Any = None
    process: Any = None
    line: int = 0
    final: bool = False
    turn: int = 0

    @property
    def ok(self) -> bool:
        return self.end != inf
