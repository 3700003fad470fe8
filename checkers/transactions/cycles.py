"""Finds short cycles of each class in the SCCs of a dependency graph.

SCCs decide in linear time whether a class of cycles exists, so no verdict depends on a time-out.  The budget of steps
limits only two things: the search for a shorter example, and telling G-single from G-nonadjacent.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable

from checkers.transactions.graph import RW, WR, WW, Edge, components
from checkers.transactions.models import SUFFIXES

Cycle = list[Edge]
Arc = tuple[int, int, Edge]
"""An edge between the vertices of one search, which are numbered from 1."""

CLASSES = (
    ("G0", WW, ("G0",)),
    ("G1c", WR, ("G0", "G1c")),
    ("G-single", RW, ("G-single",)),
    ("G-nonadjacent", RW, ("G-single", "G-nonadjacent")),
    ("G2-item", RW, ("G-single", "G-nonadjacent", "G2-item")),
)
"""The name, the edge that such a cycle must have, and the classes that make a search for this one needless."""
EXAMPLES = 3
STEPS = 200_000
"""The budget of one search.  Also the edges of further SCCs in which a class is sought for a shorter example."""


def find_cycles(tangles: Iterable[list[Edge]], order: int) -> dict[str, list[Cycle]]:
    """Return the shortest examples of each anomaly.  An SCC gives no cycle that tells less than one that it gave."""
    found: dict[str, list[Cycle]] = {}
    spent: dict[str, int] = {}
    enough: set[tuple[str, int]] = set()
    for tangle in tangles:
        settled = set(enough)
        without_rw = _cyclic([edge for edge in tangle if edge.kind != RW])
        for level in range(order + 1):
            for name, needs, covered_by in CLASSES if without_rw else CLASSES[2:]:
                if any(other in covered_by and at <= level for other, at in settled):
                    continue
                walk = _search(name, needs, _usable(tangle if needs == RW else without_rw, needs, level))
                if not walk:
                    continue
                cycle = _simple(walk)
                base, at = classify(cycle)
                if (base, at) in settled:
                    continue
                settled.add((base, at))
                anomaly = base + SUFFIXES[at]
                cycles = found[anomaly] = sorted([*found.get(anomaly, ()), cycle], key=len)[:EXAMPLES]
                spent[anomaly] = spent.get(anomaly, 0) + len(tangle)
                if (len(cycles) == EXAMPLES and len(cycles[0]) <= _least(base)) or spent[anomaly] > STEPS:
                    enough.add((base, at))
    return found


def classify(cycle: Cycle) -> tuple[str, int]:
    """Return the class of a cycle, and the order that it needs."""
    kinds, order = [edge.kind for edge in cycle], max(edge.order for edge in cycle)
    if RW not in kinds:
        return "G1c" if WR in kinds else "G0", order
    if kinds.count(RW) == 1:
        return "G-single", order
    adjacent = any(kind == kinds[at - 1] == RW for at, kind in enumerate(kinds))
    return "G2-item" if adjacent else "G-nonadjacent", order


def _least(name: str) -> int:
    return 4 if name == "G-nonadjacent" else 2


def _usable(edges: list[Edge], needs: int, order: int) -> list[Edge]:
    """A ww or wr edge proves more than an rw edge beside it."""
    usable = [edge for edge in edges if edge.order <= order and not needs < edge.kind <= RW]
    stronger = {edge[:2] for edge in usable if edge.kind < RW}
    return [edge for edge in usable if edge.kind != RW or edge[:2] not in stronger]


def _numbered(arcs: Iterable[Arc]) -> tuple[list[Arc], int]:
    numbers: dict[int, int] = {}
    number = numbers.setdefault
    return [(number(a, len(numbers) + 1), number(b, len(numbers) + 1), edge) for a, b, edge in arcs], len(numbers) + 1


def _labels(vertices: int, arcs: list[Arc]) -> list[int]:
    return components(vertices, [arc[0] for arc in arcs], [arc[1] for arc in arcs])


def _cyclic(edges: list[Edge]) -> list[Edge]:
    arcs, vertices = _numbered((edge.source, edge.target, edge) for edge in edges)
    label = _labels(vertices, arcs)
    return [edge for a, b, edge in arcs if label[a] == label[b]]


def _search(name: str, needs: int, edges: list[Edge]) -> list[Edge]:
    """Return a closed walk of this class, the shortest within the budget.  Empty if there is none."""
    if name in ("G-single", "G-nonadjacent"):  # two copies of each vertex; no rw leaves the copy that an rw enters
        arcs = [(2 * edge.source, 2 * edge.target + (edge.kind == RW), edge) for edge in edges]
        arcs += [(a + 1, b, edge) for a, b, edge in arcs if edge.kind != RW]
    else:
        arcs = [(edge.source, edge.target, edge) for edge in edges]
    arcs, vertices = _numbered(arcs)
    label = _labels(vertices, arcs)
    arcs = [arc for arc in arcs if label[arc[0]] == label[arc[1]]]
    seeds = [arc for arc in arcs if arc[2].kind == needs]
    if not seeds:
        return []
    if name == "G-single":  # the way back has no rw, so it only passes labels between those of its ends
        arcs = [arc for arc in arcs if arc[2].kind != RW]
        label = _labels(vertices, arcs)
    out: dict[int, list[Arc]] = {}
    for arc in arcs:
        out.setdefault(arc[0], []).append(arc)
    best: list[Edge] = []
    shortest, budget = vertices + 1, STEPS + 10 * len(arcs)
    for source, target, edge in seeds:
        path, length, steps = _path(target, source, shortest - 1, out, label)
        if path:
            best, shortest = [edge, *path], length
        budget -= steps
        if shortest <= _least(name) or budget < 0:
            break
    return best


def _path(start: int, goal: int, most: int, out: dict[int, list[Arc]], label: list[int]) -> tuple[list[Edge], int, int]:
    """Return the path with the fewest transactions, at most `most`; their number; and the steps of the search."""
    came: dict[int, Arc | None] = {start: None}
    queue, floor = deque([(start, 1)]), label[goal]
    while queue:
        vertex, length = queue.popleft()
        if length >= most:
            break
        for arc in out.get(vertex, ()):
            following = arc[1]
            if following in came or label[following] < floor:
                continue
            came[following] = arc
            if following == goal:
                path = []
                while back := came[following]:
                    following = back[0]
                    path.append(back[2])
                return path[::-1], length + 1, len(came)
            if arc[2].target > 0:
                queue.append((following, length + 1))
            else:
                queue.appendleft((following, length))
    return [], 0, len(came)


def _simple(walk: list[Edge]) -> Cycle:
    """Drop the instants, and join steps of one order.  A walk that passes a transaction twice is cut to one loop."""
    cycle: Cycle = []
    for edge in walk:
        if edge.source < 0 or (cycle and edge.kind == cycle[-1].kind > RW):
            cycle[-1] = cycle[-1]._replace(target=edge.target)
        else:
            cycle.append(edge)
    while True:
        first: dict[int, int] = {}
        again = next((at for at, edge in enumerate(cycle) if first.setdefault(edge.source, at) != at), None)
        if again is None:
            return cycle
        begin = first[cycle[again].source]
        inner, outer = cycle[begin:again], cycle[again:] + cycle[:begin]
        cycle = outer if inner[0].kind == inner[-1].kind == RW else inner
