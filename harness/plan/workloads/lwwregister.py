"""A register in which the last write wins: clients write values, and read."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

from checkers.history import Element
from harness.plan.workloads.workload import ELEMENT, Draft, Integer, Read, Shares, Workload


def _operations(shares: Shares, random: Random, elements: Iterator[Element]) -> Iterator[Draft]:
    while True:
        if random.random() < shares.reads:
            yield "read", None, None
        else:
            yield "write", next(elements), None


WORKLOAD = Workload(
    final_reads=("read",),
    operations=_operations,
    writes={"write": ELEMENT},
    read=Read(Integer | str | None, "a register is an integer of 64 bits or a string, and null before the first write"),
    empty=None,
    example=([("write", 7), ("write", "seven")], "seven"),
)
