"""Locks: each client acquires and releases in turn, with its own number as the value.

A node refuses to acquire a lock that is held, and to release one that this client does not hold.  A client always tries
to release, so a lock does not stay held after an acquire with an unknown outcome.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

from checkers.history import Element
from harness.plan.workloads.workload import Draft, Shares, Workload


def _operations(_shares: Shares, _random: Random, values: Iterator[Element]) -> Iterator[Draft]:
    owner = next(values)
    while True:
        yield "acquire", owner, None
        yield "release", owner, None


WORKLOAD = Workload(
    operations=_operations,
    reads=(),
    checker="linearizable",
    example=([("acquire", 7)], None),
    then=lambda owner: {"release": owner},
    linearizable=True,
    refusable=("acquire", "release"),
    void=("acquire", "release"),
    turn=("acquire", "release"),
    answered_percent=1,  # a correct lock refuses most of its clients
)
