"""Trees with moves: correct ways to resolve conflicts pass, and trees that agree on a wrong value do not."""

import pytest

from knhk import Mesh, Untested, meanings
from tests.checkers.laws.logs import Logged
from tests.checkers.laws.verdicts import assert_passes, name_of, script_of_failure
from tests.further_cases import nightly

TRASH = "trash"


def way_up(parents, node):
    """The node and those above it, until the root, the trash or a repetition."""
    way = [node]
    while way[-1] in parents and parents[way[-1]] not in way:
        way.append(parents[way[-1]])
    return way


class SkipsCycles(Logged):
    """Plays the moves in the order of their time, and skips one that would form a cycle.  A delete moves to a trash."""

    def requests(self, fresh):
        tree = dict(self.value())
        if fresh >= 40:
            return []
        return [
            *(("create", fresh, parent) for parent in (None, *tree) if len(tree) < 5),
            *(("move", node, parent) for node in tree for parent in (None, *tree) if node not in way_up(tree, parent)),
            *(("delete", node) for node in tree),
        ]

    def parents(self):
        parents = {}
        for entry in self.entries():
            _, node, parent, *_ = *entry.change, TRASH
            self.place(parents, node, parent, entry)
        return parents

    def place(self, parents, node, parent, entry):
        if node not in way_up(parents, parent):
            parents[node] = parent

    def value(self):
        parents = self.parents()
        return {node: parent for node, parent in parents.items() if way_up(parents, node)[-1] is None}


class OffersCycles(SkipsCycles):
    def requests(self, fresh):
        tree = self.value()
        return super().requests(fresh) + [("move", parent, node) for node, parent in tree.items() if parent is not None]


class CyclesToTheRoot(SkipsCycles):
    def place(self, parents, node, parent, entry):
        parents[node] = None if node in way_up(parents, parent) else parent


class DeletesWhatItSaw(SkipsCycles):
    """A delete removes the nodes that its replica saw below.  What is put there concurrently goes to the root."""

    def change(self, request, name):
        tree = self.value()
        if request[0] == "delete":
            return "delete", {node for node in tree if request[1] in way_up(tree, node)}
        return request

    def value(self):
        parents = {}
        for entry in self.entries():
            if entry.change[0] == "delete":
                kept = [node for node in parents if node not in entry.change[1]]
                parents = {node: parents[node] if parents[node] in kept else None for node in kept}
                continue
            action, node, parent = entry.change
            if action == "create" or node in parents:
                self.place(parents, node, parent if parent in parents else None, entry)
        return parents


class AsJson(SkipsCycles):
    def value(self):
        return {str(node): None if parent is None else int(parent) for node, parent in super().value().items()}

    def requests(self, fresh):
        plain = SkipsCycles(self.me)
        plain.log = self.log
        return plain.requests(fresh)


class Ordered(SkipsCycles):
    def requests(self, fresh):
        requests = []
        for request in super().requests(fresh):
            if request[0] == "delete":
                requests.append(request)
            else:
                siblings = sum(node != request[1] and parent == request[2] for node, parent in self.value())
                requests += [(*request, place) for place in sorted({0, siblings // 2, siblings})]
        return requests

    def place(self, parents, node, parent, entry):
        if node in way_up(parents, parent):
            return
        parents.pop(node, None)
        siblings = [other for other in parents if parents[other] == parent]
        parents[node] = parent
        for other in siblings[self.place_of(entry) :]:
            parents[other] = parents.pop(other)

    def place_of(self, entry):
        return entry.change[3] if entry.change[0] != "delete" else 0

    def value(self):
        return list(super().value().items())


@pytest.mark.parametrize(
    "kind", [SkipsCycles, *nightly(OffersCycles, CyclesToTheRoot, DeletesWhatItSaw, AsJson)], ids=name_of
)
def test_a_correct_tree_passes(kind):
    assert_passes(kind, meanings.tree)


class PlacesSiblingsAgain(Ordered):
    def change(self, request, name):
        if request[0] == "delete":
            return request
        return (*request, [node for node, parent in self.value() if parent == request[2] and node != request[1]])

    def place(self, parents, node, parent, entry):
        if entry.change[0] != "delete":
            for sibling in entry.change[4]:
                if parents[sibling] != parent:
                    SkipsCycles.place(self, parents, sibling, parent, entry)
        super().place(parents, node, parent, entry)


@pytest.mark.parametrize("kind", [Ordered, *nightly(PlacesSiblingsAgain)], ids=name_of)
def test_a_correct_ordered_tree_passes(kind):
    assert_passes(kind, meanings.ordered_tree)


class HidesCycles(SkipsCycles):
    def place(self, parents, node, parent, entry):
        parents[node] = parent


class ShowsCycles(HidesCycles):
    def value(self):
        parents = self.parents()
        return {node: parent for node, parent in parents.items() if way_up(parents, node)[-1] != TRASH}


class ShowsOrphans(SkipsCycles):
    def value(self):
        return {node: parent for node, parent in self.parents().items() if parent != TRASH}

    def requests(self, fresh):
        parents = self.value().values()
        return [request for request in super().requests(fresh) if request[0] != "delete" or request[1] not in parents]


class KeepsBothPlaces(SkipsCycles):
    def value(self):
        tree = super().value()
        moves = [entry for entry in self.entries() if entry.change[0] == "move" and entry.change[1] in tree]
        latest = [move for move in moves if not any(move.name in other.seen for other in self.log.values())]
        return sorted({*tree.items(), *(move.change[1:] for move in latest)}, key=repr)


class DropsWhatIsConcurrent(SkipsCycles):
    action = "move"

    def place(self, parents, node, parent, entry):
        unseen = [other for other in self.log.values() if other.name < entry.name and other.name not in entry.seen]
        if entry.change[0] != self.action or not any(other.change[0] == "create" for other in unseen):
            super().place(parents, node, parent, entry)


class DropsADelete(DropsWhatIsConcurrent):
    action = "delete"


class AlwaysLast(Ordered):
    def place_of(self, entry):
        return len(self.log)


@pytest.mark.parametrize(
    ("kind", "objection"),
    [
        (HidesCycles, "is lost"),
        (ShowsCycles, "form a cycle"),
        (ShowsOrphans, "is not in the tree"),
        (KeepsBothPlaces, "stands twice"),
        (DropsWhatIsConcurrent, "the parent of .* must be"),
        (DropsADelete, "was deleted"),
    ],
    ids=name_of,
)
def test_a_wrong_tree_is_found(kind, objection):
    script_of_failure(kind, objection, meanings.tree)


def test_a_wrong_place_among_siblings_is_found():
    script_of_failure(AlwaysLast, "must give", meanings.ordered_tree)


@pytest.mark.parametrize(
    ("request_", "refusal"), [(("delete", 5), "a shown one"), (("create", 0, 5), "the parent must be a shown node")]
)
def test_a_request_for_an_unknown_node_is_refused(request_, refusal):
    a, _ = Mesh(SkipsCycles, 2, meaning=meanings.tree)
    with pytest.raises(Untested, match=refusal):
        a.do(request_)
