"""The description of a CRDT type: how its reads are recorded, which checkers judge it, and what its operations mean."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Any, Literal, NamedTuple

from checkers.types.fold import Fold
from checkers.types.update import MeaningOf, Update
from checkers.words import short

Shows = Literal["elements", "number", "value"]
"""How a history records a read: as the change of a set (`history.SetRead`), as an integer, or as any other value."""


class Place(NamedTuple):
    """The place of an operation in time.  Of two writes to a register, the one with the greater place wins."""

    time: tuple[int, ...]
    clock: int
    author: str
    commit: str
    number: int


def place_in_time(operation: dict[str, Any], number: int, commit: dict[str, Any]) -> Place:
    """The place of `operation`, which has this `number` in a commit that has the form of the event `committed`.

    An operation without a time has that of its commit.  A commit without a time has that of its clock, whose upper bits
    are milliseconds.
    """
    time = operation.get("time") or commit.get("time") or [(commit["clock"] >> 16) * 1000]
    return Place(tuple(time), commit["clock"], commit["author"], commit["id"], number)


class DataType(NamedTuple):
    """What the checkers know of one CRDT type.

    `meaning` computes the value that a read must show, from updates whose requests are (action, value).  `faster`
    computes the same value step by step.  `judged_by` names the checkers that are only for types like this one.  The
    other checkers judge every type.
    """

    shows: Shows
    meaning: MeaningOf
    judged_by: tuple[str, ...] = ()
    names_seen: tuple[str, ...] = ()
    """Actions whose committed value is a pair: the client's value, and the operations that the node had seen."""
    faster: Callable[[], Fold] | None = None
    replaces: tuple[str, ...] = ()
    """Actions that take away all operations of `replaced` that their node had seen for the same key."""
    replaced: tuple[str, ...] = ()
    key: Callable[[Any], Any] = lambda value: value
    """Returns the key that a client's value is about, such as the element of a set."""
    writes: tuple[str, ...] = ()
    """All actions that change an object."""

    def asked(self, operation: dict[str, Any]) -> Any:
        """The value in the client's request, taken from an operation of the event `committed`."""
        return operation["value"][0] if operation["action"] in self.names_seen else operation["value"]

    def fold(self) -> Fold:
        """A new fold, which computes the value of one object from its operations."""
        return self.faster() if self.faster is not None else FromMeaning(self)


class FromMeaning(Fold):
    """The fold of a type that has no faster one.  It computes the value anew from all operations."""

    def __init__(self, of: DataType) -> None:
        self._type = of
        self._taken: list[tuple[Place, Any, Collection[tuple[str, int]]]] = []

    def take(self, operation: dict[str, Any], number: int, commit: dict[str, Any]) -> None:
        """Remember an operation, its place in time, and the operations that it names."""
        seen = operation["value"][1] if operation["action"] in self._type.names_seen else ()
        request = (operation["action"], self._type.asked(operation))
        self._taken.append((place_in_time(operation, number, commit), request, [(id, place) for id, place in seen]))

    def value(self) -> Any:
        """The value that the object must show after all operations so far."""
        self._taken.sort(key=lambda one: one[0])
        numbers = {(place.commit, place.number): number for number, (place, _, _) in enumerate(self._taken)}
        updates = []
        for number, (_, request, seen) in enumerate(self._taken):
            past = sum(1 << numbers[one] for one in {*seen} if one in numbers)
            updates.append(Update(request, number, past))
        return self._type.meaning(updates)

    def differs(self, shown: Any) -> str | None:
        """A message with both values if `shown` is wrong, else None."""
        if self._type.shows != "elements":
            return super().differs(shown)
        shown, value = sorted(shown, key=repr), sorted(self.value(), key=repr)
        return None if shown == value else f"shows {short(shown)}, its commits give {short(value)}"
