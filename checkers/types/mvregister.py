"""mvregister: the values of the writes that no other write has seen.

Definition: the multi-value register, Shapiro et al., INRIA RR-7506 (2011), specification 10.
"""

from __future__ import annotations

from typing import Any

from checkers.history import Element
from checkers.types.data_type import DataType
from checkers.types.fold import Fold, Unseen, in_order
from checkers.types.update import Seen, latest


def meaning(seen: Seen) -> list[Element]:
    """The values of the writes that no other write saw, each once and sorted."""
    return in_order({one.request[1] for one in latest(seen)})


class Writes(Fold):
    """The writes that no other write has replaced.  They give the value of the register."""

    __slots__ = ("_latest",)

    def __init__(self) -> None:
        self._latest = Unseen()

    def take(self, operation: dict[str, Any], number: int, commit: dict[str, Any]) -> None:
        """Apply a write, which replaces those that it names."""
        value, seen = operation["value"]
        self._latest.remove(seen)
        self._latest.add((commit["id"], number), value)

    def value(self) -> list[Element]:
        """The values of the writes that no other write has replaced, each once and sorted."""
        return in_order({*self._latest.left.values()})


TYPE = DataType(
    shows="value",
    meaning=meaning,
    writes=("write",),
    names_seen=("write",),
    faster=Writes,
    replaces=("write",),
    replaced=("write",),
    key=lambda value: None,
)
