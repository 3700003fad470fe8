"""Which updates of a run are concurrent.  A set of updates is an integer, with one bit for each update."""

from __future__ import annotations

from collections.abc import Iterator

from checkers.laws.judge import NO_REQUEST
from checkers.types.update import Update


class Causality:
    def __init__(self) -> None:
        self.updates: list[Update] = []
        self.concurrent: list[int] = []
        """For each update, those that neither saw it nor were seen by it."""

    def note(self, update: Update) -> None:
        bit = 1 << update.number
        unseen = (bit - 1) & ~update.past
        for number in numbers_in(unseen):
            self.concurrent[number] |= bit
        self.concurrent.append(unseen)
        self.updates.append(update)

    def request_behind(self, known: int) -> Update | None:
        """The request that has just led to these updates at its own replica.  None if they come from a merge."""
        if not self.updates:
            return None
        newest = self.updates[-1]
        is_own = newest.request is not NO_REQUEST and known == newest.past | 1 << newest.number
        return newest if is_own else None

    def latest(self, updates: int) -> int:
        """Those of the updates that no other of them saw."""
        latest = 0
        while updates:
            newest = updates.bit_length() - 1
            latest |= 1 << newest
            updates &= self.concurrent[newest]
        return latest


def numbers_in(updates: int) -> Iterator[int]:
    """Yield the numbers of the updates, the oldest first."""
    while updates:
        lowest = updates & -updates
        yield lowest.bit_length() - 1
        updates ^= lowest
