"""Words, ranges, marks and undo: correct texts pass, and texts that agree on a wrong value do not."""

import pytest

from knhk import Mesh, Replica, Untested, meanings
from tests.checkers.laws.editors import Marked, Undoing, Words
from tests.checkers.laws.logs import after
from tests.checkers.laws.verdicts import assert_passes, name_of, script_of_failure
from tests.further_cases import nightly


class PastesLists(Words):
    def requests(self, fresh):
        requests = super().requests(fresh)
        return [
            ("paste", place, [*what]) if action == "insert" else (action, place, what)
            for action, place, what in requests
        ]

    def value(self):
        return list(super().value())


class Interleaves(Words):
    def word(self, position, items, name):
        return {(*position, (-name[0], offset, name[1])): item for offset, item in enumerate(items)}


class CoversOnlyWhatItSaw(Marked):
    def colour(self, position, marks):
        (insert,) = [
            entry for entry in self.log.values() if entry.change[0] == "insert" and position in entry.change[1]
        ]
        return super().colour(position, [mark for mark in marks if insert.name in mark.seen])


class LosesAConcurrentMark(Marked):
    """Of two concurrent marks, only the later one counts, also where they do not overlap."""

    rival = "mark"

    def marks(self):
        rivals = [entry for entry in self.log.values() if entry.change[0] == self.rival]
        return [
            mark
            for mark in super().marks()
            if not any(other.name > mark.name and mark.name not in other.seen for other in rivals)
        ]


@pytest.mark.parametrize(
    ("kind", "meaning"),
    [
        (Words, meanings.sequence_without_interleaving),
        (Marked, meanings.peritext),
        (LosesAConcurrentMark, meanings.rich_text),
        (Undoing, meanings.sequence),
        *nightly(
            (PastesLists, meanings.sequence), (Interleaves, meanings.sequence), (CoversOnlyWhatItSaw, meanings.peritext)
        ),
    ],
    ids=name_of,
)
def test_a_correct_text_passes(kind, meaning):
    assert_passes(kind, meaning)


class PastesBackward(Words):
    def word(self, position, items, name):
        return {after(position, name, -offset): item for offset, item in enumerate(items)}


class DeletesFromEndToEnd(Words):
    """A range also takes the letters that were inserted into it concurrently."""

    def shown(self):
        spans = [entry.change[1] for entry in self.log.values() if entry.change[0] == "hide"]
        return [(at, item) for at, item in super().shown() if not any(span[0] < at < span[-1] for span in spans)]


class MarksOneTooFew(Marked):
    def change(self, request, name):
        if request[0] == "mark" and request[2] > 1:
            request = (*request[:2], request[2] - 1, *request[3:])
        return super().change(request, name)


class LosesAMarkBesideAnInsert(LosesAConcurrentMark):
    rival = "insert"


class MarksByPlace(Marked):
    """A mark keeps the places of its request, so a concurrent insert shifts it."""

    def change(self, request, name):
        return (*super().change(request, name), request[1])

    def marks(self):
        shifted = []
        for mark in super().marks():
            earlier = Words(self.me)
            earlier.log = {name: entry for name, entry in self.log.items() if name < mark.name}
            positions = [position for position, _ in earlier.shown()]
            start = positions[min(mark.change[4], len(positions) - 1)] if positions else mark.change[1]
            shifted.append(mark._replace(change=("mark", start, *mark.change[2:])))
        return shifted


class UndoesTheOldest(Undoing):
    def step_back(self, stack):
        return stack.pop(0)


class RedoesOneLetter(Undoing):
    def step_back(self, stack):
        action, positions = stack.pop()
        return action, positions[:1] if stack is self.stacks["redo"] else positions


class UndoesByPlace(Undoing):
    """The undo of an insert deletes what is now at its places, which may be the letters of another replica."""

    def reverse(self, change):
        action, positions = super().reverse(change)
        every = sorted({*positions, *(position for position, _ in self.shown())})
        return (action, [every.index(position) for position in positions]) if action == "hide" else (action, positions)

    def step_back(self, stack):
        action, places = stack.pop()
        if action == "show":
            return action, places
        return action, [position for place, (position, _) in enumerate(self.shown()) if place in places]


class InsertsAtTheFrontAfterAnUndo(Undoing):
    def change(self, request, name):
        if request[0] == "insert" and self.stacks["redo"]:
            request = ("insert", 0, request[2])
        return super().change(request, name)


@pytest.mark.parametrize(
    ("kind", "meaning", "objection"),
    [
        (PastesBackward, meanings.sequence, r"\('insert', 0, '..'\) must give"),
        (Interleaves, meanings.sequence_without_interleaving, "were typed as one word"),
        (MarksOneTooFew, meanings.rich_text, r"\('mark', .* must give"),
        (LosesAConcurrentMark, meanings.peritext, "the mark 'colour' of .* must be"),
        (UndoesTheOldest, meanings.sequence, "the undo must give"),
        (RedoesOneLetter, meanings.sequence, "the redo must give"),
        (UndoesByPlace, meanings.sequence, "which no request of this replica has touched"),
        *nightly(
            (DeletesFromEndToEnd, meanings.sequence, "its updates leave the items"),
            (LosesAMarkBesideAnInsert, meanings.rich_text, "the mark 'colour' of .* must be"),
            (MarksByPlace, meanings.rich_text, "the mark 'colour' of .* must be"),
            (InsertsAtTheFrontAfterAnUndo, meanings.sequence, r"\('insert', .* must give"),
        ),
    ],
    ids=name_of,
)
def test_a_wrong_text_is_found(kind, meaning, objection):
    script_of_failure(kind, objection, meaning)


class UndoingCounter(Replica):
    def __init__(self, me):
        super().__init__(me)
        self.added, self.own = {}, []

    def requests(self, fresh):
        return [("add", 1), ("add", 2), *([("undo",)] if self.own else [])]

    def do(self, request):
        if request[0] == "add":
            self.own.append(request[1])
        amount = request[1] if request[0] == "add" else -self.taken_back()
        message = {(self.me, len(self.added)): amount}
        self.hear(message)
        return message

    def taken_back(self):
        return self.own.pop()

    def hear(self, message):
        self.added |= message

    def value(self):
        return sum(self.added.values())


def test_each_bundled_meaning_knows_undo():
    class TakesBackTheFirst(UndoingCounter):
        def taken_back(self):
            return self.own.pop(0)

    assert_passes(UndoingCounter, meanings.counter)
    script_of_failure(TakesBackTheFirst, "the undo must give", meanings.counter)


def test_the_meaning_undo_takes_any_requests():
    assert_passes(Undoing, meanings.undo)
    script_of_failure(RedoesOneLetter, "the redo must give", meanings.undo)


def test_the_pieces_of_a_delta_do_not_count():
    whole = [{"insert": "ab", "attributes": {"bold": True, "link": None}}, {"insert": "c"}]
    divided = [{"insert": letter, "attributes": {"bold": True}} for letter in "ab"] + [
        {"insert": "c", "attributes": {}}
    ]
    assert meanings.rich_text.comparable(whole) == meanings.rich_text.comparable(divided)


def test_a_rich_text_must_show_a_delta():
    with pytest.raises(Untested, match="needs a value such as"):
        Mesh(Words, 2, meaning=meanings.rich_text)


def test_a_range_beyond_the_end_is_refused():
    a, _ = Mesh(Words, 2, meaning=meanings.sequence)
    a.do(("insert", 0, "ab"))
    with pytest.raises(Untested, match="for a length of 2"):
        a.do(("delete", 1, 2))
