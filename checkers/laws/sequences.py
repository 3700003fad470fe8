"""The meaning of texts and lists.

The definition is the list specification of Attiya, Burckhardt, Gotsman, Morrison, Yang and Zawirski, "Specification and
complexity of collaborative text editing" (PODC 2016).  An insert makes one element for each of its items.

1. A list has exactly the elements that its replica knows to be inserted, and not deleted.
2. An insert puts its elements at the place that it names.  `undo.WithUndo` checks this.
3. Strong: one order of all elements, also the deleted ones, agrees with each list in the run.
   Weak: no two lists in the run have two elements in opposite orders.

A replica shows items, and not elements: two inserts may have the same letter.  A `_Reading` is one way to say which
element each shown item is.  The judge keeps all readings that fit the run so far, and objects when none is left.  If
there are too many, it leaves the rest of the run open.  So equal items never cause a false alarm, but they can hide
a bug.

A word is a row of elements by one replica, which hears nothing new in between.  Each is next to the one before it.  Two
words interleave if an element lies between two neighbours of a word, and its insert saw neither.  This is a part of
what Weidner and Kleppmann demand in "The art of the Fugue" (2023).  A word that several replicas type in turn is not
judged.

A set of elements is an integer, with one bit for each.  Elements are numbered in the order of their inserts.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Any, NamedTuple

from checkers.laws.edits import EDITS, Edit, SequenceMeaning
from checkers.laws.forms import Forms
from checkers.laws.judge import NO_REQUEST, Judge, Objection
from checkers.laws.undo import WithUndo
from checkers.types.update import Update

__tracebackhide__ = True  # pytest shows the message, and not this module
READINGS_MAX = 16
FORMS = Forms(**EDITS)
Elements = tuple[int, ...]


@dataclass(repr=False, eq=False)
class ListMeaning(SequenceMeaning):
    name: str
    is_strong: bool = True
    word_steps: tuple[int, ...] = ()
    """The words that must stay whole, by the step from one place to the next: 1 is forward, and 0 is backward."""

    def judge(self) -> Judge:
        return WithUndo(self, ListJudge(self))


class _TooManyReadings(Exception):
    pass


@dataclass
class _Reading:
    lists: dict[int, Elements] = field(default_factory=lambda: {0: ()})
    """The list that was shown for each set of updates."""
    before: dict[int, int] = field(default_factory=dict)
    """For each element, those that must come before it.  For the strong specification, this is transitive."""
    deleted: dict[int, int] = field(default_factory=dict)
    """The elements that each delete has removed."""

    def copy(self) -> _Reading:
        return _Reading(dict(self.lists), dict(self.before), dict(self.deleted))

    def add(self, known: int, elements: Elements, *, is_strong: bool) -> None:
        """Take a list that agrees with the order so far, and add its order."""
        self.lists[known] = elements
        earlier = 0
        has_changed = False
        for element in elements:
            before = self.before.get(element, 0)
            has_changed |= bool(earlier & ~before)
            self.before[element] = before | earlier
            earlier |= 1 << element
            if is_strong:
                earlier |= before
        if is_strong and has_changed:
            self._close(elements)

    def _close(self, elements: Elements) -> None:
        """An absent element comes after all that precedes the last of `elements` before it."""
        for absent in self.before.keys() - set(elements):
            before = self.before[absent]
            count = bisect_left(elements, True, key=lambda element: not before >> element & 1)
            if count:
                self.before[absent] |= self.before[elements[count - 1]]


class _Pair(NamedTuple):
    """Two neighbours in a word, in the order of the list."""

    left: int
    right: int


class _Insert(NamedTuple):
    update: Update
    place: int
    elements: range


class ListJudge(Judge):
    def __init__(self, meaning: ListMeaning) -> None:
        self._meaning = meaning
        self._newest: tuple[Update, int] | None = None
        """The last update, with its replica, if a client asked for it."""
        self._values: dict[int, Any] = {}
        self._items: list[Any] = []
        self._origins: list[Update] = []
        """The item and the insert of each element."""
        self._inserted: dict[int, int] = {}
        """The elements that each insert has made."""
        self._last_insert_of: dict[int, _Insert] = {}
        self._pairs: list[_Pair] = []
        self._readings = [_Reading()]

    def note(self, update: Update, author: int, time: int) -> None:
        self._newest = None
        if update.request is not NO_REQUEST:
            FORMS.check(update.request, self._meaning.name)
            self._newest = update, author

    def objection(self, known: int, value: Any) -> Objection:
        items = self._meaning.items(value)
        if not self._readings:
            return ...
        self._values[known] = value
        try:
            return self._objection(known, items, value)
        except _TooManyReadings:
            self._readings = []
            return ...

    def _objection(self, known: int, items: list[Any], value: Any) -> str | None:
        if self._newest is not None and known == self._newest[0].past | 1 << self._newest[0].number:
            # The first value with an update is that of its own replica, directly after the request.
            update, author = self._newest
            edit = self._meaning.edit(self._values.get(update.past, value[:0]), update.request)
            new = self._add_elements(update, author, edit)
            fitting = [(reading, _edited(reading, update, edit, new)) for reading in self._readings]
        else:
            fitting = [(reading, found) for reading in self._readings for found in self._fits(reading, known, items)]
            if not fitting:
                return self._why_nothing_fits(known, items)
        whole = [(reading, elements) for reading, elements in fitting if not self._split_word(elements)]
        if not whole:
            return self._split_word(fitting[0][1])
        self._keep(whole, known)
        return None

    def _add_elements(self, update: Update, author: int, edit: Edit) -> range:
        new = range(len(self._items), len(self._items) + len(edit.items))
        if new:
            self._items += edit.items
            self._origins += [update] * len(new)
            self._inserted[update.number] = _as_set(new)
            insert = _Insert(update, edit.place, new)
            self._note_word(self._last_insert_of.get(author), insert)
            self._last_insert_of[author] = insert
        return new

    def _note_word(self, previous: _Insert | None, insert: _Insert) -> None:
        keeps_forward, keeps_backward = 1 in self._meaning.word_steps, 0 in self._meaning.word_steps
        if keeps_forward:
            self._pairs += [_Pair(left, right) for left, right in pairwise(insert.elements)]
        if previous is None or insert.update.past != previous.update.past | 1 << previous.update.number:
            return
        if keeps_forward and insert.place == previous.place + len(previous.elements):
            self._pairs.append(_Pair(previous.elements[-1], insert.elements[0]))
        if keeps_backward and insert.place == previous.place:
            self._pairs.append(_Pair(insert.elements[-1], previous.elements[0]))

    def _present(self, reading: _Reading, known: int) -> int:
        present = 0
        for insert, elements in self._inserted.items():
            if known >> insert & 1:
                present |= elements
        for delete, elements in reading.deleted.items():
            if known >> delete & 1:
                present &= ~elements
        return present

    def _fits(self, reading: _Reading, known: int, items: list[Any]) -> Iterator[Elements]:
        """Yield each list of elements that has these items, and agrees with the order so far."""
        present = self._present(reading, known)
        if present.bit_count() != len(items):
            return
        with_item: dict[Any, list[int]] = {}
        for element, item in enumerate(self._items):
            if present >> element & 1:
                with_item.setdefault(item, []).append(element)
        beginnings: list[tuple[Elements, int]] = [((), present)]
        for item in items:
            beginnings = [
                ((*elements, element), rest ^ 1 << element)
                for elements, rest in beginnings
                for element in with_item.get(item, ())
                if rest >> element & 1 and not reading.before[element] & rest
            ]
            if len(beginnings) > READINGS_MAX:
                raise _TooManyReadings
        yield from (elements for elements, _ in beginnings)

    def _why_nothing_fits(self, known: int, items: list[Any]) -> str:
        for reading in self._readings:
            present = self._present(reading, known)
            expected = [item for element, item in enumerate(self._items) if present >> element & 1]
            if Counter(expected) == Counter(items):
                return "this order contradicts the lists that were shown before"
        return f"its updates leave the items {expected!r}, in some order"

    def _split_word(self, elements: Elements) -> str | None:
        """Name an element that lies inside a word of another replica."""
        if not self._pairs:
            return None
        places = {element: place for place, element in enumerate(elements)}
        for left, right in self._pairs:
            if left not in places or right not in places:
                continue
            first = self._origins[min(left, right)]
            for element in elements[places[left] + 1 : places[right]]:
                if not self._origins[element].saw(first):
                    word = f"{self._items[left]!r} and {self._items[right]!r}"
                    return f"the concurrent {self._items[element]!r} lies between {word}, which were typed as one word"
        return None

    def _keep(self, fitting: list[tuple[_Reading, Elements]], known: int) -> None:
        if len(fitting) > READINGS_MAX:
            raise _TooManyReadings
        uses = Counter(id(reading) for reading, _ in fitting)
        self._readings = [reading.copy() if uses[id(reading)] > 1 else reading for reading, _ in fitting]
        for reading, (_, elements) in zip(self._readings, fitting, strict=True):
            reading.add(known, elements, is_strong=self._meaning.is_strong)


def _edited(reading: _Reading, update: Update, edit: Edit, new: range) -> Elements:
    """Return the list that the request makes of its replica's list, and note what it has deleted."""
    elements = reading.lists[update.past]
    if edit.removes:
        reading.deleted[update.number] = _as_set(elements[edit.place : edit.place + edit.removes])
    return tuple(edit.applied(elements, new))


def _as_set(elements: Iterable[int]) -> int:
    return sum(1 << element for element in elements)
