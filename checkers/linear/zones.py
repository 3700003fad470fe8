"""Decides a register with unique written values in n log n: the method of zones (Gibbons and Korach, 1997).

A write, the compare-and-sets that build on it, and the reads of their values form a chain.  In a linearization, no
other call stands within a chain.  So a chain occupies at least the time from its first end to its last start: its zone.
If that start comes before that end, the chain fits into any one moment between them.

The calls are linearizable exactly if each chain is in order, no two zones overlap, and no zone covers all moments of
another chain.  If the calls have ties, `chains` must also find an order.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from itertools import pairwise
from math import inf
from operator import attrgetter, itemgetter
from typing import Any

import msgspec

from checkers.linear.chains import Steps, against_ties
from checkers.linear.model import ILLEGAL, Call, Model
from checkers.ties import has_ties


class _Value(msgspec.Struct, gc=False):
    """Of the reads of a value, only the first to end and the last to start matter."""

    write: Call
    first: Call | None = None
    last: Call | None = None
    next: Call | None = None


_Values = dict[Any, _Value]


def suspects(calls: Sequence[Call], model: Model) -> list[Call] | None:
    """Return calls that are not linearizable, or none if all are.  None if a search must decide."""
    nil_is_any = model.step(object(), Call("read", None, None, 0, 0)) is not ILLEGAL
    beginning = Call("write", model.initial, None, -inf, -inf)
    values = {model.initial: _Value(beginning)}
    for call in calls:
        if call.action != "read":
            value = _Value(call)
            if values.setdefault(call.value if call.action == "write" else call.value[1], value) is not value:
                return _unwritten(calls, model.initial, nil_is_any)
    found = _read(calls, values, nil_is_any) or _link(values) or _compare(values)
    if not found and has_ties(calls):
        found = against_ties(_steps_of_chains(calls, values, nil_is_any))
    return [call for call in _with_sources(found, values) if call is not beginning]


def _unwritten(calls: Sequence[Call], initial: Any, nil_is_any: bool) -> list[Call] | None:
    """Return a call that saw a value before any write of it began.  This needs no unique values."""
    first: dict[Any, Call] = {}
    for call in calls:
        if call.action != "read":
            value = call.value if call.action == "write" else call.value[1]
            if value not in first or call.start < first[value].start:
                first[value] = call
    overwrite = min((call for call in calls if call.action == "write"), key=attrgetter("end"), default=None)
    for call in calls:
        if call.action == "write" or call.end == inf:
            continue
        value = call.result if call.action == "read" else call.value[0]
        if ((write := first.get(value)) and write.start <= call.end) or (
            nil_is_any and value is None and call.action == "read"
        ):
            continue
        if value != initial:
            return [call, write] if write and write.action == "write" else [call]
        if overwrite and overwrite.end < call.start:
            return [overwrite, call]
    return None


def _read(calls: Sequence[Call], values: _Values, nil_is_any: bool) -> list[Call]:
    for call in calls:
        if call.action == "read" and not (nil_is_any and call.result is None):
            value = values.get(call.result)
            if value is None:
                return [call]
            if value.first is None or call.end < value.first.end:
                value.first = call
            if value.last is None or call.start > value.last.start:
                value.last = call
    return []


def _link(values: _Values) -> list[Call]:
    """Link each compare-and-set that has happened to the value before it.  An unseen, unknown one need not happen."""
    for value in values.values():
        cas = value.write
        if cas.action != "cas" or (cas.end == inf and value.first is None):
            continue
        while cas.action == "cas":
            before = values.get(cas.value[0])
            if before is None:
                return _chain(value, values)
            if before.next is cas:
                break
            if before.next is not None:
                return _chain(value, values) + _chain(before, values)
            before.next, cas = cas, before.write
    return []


def _compare(values: _Values) -> list[Call]:
    zones, moments, links = [], [], 0
    for head in values.values():
        links += head.next is not None
        if head.write.action == "cas":
            continue
        value, first_end, last_start = head, inf, -inf
        while True:
            write = value.write
            if write.start > last_start:
                last_start = write.start
            end = write.end if value.first is None or write.end < value.first.end else value.first.end
            if end < last_start:
                return _chain(head, values)
            if end < first_end:
                first_end = end
            if value.last is not None and value.last.start > last_start:
                last_start = value.last.start
            if value.next is None:
                break
            value, links = values[value.next.value[1]], links - 1
        if first_end < last_start:
            zones.append((first_end, last_start, head))
        else:
            moments.append((last_start, first_end, head))
    if links:  # compare-and-sets in a cycle, which no write leads to
        return [call for value in values.values() if value.next for call in (value.write, value.first) if call]
    zones.sort(key=itemgetter(0))
    for earlier, later in pairwise(zones):
        if later[0] < earlier[1]:
            return _chain(earlier[2], values) + _chain(later[2], values)
    begins = [zone[0] for zone in zones]
    for begin, end, head in moments:
        place = bisect_left(begins, begin) - 1
        if place >= 0 and end < zones[place][1]:
            return _chain(zones[place][2], values) + _chain(head, values)
    return []


def _chain(head: _Value, values: _Values) -> list[Call]:
    calls: list[Call] = []
    value = head
    while True:
        calls += filter(None, (value.write, value.first, value.last))
        if value.next is None or (value := values[value.next.value[1]]) is head:
            return calls


def _steps_of_chains(calls: Sequence[Call], values: _Values, nil_is_any: bool) -> list[Steps]:
    reads: dict[Any, list[Call]] = {value: [] for value in values}
    for call in calls:
        if call.action == "read" and not (nil_is_any and call.result is None):
            reads[call.result].append(call)
    chains: list[Steps] = []
    for written, head in values.items():
        if head.write.action == "cas":
            continue
        steps, cas = [[head.write], reads[written]], head.next
        while cas is not None:
            steps += [[cas], reads[cas.value[1]]]
            cas = values[cas.value[1]].next
        chains.append(steps)
    return chains


def _with_sources(calls: list[Call], values: _Values) -> list[Call]:
    found: dict[int, Call] = {}
    while calls:
        call = calls.pop()
        if id(call) not in found and call.action == "cas" and call.value[0] in values:
            calls.append(values[call.value[0]].write)
        found[id(call)] = call
    return list(found.values())
