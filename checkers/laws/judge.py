"""How a meaning judges the values of one run.

Most meanings are a function from the known updates to the right value.  That of a list is not: it allows many orders,
but all replicas must keep to one of them.  So a `Meaning` makes a `Judge` for each run, which may remember values.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from bisect import insort
from types import EllipsisType
from typing import Any, NamedTuple

from checkers.types.update import MeaningOf, Update

Objection = str | EllipsisType | None
"""What is wrong with a value, as the words after "but".  None if it is right, and `...` if that is left open."""
NO_REQUEST = object()
"""The request of an update that no client asked for: the type has made it while it heard."""


class Judge(ABC):
    may_skip = False
    """Whether the judge can do without some of the values."""

    @abstractmethod
    def note(self, update: Update, author: int, time: int) -> None:
        """Learn of the next update, with the number of its replica and its Lamport time.  It may have NO_REQUEST."""

    def note_restart(self, replica: int) -> None:  # noqa: B027
        """Learn that this replica has restarted."""

    @abstractmethod
    def objection(self, known: int, value: Any) -> Objection:
        """Judge the first value that was shown for the updates `known`.  These include all updates that they saw."""


class Touch(NamedTuple):
    """The items that a later undo or redo of a request may change: at its own replica, or at all replicas."""

    items: list[Any]
    is_for_all: bool = False


class Meaning(ABC):
    name: str
    """How a script refers to this meaning."""

    @abstractmethod
    def judge(self) -> Judge:
        """Return the judge for a new run."""

    def comparable(self, value: Any) -> Any:
        """Return the value without the differences that mean nothing, such as the order in a set."""
        return value

    def objection_to_request(self, before: Any, request: Any, after: Any) -> Objection:
        """Judge what a request has done to the value of its own replica, which must behave like the plain type."""
        return ...

    def touch(self, before: Any, request: Any) -> Touch:
        return Touch([])

    def items(self, value: Any) -> list[Any]:
        """The items of a text or a list, in their order.  Other values have none."""
        return []

    def __repr__(self) -> str:
        return self.name


class Function(Meaning):
    """A meaning that computes the right value from the updates."""

    def __init__(self, function: MeaningOf) -> None:
        self.function = function
        self.name = getattr(function, "__qualname__", repr(function))

    def judge(self) -> Judge:
        return ValueJudge(self.function)


class ValueJudge(Judge):
    may_skip = True

    def __init__(self, function: MeaningOf) -> None:
        self._function = function
        self._by_time: list[tuple[int, int, int, Update]] = []

    def note(self, update: Update, author: int, time: int) -> None:
        if update.request is not NO_REQUEST:
            insort(self._by_time, (time, author, update.number, update))

    def objection(self, known: int, value: Any) -> Objection:
        expected = self._function([update for _, _, number, update in self._by_time if known >> number & 1])
        if expected is ...:
            return ...
        return f"its updates mean {expected!r}" if expected != value else None


def as_meaning(meaning: Meaning | MeaningOf) -> Meaning:
    return meaning if isinstance(meaning, Meaning) else Function(meaning)
