"""Speeds up the search for a queue with unique elements and ties (`checkers.ties`), which `queues` cannot decide.

A plain search sees a wrong order of two enqueues only at their dequeues, after very many other choices.  But elements
go in as they come out.  So an enqueue waits for each concurrent one whose element comes out earlier.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from math import inf
from operator import attrgetter
from typing import Any, NamedTuple

from checkers.linear.model import ILLEGAL, Call, Step
from checkers.ties import has_ties, precedes


class _State(NamedTuple):
    """`entered` has the enqueued elements for which another enqueue may still wait."""

    queue: tuple[Any, ...]
    entered: frozenset[Any]


def in_order_of_dequeues(step: Step, calls: Sequence[Call]) -> Step:
    """Return a step that gives the same verdict for these calls as `step`."""
    enqueues = {call.value: call for call in calls if call.action == "enqueue"}
    are_unique = None not in enqueues and len(enqueues) == sum(call.action == "enqueue" for call in calls)
    if not are_unique or not has_ties(calls):
        return step
    waits_for = _waits(calls)
    awaited_until: dict[Any, float] = {}
    for element, earlier_ones in waits_for.items():
        for earlier in earlier_ones:
            awaited_until[earlier] = max(awaited_until.get(earlier, -inf), enqueues[element].end)

    def waiting(state: Any, call: Call) -> Any:
        queue, entered = state or ((), frozenset())
        if call.action == "enqueue":
            if not entered.issuperset(waits_for.get(call.value, ())):
                return ILLEGAL
            entered = frozenset(one for one in (*entered, call.value) if awaited_until.get(one, -inf) >= call.start)
        after = step(queue, call)
        return after if after is ILLEGAL else _State(after, entered)

    return waiting


def _waits(calls: Sequence[Call]) -> dict[Any, list[Any]]:
    """For an element, those that come out before it, and whose enqueues overlap its own."""
    dequeues = [call for call in calls if call.action == "dequeue"]
    dequeue_of = {call.result: call for call in dequeues if call.ok}
    first_unknown = min((call.start for call in dequeues if not call.ok), default=inf)

    def comes_out_before(element: Any, other: Any) -> bool:
        if element not in dequeue_of:
            return False
        if other not in dequeue_of:
            return dequeue_of[element].end < first_unknown
        return precedes(dequeue_of[element], dequeue_of[other])

    waits_for: dict[Any, list[Any]] = defaultdict(list)
    running: list[Call] = []
    for call in sorted((call for call in calls if call.action == "enqueue"), key=attrgetter("start")):
        running = [other for other in running if other.end >= call.start]
        for other in running:
            if comes_out_before(other.value, call.value):
                waits_for[call.value].append(other.value)
            elif comes_out_before(call.value, other.value):
                waits_for[other.value].append(call.value)
        running.append(call)
    return waits_for
