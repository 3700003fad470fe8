"""Lists with moves: three correct ways to merge pass, and lists that agree on a wrong value do not."""

import pytest

from knhk import Mesh, Untested, meanings
from tests.checkers.laws.logs import Logged, after
from tests.checkers.laws.verdicts import assert_passes, name_of, script_of_failure
from tests.further_cases import nightly


class DeleteWins(Logged):
    """Each element has a last position and a last item.  A change is (action, element, position, item)."""

    def requests(self, fresh):
        places = range(len(self.value()))
        if fresh >= 40:
            return []
        return [
            *(("insert", place, fresh) for place in range(len(places) + 1) if len(places) < 5),
            *(("delete", place) for place in places),
            *(("move", source, target) for source in places for target in places if source != target),
            *(("set", place, fresh) for place in places),
        ]

    def change(self, request, name):
        action, place, *further = request
        shown = self.shown()
        element = name if action == "insert" else shown.pop(place)[1]
        target = further[0] if action == "move" else place
        position = after(shown[target - 1][0] if target else (), name)
        return action, element, position, further[0] if further else None

    def shown(self):
        """The position, the element and the item of each place."""
        positions, items, deleted = {}, {}, set()
        for entry in self.entries():
            self.apply(entry, positions, items, deleted)
        return sorted((positions[element], element, items[element]) for element in positions.keys() - deleted)

    def apply(self, entry, positions, items, deleted):
        action, element, position, item = entry.change
        if action in ("insert", "move"):
            positions[element] = position
        if action in ("insert", "set"):
            items[element] = item
        if action == "delete":
            deleted.add(element)

    def value(self):
        return [item for _, _, item in self.shown()]

    def is_concurrent_to(self, entry, action):
        """Whether an earlier entry with this action, which the entry has not seen, exists."""
        earlier = (other for other in self.log.values() if other.name < entry.name and other.name not in entry.seen)
        return any(other.change[0] == action for other in earlier)


class LaterMoveWins(DeleteWins):
    def apply(self, entry, positions, items, deleted):
        super().apply(entry, positions, items, deleted)
        if entry.change[0] == "move":
            deleted.discard(entry.change[1])


class Replayed(DeleteWins):
    """Plays each insert and move again, directly after the element that was its left neighbour."""

    def shown(self):
        elements, items, deleted = [], {}, set()
        for entry in self.entries():
            self.apply(entry, {}, items, deleted)
            action, element, position, _ = entry.change
            if action in ("insert", "move"):
                elements = [other for other in elements if other != element]
                elements.insert(elements.index(position[0]) + 1 if len(position) > 1 else 0, element)
        return [((element,), element, items[element]) for element in elements if element not in deleted]


class UndoesAMove(DeleteWins):
    """It can undo its last request, if that was a move."""

    way_back = None

    def requests(self, fresh):
        return super().requests(fresh) + ([("undo",)] if self.way_back else [])

    def change(self, request, name):
        way_back, self.way_back = self.way_back, None
        if request == ("undo",):
            return self.undone(*way_back, name)
        if request[0] == "move":
            self.way_back = self.shown()[request[1]]
        return super().change(request, name)

    def undone(self, position, element, item, name):
        return "move", element, position, None


@pytest.mark.parametrize("kind", [Replayed, *nightly(DeleteWins, LaterMoveWins, UndoesAMove)], ids=name_of)
def test_a_correct_list_passes(kind):
    assert_passes(kind, meanings.movable_list)


class DeletesAndInserts(DeleteWins):
    """Each of two concurrent moves leaves a copy."""

    def shown(self):
        moves = [entry for entry in self.entries() if entry.change[0] == "move"]
        shown = super().shown()
        copies = []
        for position, element, item in shown:
            own = [move for move in moves if move.change[1] == element]
            latest = [move for move in own if not any(move.name in other.seen for other in own)]
            copies += [(move.change[2], element, item) for move in latest if move.change[2] != position]
        return sorted(shown + copies)


class LosesOnConflict(DeleteWins):
    def apply(self, entry, positions, items, deleted):
        super().apply(entry, positions, items, deleted)
        if entry.change[0] == "move" and self.is_concurrent_to(entry, "move"):
            deleted.add(entry.change[1])


class DropsAConcurrentMove(DeleteWins):
    def apply(self, entry, positions, items, deleted):
        if entry.change[0] != "move" or not self.is_concurrent_to(entry, "insert"):
            super().apply(entry, positions, items, deleted)


class DropsAConcurrentDelete(DeleteWins):
    def apply(self, entry, positions, items, deleted):
        if entry.change[0] != "delete" or not self.is_concurrent_to(entry, "insert"):
            super().apply(entry, positions, items, deleted)


class DropsAConcurrentSet(DeleteWins):
    def apply(self, entry, positions, items, deleted):
        if entry.change[0] != "set" or not self.is_concurrent_to(entry, "move"):
            super().apply(entry, positions, items, deleted)


class UndoesByACopy(UndoesAMove):
    """If a concurrent move has won, the undo inserts the item at its old place, and finds nothing to delete."""

    def undone(self, position, element, item, name):
        own_move = self.log[max(name for name in self.log if name[1] == self.me)]
        if own_move.change[2] in (shown[0] for shown in self.shown()) or item not in self.value():
            return super().undone(position, element, item, name)
        return "insert", name, position, item


class CountsTheMovedElement(DeleteWins):
    def change(self, request, name):
        if request[0] == "move" and request[1] < request[2]:
            request = ("move", request[1], request[2] - 1)
        return super().change(request, name)


@pytest.mark.parametrize(
    ("kind", "objection"),
    [
        (UndoesByACopy, "stands twice, although no request"),
        (DropsAConcurrentMove, "no move explains"),
        (DropsAConcurrentDelete, "was deleted"),
        (CountsTheMovedElement, r"\('move', 0, 1\) must give"),
        *nightly(
            (DeletesAndInserts, "stands twice"), (LosesOnConflict, "is lost"), (DropsAConcurrentSet, "in place of")
        ),
    ],
    ids=name_of,
)
def test_a_wrong_list_is_found(kind, objection):
    script_of_failure(kind, objection, meanings.movable_list)


def test_merges_are_left_open_after_a_repeated_item():
    a, b = mesh = Mesh(DeleteWins, 2, meaning=meanings.movable_list)
    a.do(("insert", 0, "x"))
    a.hear(b.do(("insert", 0, "x")))
    assert (mesh.tally.judged, mesh.tally.unjudged) == (1, 2)


def test_a_move_beyond_the_end_is_refused():
    class Lenient(DeleteWins):
        def change(self, request, name):
            return super().change((*request[:2], 0), name)

    a, _ = Mesh(Lenient, 2, meaning=meanings.movable_list)
    a.do(("insert", 0, 0))
    with pytest.raises(Untested, match="for a length of 1"):
        a.do(("move", 0, 1))
