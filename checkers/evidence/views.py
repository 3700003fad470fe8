"""Views: the commits that the reads of a node have included so far.

A read includes the past of the heads that it names.  Each commit of a view is visited once, however many reads include
it.  Commits are numbers here, because a long history has millions of references between them.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterable
from itertools import repeat

from checkers.evidence.commits import Commits


class Graph:
    """The reported commits as numbers, in the order of the reports, with their parents.

    All commits that no author reported have the number `unknown`.
    """

    def __init__(self, commits: Commits) -> None:
        self._numbers = {commit.id: number for number, commit in enumerate(commits)}
        self.unknown = len(self._numbers)
        number, unknown = self._numbers.get, repeat(self.unknown)
        self.parents = [tuple(map(number, commit.parents, unknown)) for commit in commits]
        self.previous = [number(commit.data["prev"], self.unknown) for commit in commits]

    def number(self, commit: str | None) -> int:
        """The number of the commit with this id."""
        return self._numbers.get(commit, self.unknown)  # type: ignore[arg-type]


class View:
    """The commits that the reads of one node have included.

    `place` has the order in which they came in: 0 for the first commit, -1 for one that no read has included.  `count`
    is their number.  `answered` is the time of the last answer.
    """

    def __init__(self, graph: Graph) -> None:
        self.place = array("i", [-1]) * (graph.unknown + 1)
        self.count = 0
        self.answered = -1
        self._graph = graph
        self._heads: frozenset[int] = frozenset()

    def includes(self, commit: str | None) -> bool:
        """Whether a read has included this commit."""
        return self.place[self._graph.number(commit)] >= 0

    def unseen(self, heads: Iterable[int]) -> list[int] | None:
        """Include the past of `heads`, and return the commits that are new.

        If a commit of this past was not reported, include nothing and return None.
        """
        place, parents, unknown = self.place, self._graph.parents, self._graph.unknown
        new: list[int] = []
        stack = [head for head in heads if place[head] < 0]
        while stack:
            one = stack.pop()
            if place[one] >= 0:
                continue
            if one == unknown:
                self.forget(new)
                return None
            place[one] = self.count
            self.count += 1
            new.append(one)
            for parent in parents[one]:
                if place[parent] < 0:
                    stack.append(parent)
        return new

    def forget(self, new: list[int]) -> None:
        """Take back the last call of `unseen`."""
        for one in new:
            self.place[one] = -1
        self.count -= len(new)

    def move(self, heads: frozenset[int], new: list[int]) -> bool:
        """Take `heads` as those of the last read, if this read includes all that the node's earlier reads included.

        Otherwise change nothing and return False.  Then a former head is missing: it is neither a head now nor the
        previous commit of a new one.
        """
        gone = self._heads - heads
        if gone and not gone <= {self._graph.previous[one] for one in new}:
            return False
        self._heads = heads
        return True
