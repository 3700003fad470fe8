"""Finds short cycles of each class in the cyclic components of a dependency graph.

The classes are Adya's, and differ in the edges that a cycle may have:

    G0              only ww
    G1c             ww and wr
    G-single        one rw
    G-nonadjacent   several rw, of which no two follow each other
    G2-item         any

Edges of process order and real time may be in each class.  They add a suffix to its name.

Each search has three steps.  It keeps the edges that the class allows.  It finds the strongly connected components of
these edges: a cycle of the class exists if an edge of the needed kind lies within a component.  Then it looks for the
shortest way back from the end of such an edge to its start.  To forbid adjacent rw edges, a search gives each vertex
two copies: an rw edge enters the second copy, and no rw edge leaves that copy.

The components decide in linear time whether a cycle exists, so no verdict depends on a timeout.  The budget of steps
limits only two things: the search for a shorter example, and telling G-single from G-nonadjacent.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Collection, Iterable, Iterator
from itertools import chain
from typing import NamedTuple

from checkers.transactions.excerpts import Excerpts, large_components
from checkers.transactions.graph import FROM_HUB, PROCESS, REALTIME, RW, WR, WW, Edge, Graph, components
from checkers.transactions.models import SUFFIXES

Cycle = list[Edge]
Arc = tuple[int, int, Edge]
"""The start and the end of an edge among the vertices of one search, and the edge.  A search makes many of them."""


class CycleClass(NamedTuple):
    name: str
    needed_kind: int
    """Such a cycle has an edge of this kind."""
    covered_by: tuple[str, ...]
    """A cycle of one of these classes rules out the same models, or more."""
    least_length: int = 2
    forbids_adjacent_rw: bool = False


G_SINGLE = CycleClass("G-single", RW, ("G-single",), forbids_adjacent_rw=True)
CLASSES = (
    CycleClass("G0", WW, ("G0",)),
    CycleClass("G1c", WR, ("G0", "G1c")),
    G_SINGLE,
    CycleClass("G-nonadjacent", RW, ("G-single", "G-nonadjacent"), least_length=4, forbids_adjacent_rw=True),
    CycleClass("G2-item", RW, ("G-single", "G-nonadjacent", "G2-item")),
)
EXAMPLES = 3
STEPS = 200_000
"""The budget of one search.  Also the edges of further components in which a class is sought for a shorter example."""


class Finding(NamedTuple):
    """The class of a cycle, and the order that its edges need."""

    cycle_class: CycleClass
    order: int

    @property
    def name(self) -> str:
        return self.cycle_class.name + SUFFIXES[self.order]

    def covers(self, other: Finding) -> bool:
        return self.cycle_class.name in other.cycle_class.covered_by and self.order <= other.order


def search_graph(
    graph: Graph,
    labels: list[int],
    transactions: int,
    order: int,
    *,
    is_enough: Callable[[Collection[str]], bool],
    found: dict[str, list[Cycle]],
) -> bool:
    """Put the examples of each anomaly into `found`, and return whether all edges were searched.

    Of a large component, only excerpts are searched, if the names of all cycles so far are then enough for the verdict.
    """
    if large := large_components(labels):
        excerpts = Excerpts(graph, labels, transactions).of(large)
        find_cycles(chain(graph.cyclic_components(labels, large), excerpts), order, so_far=found)
        if is_enough(found):
            return False
        found.clear()
    find_cycles(graph.cyclic_components(labels), order, so_far=found)
    return True


def find_cycles(
    cyclic_components: Iterable[list[Edge]], order: int, so_far: dict[str, list[Cycle]] | None = None
) -> dict[str, list[Cycle]]:
    """Return the shortest examples of each anomaly.  They are also in `so_far` if a limit ends the search."""
    examples = {} if so_far is None else so_far
    edges_searched: Counter[Finding] = Counter()
    finished: set[Finding] = set()
    for component in cyclic_components:
        for finding, cycle in _cycles_in(component, order, finished):
            shortest = sorted([*examples.get(finding.name, ()), cycle], key=len)[:EXAMPLES]
            examples[finding.name] = shortest
            edges_searched[finding] += len(component)
            cannot_improve = len(shortest) == EXAMPLES and len(shortest[0]) <= finding.cycle_class.least_length
            if cannot_improve or edges_searched[finding] > STEPS:
                finished.add(finding)
    return examples


def _cycles_in(component: list[Edge], order: int, finished: Collection[Finding]) -> Iterator[tuple[Finding, Cycle]]:
    """Yield a cycle of each class and order, unless an earlier cycle covers it."""
    known = set(finished)
    cyclic_without_rw = _edges_on_cycles([edge for edge in component if edge.kind != RW])
    for level in range(order + 1):
        for cycle_class in CLASSES:
            edges = component if cycle_class.needed_kind == RW else cyclic_without_rw
            sought = Finding(cycle_class, level)
            if not edges or any(finding.covers(sought) for finding in known):
                continue
            walk = _closed_walk(cycle_class, _allowed_edges(edges, sought))
            if not walk:
                continue
            cycle = _one_loop(between_transactions(walk))
            finding = _classify(cycle)  # the walk may belong to a narrower class than the one that was sought
            if finding not in known:
                known.add(finding)
                yield finding, cycle


def _classify(cycle: Cycle) -> Finding:
    kinds = [edge.kind for edge in cycle]
    if RW not in kinds:
        name = "G1c" if WR in kinds else "G0"
    elif kinds.count(RW) == 1:
        name = "G-single"
    elif any(kind == kinds[index - 1] == RW for index, kind in enumerate(kinds)):
        name = "G2-item"
    else:
        name = "G-nonadjacent"
    cycle_class = next(cycle_class for cycle_class in CLASSES if cycle_class.name == name)
    return Finding(cycle_class, max(edge.order for edge in cycle))


def _allowed_edges(edges: list[Edge], sought: Finding) -> list[Edge]:
    excluded_kinds = range(sought.cycle_class.needed_kind + 1, RW + 1)
    order = sought.order
    allowed = [edge for edge in edges if edge.order <= order and edge.kind not in excluded_kinds]
    # A ww or wr edge proves more than an rw edge between the same transactions.
    stronger = {(edge.source, edge.target) for edge in allowed if edge.kind in (WW, WR)}
    return [edge for edge in allowed if edge.kind != RW or (edge.source, edge.target) not in stronger]


def _edges_on_cycles(edges: list[Edge]) -> list[Edge]:
    arcs, _ = _arcs_on_cycles((edge.source, edge.target, edge) for edge in edges)
    return [edge for _, _, edge in arcs]


def _arcs_on_cycles(arcs: Iterable[Arc]) -> tuple[list[Arc], int]:
    """Number the vertices anew, from 1.  Return the arcs within a component, and a bound of the new numbers."""
    numbers: dict[int, int] = {}
    number = numbers.setdefault
    renumbered = [(number(start, len(numbers) + 1), number(end, len(numbers) + 1), edge) for start, end, edge in arcs]
    vertices = len(numbers) + 1
    labels = _component_labels(vertices, renumbered)
    return [arc for arc in renumbered if labels[arc[0]] == labels[arc[1]]], vertices


def _component_labels(vertices: int, arcs: list[Arc]) -> list[int]:
    return components(vertices, [start for start, _, _ in arcs], [end for _, end, _ in arcs])


def _arcs_without_adjacent_rw(edges: list[Edge]) -> list[Arc]:
    """Vertex v has the copies 2v and 2v + 1.  A walk is at the second copy if its last edge was an rw edge."""
    from_first_copy: list[Arc] = []
    from_second_copy: list[Arc] = []
    for edge in edges:
        start, end = 2 * edge.source, 2 * edge.target
        if edge.kind == RW:
            from_first_copy.append((start, end + 1, edge))
        elif edge.kind == FROM_HUB:  # the rw edge goes on
            from_second_copy.append((start + 1, end + 1, edge))
        else:
            from_first_copy.append((start, end, edge))
            from_second_copy.append((start + 1, end, edge))
    return from_first_copy + from_second_copy


def _closed_walk(cycle_class: CycleClass, edges: list[Edge]) -> list[Edge]:
    """Return a closed walk of this class, the shortest within the budget.  Empty if there is none."""
    if cycle_class.forbids_adjacent_rw:
        arcs, vertices = _arcs_on_cycles(_arcs_without_adjacent_rw(edges))
    else:
        arcs, vertices = _arcs_on_cycles((edge.source, edge.target, edge) for edge in edges)
    first_arcs = [arc for arc in arcs if arc[2].kind == cycle_class.needed_kind]
    if not first_arcs:
        return []
    if cycle_class is G_SINGLE:
        arcs = [arc for arc in arcs if arc[2].kind != RW]
    ways_back = _Paths(vertices, arcs)
    budget = STEPS + 10 * len(arcs)
    best_walk: list[Edge] = []
    best_length = vertices + 1
    for start, end, edge in first_arcs:
        path, length = ways_back.shortest(end, start, shorter_than=best_length)
        if path:
            best_walk, best_length = [edge, *path], length
        if best_length <= cycle_class.least_length or ways_back.steps > budget:
            break
    return best_walk


class _Paths:
    """Breadth-first searches.  The length of a path is the number of its transactions: helpers do not count."""

    def __init__(self, vertices: int, arcs: list[Arc]) -> None:
        self.steps = 0
        self._labels = _component_labels(vertices, arcs)
        self._arcs_from: dict[int, list[Arc]] = {}
        for arc in arcs:
            self._arcs_from.setdefault(arc[0], []).append(arc)

    def shortest(self, start: int, goal: int, *, shorter_than: int) -> tuple[list[Edge], int]:
        """Return the path and its length.  The path is empty if there is none."""
        labels, arcs_from = self._labels, self._arcs_from
        goal_label = labels[goal]
        reached_by: dict[int, Arc | None] = {start: None}
        queue = deque([(start, 1)])
        while queue:
            vertex, length = queue.popleft()
            if length + 1 >= shorter_than:
                break
            for arc in arcs_from.get(vertex, ()):
                _, end, edge = arc
                if end in reached_by or labels[end] < goal_label:  # no arc leads to a higher label
                    continue
                reached_by[end] = arc
                if end == goal:
                    self.steps += len(reached_by)
                    return _path_to(goal, reached_by), length + 1
                if edge.target > 0:
                    queue.append((end, length + 1))
                else:
                    queue.appendleft((end, length))
        self.steps += len(reached_by)
        return [], 0


def _path_to(vertex: int, reached_by: dict[int, Arc | None]) -> list[Edge]:
    backwards = []
    while arc := reached_by[vertex]:
        vertex, _, edge = arc
        backwards.append(edge)
    return backwards[::-1]


def between_transactions(walk: list[Edge]) -> list[Edge]:
    """Join the edges that pass an instant or a hub.  Also join steps of one order, because an order is transitive."""
    joined = walk[:1]
    for edge in walk[1:]:
        leaves_helper = edge.source < 0
        continues_order = edge.kind == joined[-1].kind and edge.kind in (PROCESS, REALTIME)
        if leaves_helper or continues_order:
            joined[-1] = joined[-1]._replace(target=edge.target)
        else:
            joined.append(edge)
    return joined


def _one_loop(walk: list[Edge]) -> Cycle:
    """A walk may pass both copies of a transaction.  Cut it there, and keep a loop that gains no adjacent rw edges."""
    while repeated := _first_repetition(walk):
        first, second = repeated
        inner_loop = walk[first:second]
        outer_loop = walk[second:] + walk[:first]
        inner_joins_two_rw = inner_loop[0].kind == inner_loop[-1].kind == RW
        walk = outer_loop if inner_joins_two_rw else inner_loop
    return walk


def _first_repetition(walk: list[Edge]) -> tuple[int, int] | None:
    """Return the places of two edges that leave the same transaction."""
    places: dict[int, int] = {}
    for place, edge in enumerate(walk):
        if edge.source in places:
            return places[edge.source], place
        places[edge.source] = place
    return None
