"""The requests that a bundled meaning understands, and items that come from JSON."""

from __future__ import annotations

from collections.abc import Hashable
from typing import Any

from checkers.laws.errors import Untested

__tracebackhide__ = True  # pytest shows the message, and not this module


class Forms:
    """The actions of a type, each with the names of its arguments.  A last name with "?" is optional."""

    def __init__(self, **arguments: tuple[str, ...]) -> None:
        self._arguments = arguments

    def check(self, request: Any, meaning: str) -> None:
        """Raise Untested for another request.  A meaning that guessed would blame a correct type."""
        if isinstance(request, tuple | list) and request and isinstance(request[0], str):
            arguments = self._arguments.get(request[0])
            if arguments is not None:
                required = [name for name in arguments if not name.endswith("?")]
                if len(required) <= len(request) - 1 <= len(arguments):
                    return
        raise Untested(f"{meaning} does not understand the request {request!r}; it knows {self}")

    def __str__(self) -> str:
        forms = [
            ", ".join([repr(action), *names]) if names else f"{action!r}," for action, names in self._arguments.items()
        ]
        return " and ".join(f"({form})" for form in forms)


def hashable(item: Any) -> Hashable:
    """Return the item in a form that a set can hold.  JSON has no tuples, so a list equals the tuple with its items."""
    if isinstance(item, list | tuple):
        return tuple(map(hashable, item))
    if isinstance(item, dict):
        return frozenset((key, hashable(value)) for key, value in item.items())
    if isinstance(item, set):
        return frozenset(item)
    plain: Hashable = item
    return plain
