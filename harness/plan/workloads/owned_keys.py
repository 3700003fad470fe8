"""Keys that belong to one node each.  The owner sets and deletes a key, and any node reads it.

Each key is an object, so a subject needs no listing.  A key's name begins with its owner, as in "n2.k0".
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random
from typing import Annotated

import msgspec

from checkers.history import Element
from harness.plan.workloads.workload import Draft, Read, Shares, Workload


class Keys(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """What a subject says about its keys.  With `durable`, an acknowledged write survives the owner's restart."""

    durable: bool = False
    deletes: bool = True
    value_bytes_max: Annotated[int, msgspec.Meta(ge=32)] | None = None


def _operations(shares: Shares, random: Random, values: Iterator[Element]) -> Iterator[Draft]:
    while True:
        draw = random.random()
        if draw < shares.reads:
            yield "read", None, None
        elif draw < shares.reads + shares.removes:
            yield "delete", None, None
        else:
            yield "set", str(next(values)), None


# Equal reads do not end the wait: all nodes may still lack a write, or drop a key later.
WORKLOAD = Workload(
    operations=_operations,
    final_reads=("read",),
    converges=False,
    checker="owned_keys",
    removes=True,
    read=Read(str | None, "a key has the string that was set, or None"),
    example=([("set", "seven")], "seven"),
    then=lambda _: {"delete": None},
    owned=True,
    grows=True,
    durable=False,
    void=("set", "delete"),
    idempotent=True,
)
