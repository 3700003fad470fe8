"""Deletes ever smaller parts of a sequence, as ddmin does."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import TypeVar

T = TypeVar("T")


def without_parts(items: Callable[[], Sequence[T]], parts: int = 0) -> Iterator[tuple[T, ...]]:
    """Yield `items()` without one part: first without all, then without each half, each quarter, and so on.

    `items` is called again for each candidate, because the plan may have changed.  The smallest part is one item.  With
    `parts`, it is one of so many equal parts.
    """
    part_length = len(items())
    shortest_part = max(1, part_length // parts) if parts else 1
    while part_length >= shortest_part:
        # Parts go from the end, so an accepted deletion does not shift the parts that are still to try.
        end = len(items())
        while end > 0:
            present = items()
            begin = max(0, end - part_length)
            yield (*present[:begin], *present[end:])
            end = begin
        part_length //= 2
