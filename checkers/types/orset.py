"""orset: the elements with an add that no remove has removed.  A remove names the adds that its node had seen.

Definition: the observed-remove set, Shapiro et al., INRIA RR-7506 (2011), specification 15.
"""

from __future__ import annotations

from collections.abc import Set
from typing import Any

from checkers.history import Element
from checkers.types.data_type import DataType
from checkers.types.fold import SetFold, Unseen
from checkers.types.update import Seen


def meaning(seen: Seen) -> set[Element]:
    """The elements with an add that no remove of the same element saw."""
    removed: dict[Element, int] = {}
    for one in seen:
        action, element = one.request
        if action == "remove":
            removed[element] = removed.get(element, 0) | one.past
    adds = [one for one in seen if one.request[0] == "add"]
    return {one.request[1] for one in adds if not removed.get(one.request[1], 0) >> one.number & 1}


class Adds(SetFold):
    """The adds of each element that no remove has named."""

    __slots__ = ("_adds", "_members")

    def __init__(self) -> None:
        self._adds: dict[Element, Unseen] = {}
        self._members: set[Element] = set()

    def take(self, operation: dict[str, Any], number: int, commit: dict[str, Any]) -> None:
        """Apply an add or a remove.  The value of a remove is the element and the adds that it removes."""
        value = operation["value"]
        adding = operation["action"] == "add"
        element = value if adding else value[0]
        adds = self._adds.get(element)
        if adds is None:
            adds = self._adds[element] = Unseen()
        if adding:
            adds.add((commit["id"], number), None)
        else:
            adds.remove(value[1])
        if adds.left:
            self._members.add(element)
        else:
            self._members.discard(element)

    def value(self) -> Set[Element]:
        """The elements with an add that no remove has named."""
        return self._members


TYPE = DataType(
    shows="elements",
    judged_by=("durability", "set_full"),
    meaning=meaning,
    writes=("add", "remove"),
    names_seen=("remove",),
    faster=Adds,
    replaces=("remove",),
    replaced=("add",),
)
