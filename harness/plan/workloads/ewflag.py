"""A flag: clients enable it, disable it, and read."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

from checkers.history import Element
from harness.plan.workloads.workload import Argument, Draft, Read, Shares, Workload

NOTHING = Argument(lambda value: value is None, "the actions of a flag have null as value")


def _operations(shares: Shares, random: Random, _elements: Iterator[Element]) -> Iterator[Draft]:
    while True:
        draw = random.random()
        if draw < shares.reads:
            yield "read", None, None
        else:
            yield "disable" if draw < shares.reads + shares.removes else "enable", None, None


WORKLOAD = Workload(
    final_reads=("read",),
    operations=_operations,
    writes={"enable": NOTHING, "disable": NOTHING},
    read=Read(bool, "a flag is true or false"),
    empty=False,
    example=([("enable", None), ("disable", None), ("enable", None)], True),
    removes=True,
)
