"""The dependencies between transactions, in flat arrays, and their strongly connected components (SCCs).

A vertex above 0 is a transaction, and one below 0 an instant of real time.  NOBODY stands for the writer of the initial
state, and for each other transaction that is missing.  It is in no cycle, so the callers need not filter their edges.
"""

from __future__ import annotations

from array import array
from bisect import bisect_right
from collections.abc import Iterable, Sequence
from itertools import compress, count
from operator import eq
from typing import Any, NamedTuple

WW, WR, RW, PROCESS, REALTIME = range(5)
KINDS = ("ww", "wr", "rw", "process", "realtime")
NOBODY = 0


class Edge(NamedTuple):
    """The edge holds in models of at least this `order`.  The workload explains it from `about`."""

    source: int
    target: int
    kind: int
    order: int
    about: Any


class Graph:
    def __init__(self) -> None:
        self.sources, self.targets = array("i"), array("i")
        self._starts = array("q")
        self._labels: list[tuple[int, int, Any]] = []

    def add(self, kind: int, sources: Iterable[int], targets: Iterable[int], about: Any = None, order: int = 0) -> None:
        """Add an edge from each source to the target at the same place."""
        self._starts.append(len(self.sources))
        self._labels.append((kind, order, about))
        self.sources += array("i", sources)
        self.targets += array("i", targets)

    def has_edges(self) -> bool:
        return any(a and b and a != b for a, b in zip(self.sources, self.targets, strict=True))

    def tangles(self, vertices: int, implied: int = 0) -> list[list[Edge]]:
        """Return the edges of each SCC with a cycle, the smallest first.  Other edges imply the last `implied` ones."""
        sources, targets = self.sources, self.targets
        label = components(vertices, sources, memoryview(targets)[: len(targets) - implied])
        if -min(label) == vertices:
            return []
        found: dict[int, list[Edge]] = {}
        for at in compress(count(), map(eq, map(label.__getitem__, sources), map(label.__getitem__, targets))):
            if (a := sources[at]) != (b := targets[at]):
                edge = Edge(a, b, *self._labels[bisect_right(self._starts, at) - 1])
                found.setdefault(label[a], []).append(edge)
        return sorted(found.values(), key=len)


def components(vertices: int, sources: Sequence[int], targets: Sequence[int]) -> list[int]:
    """Return a negative label for each vertex.  No edge leads to a higher label, unless it ends at NOBODY.

    This is the path-based method without recursion.  It walks the edges backwards: most edges come from earlier
    transactions, which are then done, so the path stays short.  The edges into a vertex are a linked list.
    """
    first, following = array("i", [-1]) * vertices, array("i", [-1]) * len(targets)
    for edge, target in enumerate(targets):
        following[edge] = first[target]
        first[target] = edge
    state = [0] * vertices  # 0: new; above 0: the place on the path; below 0: the label
    state[NOBODY] = label = -1
    path: list[int] = []
    bounds: list[int] = []
    calls: list[int] = []
    for root in range(vertices):
        if state[root]:
            continue
        vertex, edge, state[root] = root, first[root], 1
        path.append(root)
        bounds.append(1)
        while True:
            while edge >= 0:
                place = state[sources[edge]]
                if place < 0:
                    edge = following[edge]
                    continue
                if not place:
                    calls.append(edge)
                    vertex = sources[edge]
                    path.append(vertex)
                    state[vertex] = place = len(path)
                    bounds.append(place)
                    edge = first[vertex]
                    continue
                while place < bounds[-1]:
                    bounds.pop()
                edge = following[edge]
            if bounds[-1] == state[vertex]:
                bounds.pop()
                label -= 1
                while not state[vertex] < 0:
                    state[path.pop()] = label
            if not calls:
                break
            edge = calls.pop()
            vertex, edge = targets[edge], following[edge]
    return state
