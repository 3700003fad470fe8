"""Finds the shortest chain of links between two transactions, for the story of a violation.

The shortest chain passes the fewest reads, and of such chains it takes the fewest steps in sessions.  A search may
visit the whole history, so it works on the numbers of transactions, and makes links only for its result.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from heapq import heappop, heappush

from checkers.transactions.causes import Link
from checkers.transactions.graph import NOBODY, PROCESS, WR, WW

COSTS = {PROCESS: 1, WR: 1 << 32, WW: 3 << 32}
"""Steps in one session join into one sentence.  A ww link needs a proof of its own."""

Sources = Callable[[int], Iterable[int] | None]
"""Returns the transactions from which a link of one kind leads to the given one."""


class Paths:
    """`sources` are by kind.  A chain stays among the transactions that are `allowed`.  `steps` counts the work."""

    def __init__(self, sources: Mapping[int, Sources], allowed: Callable[[int], bool] = lambda txn: True) -> None:
        self._sources, self._allowed = sources, allowed
        self.steps = 0

    def shortest(self, start: int, goal: int) -> list[Link]:
        """Dijkstra's search, backwards from the goal.  The path exists."""
        allowed = self._allowed
        # All links of a kind cost the same, so only the first one that leaves a transaction can be the best.
        kinds = [(kind, COSTS[kind], sources_of, {NOBODY}) for kind, sources_of in self._sources.items()]
        costs = {goal: 0}
        onward: dict[int, tuple[int, int]] = {}
        queue = [(0, goal)]
        while queue[0][1] != start:
            cost, txn = heappop(queue)
            if cost > costs[txn]:
                continue
            for kind, cost_of_link, sources_of, tried in kinds:
                for source in sources_of(txn) or ():
                    if source in tried:
                        continue
                    tried.add(source)
                    through = cost + cost_of_link
                    is_better = through < costs[source] if source in costs else allowed(source)
                    if is_better:
                        costs[source], onward[source] = through, (txn, kind)
                        heappush(queue, (through, source))
        self.steps += sum(len(tried) for *_, tried in kinds)
        return _links(start, goal, onward)


def _links(start: int, goal: int, onward: Mapping[int, tuple[int, int]]) -> list[Link]:
    path: list[Link] = []
    txn = start
    while txn != goal:
        target, kind = onward[txn]
        if path and kind == path[-1].kind == PROCESS:
            path[-1] = path[-1]._replace(target=target)
        else:
            path.append(Link(txn, target, kind))
        txn = target
    return path
