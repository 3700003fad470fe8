"""Divides a sequence into ever smaller parts, as ddmin does."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TypeVar

T = TypeVar("T")


def part_lengths(count: int, parts_max: int = 0) -> Iterator[int]:
    """Yield `count`, its half, its quarter, and so on.  The last is 1, or the length of one of `parts_max` parts."""
    shortest = max(1, count // parts_max) if parts_max else 1
    length = count
    while length >= shortest:
        yield length
        length //= 2


def parts_from_end(count: int, length: int) -> list[range]:
    """The last part comes first, so a deletion does not shift the parts that are still to try."""
    return [range(max(0, end - length), end) for end in range(count, 0, -length)]


def without_parts(items: Sequence[T]) -> Iterator[tuple[T, ...]]:
    """Yield the items without one part: first without all, then without each half, and at last without each item."""
    for length in part_lengths(len(items)):
        for part in parts_from_end(len(items), length):
            yield (*items[: part.start], *items[part.stop :])
