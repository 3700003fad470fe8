"""Finds the reads of sets and counters that are older than what a client has already been told.

A read is *stale* if it lacks a write that was acknowledged, or that a read had shown, before it began.  A linearizable
set or counter has no such read on any node.  An eventually consistent one may even *go back*, and lack what an earlier
read of the same node has shown.

Only correct nodes count, and only until a node may have lost its data.

Complexity: O(1) an operation of a counter.  A read of a set costs what it has changed, and what it lacks.  Cannot see:
an element whose adds and removes overlap; an order that only overlapping reads contradict.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from operator import itemgetter
from typing import NamedTuple

from checkers.evidence.elements import Elements, SetState
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import FOREVER
from checkers.history import Element
from checkers.verdict import Anomaly
from checkers.words import short

STALE_READ = "stale-read"
WENT_BACK = "went_back"
"""The figure with the first read that went back, in words."""
CLAIM = 'that fails nothing, unless the subject\'s file says consistency = "linearizable"'


class _Bound(NamedTuple):
    """The least sum of a counter's increments or decrements, and the event that shows it."""

    value: int
    event: int | None


def went_back_notes(figures: Mapping[str, object]) -> list[str]:
    return [f"a read went back: {figures[WENT_BACK]}; {CLAIM}"] if WENT_BACK in figures else []


def stale_set_reads(evidence: Evidence, name: str) -> Iterator[Anomaly]:
    """Yield at most one anomaly for each read, and for each element on a node."""
    writes, end = evidence.writes[name], _first_loss(evidence)
    states: dict[int, SetState] = {}
    told: dict[Element, Operation] = {}  # the answer since which the element is known to be there, or to be gone
    differing: dict[int, dict[Element, None]] = {node: {} for node in evidence.correct}  # to look at in the next read

    def tell(element: Element, op: Operation) -> None:
        told[element] = op
        for elements in differing.values():
            elements[element] = None

    for op in evidence.on(name)[0]:
        if not op.ok or op.node not in evidence.correct or op.end_ns >= end:
            continue
        if op.action in ("add", "remove") and (op.value not in told or told[op.value].action != op.action):
            tell(op.value, op)
        if op.action != "read":
            continue
        state = states.setdefault(op.node, SetState())
        change = state.follow(op)
        suspects = differing[op.node]
        suspects.update(dict.fromkeys([*change.add, *change.drop]))
        for element in change.add:
            if element not in told:
                tell(element, op)
        due = [element for element in suspects if told[element].end_ns < op.start_ns]
        for element in due:
            del suspects[element]
        for element in due:
            if _contradicts(element in state.members, told[element], element, op, writes):
                yield _stale_element(element, told[element], op)
                break


def _contradicts(is_shown: bool, earlier: Operation, element: Element, read: Operation, writes: Elements) -> bool:
    """Whether no write of the opposite kind can have come between the earlier answer and the read."""
    must_show = earlier.action != "remove"
    if is_shown == must_show:
        return False
    opposite = (writes.removes if must_show else writes.adds).get(element, ())
    return all(write.comes_before(earlier) or write.invoked_at > read.number for write in opposite)


def _stale_element(element: Element, earlier: Operation, read: Operation) -> Anomaly:
    wrong = "still shows" if earlier.action == "remove" else "lacks"
    what = "shown it" if earlier.action == "read" else f"acknowledged its {earlier.action}"
    message = (
        f"{read.object}: a read of node {read.node} {wrong} element {short(element)}, although node {earlier.node} had "
        f"{what} before that read began"
    )
    data = {"object": read.object, "element": element, "nodes": [read.node]}
    return Anomaly(STALE_READ, message, [earlier.number, read.number], data)


def stale_counter_reads(evidence: Evidence, name: str, *, same_node: bool = False) -> Iterator[Anomaly]:
    """With `same_node`, yield only the reads that went back.

    Increments only add up, and so do decrements.  So an answer gives a least sum of the increments, and a least sum of
    the decrements.  A later read must fit these, even if each write of the opposite kind that has begun is in it.
    """
    finished, unfinished = evidence.on(name)
    end = _first_loss(evidence)
    operations = [op for op in (*finished, *unfinished) if op.outcome != "fail"]
    # At equal times an invocation comes first, because its request may overlap the one that ends then.
    steps = [(op.start_ns, False, op) for op in operations]
    steps += [(op.end_ns, True, op) for op in operations if op.ok and op.node in evidence.correct]
    begun, acknowledged = Counter[str](), Counter[str]()
    least: dict[tuple[str, int | None], _Bound] = {}  # by action, and by node if only its own reads count
    at_start: dict[int, tuple[_Bound, _Bound]] = {}  # by the read's invocation

    def raise_least(action: str, scope: int | None, value: int, op: Operation) -> None:
        if value > least.get((action, scope), _Bound(0, None)).value:
            least[action, scope] = _Bound(value, op.number)

    for time, has_ended, op in sorted(steps, key=itemgetter(0, 1)):
        if time >= end:
            return
        scope = op.node if same_node else None
        if op.action != "read" and not has_ended:
            begun[op.action] += op.value
        elif op.action != "read":
            if not same_node:
                acknowledged[op.action] += op.value
                raise_least(op.action, scope, acknowledged[op.action], op)
        elif not has_ended:
            up, down = (least.get((action, scope), _Bound(0, None)) for action in ("increment", "decrement"))
            at_start[op.invoked_at] = up, down
        else:
            up, down = at_start.pop(op.invoked_at)
            lowest, highest = up.value - begun["decrement"], begun["increment"] - down.value
            if op.result < lowest and up.event is not None:
                yield _stale_count(op, f"at least {lowest}", up.event)
            elif op.result > highest and down.event is not None:
                yield _stale_count(op, f"at most {highest}", down.event)
            elif lowest <= op.result <= highest:  # any other read is `out-of-bounds`, and proves nothing
                raise_least("increment", scope, op.result + down.value, op)
                raise_least("decrement", scope, up.value - op.result, op)


def _stale_count(read: Operation, bound: str, earlier: int) -> Anomaly:
    message = f"{read.object}: node {read.node} reads {read.result}, but earlier answers show that it had {bound}"
    data = {"object": read.object, "nodes": [read.node], "value": read.result}
    return Anomaly(STALE_READ, message, [earlier, read.number], data)


def _first_loss(evidence: Evidence) -> int:
    """Return the time of the first fault after which a node may rightly lack its data."""
    return min((wipe.since for wipe in evidence.wipes.told), default=FOREVER)
