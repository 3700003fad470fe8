"""The law: replicas that know the same updates show the same value, and the type's meaning gives this value.

This covers merges that must be commutative, associative and idempotent, deltas, restarts, and memory that must not be
shared.  A set of updates is an integer here, with one bit for each update.
"""

from __future__ import annotations

from copy import deepcopy
from pickle import dumps, loads
from typing import Any, NamedTuple, Protocol

from checkers.laws.judge import Judge, Meaning
from checkers.laws.tally import Tally
from checkers.types.update import Update

__tracebackhide__ = True  # pytest shows the script, and not this module
ALL_JUDGED_UP_TO = 48
JUDGED_ONE_IN = 16
"""In a longer run, a search lets the meaning judge one value in 16, such as those with 65, 129 or 257 updates."""


class Reader(Protocol):
    """A replica at the moment at which it shows a value.  `Member` explains the fields."""

    @property
    def name(self) -> str: ...
    @property
    def known(self) -> int: ...
    @property
    def complete(self) -> bool: ...
    @property
    def is_exact(self) -> bool: ...


class _Shown(NamedTuple):
    """The first value that was shown for some updates, and the name of its replica."""

    value: Any
    comparable: Any
    by: str


class Law:
    """Remembers the values of one run.  `judge` is that of `meaning`, or None if the type has no meaning."""

    def __init__(self, meaning: Meaning, judge: Judge | None) -> None:
        self.meaning = meaning
        self._judge = judge
        self.differ_only_in_order = False
        """Whether the two values of the last objection are lists with the same items."""
        self._updates = 0
        self._vague = 0
        """The updates of which it is not known exactly what they saw."""
        self._shown: dict[int, _Shown] = {}

    def note(self, update: Update, author: int, time: int, *, is_vague: bool) -> None:
        self._updates += 1
        if is_vague:
            self._vague |= 1 << update.number
        if self._judge is not None:
            self._judge.note(update, author, time)

    def note_restart(self, replica: int) -> None:
        if self._judge is not None:
            self._judge.note_restart(replica)

    def has_changed_a_value(self, update: Update) -> bool:
        before = self._shown.get(update.past)
        after = self._shown.get(update.past | 1 << update.number)
        return bool(before and after and before.comparable != after.comparable)

    def objection(self, at: Reader, value: Any, tally: Tally, *, may_sample: bool) -> str | None:
        """Say what is wrong with the value."""
        if not at.is_exact:
            return None
        before = self._shown.get(at.known)
        if before is not None:
            if before.comparable == self.meaning.comparable(value):
                return None
            self.differ_only_in_order = _have_same_items(value, before.value)
            return f"{at.name} shows {value!r}, but {before.by} showed {before.value!r} with the same updates"
        copy = copy_of(value)
        self._shown[at.known] = _Shown(copy, self.meaning.comparable(copy), at.name)
        if self._judge is None or not at.complete or at.known & self._vague:
            return None
        # A function reads all updates for each value.  So it would take most of the time of a very long run.
        is_sampled = may_sample and self._judge.may_skip and self._updates > ALL_JUDGED_UP_TO
        if is_sampled and at.known.bit_count() % JUDGED_ONE_IN != 1:
            return None
        objection = self._judge.objection(at.known, copy)
        if objection is ...:
            tally.unjudged += 1
        elif objection is not None:
            return f"{at.name} shows {value!r}, but {objection}"
        elif at.known:
            tally.judged += 1
        return None


def _have_same_items(one: Any, other: Any) -> bool:
    are_lists = isinstance(one, list | tuple) and type(one) is type(other)
    return are_lists and sorted(map(repr, one)) == sorted(map(repr, other))


def copy_of(value: Any) -> Any:
    """A copy by pickle, which is much faster than `deepcopy`, or by `deepcopy` if the value cannot be pickled."""
    if isinstance(value, str | int):
        return value
    try:
        return loads(dumps(value))
    except Exception:
        return deepcopy(value)
