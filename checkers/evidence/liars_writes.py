"""The elements that a Byzantine node has added to a set in its own right.

If members are the authors of writes, as in a signed CRDT, a liar may add what it likes in its own name.  Such a write
has the set's name and the element, and the liar's own key is all that it needs.  A part that has a further signature,
such as a client's, or that names another author, is a forgery.  Its element is a phantom if a correct node shows it.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from checkers.evidence.elements import Elements

SIGNED = "liar-signed"
"""A liar has signed a changed part in its own name.  It has these `values`, of which `seals` may be signatures."""


def take_liars_writes(statements: Iterable[tuple[int, dict[str, Any]]], sets: dict[str, Elements]) -> None:
    """`statements` has the number and the data of each event SIGNED."""
    for number, data in statements:
        values = data.get("values", ())
        for name in sets.keys() & values:
            elements = sets[name]
            seals = [seal for seal in data.get("seals", ()) if seal not in sets and seal not in elements.adds]
            if len(seals) > 1:
                continue
            # A single long string is either the new element itself, or a signature that the other values need.
            for element in seals or values:
                elements.by_liars.setdefault(element, number)
                elements.failed_adds.pop(element, None)  # the liar may add what a client could not
