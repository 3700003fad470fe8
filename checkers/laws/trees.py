"""The meaning of a tree whose nodes can be moved.

Concurrent moves can form a cycle, and a node can be moved into or out of a deleted subtree.  Libraries resolve this in
different ways.  Kleppmann, Mulligan, Gomes and Beresford, "A highly-available move operation for replicated trees"
(2021), skip the later move.  Others hang a node below an earlier parent or the root.  So this judge demands only:

1. Each node stands once, and its parents lead to the root.
2. A node is there, unless a delete may have hit it or a node above it.  A deleted node is gone, unless a concurrent
   move or create may have saved it.
3. A node has the parent of one of its latest placements, which are its create and its moves.  If it may hang below a
   cycle or a deleted node, it may also have the root, or any node that was ever above it.

The order of siblings is judged only at the replica of a request.  Replicas must still agree on it.  To make room for a
node, a library may place its siblings again, as Loro does if their positions are equal.  So in an ordered tree, a
placement also counts as a move of each sibling to the parent that it has.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable
from typing import Any

from checkers.laws.causality import Causality, numbers_in
from checkers.laws.errors import Untested
from checkers.laws.forms import Forms, hashable
from checkers.laws.judge import NO_REQUEST, Judge, Meaning, Objection
from checkers.laws.undo import WithUndo
from checkers.types.update import Update

__tracebackhide__ = True  # pytest shows the message, and not this module
Node = Hashable
"""None is the root."""
Pairs = list[tuple[Node, Node]]
"""Each node with its parent.  Siblings are in their order."""
Parents = dict[Node, set[Node]]
"""Each node with the parents that it may have."""


class TreeMeaning(Meaning):
    def __init__(self, name: str, *, is_ordered: bool) -> None:
        self.name = name
        self.is_ordered = is_ordered
        placement = ("node", "parent", "place") if is_ordered else ("node", "parent")
        self.forms = Forms(create=placement, move=placement, delete=("node",))

    def judge(self) -> Judge:
        return WithUndo(self, _TreeJudge(self))

    def pairs(self, value: Any) -> Pairs:
        pairs = list(value.items()) if isinstance(value, dict) else value
        is_collection = isinstance(pairs, list | tuple | set)
        if not (is_collection and all(isinstance(pair, list | tuple) and len(pair) == 2 for pair in pairs)):
            raise Untested(f"{self.name} needs a list of pairs (node, parent), or a dict, but got {value!r}")
        return [(_node(node), _node(parent)) for node, parent in pairs]

    def comparable(self, value: Any) -> Any:
        pairs = self.pairs(value)
        return _children(pairs) if self.is_ordered else Counter(pairs)

    def objection_to_request(self, before: Any, request: Any, after: Any) -> str | None:
        pairs = self.pairs(before)
        if _wrong_shape(pairs):
            return None  # two replicas can undo their deletes of one node, and each makes a copy
        expected = self._edited(pairs, request)
        return None if self.comparable(expected) == self.comparable(after) else f"{request!r} must give {expected!r}"

    def _edited(self, pairs: Pairs, request: Any) -> Pairs:
        action, node = request[0], _node(request[1])
        nodes = {shown for shown, _ in pairs}
        if (node in nodes) == (action == "create") or node is None:
            raise Untested(f"{self.name} got {request!r}; a create needs a new node, and other requests a shown one")
        below = _subtrees([node], _children(pairs))
        if action == "delete":
            return [pair for pair in pairs if pair[0] not in below]
        parent = _node(request[2])
        if parent is not None and parent not in nodes:
            raise Untested(f"{self.name} got {request!r}; the parent must be a shown node, or None for the root")
        if parent in below:
            return pairs
        rest = [pair for pair in pairs if pair[0] != node]
        # The node can stand before each of its siblings, or at the end.
        places = [*(index for index, pair in enumerate(rest) if pair[1] == parent), len(rest)]
        place = request[3] if self.is_ordered else len(places) - 1
        if not (isinstance(place, int) and 0 <= place < len(places)):
            raise Untested(f"{self.name} got {request!r} for {len(places) - 1} siblings; places count from 0")
        rest.insert(places[place], (node, parent))
        return rest


def _node(name: Any) -> Node:
    """A key in JSON is a string, so the node 7 is also the node "7"."""
    return str(name) if isinstance(name, int) else hashable(name)


def _children(pairs: Iterable[tuple[Node, Node]]) -> dict[Node, list[Node]]:
    children: dict[Node, list[Node]] = {}
    for node, parent in pairs:
        children.setdefault(parent, []).append(node)
    return children


def _subtrees(tops: Iterable[Node], children: dict[Node, list[Node]]) -> set[Node]:
    """These nodes, and all below them."""
    found = set(tops)
    waiting = list(found)
    while waiting:
        new = set(children.get(waiting.pop(), ())) - found
        found |= new
        waiting += new
    return found


def _all_children(parents: Parents) -> dict[Node, list[Node]]:
    return _children((node, parent) for node, some in parents.items() for parent in some)


def _ancestors(node: Node, parents: Parents) -> set[Node]:
    upward = {child: list(some) for child, some in parents.items()}
    return _subtrees([node], upward) - {node}


def _below_a_cycle(parents: Parents) -> set[Node]:
    """The nodes of which some way upward never reaches the root.  The others are peeled off, from the root down."""
    children = _all_children(parents)
    open_parents = {node: len(some) for node, some in parents.items()}
    waiting: list[Node] = [None]
    while waiting:
        for child in children.get(waiting.pop(), ()):
            open_parents[child] -= 1
            if not open_parents[child]:
                waiting.append(child)
    return {node for node, count in open_parents.items() if count}


def _wrong_shape(pairs: Pairs) -> str | None:
    counts = Counter(node for node, _ in pairs)
    rooted = _subtrees([None], _children(pairs))
    for node, parent in pairs:
        if counts[node] > 1:
            return f"{node!r} stands twice"
        if parent is not None and parent not in counts:
            return f"the parent of {node!r} is not in the tree"
    for node, _ in pairs:
        if node not in rooted:
            return f"the parents of {node!r} form a cycle"
    return None


class _TreeJudge(Judge):
    """Its integers are sets of updates."""

    def __init__(self, meaning: TreeMeaning) -> None:
        self._meaning = meaning
        self._causality = Causality()
        self._shown: dict[int, Pairs] = {}
        self._placements: dict[Node, int] = defaultdict(int)
        self._parent: dict[int, Node] = {}
        """The parent that each placement has named."""
        self._victims: dict[int, set[Node]] = {}
        """The nodes that each delete has removed at its own replica."""
        self._moves = 0
        self._refused_moves = 0
        """Moves of a node below itself.  A library may keep one, and carry it out after a merge."""
        self._deletes = 0

    def note(self, update: Update, author: int, time: int) -> None:
        if update.request is not NO_REQUEST:
            self._meaning.forms.check(update.request, self._meaning.name)
        self._causality.note(update)

    def objection(self, known: int, value: Any) -> Objection:
        pairs = self._shown[known] = self._meaning.pairs(value)
        if update := self._causality.request_behind(known):
            self._record(update)
        placements = {node: updates & known for node, updates in self._placements.items() if updates & known}
        for node, _ in pairs:
            if node not in placements:
                return f"none of its updates has created {node!r}"
        return (
            _wrong_shape(pairs)
            or self._wrong_presence(known, pairs, placements)
            or self._wrong_parent(known, pairs, placements)
        )

    def _record(self, update: Update) -> None:
        action, node, bit = update.request[0], _node(update.request[1]), 1 << update.number
        below = _subtrees([node], _children(self._shown[update.past]))
        if action == "delete":
            self._deletes |= bit
            self._victims[update.number] = below
            return
        parent = _node(update.request[2])
        if parent in below:
            self._refused_moves |= bit
        if action == "move":
            self._moves |= bit
        elif node in self._placements:
            raise Untested(f"{self._meaning.name} got {update.request!r} again; make each node's name of `fresh`")
        self._placements[node] |= bit
        self._parent[update.number] = parent
        if self._meaning.is_ordered:
            for sibling in _children(self._shown[update.past]).get(parent, ()):
                self._placements[sibling] |= bit
                self._moves |= bit

    def _parents(self, placements: int) -> set[Node]:
        return {self._parent[number] for number in numbers_in(placements)}

    def _hit_by_deletes(self, known: int, parents: Parents) -> set[Node]:
        victims = (node for delete in numbers_in(self._deletes & known) for node in self._victims[delete])
        return _subtrees(victims, _all_children(parents))

    def _wrong_presence(self, known: int, pairs: Pairs, placements: dict[Node, int]) -> str | None:
        shown = {node for node, _ in pairs}
        for delete in numbers_in(self._deletes & known):
            survivors = self._victims[delete] & shown
            if survivors and not self._may_be_saved(delete, known):
                return f"{min(survivors, key=repr)!r} was deleted"
        missing = [node for node in placements if node not in shown]
        if not missing:
            return None
        parents = {node: self._parents(self._not_replaced(updates, known)) for node, updates in placements.items()}
        hit = self._hit_by_deletes(known, parents)
        for node in missing:
            if node not in hit:
                return f"{node!r} is lost, although no delete has hit it or a node above it"
        return None

    def _may_be_saved(self, delete: int, known: int) -> bool:
        concurrent = self._causality.concurrent[delete] & known
        parents = {self._parent.get(number) for number in numbers_in(concurrent)}
        return bool(concurrent & self._moves or parents & self._victims[delete])

    def _not_replaced(self, placements: int, known: int) -> int:
        """Leave out the placements before one that has surely taken effect, as no move or delete was concurrent."""
        rivals = (self._moves | self._deletes) & known
        replaced = 0
        for number in numbers_in(placements & ~self._refused_moves):
            if not self._causality.concurrent[number] & rivals:
                replaced |= self._causality.updates[number].past
        return placements & ~replaced

    def _wrong_parent(self, known: int, pairs: Pairs, placements: dict[Node, int]) -> str | None:
        suspects = []
        for node, parent in pairs:
            latest = self._parents(self._causality.latest(placements[node]))
            if parent not in latest:
                suspects.append((node, parent, latest))
        if not suspects:
            return None
        ever = {node: self._parents(updates) for node, updates in placements.items()}
        in_conflict = _below_a_cycle(ever) | self._hit_by_deletes(known, ever)
        for node, parent, latest in suspects:
            allowed = _ancestors(node, ever) if node in in_conflict else latest
            if parent not in allowed:
                return f"the parent of {node!r} must be {' or '.join(sorted(map(repr, allowed)))}"
        return None
