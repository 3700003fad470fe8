"""A counter: clients add or subtract small and very large amounts, and read."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

from checkers.history import Element
from harness.plan.workloads.workload import AMOUNT, AMOUNT_MAX, Draft, Read, Shares, Workload

AMOUNTS = (*(1, 2, 3, 4, 5) * 12, 2**31 - 1, 2**31, AMOUNT_MAX - 1, AMOUNT_MAX)


def operations(shares: Shares, random: Random, _elements: Iterator[Element]) -> Iterator[Draft]:
    """Yield the operations of one client on a counter.  The share `removes` is that of decrements."""
    while True:
        draw, amount = random.random(), AMOUNTS[int(random.random() * len(AMOUNTS))]
        if draw < shares.reads:
            yield "read", None, None
        elif draw < shares.reads + shares.removes:
            yield "decrement", amount, None
        else:
            yield "increment", amount, None


WORKLOAD = Workload(
    final_reads=("read",),
    operations=operations,
    writes={"increment": AMOUNT, "decrement": AMOUNT},
    read=Read(int, "a counter is an integer"),
    empty=0,
    example=([("increment", 5), ("decrement", 7)], -2),
    removes=True,
)
