"""The meaning of a list whose elements can be moved and replaced.

The usual design is Kleppmann's, "Moving elements in list CRDTs" (PaPoC 2020): a move gives an element a new position,
and one of its latest positions wins.  But libraries differ in whether a move brings a deleted element back, and in
whether concurrent neighbours follow a moved one.  So this judge demands only:

1. An element stands at most once, and shows one of its latest items.
2. An element without a delete is there.  One with a delete is gone, unless a concurrent move or set may have saved it.
3. Two placements keep their order.  A placement is an insert or a move of one element.  It counts only while it is the
   element's last one, and no known move is concurrent to it.

An item tells which element a replica shows, so each item must be new.  After a repeated item, merges are left open.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from checkers.laws.causality import Causality, numbers_in
from checkers.laws.edits import EDITS, SequenceMeaning
from checkers.laws.forms import Forms
from checkers.laws.judge import NO_REQUEST, Judge, Objection
from checkers.laws.undo import WithUndo
from checkers.types.update import Update

__tracebackhide__ = True  # pytest shows the message, and not this module
FORMS = Forms(**EDITS, move=("source", "target"), set=("place", "item"))


class MovableListMeaning(SequenceMeaning):
    name = "meanings.movable_list"

    def judge(self) -> Judge:
        return WithUndo(self, _MovesJudge(self))


@dataclass(eq=False)
class _Element:
    """Its integers are sets of updates."""

    number: int
    inserted: int
    items: dict[int, Any]
    """The item of its insert and of each set, by the number of that update."""
    moves: int = 0
    sets: int = 0
    deletes: int = 0
    placements: dict[int, int] = field(default_factory=dict)
    """The number of the placement that its insert and each move has made."""


class _MovesJudge(Judge):
    def __init__(self, meaning: MovableListMeaning) -> None:
        self._meaning = meaning
        self._causality = Causality()
        self._values: dict[int, Any] = {}
        self._elements: list[_Element] = []
        self._element_of: dict[Any, _Element] = {}
        self._moves = 0
        self._before: list[int] = []
        """For each placement, those that were shown before it, with one bit for each."""
        self._is_open = False

    def note(self, update: Update, author: int, time: int) -> None:
        if update.request is not NO_REQUEST:
            FORMS.check(update.request, self._meaning.name)
        self._causality.note(update)

    def objection(self, known: int, value: Any) -> Objection:
        self._values[known] = value
        update = self._causality.request_behind(known)
        if update is not None and not self._is_open:
            self._record(update)
        if self._is_open:
            return ...
        items = self._meaning.items(value)
        return self._wrong_item(known, items) or self._wrong_presence(known, items) or self._wrong_order(known, items)

    def _record(self, update: Update) -> None:
        action, bit = update.request[0], 1 << update.number
        before = self._values[update.past]
        edit = self._meaning.edit(before, update.request)
        hit = [self._element_of[item] for item in self._meaning.items(before[edit.place : edit.place + edit.removes])]
        if action == "delete":
            for element in hit:
                element.deletes |= bit
        elif action == "move":
            hit[0].moves |= bit
            self._moves |= bit
            self._place(hit[0], update)
        elif action == "set":
            hit[0].sets |= bit
            self._give_item(hit[0], update, edit.items[0])
        else:
            for item in edit.items:
                self._elements.append(_Element(len(self._elements), bit, {}))
                self._give_item(self._elements[-1], update, item)
                self._place(self._elements[-1], update)

    def _give_item(self, element: _Element, update: Update, item: Any) -> None:
        self._is_open |= item in self._element_of
        self._element_of[item] = element
        element.items[update.number] = item

    def _place(self, element: _Element, update: Update) -> None:
        element.placements[update.number] = len(self._before)
        self._before.append(0)

    def _wrong_item(self, known: int, items: list[Any]) -> str | None:
        shown: set[int] = set()
        for item in items:
            element = self._element_of.get(item)
            if element is None or not element.inserted & known:
                return f"none of its updates has inserted {item!r}"
            if element.number in shown:
                return f"the element with {item!r} stands twice"
            shown.add(element.number)
            writes = self._causality.latest((element.inserted | element.sets) & known)
            allowed = [element.items[number] for number in numbers_in(writes)]
            if item not in allowed:
                return f"in place of {item!r}, its updates mean {' or '.join(map(repr, allowed))}"
        return None

    def _wrong_presence(self, known: int, items: list[Any]) -> str | None:
        shown = {self._element_of[item].number: item for item in items}
        for element in self._elements:
            deletes = element.deletes & known
            if element.number in shown:
                savers = (element.moves | element.sets) & known
                if any(not self._causality.concurrent[delete] & savers for delete in numbers_in(deletes)):
                    return f"{shown[element.number]!r} was deleted"
            elif element.inserted & known and not deletes:
                return f"{next(iter(element.items.values()))!r} is lost, although nobody has deleted it"
        return None

    def _wrong_order(self, known: int, items: list[Any]) -> str | None:
        steady: dict[int, Any] = {}
        for item in items:
            element = self._element_of[item]
            last = ((element.inserted | element.moves) & known).bit_length() - 1
            if not self._causality.concurrent[last] & self._moves & known:
                steady[element.placements[last]] = item
        earlier = 0
        later = sum(1 << placement for placement in steady)
        for placement, item in steady.items():
            later ^= 1 << placement
            if overtaken := self._before[placement] & later:
                other = steady[next(numbers_in(overtaken))]
                return f"{other!r} was shown before {item!r}, and no move explains the other order"
            self._before[placement] |= earlier
            earlier |= 1 << placement
        return None
