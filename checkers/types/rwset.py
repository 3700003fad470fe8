"""rwset: the elements that were added, and of which every remove was seen by some add.

Definition: the remove-wins set of Bieniusa et al., "Brief announcement: semantics of eventually consistent replicated
sets" (DISC 2012).
"""

from __future__ import annotations

from collections.abc import Set
from typing import Any

from checkers.history import Element
from checkers.types.data_type import DataType
from checkers.types.fold import SetFold, Unseen
from checkers.types.update import Seen, Update, latest


def meaning(seen: Seen) -> set[Element]:
    """The elements whose latest operations are all adds.  No other operation on the element saw the latest ones."""
    by_element: dict[Element, list[Update]] = {}
    for one in seen:
        by_element.setdefault(one.request[1], []).append(one)
    return {element for element, some in by_element.items() if all(one.request[0] == "add" for one in latest(some))}


class Latest(SetFold):
    """For each element, the adds and removes that no later operation has replaced."""

    __slots__ = ("_latest", "_members")

    def __init__(self) -> None:
        self._latest: dict[Element, Unseen] = {}
        self._members: set[Element] = set()

    def take(self, operation: dict[str, Any], number: int, commit: dict[str, Any]) -> None:
        """Apply an add or a remove, which replaces those that it names."""
        element, seen = operation["value"]
        latest = self._latest.get(element)
        if latest is None:
            latest = self._latest[element] = Unseen()
        latest.remove(seen)
        latest.add((commit["id"], number), operation["action"])
        if "remove" in latest.left.values():
            self._members.discard(element)
        else:
            self._members.add(element)

    def value(self) -> Set[Element]:
        """The elements whose latest operations are all adds."""
        return self._members


TYPE = DataType(
    shows="elements",
    meaning=meaning,
    writes=("add", "remove"),
    names_seen=("add", "remove"),
    faster=Latest,
    replaces=("add", "remove"),
    replaced=("add", "remove"),
)
