"""Decides a mutex without a search, and finds the calls that the explanation of a lock can leave out."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from heapq import heappop, heappush
from itertools import accumulate
from math import inf
from operator import attrgetter
from typing import Any

from checkers.linear.model import Call, until


def mutex_suspects(calls: Sequence[Call]) -> list[Call]:
    """Return the history up to its first contradiction, or [] if it has none.

    Acquires and releases alternate.  Of those that may come next, the first to end is always right: any other one can
    take its later place.
    """
    unstarted = sorted(calls, key=attrgetter("start"), reverse=True)
    due: list[float] = []
    waiting: list[float] = []
    action = "acquire"
    while True:
        deadline = min(due[0] if due else inf, waiting[0] if waiting else inf)
        while unstarted and unstarted[-1].start <= deadline:
            call = unstarted.pop()
            heappush(due if call.action == action else waiting, call.end)
            deadline = min(deadline, call.end)
        if deadline == inf:
            return []
        if not due:
            return until(calls, deadline)
        heappop(due)
        due, waiting, action = waiting, due, "release" if action == "acquire" else "acquire"


def reductions(calls: Sequence[Call], *, owner: Callable[[Call], Any]) -> Iterator[list[Call]]:
    """Yield the calls without some owners, without an owner's earlier turns, or without idle unfinished calls.

    Each deletion keeps a linearizable history linearizable.
    """
    completed = sorted((call for call in calls if call.ok), key=attrgetter("end"), reverse=True)
    turns: dict[Any, list[Call]] = {}
    for call in completed:
        turns.setdefault(owner(call), []).append(call)
    yield [call for call in calls if call.ok or _may_explain(call, turns.get(owner(call), []), completed[:2])]
    owners = list(turns)[::-1]
    size = len(owners)
    while size := size // 2:
        for first in range(0, len(owners), size):
            dropped = set(owners[first : first + size])
            yield [call for call in calls if owner(call) not in dropped]
    for name, own in turns.items():
        for start in _fresh_starts(own):
            yield [call for call in calls if owner(call) != name or call.end >= start]


def _may_explain(unfinished: Call, own: Sequence[Call], latest: Sequence[Call]) -> bool:
    """Whether a completed call may depend on this one.  `own` are its owner's completed calls."""
    if unfinished.action == "acquire":
        return any(call.action == "release" and call.end >= unfinished.start for call in own)
    acquires = (call for call in own if call.action == "acquire")
    return any(
        later is not acquire and later.end >= max(acquire.start, unfinished.start)
        for acquire in acquires
        for later in latest
    )


def _fresh_starts(own: Sequence[Call]) -> Iterator[float]:
    """Yield the start of each acquire that overlaps no other completed call of its owner, the latest first."""
    ordered = sorted(own, key=attrgetter("start"))
    ended = list(accumulate((call.end for call in ordered), max))
    following = inf
    for place in range(len(ordered) - 1, 0, -1):
        call = ordered[place]
        if call.action == "acquire" and ended[place - 1] < call.start and call.end < following:
            yield call.start
        following = call.start
