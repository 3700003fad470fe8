"""ewflag: on if some enable was seen by no disable.

Definition: the enable-wins flag of Riak.
"""

from __future__ import annotations

from typing import Any

from checkers.types.data_type import DataType
from checkers.types.fold import Fold, Unseen
from checkers.types.update import Seen, latest


def meaning(seen: Seen) -> bool:
    """Whether an enable is among the latest operations: those that no other operation saw."""
    return any(one.request[0] == "enable" for one in latest(seen))


class Switches(Fold):
    """The enables and disables that no later operation has replaced.  They give the value of the flag."""

    __slots__ = ("_latest",)

    def __init__(self) -> None:
        self._latest = Unseen()

    def take(self, operation: dict[str, Any], number: int, commit: dict[str, Any]) -> None:
        """Apply an enable or a disable.  It replaces the operations that it names."""
        self._latest.remove(operation["value"][1])
        self._latest.add((commit["id"], number), operation["action"])

    def value(self) -> bool:
        """Whether the flag is on: an enable is left that no later operation has replaced."""
        return "enable" in self._latest.left.values()


TYPE = DataType(
    shows="value",
    meaning=meaning,
    writes=("enable", "disable"),
    names_seen=("enable", "disable"),
    faster=Switches,
    replaces=("enable", "disable"),
    replaced=("enable", "disable"),
)
