"""Chooses the calls that one `http-error` hits, and their errors.

Each pair of a caller and a route goes through the fault's errors by itself.  After each error, a few of its calls pass,
so that a retry succeeds.  That number is drawn.  Otherwise the calls of one job would all fail together, and the error
of the last call would hide that the caller has ignored the first.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Container
from typing import Literal, NamedTuple, Protocol

from faults.streams import light_stream

PAIRS_MAX = 200
FEW_PAIRS = 16
"""Further pairs begin with each error in turn.  Their routes may hold words as ids, and so be called only once."""
SPARED_MAX = 3
HIT = "http-error"
"""The event of a caller whose call was hit.  Its data has `fault`, `server`, `route`, and the error that it `gets`.

For `quiet_ns` before the hit, that error could have hit no other call of this route on this link.
"""
HITS_TOLD_MAX = 1000
"""Of one fault.  Later hits are only counted."""

Moment = Literal["before", "after", "body"]
Error = Literal[
    "500-before", "502-before", "503-before", "504-before", "500-after", "502-after", "503-after", "504-after",
    "429", "cut-body",
]  # fmt: skip
Calls = int | Literal["all"]


class Meaning(NamedTuple):
    moment: Moment
    status: int = 0


ERRORS: dict[Error, Meaning] = {
    "503-before": Meaning("before", 503),
    "504-after": Meaning("after", 504),
    "429": Meaning("before", 429),
    "cut-body": Meaning("body"),
    "500-after": Meaning("after", 500),
    "502-before": Meaning("before", 502),
    "503-after": Meaning("after", 503),
    "500-before": Meaning("before", 500),
    "502-after": Meaning("after", 502),
    "504-before": Meaning("before", 504),
}
"""The most different errors come first, because a rare route gets only those."""


class Rule(Protocol):
    """The fields of `faults.kinds.http_error.HttpError`."""

    links: Container[tuple[int, int]]
    errors: tuple[Error, ...]
    route: str
    calls: Calls
    share: float
    seed: int


class _Pair:
    def __init__(self, fault: Rule, caller: int, route: str) -> None:
        is_chosen = light_stream(fault.seed, "route", route).random() < fault.share
        self.errors = deque(fault.errors if is_chosen else ())
        self.hits = 0
        self.to_spare = 0
        self.random = light_stream(fault.seed, "spared", caller, route)


class Choice:
    def __init__(self, fault: Rule) -> None:
        self.hits = 0
        self.pairs: dict[tuple[int, str], _Pair] = {}
        """Those that have made a call which the fault may hit."""
        self.takes_any_route = not fault.route
        self._fault = fault

    def error_for(self, link: tuple[int, int], route: str, moment: Moment) -> Error | None:
        """Return the error that hits the call at this moment, if any, and count it."""
        pair = self._pair(link, route)
        if pair is None or not pair.errors or pair.to_spare or ERRORS[pair.errors[0]].moment != moment:
            return None
        error, calls = pair.errors[0], self._fault.calls
        self.hits += 1
        pair.hits += 1
        if calls != "all" and pair.hits % calls == 0:
            pair.errors.popleft()
            pair.to_spare = 1 + int(pair.random.random() * SPARED_MAX)
        return error

    def passed(self, link: tuple[int, int], route: str, lacked: Container[Moment]) -> None:
        """Count a call that has got its true response.  It `lacked` these moments, as a 204 lacks a body."""
        pair = self._pair(link, route)
        if pair is None:
            return
        if pair.to_spare:
            pair.to_spare -= 1
        elif pair.errors and ERRORS[pair.errors[0]].moment in lacked:  # each call of the route may lack it
            pair.errors.rotate(-1)

    def _pair(self, link: tuple[int, int], route: str) -> _Pair | None:
        fault, caller = self._fault, link[0]
        if fault.route not in ("", route) or link not in fault.links:
            return None
        if (caller, route) not in self.pairs and len(self.pairs) < PAIRS_MAX:
            pair = self.pairs[caller, route] = _Pair(fault, caller, route)
            if len(self.pairs) > FEW_PAIRS:
                pair.errors.rotate(FEW_PAIRS - len(self.pairs))
        return self.pairs.get((caller, route))
