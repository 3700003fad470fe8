"""twopset: the elements with an add and without any remove.

Definition: the two-phase set, Shapiro et al., INRIA RR-7506 (2011), specification 12.
"""

from __future__ import annotations

from collections.abc import Set
from typing import Any

from checkers.history import Element
from checkers.types.data_type import DataType
from checkers.types.fold import SetFold
from checkers.types.update import Seen


def meaning(seen: Seen) -> set[Element]:
    """The added elements without the removed ones."""
    of = {action: {one.request[1] for one in seen if one.request[0] == action} for action in ("add", "remove")}
    return of["add"] - of["remove"]


class Phases(SetFold):
    """The elements that were added and never removed, and those that were removed and cannot return."""

    __slots__ = ("_added", "_removed")

    def __init__(self) -> None:
        self._added: set[Element] = set()
        self._removed: set[Element] = set()

    def take(self, operation: dict[str, Any], number: int, commit: dict[str, Any]) -> None:
        """Apply an add or a remove."""
        element = operation["value"]
        if operation["action"] == "remove":
            self._removed.add(element)
            self._added.discard(element)
        elif element not in self._removed:
            self._added.add(element)

    def value(self) -> Set[Element]:
        """The elements that were only added."""
        return self._added


TYPE = DataType(shows="elements", meaning=meaning, writes=("add", "remove"), faster=Phases)
