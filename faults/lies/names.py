"""Finds out which node a part of a message names as its author.

A protocol may use the names that the harness gave to the nodes.  It may also have its own, such as numbers or public
keys.  These are learned: a field is the author's if each sender always has the same value in it, and no other has that.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any

from faults.lies.trees import SEQUENCES, Path, Tree, children, get, is_branch, leaves, put

DEPTH_MAX = 3
SURE_AFTER = 3
"""So many different messages of two senders each must agree."""
LESSONS_MAX = 400

Form = dict[int, Any]
"""The name of each node, in one way of naming them."""


class Names:
    def __init__(self, names: Sequence[str]) -> None:
        self.nodes = len(names)
        self._given: Form = dict(enumerate(names))
        self._learned: dict[Any, Form] = {}  # by the field's key
        self._guesses: dict[Any, Form] = {}
        self._refuted: set[Any] = set()
        self._sightings: Counter[tuple[Any, int]] = Counter()
        self._lessons = 0

    def learn(self, sender: int, message: Tree) -> None:
        """Only the outer fields count.  Inner ones often belong to what another node has said."""
        self._lessons += 1
        if self._lessons > LESSONS_MAX or not isinstance(message, dict):
            return
        outer = {path[-1]: value for path, value in sorted(leaves(message), key=_deepest_first) if len(path) <= 2}
        for key, value in outer.items():
            if key not in self._refuted:
                self._note(key, sender, value)

    def _note(self, key: Any, sender: int, value: Any) -> None:
        form = self._guesses.setdefault(key, {})
        is_known = form.setdefault(sender, value) == value
        if not is_known or list(form.values()).count(value) > 1:
            self._refuted.add(key)
            self._learned.pop(key, None)
            return
        self._sightings[key, sender] += 1
        if sum(self._sightings[key, node] >= SURE_AFTER for node in form) >= 2:
            self._learned[key] = form

    def _named(self, key: Any, value: Any) -> tuple[int, Form] | None:
        """A number is a name only under a learned key, or at the head of a pair."""
        if isinstance(value, (str, bytes)) or key == 0:
            forms = [self._given, *self._learned.values()]
        elif key in self._learned:
            forms = [self._learned[key]]
        else:
            return None
        for form in forms:
            for node, name in form.items():
                if name == value:
                    return node, form
                if key == 0 and str(name) == value:  # a number as the key of a JSON object
                    return node, {other: str(its_name) for other, its_name in form.items()}
        return None

    def _fields(self, part: Tree) -> Iterator[tuple[Path, int, Form]]:
        """Yield the fields that name a node: the outer ones first, and among them those that have named senders."""
        level: list[tuple[Path, Tree]] = [((), part)]
        for _ in range(DEPTH_MAX):
            fields = [((*path, key), value) for path, inner in level for key, value in children(inner)]
            for path, value in sorted(fields, key=lambda field: field[0][-1] not in self._learned):
                if not is_branch(value) and (named := self._named(path[-1], value)):
                    yield path, *named
            level = [(path, value) for path, value in fields if isinstance(value, dict)]

    def author(self, part: Tree) -> int | None:
        return next((node for _, node, _ in self._fields(part)), None)

    def renamed(self, part: Tree, node: int) -> Tree:
        """Return the part with `node` in each place where it has named its author."""
        author = self.author(part)
        for path, named, form in self._fields(part):
            if named == author and node in form:
                part = put(part, path, form[node])
        return part

    def voters(self, part: Tree) -> list[int]:
        """Return the author of each item, if the part is a collection of votes.  Otherwise return no one."""
        authors = [self.author(entry) for entry in entries_of(part)]
        return [] if None in authors else [author for author in authors if author is not None]

    def is_certificate(self, part: Tree) -> bool:
        """Requests may also name nodes, but only votes are by several different ones."""
        return self.is_votes(part) and len(set(self.voters(part))) == len(part) > 1

    def is_votes(self, part: Tree) -> bool:
        """A list whose items name their authors, or a dictionary whose keys are names."""
        if isinstance(part, dict):
            return bool(part) and all(self._named(0, key) for key in part)
        return isinstance(part, SEQUENCES) and self.author(get(part, (0,))) is not None and bool(self.voters(part))


def entries_of(votes: Tree) -> list[Tree]:
    """The items of a dictionary become pairs of a name and a value."""
    return [list(pair) for pair in votes.items()] if isinstance(votes, dict) else list(votes)


def _deepest_first(field: tuple[Path, Any]) -> int:
    return -len(field[0])
