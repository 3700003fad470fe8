"""Decides a queue with unique elements without a search (Henzinger, Sezgin and Vafeiadis, CONCUR 2013).

An element is certainly in the queue from the end of its enqueue to the start of its dequeue: its stay.  The calls are
linearizable exactly if none of these happens:

- An element is dequeued before it is enqueued, or twice.
- An element is enqueued and dequeued within the stay of another, so it overtakes that one.
- A dequeue finds the queue empty, but stays cover its whole interval.

An unknown enqueue has no end, so no stay.  An unknown dequeue can only help, by ending the stay of an element that no
completed dequeue gave.  The earliest such dequeue gets the earliest such element: no other choice covers less time.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Sequence
from functools import partial
from itertools import accumulate, chain, repeat
from math import inf
from operator import attrgetter
from typing import Any, NamedTuple

from checkers.linear.model import Call

_START, _END = attrgetter("start"), attrgetter("end")


class _Stay(NamedTuple):
    end: float
    enqueue: Call
    dequeue: Call | None
    """None if no completed dequeue gave the element."""


def suspects(calls: Sequence[Call]) -> list[Call] | None:
    """Return calls that are not linearizable, or none if all are.  None if a search must decide."""
    enqueues: dict[Any, list[Call]] = defaultdict(list)
    dequeues: dict[Any, list[Call]] = defaultdict(list)
    for call in calls:
        if call.action == "enqueue":
            enqueues[call.value].append(call)
        elif call.end != inf:
            dequeues[call.result].append(call)
    empty = dequeues.pop(None, [])
    for value, taken in dequeues.items():
        given = sorted(enqueues.get(value, ()), key=_START)
        taken.sort(key=_END)
        for count, dequeue in enumerate(taken):
            if count == len(given) or dequeue.end < given[count].start:
                return _with_rivals(given, taken[: count + 1])
    if None in enqueues or any(len(given) > 1 for given in enqueues.values()):
        return None
    pairs = [(enqueue, dequeues.get(value, (None,))[0]) for value, (enqueue,) in enqueues.items()]
    unknown = sorted((call for call in calls if call.action == "dequeue" and call.end == inf), key=_START)
    return _compare(sorted(pairs, key=lambda pair: pair[0].end), empty, unknown)


def _with_rivals(given: list[Call], taken: list[Call]) -> list[Call]:
    """Later enqueues cannot explain the last dequeue.  The reader will ask for one only if there is no other."""
    return [*(given[: len(taken) - 1] or given[:1]), *taken]


def _compare(pairs: list[tuple[Call, Call | None]], empty: list[Call], unknown: list[Call]) -> list[Call]:
    starts = chain(map(_START, unknown), repeat(inf))
    stays = [_Stay(dequeue.start if dequeue else next(starts), enqueue, dequeue) for enqueue, dequeue in pairs]
    begins = [stay.enqueue.end for stay in stays]
    longest: list[_Stay] = list(accumulate(stays, partial(max, key=_END)))

    def covering(start: float, end: float) -> _Stay | None:
        place = bisect_left(begins, start)
        return longest[place - 1] if place and longest[place - 1].end > end else None

    def shown(cover: list[_Stay], last: Call) -> list[Call]:
        """An element without a dequeue comes with the unknown dequeues, and with the elements that use them up."""
        found = [call for stay in cover if stay.dequeue for call in (stay.enqueue, stay.dequeue)]
        if kept := [stay for stay in cover if not stay.dequeue]:
            left = [stay for stay in stays if not stay.dequeue]
            found += [stay.enqueue for stay in left[: left.index(kept[-1]) + 1]]
            found += [call for call in unknown if call.start <= last.end]
        return [*found, last]

    for _, enqueue, dequeue in stays:
        if dequeue and (overtaken := covering(enqueue.start, dequeue.end)):
            return [enqueue, *shown([overtaken], dequeue)]
    for dequeue in empty:
        cover, moment = [], dequeue.start
        while stay := covering(moment, moment):
            cover.append(stay)
            if (moment := stay.end) > dequeue.end:
                return shown(cover, dequeue)
    return []
