"""What each bundled meaning demands of a request at its own replica, and of undo and redo.

Libraries agree on undo only as long as a replica hears nothing new: then it is the undo of a plain editor, with two
stacks of earlier values.  News empties our stacks, so an undo that reaches further back may give any value.  It must
only leave the items alone that its replica has never touched.

No other judge knows what an undo has done.  So the wrapped judge gets only the values without an undo in their past.
The other values only get `_Census`: an item that no request has ever taken away must stand exactly once.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from dataclasses import dataclass, field
from typing import Any

from checkers.laws.judge import NO_REQUEST, Judge, Meaning, Objection
from checkers.types.update import Update

__tracebackhide__ = True  # pytest shows the message, and not this module


@dataclass
class _Editor:
    """What is known of the undo of one replica."""

    known: int = 0
    """The updates that the replica knew after its last judged request."""
    undo_to: list[Any] = field(default_factory=list)
    redo_to: list[Any] = field(default_factory=list)
    touched: set[Any] = field(default_factory=set)

    def forget(self) -> None:
        self.undo_to.clear()
        self.redo_to.clear()


class _Census:
    """Follows the items of a text or a list, by what each request has changed at its own replica."""

    def __init__(self) -> None:
        self._origins: dict[Any, int] = {}
        """The update that has inserted each item."""
        self.exempt: set[Any] = set()
        """The items that were taken away or inserted again.  Two replicas may each bring such an item back."""

    def note(self, update: Update, before: list[Any], after: list[Any]) -> None:
        if not before and not after:
            return
        had, has = Counter(before), Counter(after)
        self.exempt.update(had - has)
        if _is_undo_or_redo(update.request):
            return
        for item, count in (has - had).items():
            if count > 1 or item in self._origins:
                self.exempt.add(item)
            self._origins[item] = update.number

    def objection(self, known: int, items: list[Any]) -> str | None:
        counts = Counter(items)
        for item, origin in self._origins.items():
            if known >> origin & 1 and item not in self.exempt and counts[item] != 1:
                how = "is lost" if not counts[item] else "stands twice"
                return f"{item!r} {how}, although no request, undo or redo has taken it away"
        return None


class WithUndo(Judge):
    """Judges each request at its own replica, and leaves the merged values to `merges`."""

    def __init__(self, meaning: Meaning, merges: Judge) -> None:
        self.may_skip = merges.may_skip
        self._meaning = meaning
        self._merges = merges
        self._undos = 0
        """The updates that are an undo or a redo."""
        self._newest: tuple[Update, int] | None = None
        """The last update, with its replica."""
        self._values: dict[int, Any] = {}
        self._editors: dict[int, _Editor] = defaultdict(_Editor)
        self._touched_for_all: set[Any] = set()
        self._census = _Census()

    def note(self, update: Update, author: int, time: int) -> None:
        self._newest = None if update.request is NO_REQUEST else (update, author)
        if _is_undo_or_redo(update.request):
            self._undos |= 1 << update.number
            update = Update(NO_REQUEST, update.number, update.past)
        self._merges.note(update, author, time)

    def note_restart(self, replica: int) -> None:
        self._editors[replica].forget()

    def objection(self, known: int, value: Any) -> Objection:
        self._values[known] = value
        is_judged = False
        if self._newest is not None:
            update, author = self._newest
            # The first value with an update is that of its own replica, directly after the request.
            if known == update.past | 1 << update.number and update.past in self._values:
                objection = self._objection_to_update(update, self._editors[author], value)
                if isinstance(objection, str):
                    return objection
                is_judged = objection is None
        if not known & self._undos:
            return self._merges.objection(known, value)
        return self._census.objection(known, self._meaning.items(value)) or (None if is_judged else ...)

    def _objection_to_update(self, update: Update, editor: _Editor, after: Any) -> Objection:
        if editor.known != update.past:
            editor.forget()
        editor.known = update.past | 1 << update.number
        before = self._values[update.past]
        self._census.note(update, self._meaning.items(before), self._meaning.items(after))
        if _is_undo_or_redo(update.request):
            return self._objection_to_undo(update.request[0], editor, before, after)
        objection = self._meaning.objection_to_request(before, update.request, after)
        touch = self._meaning.touch(before, update.request)
        editor.touched.update(touch.items)
        if touch.is_for_all:
            self._touched_for_all.update(touch.items)
            self._census.exempt.update(touch.items)
        editor.redo_to.clear()
        if self._are_equal(before, after):
            editor.forget()  # some libraries make a step of such a request, and others do not
        else:
            editor.undo_to.append(before)
        return objection

    def _objection_to_undo(self, action: str, editor: _Editor, before: Any, after: Any) -> Objection:
        stack, opposite = editor.undo_to, editor.redo_to
        if action == "redo":
            stack, opposite = opposite, stack
        if stack:
            expected = stack.pop()
            opposite.append(before)
            return None if self._are_equal(expected, after) else f"the {action} must give {expected!r}"
        if self._are_equal(before, after):
            editor.forget()
        else:
            opposite.append(before)
        touched = editor.touched | self._touched_for_all
        kept = [item for item in self._meaning.items(before) if item not in touched]
        if kept != [item for item in self._meaning.items(after) if item not in touched]:
            return f"the {action} must leave {kept!r}, which no request of this replica has touched"
        return ...

    def _are_equal(self, first: Any, second: Any) -> bool:
        return bool(self._meaning.comparable(first) == self._meaning.comparable(second))


class UndoMeaning(Meaning):
    """Takes any requests and any value, and judges only undo and redo."""

    name = "meanings.undo"

    def judge(self) -> Judge:
        return WithUndo(self, _NoJudge())


class _NoJudge(Judge):
    def note(self, update: Update, author: int, time: int) -> None:
        pass

    def objection(self, known: int, value: Any) -> Objection:
        return ...


def _is_undo_or_redo(request: Any) -> bool:
    return isinstance(request, tuple | list) and len(request) == 1 and request[0] in ("undo", "redo")
