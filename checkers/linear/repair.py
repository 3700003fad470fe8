"""An order of the search that keeps its best attempt, and changes few choices (after Harvey and Ginsberg, IJCAI 1995).

A stack shows a wrong order of two pushes only much later.  Backtracking then tries all combinations of the choices in
between, although they were right.  This order changes one choice, and repeats the later ones.  Changes near the
obstacle come first, and several changes come later.  An attempt that passes the obstacle becomes the best one.

The costs were tuned on the stacks of the benchmark.  They affect only the time.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator
from heapq import heappop, heappush
from itertools import count
from typing import Any, Literal, NamedTuple

from checkers.linear.model import Call

Configuration = tuple[int, int, Any, int]
"""The place, the linearized pending calls, the model's state, and the used calls of unknown outcome."""
Kind = Literal["usual", "likely", "late"]
"""The moves of completed calls; of these and recent unknown calls; of all unknown calls."""
Moves = Callable[[Configuration, Kind, tuple[Call, ...]], Iterator[tuple[Call, Configuration]]]
"""Yields the legal calls with their configurations, those of the preferred calls first."""

_COSTS: dict[Kind, int] = {"likely": 1, "late": 100}
_NEAR = 4


class _Node(NamedTuple):
    at: Configuration
    call: Any
    parent: Any


class Repair:
    """Proves only that calls are linearizable.  `last` is the place after all completions."""

    def __init__(self, moves: Moves, last: int, turn: int) -> None:
        self._moves, self._last, self._turn = moves, last, turn
        self._choices: dict[tuple[int, int], tuple[Call, ...]] = {}
        self._steps = 0

    def run(self, start: Configuration) -> Generator[None, None, bool]:
        best = _Node(start, None, None)
        while best.at[0] < self._last:
            if (found := (yield from self._pass(best))) is None:
                return False
            best, root = found
            self._remember(best, root)
        return True

    def _pass(self, best: _Node) -> Generator[None, None, tuple[_Node, _Node] | None]:
        """Return an attempt that comes further than `best`, and the node at which it leaves `best`."""
        furthest, ticket = best.at[0], count()
        seen: set[Configuration] = set()
        heap: list[tuple[float, int, _Node, Kind, _Node]] = [
            (cost, next(ticket), best, kind, best) for kind, cost in _COSTS.items()
        ]
        while heap:
            cost, _, node, kind, root = heappop(heap)
            if node is root and (up := node.parent):
                heappush(heap, ((_NEAR + furthest - up.at[0]) * _COSTS[kind], next(ticket), up, kind, up))
            seen.add(node.at)
            for call, at in self._moves(node.at, kind, ()):
                attempt = yield from self._follow(_Node(at, call, node), seen)
                if attempt and attempt[-1].at[0] > furthest:
                    return attempt[-1], root
                for other in attempt:
                    distance = min(furthest - other.at[0], other.at[0] - node.at[0])
                    for again, factor in _COSTS.items():
                        heappush(heap, (cost * factor * (_NEAR + distance) ** 0.25, next(ticket), other, again, root))
        return None

    def _follow(self, node: _Node, seen: set[Configuration]) -> Generator[None, None, list[_Node]]:
        """Go on without backtracking, with the choices of the best attempt where they are legal."""
        attempt: list[_Node] = []
        while True:
            self._steps += 1
            if not self._steps % self._turn:
                yield
            if (at := node.at) in seen:
                return attempt
            seen.add(at)
            attempt.append(node)
            if at[0] == self._last or not (move := next(self._moves(at, "usual", self._choices.get(at[:2], ())), None)):
                return attempt
            node = _Node(move[1], move[0], node)

    def _remember(self, tip: _Node, root: _Node) -> None:
        """Unknown calls do not change the key, so a key has a list: these calls, and then a completed one."""
        left = False
        while tip.parent:
            left = left or tip is root
            if left and tip.call.ok:
                return
            key = tip.parent.at[:2]
            self._choices[key] = (tip.call,) if tip.call.ok else (tip.call, *self._choices.get(key, ()))
            tip = tip.parent
