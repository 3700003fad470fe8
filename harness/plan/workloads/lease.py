"""Locks with leases: each client acquires, writes twice to what the lock guards, and releases.

`acquire` returns the fencing token, and each write carries it.  A client writes only while it believes that it holds
the lock.  It always tries to release, as with a plain lock.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random
from typing import Any

from checkers.history import Element
from checkers.linear.leases import ACQUIRE, NAME, RELEASE, WRITE
from harness.plan.workloads.workload import Draft, Shares, Workload


def _operations(_shares: Shares, _random: Random, values: Iterator[Element]) -> Iterator[Draft]:
    owner = next(values)
    while True:
        yield ACQUIRE, owner, None
        yield WRITE, next(values), 0.0
        yield WRITE, next(values), 0.0
        yield RELEASE, owner, None


def _knows(known: Any, action: str, _value: Any, result: Any) -> Any:
    """A holder knows [token], because the token itself may be None."""
    return [result] if action == ACQUIRE else known


WORKLOAD = Workload(
    operations=_operations,
    reads=(),
    checker=NAME,
    claim="the writes of two holders of a lease do not mix",
    example=([(ACQUIRE, 7)], None),
    then=lambda owner: {RELEASE: owner},
    knows=_knows,
    chooses=lambda known, action, value, _seen: known and (action, [*known, value]),
    linearizable=True,
    refusable=(ACQUIRE, WRITE, RELEASE),
    void=(WRITE, RELEASE),
    spread=(WRITE,),
    turn=(ACQUIRE, RELEASE),
    answered_percent=1,
)
