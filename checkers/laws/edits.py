"""What a request does to a plain text or list, and what the meanings of texts and lists have in common."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from checkers.laws.errors import Untested
from checkers.laws.forms import hashable
from checkers.laws.judge import Meaning, Touch

__tracebackhide__ = True  # pytest shows the message, and not this module
EDITS = {"insert": ("place", "item"), "paste": ("place", "items"), "delete": ("place", "count?")}
"""The requests that each text and list understands, as arguments for `Forms`."""


class Edit(NamedTuple):
    """Takes `removes` items out at `place`.  Then it puts `items` in at `target`."""

    place: int
    removes: int
    target: int
    items: list[Any]

    def applied(self, before: Sequence[Any], items: Sequence[Any]) -> list[Any]:
        """Return the edited list.  `items` stand for those of the edit, so that a judge can use its own names."""
        rest = [*before[: self.place], *before[self.place + self.removes :]]
        return [*rest[: self.target], *items, *rest[self.target :]]


class SequenceMeaning(Meaning):
    """A meaning whose value is a text or a list."""

    def items(self, value: Any) -> list[Any]:
        if isinstance(value, str):
            return list(value)
        if not isinstance(value, list | tuple):
            raise Untested(f"{self.name} needs a value that is a str or a list, but got {value!r}")
        return [hashable(item) for item in value]

    def edit(self, before: Any, request: Any) -> Edit:
        """Read a request for the value `before`.  Raises Untested if it does not fit that value."""
        action, place, *further = request
        length = len(before)
        is_text = isinstance(before, str)
        if action in ("insert", "paste"):
            self.check_range(request, place, 0, length)
            if is_text and not isinstance(further[0], str):
                raise Untested(f"{self.name} got {request!r}; an insert into a text must have a str")
            is_one_item = action == "insert" and not is_text
            return Edit(place, 0, place, [hashable(further[0])] if is_one_item else self.items(further[0]))
        count = further[0] if action == "delete" and further else 1
        self.check_range(request, place, count, length)
        if action == "move":
            self.check_range(request, further[0], 1, length)
            return Edit(place, 1, further[0], [hashable(before[place])])
        return Edit(place, count, place, [hashable(further[0])] if action == "set" else [])

    def check_range(self, request: Any, place: Any, count: Any, length: int) -> None:
        are_numbers = isinstance(place, int) and isinstance(count, int)
        if not (are_numbers and 0 <= place <= place + count <= length):
            raise Untested(f"{self.name} got {request!r} for a length of {length}; places count from 0")

    def objection_to_request(self, before: Any, request: Any, after: Any) -> str | None:
        edit = self.edit(before, request)
        expected = edit.applied(self.items(before), edit.items)
        if expected == self.items(after):
            return None
        return f"{request!r} must give {''.join(expected) if isinstance(before, str) else expected!r}"

    def touch(self, before: Any, request: Any) -> Touch:
        edit = self.edit(before, request)
        removed = self.items(before[edit.place : edit.place + edit.removes])
        # A set gives another item to an element that any replica may have touched.
        return Touch([*removed, *edit.items], is_for_all=request[0] == "set")
