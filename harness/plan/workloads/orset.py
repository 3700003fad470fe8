"""A set with removes: clients add elements, remove elements that they have read, and read.

A client sometimes adds one of its elements again.  Otherwise no test would find a set that loses such an add.  A client
also removes hot elements that it has added, so that one client adds an element while another one removes it.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

from checkers.history import Element
from harness.plan.workloads.elements import HOT
from harness.plan.workloads.workload import ELEMENT, ELEMENT_READ, ELEMENTS, Draft, Shares, Workload

AGAIN = 0.1
"""The share of a client's adds that repeat one of its own earlier elements."""
HOT_REMOVES = 0.3
"""The share of a client's removes that are for a hot element."""


def _operations(shares: Shares, random: Random, elements: Iterator[Element]) -> Iterator[Draft]:
    added: list[Element] = []
    hot: list[Element] = []
    while True:
        draw, choice = random.random(), random.random()
        if draw < shares.reads:
            yield "read", None, None
        elif draw < shares.reads + shares.removes:
            if hot and random.random() < HOT_REMOVES:
                yield "remove", hot[int(choice * len(hot))], None
            else:
                yield "remove", None, choice
        elif added and random.random() < AGAIN:
            yield "add", added[int(choice * len(added))], None
        else:
            added.append(next(elements))
            hot += [added[-1]] if added[-1] in HOT else []
            yield "add", added[-1], None


WORKLOAD = Workload(
    final_reads=("read",),
    operations=_operations,
    writes={"add": ELEMENT, "remove": ELEMENT_READ},
    read=ELEMENTS,
    empty=[],
    example=([("add", 7), ("add", "seven"), ("remove", 7)], ["seven"]),
    removes=True,
    grows=True,
    knows=lambda known, action, _value, result: result if action == "read" else known,
    chooses=lambda known, action, _value, seen: (action, known[int(seen * len(known))]) if known else None,
    idempotent=True,
)
