"""Counts the messages that went into one queue and came out of it, in any order.

    `lost`         more acknowledged messages never came out than the dequeues of unknown outcome can have taken
    `unexpected`   a message came out that was not enqueued before, or whose enqueue failed
    `duplicated`   a message came out more often than it was enqueued, and repeats are not allowed

Complexity: O(1) a call.  Cannot see: the order of messages; as many losses as there are dequeues of unknown outcome.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from math import inf
from operator import attrgetter
from typing import Any

from msgspec.structs import replace

from checkers.linear.explain import show
from checkers.linear.model import Call, UnknownAction
from checkers.places import named
from checkers.verdict import Anomaly, Unknown

ACTIONS = ("enqueue", "dequeue", "drain")
ANOMALIES = ("lost", "unexpected", "duplicated")


def count_messages(
    calls: Sequence[Call], *, empty_at: float, repeats: bool, forgettable: Collection[int] = ()
) -> Iterator[Anomaly | str]:
    """Yield the anomalies and notes of the enqueues and dequeues that have not failed.  Raises Unknown.

    A drain found the queue empty after `empty_at`, which is -inf without such a drain.  `forgettable` has the lines of
    the calls that a lost disk may have undone.
    """
    enqueues: dict[Any, list[Call]] = defaultdict(list)
    dequeues: dict[Any, list[Call]] = defaultdict(list)
    for call in sorted(calls, key=attrgetter("end")):
        if call.action == "enqueue":
            enqueues[call.value].append(call)
        elif call.ok and call.result is not None:
            dequeues[call.result].append(call)
    yield from _extra(enqueues, dequeues, repeats, forgettable)
    missing: list[Call] = []
    for message, sent in enqueues.items():
        owed = [call for call in sent if call.ok and call.line not in forgettable and message is not None]
        # Of equal messages, the earliest count as dequeued, so that only a certain loss is reported.
        missing += owed[len(dequeues.get(message, ())) :]
    takers = sum(call.action == "dequeue" and not call.ok for call in calls)
    gone = [call for call in missing if call.end < empty_at]
    if len(gone) > takers:
        yield from _lost(gone, takers)
    elif len(gone) < len(missing):
        late = next(call for call in missing if call.end >= empty_at)
        raise Unknown(
            f"{show(late.value)} ({named(late.line)}) never came out, but no drain finished after its enqueue"
        )
    elif gone:
        yield f"messages that never came out: {len(gone)}; dequeues of unknown outcome, which may have them: {takers}"


def _extra(
    enqueues: dict[Any, list[Call]], dequeues: dict[Any, list[Call]], repeats: bool, forgettable: Collection[int]
) -> Iterator[Anomaly | str]:
    allowed = 0
    for message, taken in dequeues.items():
        sent, lines = enqueues.get(message, []), [call.line for call in taken]
        if all(call.start > taken[0].end for call in sent):
            words = (
                f"{named(lines[0])} dequeues {show(message)}, which was not enqueued before, or whose enqueue failed"
            )
            yield Anomaly("unexpected", words, lines[:1])
        elif len(taken) > len(sent) + sum(line in forgettable for line in lines):
            allowed += repeats
            if not repeats:
                places = f"first in {named(lines[0])} and last in {named(lines[-1])}"
                words = f"{show(message)} came out {len(taken)} times, {places}"
                yield Anomaly(
                    "duplicated", words, list(dict.fromkeys([sent[0].line, sent[-1].line, *lines[:2], lines[-1]]))
                )
    if allowed:
        yield f"messages that came out more than once, which is allowed: {allowed}"


def _lost(gone: list[Call], takers: int) -> Iterator[Anomaly]:
    if not takers:
        for call in gone:
            words = f"{show(call.value)} is lost: {named(call.line)} acknowledged it, and it never came out"
            yield Anomaly("lost", words, [call.line])
        return
    words = (
        f"{len(gone)} acknowledged messages never came out, such as {show(gone[0].value)} ({named(gone[0].line)}); "
        f"dequeues of unknown outcome can have taken only {takers}"
    )
    yield Anomaly("lost", words, [call.line for call in gone[: takers + 1]])


def without_drains(calls: Sequence[Call]) -> list[Call]:
    """Replace each drain by dequeues within its time: one per message, and one that finds none.  Raises ValueError.

    A drain of unknown outcome may have taken every message of its queue.
    """
    expanded = []
    for call in calls:
        if call.action != "drain":
            expanded.append(call)
        elif not call.ok:
            enqueues = sum(other.action == "enqueue" and other.key == call.key for other in calls)
            expanded += [replace(call, action="dequeue", value=None) for _ in range(enqueues)]
        elif isinstance(call.result, tuple | frozenset):
            expanded += [replace(call, action="dequeue", value=None, result=taken) for taken in (*call.result, None)]
        else:
            raise ValueError(f"{named(call.line)}: a drain gives a list of messages, and not {show(call.result)}")
    return expanded


def _emptied_at(calls: Sequence[Call]) -> float:
    """The time after which each process's last final dequeue found the queue empty, or -inf."""
    finals = {call.process: call for call in calls if call.action == "dequeue" and call.final}.values()
    if all(call.ok and call.result is None for call in finals):
        return min((call.start for call in finals), default=-inf)
    return -inf


def total_queue(calls: Sequence[Call], *, repeats: bool = True) -> Iterator[Anomaly | str]:
    """Judge a queue of Jepsen.  As there, repeats are allowed by default.

    The queue was empty after a `drain`, which returns all remaining messages, or if all final dequeues found nothing.
    """
    for call in calls:
        if call.action not in ACTIONS:
            raise UnknownAction(call, ACTIONS)
    drains = [call for call in calls if call.action == "drain"]
    unfinished = next((call for call in drains if not call.ok), None)
    empty_at = max([_emptied_at(calls), *(call.start for call in drains)])
    finished = without_drains([call for call in calls if call.ok or call.action != "drain"])
    try:
        yield from count_messages(finished, empty_at=-inf if unfinished else empty_at, repeats=repeats)
    except Unknown:
        if not unfinished:
            raise
    if unfinished:
        raise Unknown(f"the drain in {named(unfinished.line)} did not finish, and may have taken any message")
    if not any(call.ok and (call.action == "enqueue" or call.result is not None) for call in finished):
        raise Unknown("no message went in or came out")
