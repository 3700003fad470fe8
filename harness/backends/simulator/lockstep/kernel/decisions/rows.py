"""The rows of the tables.  Each gives one decision, with its reason, to the names in a text."""

from __future__ import annotations

import errno
from enum import Enum, auto
from typing import NamedTuple

INT_BITS = 0xFFFFFFFF


class Way(Enum):
    HELD = auto()
    ON_A_MACHINE = auto()
    PASSES = auto()
    ABSENT = auto()
    REFUSED = auto()


class Row(NamedTuple):
    """If the row is refused, `why` follows the words "the program uses".  If it is absent, it fails with `error`."""

    way: Way
    why: str
    names: str
    error: int = 0
    is_obstacle: bool = False


def held(why: str, names: str) -> Row:
    return Row(Way.HELD, why, names)


def on_a_machine(why: str, names: str) -> Row:
    return Row(Way.ON_A_MACHINE, why, names)


def passes(why: str, names: str) -> Row:
    return Row(Way.PASSES, why, names)


def absent(why: str, names: str, error: int = errno.ENOSYS) -> Row:
    return Row(Way.ABSENT, why, names, error, is_obstacle=True)


def refused(what: str, names: str) -> Row:
    return Row(Way.REFUSED, what, names, is_obstacle=True)


class Choice(NamedTuple):
    """One flag or operation."""

    name: str
    row: Row


def _choices(rows: tuple[Row, ...]) -> dict[int, Choice]:
    """A name is written as NAME=NUMBER, or for a family as NAME=FIRST-LAST."""
    choices: dict[int, Choice] = {}
    for row in rows:
        for word in row.names.split():
            name, numbers = word.split("=")
            first, _, last = numbers.partition("-")
            for number in range(int(first, 0), int(last or first, 0) + 1):
                assert number not in choices, word
                choices[number] = Choice(name, row)
    return choices


def _unknown(value: int, error: int) -> Choice:
    return Choice(f"{value:#x}", absent("The table lacks it.", "", error))


class Operations:
    """The bits `mask` of the argument at `place` choose one operation.  One that no row has fails with `error`."""

    def __init__(self, place: int, *rows: Row, error: int = errno.EINVAL, mask: int = INT_BITS) -> None:
        self.place, self.mask, self._error = place, mask, error
        self.choices = _choices(rows)

    def choice_in(self, arguments: tuple[int, ...]) -> Choice:
        value = arguments[self.place] & self.mask
        return self.choices.get(value) or _unknown(value, self._error)


class Flags:
    """Each bit of the argument at `place` is a flag.  One that no row has fails with `error`."""

    def __init__(self, place: int, *rows: Row, error: int = errno.EINVAL) -> None:
        self.place, self._error = place, error
        self.choices = _choices(rows)
        self._harmless = sum(bits for bits, choice in self.choices.items() if not choice.row.is_obstacle)

    def bits_of(self, *ways: Way) -> int:
        return sum(bits for bits, choice in self.choices.items() if choice.row.way in ways)

    def obstacle_in(self, arguments: tuple[int, ...]) -> Choice | None:
        """Return a flag that is absent or refused."""
        others = arguments[self.place] & INT_BITS & ~self._harmless
        if not others:
            return None
        known = (choice for bits, choice in self.choices.items() if bits & others)
        return next(known, _unknown(others, self._error))
