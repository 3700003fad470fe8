"""lwwregister: the value of the greatest write.

`place_in_time` has the order of the writes.
"""

from __future__ import annotations

from typing import Any

from checkers.types.data_type import DataType, Place, place_in_time
from checkers.types.fold import Fold
from checkers.types.update import Seen
from checkers.words import short


def meaning(seen: Seen) -> Any:
    """The value of the last write, or None."""
    return seen[-1].request[1] if seen else None


class Last(Fold):
    """The write that wins so far."""

    __slots__ = ("_last",)

    def __init__(self) -> None:
        self._last: tuple[Place, Any] | None = None

    def take(self, operation: dict[str, Any], number: int, commit: dict[str, Any]) -> None:
        """Keep the write if it is the greatest so far."""
        order = place_in_time(operation, number, commit)
        if self._last is None or order > self._last[0]:
            self._last = (order, operation["value"])

    def value(self) -> Any:
        """The value of the write that wins, or None if there was no write."""
        return None if self._last is None else self._last[1]

    def differs(self, shown: Any) -> str | None:
        """A message with both values if `shown` is wrong, else None."""
        value = self.value()
        return (
            None
            if (type(shown), shown) == (type(value), value)
            else f"reads {short(shown)}, written last was {short(value)}"
        )


TYPE = DataType(shows="value", judged_by=("register",), meaning=meaning, writes=("write",), faster=Last)
