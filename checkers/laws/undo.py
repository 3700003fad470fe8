"""What each bundled meaning demands of a request at its own replica, and of undo and redo.

Libraries agree on undo only as long as a replica hears nothing new: then it is the undo of a plain editor, with two
stacks of earlier values.  News empties our stacks, so an undo that reaches further back may give any value.  It must
only leave the items alone that its replica has never touched.

No other judge knows what an undo has done.  So the wrapped judge gets only the values without an undo in their past.
"""

from __future__ import annotations

from collections import defaultdict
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
        if known & self._undos:
            return None if is_judged else ...
        return self._merges.objection(known, value)

    def _objection_to_update(self, update: Update, editor: _Editor, after: Any) -> Objection:
        if editor.known != update.past:
            editor.forget()
        editor.known = update.past | 1 << update.number
        before = self._values[update.past]
        if _is_undo_or_redo(update.request):
            return self._objection_to_undo(update.request[0], editor, before, after)
        objection = self._meaning.objection_to_request(before, update.request, after)
        touch = self._meaning.touch(before, update.request)
        touched = self._touched_for_all if touch.is_for_all else editor.touched
        touched.update(touch.items)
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
        kept = self._meaning.untouched(before, touched)
        if kept != self._meaning.untouched(after, touched):
            return f"the {action} must leave {kept!r}, which no request of this replica has touched"
        return ...

    def _are_equal(self, first: Any, second: Any) -> bool:
        return bool(self._meaning.comparable(first) == self._meaning.comparable(second))


def _is_undo_or_redo(request: Any) -> bool:
    return isinstance(request, tuple | list) and len(request) == 1 and request[0] in ("undo", "redo")
