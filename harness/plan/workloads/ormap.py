"""A map: clients update values of several types under a few keys, remove keys, and read."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random
from typing import Any

from checkers.history import Element
from harness.plan import workloads  # the other types, which are registered only after this module
from harness.plan.workloads.workload import ELEMENT, Argument, Draft, Read, Shares, Workload

KEYS = ("a", "b", "c")
INNER = (
    ("ewflag", "enable", None),
    ("ewflag", "disable", None),
    ("orset", "add", 1),
    ("orset", "remove", 1),
    ("pncounter", "decrement", 2),
    ("rwset", "add", 1),
    ("rwset", "remove", 1),
    ("ormap", "update", ["inner", "gcounter", "increment", 1]),
    ("ormap", "remove", "inner"),
)
"""Few different updates, so that they meet.  The others write a new element into a register."""


def _operations(shares: Shares, random: Random, elements: Iterator[Element]) -> Iterator[Draft]:
    while True:
        draw, key = random.random(), KEYS[int(random.random() * len(KEYS))]
        if draw < shares.reads:
            yield "read", None, None
        elif draw < shares.reads + shares.removes:
            yield "remove", key, None
        else:
            updates = (*INNER, ("mvregister", "write", next(elements)), ("lwwregister", "write", next(elements)))
            yield "update", [key, *updates[int(random.random() * len(updates))]], None


def _is_update(value: Any) -> bool:
    if not isinstance(value, list) or len(value) != 4 or any(type(one) is not str for one in value[:3]):
        return False
    key, kind, action, argument = value
    writes = workloads.WORKLOADS[kind].writes if kind in workloads.WORKLOADS else {}
    return ELEMENT.fits(key) and action in writes and writes[action].fits(argument)


WORKLOAD = Workload(
    final_reads=("read",),
    operations=_operations,
    writes={
        "update": Argument(_is_update, "an update of a map is [key, type, action, value]"),
        "remove": Argument(lambda value: type(value) is str and ELEMENT.fits(value), "a key of a map is a text"),
    },
    read=Read(dict[str, Any], 'a map is an object with keys like "key:type"'),
    empty={},
    example=(
        [
            ("update", ["a", "gset", "add", 7]),
            ("remove", "a"),
            ("update", ["a", "gset", "add", "seven"]),
            ("update", ["b", "ormap", "update", ["c", "ewflag", "enable", None]]),
        ],
        {"a:gset": ["seven"], "b:ormap": {"c:ewflag": True}},
    ),
    removes=True,
)
