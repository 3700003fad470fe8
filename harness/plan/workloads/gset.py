"""A set that only grows: clients add elements, and read."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

from checkers.history import Element
from harness.plan.workloads.workload import ELEMENT, ELEMENTS, Draft, Shares, Workload


def _operations(shares: Shares, random: Random, elements: Iterator[Element]) -> Iterator[Draft]:
    while True:
        if random.random() < shares.reads:
            yield "read", None, None
        else:
            yield "add", next(elements), None


WORKLOAD = Workload(
    final_reads=("read",),
    operations=_operations,
    writes={"add": ELEMENT},
    read=ELEMENTS,
    empty=[],
    example=([("add", 7), ("add", "seven"), ("add", 7)], [7, "seven"]),
)
