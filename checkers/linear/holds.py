"""The holds of one lock, and the anomalies among them.  `checkers.linear.leases` states the rules.

Runs and files share this module.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from itertools import accumulate
from math import inf
from operator import attrgetter
from typing import Any

from checkers.calls import Call
from checkers.verdict import Anomaly
from checkers.words import short

ACQUIRE, WRITE, RELEASE = "acquire", "fenced-write", "release"
STALE_HOLDER, STALE_TOKEN = "stale-holder", "stale-token"
NOT_TESTED = "no holder tried to write after a later holder had written, so fencing was not tested"


@dataclass(eq=False)
class _Hold:
    """`writes` are the accepted ones, and `tried` all."""

    acquire: Call
    place: str
    writes: list[Call] = field(default_factory=list)
    tried: list[Call] = field(default_factory=list)

    @property
    def token(self) -> int | None:
        return self.acquire.result if type(self.acquire.result) is int else None

    def __str__(self) -> str:
        token = "" if self.acquire.result is None else f", token {short(self.acquire.result)}"
        return f"owner {short(self.acquire.value)} ({self.place}{token})"


_Bound = Callable[[_Hold], float | None]
_ORDERS: tuple[tuple[_Bound, _Bound], ...] = (
    (lambda hold: hold.acquire.end, lambda hold: hold.acquire.start),
    (lambda hold: hold.writes[0].end, lambda hold: hold.writes[0].start),
    (attrgetter("token"), attrgetter("token")),
)
"""Pairs (end, begin).  A hold is later than another if its begin is greater than the other's end."""


class Lock:
    """The holds of one lock, from its calls in a run or in a file.  The failed calls are among them, and are not `ok`.

    `place_of` tells a message where an acquire was.  `strays` are the accepted writes that belong to no hold.
    """

    def __init__(self, calls: Iterable[Call], place_of: Callable[[Call], str]) -> None:
        self._holds: list[_Hold] = []
        self.strays: list[Call] = []
        by_process: dict[Any, dict[str, _Hold]] = {}  # the one process of a script acts for several owners
        for call in calls:
            by_owner, owner = by_process.setdefault(call.process, {}), repr(call.value)
            if call.action == ACQUIRE and call.ok:
                by_owner.pop(owner, None)  # the latest hold stays the last entry
                by_owner[owner] = _Hold(call, place_of(call))
                self._holds.append(by_owner[owner])
            elif call.action == RELEASE and by_owner.pop(owner, None) is None:
                by_owner.clear()
            elif call.action == WRITE:
                self._add_write(call, reversed(by_owner.values()))
        self._holds.sort(key=lambda hold: hold.acquire.end)

    def _add_write(self, write: Call, holds: Iterable[_Hold]) -> None:
        """A write counts only with the token of a hold of its client, because shrinking may delete its acquire."""
        hold = next((hold for hold in holds if _token_of(write) == [hold.acquire.result]), None)
        if hold is not None:
            hold.tried.append(write)
            if write.ok:
                hold.writes.append(write)
        elif write.ok:
            self.strays.append(write)

    def anomalies(self) -> list[Anomaly]:
        return [*_stale_holders([hold for hold in self._holds if hold.writes]), *_stale_tokens(self._holds)]

    def writers(self) -> int:
        return sum(bool(hold.writes) for hold in self._holds)

    def late_writes(self) -> int:
        """Count the writes that began after a later holder had written.  Only these must be refused."""
        late, first_later_write = 0, inf
        for hold in reversed(self._holds):
            late += sum(write.start > first_later_write for write in hold.tried)
            if hold.writes:
                first_later_write = min(first_later_write, hold.writes[0].end)
        return late


def too_few_holders(writers: int) -> list[str]:
    """The reason for unknown, if there is one."""
    return [f"{writers} holders have written, at least 2 are needed"] if writers < 2 else []


def _token_of(write: Call) -> list[object]:
    return list(write.value[:1]) if isinstance(write.value, list | tuple) else []


def _stale_holders(holds: list[_Hold]) -> Iterator[Anomaly]:
    stale: dict[_Hold, _Hold] = {}
    for end, begin in _ORDERS:
        known = sorted((hold for hold in holds if begin(hold) is not None), key=lambda hold: hold.writes[0].end)
        times = [hold.writes[0].end for hold in known]
        latest = _running_max(known, begin)
        for hold in known:
            before = bisect_left(times, hold.writes[-1].start)
            if before and (begin(latest[before - 1]) or 0) > (end(hold) or 0):
                stale.setdefault(hold, latest[before - 1])
    for hold, later in stale.items():
        first = later.writes[0]
        write = next(write for write in hold.writes if write.start > first.end)
        message = f"a write of {hold} was accepted after a write of the later holder, {later}"
        cited = {hold.acquire.line, hold.writes[0].line, later.acquire.line, first.line, write.line}
        yield Anomaly(STALE_HOLDER, message, sorted(cited))


def _stale_tokens(holds: list[_Hold]) -> Iterator[Anomaly]:
    """Compare each hold with the greatest integer token that was handed out before its acquire began."""
    numbered = [hold for hold in holds if hold.token is not None]
    times = [hold.acquire.end for hold in numbered]
    greatest = _running_max(numbered, attrgetter("token"))
    for hold in holds:
        before = bisect_left(times, hold.acquire.start)
        if not before:
            continue
        earlier = greatest[before - 1]
        if problem := _token_problem(hold, earlier):
            message = f"{hold} acquired after {earlier}, and {problem}"
            yield Anomaly(STALE_TOKEN, message, [earlier.acquire.line, hold.acquire.line])


def _token_problem(hold: _Hold, earlier: _Hold) -> str:
    """Return what is wrong with the token of `hold`, or "".  The earlier hold has an integer token.

    An owner that acquires its own lock again needs no new token.
    """
    old, new = earlier.acquire, hold.acquire
    is_new_owner = new.value != old.value
    if new.result is None and is_new_owner:
        return "it got no token; an acquire that does not get the lock must be refused"
    if hold.token is None:
        return ""
    if new.result < old.result or (new.result == old.result and is_new_owner):
        return "its token is not greater"
    return ""


def _running_max(holds: list[_Hold], key: _Bound) -> list[_Hold]:
    def greater(best: _Hold, hold: _Hold) -> _Hold:
        return hold if (key(hold) or 0) > (key(best) or 0) else best

    return list(accumulate(holds, greater))
