"""Takes two small excerpts from each large cyclic component, in which the search for cycles is quick.

One very stale read puts all transactions since its version into one component.  To search all of that for each class of
cycle takes ten times as long as the rest of the check.  But a cycle in an excerpt is a cycle of the history.  So if an
excerpt has a forbidden one, the verdict is certain, and only otherwise is the whole component needed.

Each cycle has an edge that leads back in the order of completions.  Both excerpts lie around the edge that leads back
furthest.  The first is one cycle through that edge, whose other edges assume as little as they can.  The second has all
edges between the transactions before that edge's source, and shows the short cycles of a history that has many.
"""

from __future__ import annotations

from array import array
from collections import Counter, deque
from collections.abc import Iterator
from itertools import compress, count
from operator import gt

from checkers.transactions.graph import FROM_HUB, NO_EDGE, RW, Edge, Graph, edges_into

LARGE = 5_000
"""A component with more vertices is large."""
NEIGHBOURS = 500
_WITH_RW = 3
"""The level of an rw edge.  That of any other edge is its order."""


def large_components(labels: list[int]) -> set[int]:
    if len(labels) + min(labels) < LARGE:  # so few vertices share their label
        return set()
    return {label for label, size in Counter(labels).items() if size > LARGE}


class Excerpts:
    """`labels` are those of the graph's components."""

    def __init__(self, graph: Graph, labels: list[int], transactions: int) -> None:
        self._graph, self._labels, self._transactions = graph, labels, transactions
        self._first_edge, self._next_edge = edges_into(len(labels), graph.targets)
        self._levels = bytearray(len(graph.sources))
        self._hubs: dict[int, int] = {}
        """For each hub, its first writer."""
        for start, end, (kind, order, _) in graph.batches():
            if level := _WITH_RW if kind == RW else order:
                self._levels[start:end] = bytes([level]) * (end - start)
            if kind == FROM_HUB:
                self._hubs[graph.sources[start]] = min(graph.targets[start:end])

    def of(self, large: set[int]) -> Iterator[list[Edge]]:
        for edge in self._furthest_back(large):
            yield [self._graph.edge(edge), *map(self._graph.edge, self._way_back(edge))]
            yield list(map(self._graph.edge, self._between_neighbours(self._graph.sources[edge])))

    def _furthest_back(self, large: set[int]) -> list[int]:
        """Return one edge of each component.  An edge of real time never leads back."""
        sources, targets, labels = self._graph.sources, self._graph.targets, self._labels
        places = array("i", range(self._transactions + 1))
        places += array("i", [len(places)]) * (len(labels) - len(places))
        for hub, writer in self._hubs.items():
            places[hub] = writer
        furthest: dict[int, tuple[int, int]] = {}
        for edge in compress(count(), map(gt, sources, map(places.__getitem__, targets))):
            source, target = sources[edge], targets[edge]
            label = labels[source]
            if label == labels[target] and label in large:
                furthest[label] = max(furthest.get(label, (0, edge)), (source - places[target], edge))
        return [edge for _, edge in furthest.values()]

    def _way_back(self, edge: int) -> list[int]:
        """Return the edges of a path from the edge's target to its source.

        The search goes backwards, breadth first.  It takes the edges of the next level only when it is stuck.
        """
        sources, targets, labels, levels = self._graph.sources, self._graph.targets, self._labels, self._levels
        first_edge, next_edge = self._first_edge, self._next_edge
        start, goal = targets[edge], sources[edge]
        label = labels[goal]
        onward = {goal: NO_EDGE}
        put_off: list[list[int]] = [[] for _ in range(_WITH_RW + 1)]
        queue = deque([goal])
        for level, waiting in enumerate(put_off):
            for into in waiting:
                if onward.setdefault(sources[into], into) == into:
                    queue.append(sources[into])
            while queue and start not in onward:
                into = first_edge[queue.popleft()]
                while into != NO_EDGE:
                    source = sources[into]
                    if source in onward or labels[source] != label:
                        pass
                    elif levels[into] > level:
                        put_off[levels[into]].append(into)
                    elif source > 0:
                        onward[source] = into
                        queue.append(source)
                    else:  # a helper adds nothing to the length
                        onward[source] = into
                        queue.appendleft(source)
                    into = next_edge[into]
            if start in onward:
                break
        path = [onward[start]]
        while targets[path[-1]] != goal:
            path.append(onward[targets[path[-1]]])
        return path

    def _between_neighbours(self, last: int) -> list[int]:
        sources, targets, labels = self._graph.sources, self._graph.targets, self._labels
        vertices = {txn for txn in range(max(1, last - NEIGHBOURS), last + 1) if labels[txn] == labels[last]}
        vertices.update([sources[edge] for txn in vertices for edge in self._into(txn) if sources[edge] < 0])
        edges = (edge for vertex in vertices for edge in self._into(vertex) if sources[edge] in vertices)
        return sorted(edge for edge in edges if sources[edge] != targets[edge])

    def _into(self, vertex: int) -> Iterator[int]:
        edge = self._first_edge[vertex]
        while edge != NO_EDGE:
            yield edge
            edge = self._next_edge[edge]
