"""The meaning of a rich text: a text whose letters have marks, such as "bold".

The letters are judged as a `sequence`.  For the marks of a merged value, the rule is that of Litt, Lim, Kleppmann and
van Hardenberg, "Peritext" (CSCW 2022).  A mark covers the letters in its range.  It may also cover a letter that it did
not see, depending on where that is and on whether the mark expands.  For each key, a letter shows one of the latest
marks that cover it.  An unmark is a mark with the value None.

Yjs keeps a mark as one item at its start and one at its end, and a delete may remove such items.  After concurrent
marks or deletes, a mark can therefore be lost, or spread to the end of the text.  `rich_text` allows this.

A letter tells which element a replica shows.  After a repeated letter, the marks of merged values are left open.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field
from itertools import groupby
from typing import Any, NamedTuple

from checkers.laws.causality import Causality, numbers_in
from checkers.laws.edits import EDITS, SequenceMeaning
from checkers.laws.errors import Untested
from checkers.laws.forms import Forms, hashable
from checkers.laws.judge import NO_REQUEST, Judge, Meaning, Objection, Touch
from checkers.laws.sequences import ListJudge, ListMeaning
from checkers.laws.undo import WithUndo
from checkers.types.update import Update

__tracebackhide__ = True  # pytest shows the message, and not this module
FORMS = Forms(**EDITS, mark=("place", "count", "key", "value"), unmark=("place", "count", "key"))
MARKING = ("mark", "unmark")


class _Letter(NamedTuple):
    letter: str
    marks: dict[str, Any]


class _Mark(NamedTuple):
    place: int
    length: int
    key: str
    value: Any


class RichTextMeaning(Meaning):
    def __init__(self, name: str, *, merges_marks: bool) -> None:
        self.name = name
        self.merges_marks = merges_marks
        """Whether the rule for marks also holds after concurrent marks and deletes."""
        self.text = ListMeaning(name)

    def judge(self) -> Judge:
        return WithUndo(self, _MarksJudge(self))

    def comparable(self, value: Any) -> list[_Letter]:
        """The letters of a delta, each with its marks."""
        is_delta = isinstance(value, list | tuple) and all(map(_is_piece, value))
        if not is_delta:
            example = [{"insert": "ab", "attributes": {"bold": True}}]
            raise Untested(f"{self.name} needs a value such as {example}, but got {value!r}")
        letters = []
        for piece in value:
            marks = {key: mark for key, mark in (piece.get("attributes") or {}).items() if mark is not None}
            letters += [_Letter(letter, marks) for letter in piece["insert"]]
        return letters

    def text_of(self, value: Any) -> str:
        return "".join(letter for letter, _ in self.comparable(value))

    def objection_to_request(self, before: Any, request: Any, after: Any) -> str | None:
        letters, shown = self.comparable(before), self.comparable(after)
        if request[0] in MARKING:
            expected = _marked(letters, _mark_of(request, len(letters), self.text))
        else:
            text = self.text_of(before)
            if objection := self.text.objection_to_request(text, request, self.text_of(after)):
                return objection
            edit = self.text.edit(text, request)
            new_letters = shown[edit.target : edit.target + len(edit.items)]  # their marks are up to the library
            expected = edit.applied(letters, new_letters)
        return None if expected == shown else f"{request!r} must give {_delta(expected)!r}"

    def touch(self, before: Any, request: Any) -> Touch:
        return Touch([]) if request[0] in MARKING else self.text.touch(self.text_of(before), request)

    def items(self, value: Any) -> list[Any]:
        return list(self.text_of(value))


def _is_piece(piece: Any) -> bool:
    if not isinstance(piece, dict):
        return False
    return isinstance(piece.get("insert"), str) and isinstance(piece.get("attributes") or {}, dict)


def _mark_of(request: Any, length: int, text: SequenceMeaning) -> _Mark:
    _, place, count, key, *value = request
    text.check_range(request, place, count, length)
    return _Mark(place, count, key, value[0] if value else None)


def _marked(letters: list[_Letter], mark: _Mark) -> list[_Letter]:
    marked = list(letters)
    for place in range(mark.place, mark.place + mark.length):
        letter, marks = letters[place]
        others = {key: value for key, value in marks.items() if key != mark.key}
        marked[place] = _Letter(letter, others if mark.value is None else others | {mark.key: mark.value})
    return marked


def _delta(letters: list[_Letter]) -> list[dict[str, Any]]:
    pieces: list[dict[str, Any]] = []
    for marks, some in groupby(letters, key=lambda letter: letter.marks):
        pieces.append({"insert": "".join(letter for letter, _ in some)})
        if marks:
            pieces[-1]["attributes"] = marks
    return pieces


@dataclass
class _Key:
    """The marks with one key.  Its integers are sets of updates."""

    marks: int = 0
    with_value: dict[Any, int] = field(default_factory=lambda: defaultdict(int))
    covering: dict[str, int] = field(default_factory=lambda: defaultdict(int))
    """For each letter, the marks that had it in their range."""


class _MarksJudge(Judge):
    def __init__(self, meaning: RichTextMeaning) -> None:
        self._meaning = meaning
        self._letters = ListJudge(meaning.text)
        self._causality = Causality()
        self._texts: dict[int, str] = {}
        self._keys: dict[str, _Key] = defaultdict(_Key)
        self._deletes = 0
        self._insert_of: dict[str, int] = {}
        self._is_open = False

    def note(self, update: Update, author: int, time: int) -> None:
        self._causality.note(update)
        if update.request is not NO_REQUEST:
            FORMS.check(update.request, self._meaning.name)
            if update.request[0] in MARKING:
                update = Update(NO_REQUEST, update.number, update.past)
        self._letters.note(update, author, time)

    def objection(self, known: int, value: Any) -> Objection:
        text = self._texts[known] = self._meaning.text_of(value)
        if update := self._causality.request_behind(known):
            self._record(update)
        objection = self._letters.objection(known, text)
        if objection is not None:
            return objection
        if self._is_open:
            return ...
        letters = self._meaning.comparable(value)
        keys = [*self._keys, *(key for _, marks in letters for key in marks)]
        for key in dict.fromkeys(keys):
            if wrong := self._wrong_mark(known, letters, key):
                return wrong
        return None

    def _record(self, update: Update) -> None:
        bit, text = 1 << update.number, self._texts[update.past]
        if update.request[0] in MARKING:
            mark = _mark_of(update.request, len(text), self._meaning.text)
            key = self._keys[mark.key]
            key.marks |= bit
            key.with_value[hashable(mark.value)] |= bit
            for letter in text[mark.place : mark.place + mark.length]:
                key.covering[letter] |= bit
        elif update.request[0] == "delete":
            self._deletes |= bit
        else:
            for letter in self._meaning.text.edit(text, update.request).items:
                self._is_open |= letter in self._insert_of
                self._insert_of[letter] = update.number

    def _wrong_mark(self, known: int, letters: list[_Letter], name: str) -> str | None:
        key = self._keys[name]
        marks = key.marks & known
        is_strict = self._meaning.merges_marks or self._are_in_a_row((marks | self._deletes) & known)
        for letter, shown in letters:
            value = shown.get(name)
            covering = key.covering[letter] & known if is_strict else 0
            allowed = self._may_win(letter, marks, covering) if is_strict else marks
            if key.with_value[hashable(value)] & allowed or (value is None and not covering):
                continue
            values = [repr(other) for other, updates in key.with_value.items() if updates & allowed]
            if not covering:
                values.append("None")
            return f"the mark {name!r} of {letter!r} must be {' or '.join(dict.fromkeys(values))}"
        return None

    def _may_win(self, letter: str, marks: int, covering: int) -> int:
        """The marks that cover the letter or did not see it, and that no covering mark has replaced."""
        insert = self._insert_of[letter]
        blind = marks & (self._causality.updates[insert].past | self._causality.concurrent[insert])
        replaced = 0
        for number in numbers_in(covering):
            replaced |= self._causality.updates[number].past
        return (covering | blind) & ~replaced

    def _are_in_a_row(self, updates: int) -> bool:
        """Whether no two of the updates are concurrent."""
        return not any(self._causality.concurrent[number] & updates for number in numbers_in(updates))
