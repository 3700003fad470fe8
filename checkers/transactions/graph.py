"""The dependencies between transactions, and their strongly connected components.

An edge says that its source must precede its target.  So no order of the transactions exists if the edges form a cycle,
and each cycle lies within one strongly connected component.  A valid history has millions of edges and no cycle.  For
that reason the edges are flat arrays of numbers, and only those in a cyclic component become `Edge` objects.

A vertex is one of these:
- above 0, a transaction;
- NOBODY, the writer of the initial state, and any other transaction that is missing.  It is in no cycle, so the callers
  need not filter their edges;
- below 0, a helper that saves edges.  The first helpers are the instants of real time.  The others are hubs: m readers
  that all miss the same n writes need m + n edges through a hub, and not m * n.
"""

from __future__ import annotations

from array import array
from bisect import bisect_right
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import compress, count
from operator import eq
from typing import Any, NamedTuple

WW, WR, RW, PROCESS, REALTIME, FROM_HUB = range(6)
"""FROM_HUB is the second half of an rw edge that passes a hub."""
KINDS = ("ww", "wr", "rw", "process", "realtime")
NOBODY = 0
DIRECT_MISSES_MAX = 64
"""More pairs of a reader and a writer than this get a hub."""
NO_EDGE = -1


class Edge(NamedTuple):
    """The edge holds in models of at least this `order`.  The workload explains it from `about`."""

    source: int
    target: int
    kind: int
    order: int
    about: Any


class Graph:
    """Edges are added in batches.  All edges of a batch share their kind, their order and their `about`."""

    def __init__(self) -> None:
        self.sources, self.targets = array("i"), array("i")
        self.instants = 0
        """Must be set before the first hub is added, because hubs are numbered after the instants."""
        self._hubs = 0
        self._batch_starts = array("q")
        self._batch_labels: list[tuple[int, int, Any]] = []

    def add(self, kind: int, sources: Iterable[int], targets: Iterable[int], about: Any = None, order: int = 0) -> None:
        """Add an edge from each source to the target at the same place."""
        self._batch_starts.append(len(self.sources))
        self._batch_labels.append((kind, order, about))
        self.sources += array("i", sources)
        self.targets += array("i", targets)

    def add_misses(self, readers: list[int], writers: list[int], about: Any, order: int = 0) -> None:
        """Let an rw edge lead from each reader of one version to each writer that overwrote the version."""
        if len(readers) * len(writers) <= DIRECT_MISSES_MAX:
            self.add(RW, readers * len(writers), [writer for writer in writers for _ in readers], about, order)
            return
        # Through a hub, a transaction that is on both sides would precede itself.
        updaters = sorted(set(readers).intersection(writers))
        is_updater = set(updaters).__contains__
        self._add_hub([reader for reader in readers if not is_updater(reader)], writers, about, order)
        self._add_hub(updaters, [writer for writer in writers if not is_updater(writer)], about, order)
        # Any two updaters are a lost update, which is an anomaly by itself.  So edges between neighbours are enough.
        self.add(RW, updaters[:-1], updaters[1:], about, order)
        self.add(RW, updaters[1:], updaters[:-1], about, order)

    def _add_hub(self, readers: list[int], writers: list[int], about: Any, order: int) -> None:
        if not readers or not writers:
            return
        self._hubs += 1
        hub = -(self.instants + self._hubs)
        self.add(RW, readers, [hub] * len(readers), about, order)
        self.add(FROM_HUB, [hub] * len(writers), writers, about, order)

    def has_edges(self) -> bool:
        pairs = zip(self.sources, self.targets, strict=True)
        return any(source != target and NOBODY not in (source, target) for source, target in pairs)

    def batches(self) -> Iterator[tuple[int, int, tuple[int, int, Any]]]:
        """Yield the range of each batch's edges, and their kind, order and `about`."""
        ends = [*self._batch_starts[1:], len(self.sources)]
        return zip(self._batch_starts, ends, self._batch_labels, strict=False)

    def edge(self, index: int) -> Edge:
        batch = bisect_right(self._batch_starts, index) - 1
        return Edge(self.sources[index], self.targets[index], *self._batch_labels[batch])

    def up_to(self, order: int) -> Graph:
        """Return a copy with the edges that hold in models of this order."""
        copy = Graph()
        copy.instants, copy._hubs = self.instants, self._hubs
        for start, end, label in self.batches():
            _, needed_order, _ = label
            if needed_order <= order:
                copy._batch_starts.append(len(copy.sources))
                copy._batch_labels.append(label)
                copy.sources += self.sources[start:end]
                copy.targets += self.targets[start:end]
        return copy

    def labels(self, transactions: int, *, implied: int = 0) -> list[int]:
        """Return the label of each vertex's strongly connected component.

        Other edges imply the last `implied` edges.  So these change no component, but they may give a better cycle.
        """
        vertices = 1 + transactions
        if self._hubs or any(kind == REALTIME for kind, _, _ in reversed(self._batch_labels)):
            vertices += self.instants + self._hubs  # their negative numbers count from the end of a list
        return components(vertices, self.sources, memoryview(self.targets)[: len(self.targets) - implied])

    def cyclic_components(self, labels: list[int], left_out: Collection[int] = ()) -> list[list[Edge]]:
        """Return the edges of each component that has a cycle, the smallest component first."""
        number_of_components = -min(labels)
        if number_of_components == len(labels) - sum(labels.count(label) - 1 for label in left_out):
            return []
        sources, targets, label_of = self.sources, self.targets, labels.__getitem__
        stays_in_component = map(eq, map(label_of, sources), map(label_of, targets))
        found: dict[int, list[Edge]] = {}
        for index in compress(count(), stays_in_component):
            source = sources[index]
            if labels[source] not in left_out and source != targets[index]:
                found.setdefault(labels[source], []).append(self.edge(index))
        return sorted(found.values(), key=len)


def edges_into(vertices: int, targets: Sequence[int]) -> tuple[array[int], array[int]]:
    """The edges into a vertex are a linked list.  Return the first of each vertex, and the next after each edge."""
    first_edge_into = array("i", [NO_EDGE]) * vertices
    next_edge = array("i", [NO_EDGE]) * len(targets)
    for edge, target in enumerate(targets):
        next_edge[edge] = first_edge_into[target]
        first_edge_into[target] = edge
    return first_edge_into, next_edge


def components(vertices: int, sources: Sequence[int], targets: Sequence[int]) -> list[int]:
    """Return a negative label for each vertex, which is equal within a strongly connected component.

    No edge leads to a higher label, unless it ends at NOBODY.

    This is Gabow's path-based search, without recursion.  `path` has the visited vertices that have no label yet, and
    `boundaries` cuts it into pieces that are known to be strongly connected.  An edge from a vertex on the path merges
    all pieces since that vertex.  A piece is a whole component when the search leaves its first vertex.

    The search walks the edges backwards.  Most edges come from earlier transactions, which have their labels by then,
    so the path stays short.
    """
    first_edge_into, next_edge = edges_into(vertices, targets)
    state = [0] * vertices  # 0: not visited; above 0: the place on the path; below 0: the label
    state[NOBODY] = label = -1
    path: list[int] = []
    boundaries: list[int] = []
    descents: list[int] = []  # the edges by which the search came to the current vertex
    for root in range(vertices):
        if state[root]:
            continue
        vertex, edge = root, first_edge_into[root]
        state[root] = 1
        path.append(root)
        boundaries.append(1)
        while True:
            while edge >= 0:
                place = state[sources[edge]]
                if place < 0:
                    edge = next_edge[edge]
                elif not place:
                    descents.append(edge)
                    vertex = sources[edge]
                    path.append(vertex)
                    state[vertex] = place = len(path)
                    boundaries.append(place)
                    edge = first_edge_into[vertex]
                else:
                    while place < boundaries[-1]:
                        boundaries.pop()
                    edge = next_edge[edge]
            if boundaries[-1] == state[vertex]:
                boundaries.pop()
                label -= 1
                while state[vertex] > 0:
                    state[path.pop()] = label
            if not descents:
                break
            edge = descents.pop()
            vertex, edge = targets[edge], next_edge[edge]
    return state
