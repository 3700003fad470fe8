"""Follows each consumer through its calls, and tells at which offset each of its polls had to begin.

A poll does not tell its cursor.  But a consumer goes on where its last successful poll of the key has ended:

- `assign` keeps the position in each key that the consumer had before.  With `seek-to-beginning?` it may go back.
- A failed transaction leaves the position as it was, so the consumer gets the same entries again.
- After a timeout, the consumer may be at the old position, or at the new one.
- `crash` ends all positions.  After `subscribe`, the broker may move the consumer between any two calls.
- Within one call, the consumer may move only in the keys of the call's `rebalance-log`.
"""

from __future__ import annotations

from collections.abc import Iterator
from math import inf
from typing import NamedTuple

from checkers.jepsen.kafka.steps import Batch, Operation


class Position(NamedTuple):
    """The next poll has no entry before `least`, and passes over none from `most` on."""

    least: int = 0
    most: float = inf


ANYWHERE = Position()


class Consumer:
    def __init__(self, *, subscribes: bool) -> None:
        """With `subscribes`, the consumer counts as a subscriber until its first `assign`."""
        self._at_first_subscribes = self._subscribes = subscribes
        self._positions: dict[str, Position] = {}

    def take(self, operation: Operation) -> list[tuple[int, Batch]]:
        """Take the next operation of the process.  Returns its batches, each with its cursor."""
        call = operation.call
        if operation.polls:
            return list(self._poll(operation))
        if call.failed:
            return []
        if call.action == "assign":
            self._assign(operation)
        elif call.action in ("subscribe", "crash"):
            self._subscribes = call.action == "subscribe" or self._at_first_subscribes
            self._positions = {}
        return []

    def _assign(self, operation: Operation) -> None:
        call = operation.call
        kept = self._positions.keys() & assigned_keys(operation)
        self._positions = {key: self._positions[key] for key in kept}
        if call.marks is None or call.marks.seeks:  # a log does not tell whether it seeks
            self._positions = {key: Position(0, position.most) for key, position in self._positions.items()}
        if call.ok:
            self._subscribes = False

    def _poll(self, operation: Operation) -> Iterator[tuple[int, Batch]]:
        call = operation.call
        rebalanced = call.marks.rebalanced if call.marks else frozenset()
        may_hide_rebalances = self._subscribes and call.marks is None
        for key in rebalanced:
            self._positions.pop(key, None)
        reached: dict[str, Position] = {}
        for batch in operation.batches:
            key, entries = batch
            if key in rebalanced:
                yield from ((entry[0], Batch(key, [entry])) for entry in entries)
                continue
            least, most = reached.get(key) or self._positions.get(key, ANYWHERE)
            offsets = [offset for offset, _ in entries]
            yield int(min(max(least, min(offsets)), most)), batch
            if not may_hide_rebalances:
                reached[key] = Position(max(offsets) + 1, max(offsets) + 1)

        if self._subscribes or call.failed:
            return
        if call.ok:
            self._positions |= reached
            return
        for key, (least, most) in self._positions.items():
            furthest = max(most, reached[key].most) if key in reached else most
            self._positions[key] = Position(least, furthest if operation.has_results else inf)


def assigned_keys(operation: Operation) -> set[str]:
    keys = operation.call.value
    return set(map(str, keys)) if isinstance(keys, tuple | frozenset) else set()
