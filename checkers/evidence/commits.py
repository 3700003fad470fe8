"""The commits of a run, as their authors reported them, and their pasts.

`past` returns every commit that some heads depend on.  It takes O(size), and keeps the last answer, because at the end
all nodes have the same heads.

`reach` returns how many commits of each correct author's chain the heads depend on, as a vector clock (Mattern 1989;
Fidge 1988).  It takes O(chains) for each commit and head, so a hundred thousand reads can be compared with a hundred
thousand writes.  A chain, (author, incarnation), is linear while its author does not fork, so one number is enough.
`accountability` reports correct authors that fork.

Both return None if a commit of that past was not reported.  Only the author's own report of a commit counts.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from itertools import filterfalse
from typing import Any, NamedTuple

Chain = tuple[str, str]
"""(author, incarnation), both in hex."""
Slot = tuple[str, str, int]
"""(author, incarnation, seq), the first two in hex."""


class Commit(NamedTuple):
    """A reported commit.  `data` is that of the `committed` event.

    `parents` are the dependencies and the previous commit of the chain.
    """

    number: int
    t: int
    data: dict[str, Any]
    parents: tuple[str, ...]

    @property
    def id(self) -> str:
        found: str = self.data["id"]
        return found

    @property
    def author(self) -> str:
        found: str = self.data["author"]
        return found

    @property
    def chain(self) -> Chain:
        return (self.data["author"], self.data["incarnation"])

    @property
    def slot(self) -> Slot:
        return (*self.chain, self.data["seq"])


class Commits:
    """All reported commits, in the order of the reports.  `authors` are the correct ones."""

    def __init__(self, authors: Collection[str]) -> None:
        self._authors = authors
        self._table: dict[str, Commit] = {}
        self.get = self._table.get
        """The commit with this id, or None if its author did not report it."""
        self._chains: dict[Chain, int] = {}
        self._clocks: dict[str, tuple[int, ...] | None] = {}
        self._asked: tuple[frozenset[str], set[str] | None] | None = None

    def __iter__(self) -> Iterator[Commit]:
        return iter(self._table.values())

    def __len__(self) -> int:
        return len(self._table)

    def tell(self, number: int, t: int, data: dict[str, Any]) -> None:
        """Add the commit of a `committed` event.  A second report of the same commit is ignored."""
        if data["id"] in self._table:
            return
        parents = (*data["deps"], data["prev"]) if data["prev"] else tuple(data["deps"])
        self._table[data["id"]] = Commit(number, t, data, parents)
        if data["author"] in self._authors:
            self._chains.setdefault((data["author"], data["incarnation"]), len(self._chains))

    def position(self, commit: str) -> tuple[int, int] | None:
        """(number of the chain, position in the chain from 1) of a correct author's reported commit, else None."""
        found = self._table.get(commit)
        if found is None:
            return None
        data = found.data
        place = self._chains.get((data["author"], data["incarnation"]))
        return None if place is None else (place, data["seq"] + 1)

    def past(self, heads: Iterable[str]) -> set[str] | None:
        """Every commit that `heads` depend on, including the heads.  None if one of them was not reported."""
        asked = frozenset(heads)
        if self._asked is None or self._asked[0] != asked:
            self._asked = (asked, self._walk(asked))
        return self._asked[1]

    def _walk(self, heads: frozenset[str]) -> set[str] | None:
        seen = set(heads)
        stack = list(heads)
        while stack:
            commit = self._table.get(stack.pop())
            if commit is None:
                return None
            fresh = [one for one in commit.parents if one not in seen]
            seen.update(fresh)
            stack += fresh
        return seen

    def reach(self, heads: Iterable[str]) -> tuple[int, ...] | None:
        """How many commits of each correct author's chain are in the past of `heads`, including the heads.

        None if a commit of that past was not reported.  Call it after the last `tell`.
        """
        merged = self._merged(map(self._clock, heads))
        return None if merged is None else tuple(merged)

    def _clock(self, commit: str) -> tuple[int, ...] | None:
        clocks = self._clocks
        if commit in clocks:
            return clocks[commit]
        entered: set[str] = set()
        stack = [commit]
        while stack:
            one = stack.pop()
            if one in clocks:
                continue
            found = self._table.get(one)
            if found is None:
                clocks[one] = None
            elif one not in entered and (waiting := [*filterfalse(clocks.__contains__, found.parents)]):
                entered.add(one)
                stack += (one, *waiting)
            else:
                # In a cycle a parent still has no clock, which gives None.  Only an invented history has cycles.
                clocks[one] = self._joined(found)
        return clocks[commit]

    def _joined(self, commit: Commit) -> tuple[int, ...] | None:
        joined = self._merged(map(self._clocks.get, commit.parents))
        if joined is None:
            return None
        place = self._chains.get(commit.chain)
        if place is not None and joined[place] <= commit.data["seq"]:
            joined[place] = commit.data["seq"] + 1
        return tuple(joined)

    def _merged(self, clocks: Iterable[tuple[int, ...] | None]) -> list[int] | None:
        """The greatest count for each chain.  None if a clock is None."""
        merged: list[int] = []
        chains = range(len(self._chains))
        for clock in clocks:
            if clock is None:
                return None
            if not merged:
                merged = [*clock]
                continue
            for chain in chains:  # faster than a call of `max` for each chain
                if clock[chain] > merged[chain]:
                    merged[chain] = clock[chain]
        return merged or [0] * len(chains)
