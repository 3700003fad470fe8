"""An order of the search that keeps its best attempt, and changes few choices (after Harvey and Ginsberg, IJCAI 1995).

A stack shows a wrong order of two pushes only much later.  Backtracking then tries all combinations of the choices in
between, although they were right.  This order changes one choice, and repeats the later ones.  Changes near the
obstacle come first, and several changes come later.  An attempt that passes the obstacle becomes the best one.

The costs were tuned on the stacks of the benchmark.  They affect only the time.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator, Sequence
from heapq import heappop, heappush
from itertools import count
from math import inf
from typing import Any, Literal, NamedTuple

from checkers.linear.model import Call
from checkers.linear.timeline import TURN, Configuration, Order, Pending, Timeline

Kind = Literal["usual", "likely", "late"]
"""The usual moves; these and the moves of recent unknown calls; the moves of all unknown calls."""
UsualCalls = Callable[[int, int], Sequence[Pending]]
"""For a place and `done`, returns the calls that an attempt may take, the likeliest first."""

_COSTS: dict[Kind, int] = {"likely": 1, "late": 100}
_NEAR = 4
_RECENT = 8
"""An unknown call most likely takes effect within so many completions after its start."""


class _Node(NamedTuple):
    at: Configuration
    call: Any
    parent: Any


class Repair:
    """Proves only that calls are linearizable.  Without `usual`, it prefers the write whose middle is earliest."""

    def __init__(self, timeline: Timeline, usual: UsualCalls | None = None) -> None:
        self._timeline, self._last = timeline, timeline.completions
        self._usual = usual or self._by_middle
        self._sorted_writes: dict[int, list[Pending]] = {}
        self._choices: dict[tuple[int, int], tuple[Call, ...]] = {}
        self._steps = 0

    def run(self) -> Order:
        best = _Node(self._timeline.start(), None, None)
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
            if not self._steps % TURN:
                yield
            if (at := node.at) in seen:
                return attempt
            seen.add(at)
            attempt.append(node)
            if at[0] == self._last or not (move := next(self._moves(at, "usual", self._choices.get(at[:2], ())), None)):
                return attempt
            node = _Node(move[1], move[0], node)

    def _moves(self, at: Configuration, kind: Kind, first: tuple[Call, ...]) -> Iterator[tuple[Call, Configuration]]:
        """Yield the legal calls with their configurations, those of `first` before the others."""
        timeline, (place, done, _, _) = self._timeline, at
        writes, groups = timeline.in_turn(place, done)
        for wanted in first:
            for bits, call in writes if wanted.ok else groups:
                if call is wanted:
                    for following in timeline.after(at, bits, call):
                        yield call, following
        if kind != "usual":
            since = timeline.ends[place - _RECENT].end if kind == "likely" and place >= _RECENT else -inf
            states = []  # of the unknown calls that have the same effect, only the latest is tried
            for bits, call in reversed(groups):
                for following in timeline.after(at, bits, call) if call.start > since else ():
                    if following[2] not in states:
                        states.append(following[2])
                        yield call, following
        if kind != "late":
            for bits, call in self._usual(place, done):
                for following in timeline.after(at, bits, call):
                    yield call, following

    def _by_middle(self, place: int, done: int) -> list[Pending]:
        if place not in self._sorted_writes or self._timeline.has_ties:  # with ties, the writes depend on `done`
            writes, _ = self._timeline.in_turn(place, done)
            self._sorted_writes[place] = sorted(writes, key=lambda write: write[1].start + write[1].end)
        return self._sorted_writes[place]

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
