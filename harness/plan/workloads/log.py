"""Logs: clients send unique values and deletes, poll from their cursors, and compact.

The harness keeps each client's cursor, so a client goes on after a time-out, and on another node.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random
from typing import Any, NamedTuple

from checkers.history import Element
from checkers.values.log import NAME
from checkers.values.log_entries import COMPACT, DELETE, POLL, READ, SEND, page_of
from harness.plan.workloads.workload import Draft, Shares, Workload

COMPACTS = 0.3
"""The share of the removes that are compactions.  The others are deletes."""


class Position(NamedTuple):
    """`cursor` is the first offset that the client wants next.  `offsets` are all that it has got, in their order."""

    cursor: int
    offsets: list[int]


def _operations(shares: Shares, random: Random, values: Iterator[Element]) -> Iterator[Draft]:
    polls = 0
    while True:
        draw = random.random()
        if draw < shares.reads:
            polls += 1
            # To begin again meets compacted and rewritten entries.  It gets rarer as the log gets longer.
            yield (POLL, 0, None) if polls.bit_count() == 1 else (POLL, None, 0.0)
        elif draw < shares.reads + shares.removes:
            yield (COMPACT, None, 0.0) if random.random() < COMPACTS else (DELETE, None, None)
        else:
            yield SEND, next(values), None


def _knows(known: Position | None, action: str, value: Any, result: Any) -> Position | None:
    if action != POLL or (page := page_of(result)) is None:
        return known
    offsets = known.offsets if known else []
    for offset, _ in page.entries:
        if not offsets or offset > offsets[-1]:
            offsets.append(offset)
    return Position(max(value or 0, page.compacted, *(offset + 1 for offset, _ in page.entries)), offsets)


def _chooses(known: Position | None, action: str, _value: Any, _seen: float) -> tuple[str, Any] | None:
    """A compaction spares the newer half of what the client has got, because it would hide a loss."""
    if action == POLL:
        return action, known.cursor if known else 0
    return (action, known.offsets[(len(known.offsets) - 1) // 2]) if known and known.offsets else None


def _poll_of_last_entry(result: Any) -> tuple[str, int] | None:
    page = page_of(result)
    return (POLL, page.entries[-1][0]) if page and page.entries else None


WORKLOAD = Workload(
    operations=_operations,
    reads=(POLL, READ),
    final_reads=(READ,),
    after_final_read=_poll_of_last_entry,
    checker=NAME,
    claim="each log delivers its entries once and in order",
    removes=True,
    removes_offer="compaction",
    empty=[],
    example=([(SEND, 7)], [[1, 7]]),
    knows=_knows,
    chooses=_chooses,
    linearizable=True,
    refusable=(DELETE, COMPACT),
    void=(COMPACT,),
)
