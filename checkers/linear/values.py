"""The values of a history, where Python's differ: `true` is not 1, and decimals add exactly."""

from __future__ import annotations

from decimal import Decimal
from fractions import Fraction
from math import isfinite
from typing import Any

from checkers.linear.model import FrozenDict


class Truth:
    """A boolean that equals no number."""

    __slots__ = ("_value",)

    def __init__(self, value: bool) -> None:
        self._value = value

    def __eq__(self, other: object) -> bool:
        return self._value is bool(other) if isinstance(other, Truth | bool) else NotImplemented

    def __hash__(self) -> int:
        return hash(self._value)

    def __bool__(self) -> bool:
        return self._value

    def __repr__(self) -> str:
        return "true" if self._value else "false"


TRUE, FALSE = Truth(True), Truth(False)


class _LongDecimal(float):
    """A float that keeps the digits for which it has no room."""

    digits: str


def decimal(digits: str) -> float:
    """Return a float from which `amount` gets the same digits back.  Raises ValueError."""
    value = float(digits)
    if len(digits) <= 15 or not value or not isfinite(value):
        return value
    long = _LongDecimal(value)
    long.digits = digits
    return value if repr(value) == digits else long


def amount(value: Any) -> int | Fraction | None:
    """Return a finite number as it was written, so that 0.1 + 0.2 is 0.3.  None for any other value."""
    if type(value) is int or isinstance(value, Fraction):
        return value
    if isinstance(value, float | Decimal) and isfinite(value):
        return Fraction(getattr(value, "digits", str(value)))
    return None


def show_amount(value: int | Fraction) -> str:
    return str(value if value.denominator == 1 else Decimal(value.numerator) / value.denominator)


def strict(value: Any) -> Any:
    """Return a hashable copy of a JSON value, with a Truth for each boolean."""
    if value is None or type(value) is int or type(value) is str:
        return value
    if isinstance(value, list | tuple):
        return tuple(map(strict, value))
    if isinstance(value, dict):
        return FrozenDict((strict(key), strict(inner)) for key, inner in value.items())
    if isinstance(value, set | frozenset):
        return frozenset(map(strict, value))
    return Truth(value) if type(value) is bool else value


def plain(value: Any) -> Any:
    """Undo `strict` and `decimal`, for a user's code and for output."""
    kind = type(value)
    if kind is tuple or kind is frozenset:
        return kind(map(plain, value))
    if kind is FrozenDict:
        return FrozenDict((plain(key), plain(inner)) for key, inner in value.items())
    return bool(value) if kind is Truth else float(value) if kind is _LongDecimal else value
