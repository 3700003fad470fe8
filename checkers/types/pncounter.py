"""pncounter: the sum of all increments minus the sum of all decrements."""

from __future__ import annotations

from typing import Any

from checkers.types.data_type import DataType
from checkers.types.fold import Fold
from checkers.types.update import Seen


def meaning(seen: Seen) -> int:
    """All increments minus all decrements."""
    return sum(amount if action == "increment" else -amount for action, amount in (one.request for one in seen))


class Sum(Fold):
    """The sum so far."""

    __slots__ = ("_total",)

    def __init__(self) -> None:
        self._total = 0

    def take(self, operation: dict[str, Any], number: int, commit: dict[str, Any]) -> None:
        """Apply an increment or a decrement."""
        self._total += operation["value"] if operation["action"] == "increment" else -operation["value"]

    def value(self) -> int:
        return self._total

    def differs(self, shown: Any) -> str | None:
        """A message with both numbers if `shown` is wrong, else None."""
        return None if shown == self._total else f"reads {shown}, what it has seen adds up to {self._total}"


TYPE = DataType(shows="number", judged_by=("counter",), meaning=meaning, writes=("increment", "decrement"), faster=Sum)
