"""The order `wide`, which refutes a history soonest if the model has many states (after Lowe, CCPE 2017).

To refute a history, a search must visit all configurations, in any order.  In a stack or a queue, most of them differ
only in the state.  So this order keeps one set of states for each choice of calls, and moves a whole set at once.  That
leaves little work beside the model's step.  The order finishes a place before it begins the next, and then forgets it.

Within a place, the choices are visited in ascending order of (`used`, `done`).  A move only adds a bit, so a set is
complete when it is visited.  Each subset of its unknown calls has been visited too, so their states can be skipped.

An own model may look at a call's process, so equal unknown calls of two processes are in different groups.  Ten such
calls have 1,024 subsets, but most models care only how many were used.  So this order joins those groups, and tries a
call of each on every set.  While they all give the same states, nothing is lost.  Otherwise it begins again, and keeps
the groups apart.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Generator, Sequence
from heapq import heappop, heappush
from typing import Any, NamedTuple

from checkers.linear.model import ILLEGAL, Call
from checkers.linear.timeline import TURN, Order, Pending, Timeline

_STEPS_PER_TURN = 6 * TURN
"""So many steps of the model take about the time of a turn of the order `deep`."""
_STEPS_PER_SET = 4
"""Handling a set takes the time of so many steps."""
_PROMISING = 50
"""The order is promising if the work that is left seems at most so many times the work that is done."""

Choice = tuple[int, int]
"""`used` and `done`."""
States = set[Any]


class _Joined(NamedTuple):
    """Groups of unknown calls that differ only in the process: all their bits, and a call of each group."""

    bits: int
    calls: list[Call]


class _ProcessMatters(Exception):
    """Two joined calls have given different states."""


class BreadthFirst:
    """Proves both verdicts."""

    def __init__(self, timeline: Timeline) -> None:
        self._timeline = timeline
        self._joins_groups = not timeline.has_ties  # a tie holds back the calls of one process only
        self._place = 0
        self._steps = 0
        self._steps_before_place = 0
        self._steps_of_last_place = 0
        self._end_of_turn = _STEPS_PER_TURN

    def is_promising(self) -> bool:
        """Whether it may soon pass the furthest place that any order has reached."""
        places_left = len(self._timeline.places) - self._place
        steps_per_place = max(self._steps_of_last_place, self._steps - self._steps_before_place)
        return places_left * steps_per_place <= _PROMISING * self._steps

    def run(self) -> Order:
        try:
            return (yield from self._pass_all())
        except _ProcessMatters:
            self._joins_groups = False
        return (yield from self._pass_all())

    def _pass_all(self) -> Order:
        timeline = self._timeline
        reached: dict[Choice, States] = {(0, 0): {timeline.initial}}
        for place in range(timeline.completions):
            self._place, self._steps_before_place = place, self._steps
            if place == len(timeline.places):
                timeline.add_place()
            reached = yield from self._pass(place, reached)
            if not reached:
                return False
            self._steps_of_last_place = self._steps - self._steps_before_place
        return True

    def _pass(self, place: int, waiting: dict[Choice, States]) -> Generator[None, None, dict[Choice, States]]:
        """Return all configurations in which the call that ends at this place is linearized."""
        timeline = self._timeline
        ending, reads, _, writes, groups = timeline.places[place]
        unknown = self._joined(groups)
        choices = sorted(waiting)  # a heap
        visited: dict[int, list[tuple[int, States]]] = defaultdict(list)
        passed: dict[Choice, States] = {}

        def add(choice: Choice, states: States) -> None:
            if choice in waiting:
                waiting[choice] |= states
            elif states:
                waiting[choice] = states
                heappush(choices, choice)

        while choices:
            while self._steps >= self._end_of_turn:
                self._end_of_turn += _STEPS_PER_TURN
                yield
            used, done = choice = heappop(choices)
            states = self._without_covered(waiting.pop(choice), used, visited[done])
            if not states:
                continue
            visited[done].append((used, states))
            if done & ending:
                passed[used, done ^ ending] = states
                continue
            if reads:
                by_reads = self._by_matching_reads(place, done, states)
                states = by_reads.pop(done, set())
                for with_reads in sorted(by_reads):
                    add((used, with_reads), by_reads[with_reads])
            if timeline.has_ties:
                writes, groups = timeline.in_turn(place, done)
                unknown = self._joined(groups)
            for bit, call in writes:
                if not done & bit:
                    add((used, done | bit), self._after(states, call))
            for bits, calls in unknown:
                if unused := bits & ~used:
                    earliest = unused & -unused
                    add((used | earliest, done), self._after_any(states, calls))
        return passed

    def _joined(self, groups: Sequence[Pending]) -> list[_Joined]:
        if not self._joins_groups:
            return [_Joined(bits, [call]) for bits, call in groups]
        joined: dict[tuple[str, Any], _Joined] = {}
        for bits, call in groups:
            so_far = joined.get((call.action, call.value), _Joined(0, []))
            joined[call.action, call.value] = _Joined(so_far.bits | bits, [*so_far.calls, call])
        self._steps += _STEPS_PER_SET * len(groups)
        return list(joined.values())

    def _without_covered(self, states: States, used: int, visited: list[tuple[int, States]]) -> States:
        """Leave out each state that has been reached with a subset of these unknown calls."""
        self._steps += _STEPS_PER_SET + len(visited) // _STEPS_PER_SET
        for other, its_states in visited:
            if other & used == other:
                states = states - its_states
        return states

    def _by_matching_reads(self, place: int, done: int, states: States) -> dict[int, States]:
        """Group the states by what `done` is after their matching reads."""
        self._steps += _STEPS_PER_SET * len(states)
        groups: dict[int, States] = defaultdict(set)
        for state in states:
            groups[self._timeline.with_reads(place, done, state)].add(state)
        return groups

    def _after_any(self, states: States, calls: list[Call]) -> States:
        following = self._after(states, calls[0])
        for call in calls[1:]:
            if self._after(states, call) != following:
                raise _ProcessMatters
        return following

    def _after(self, states: States, call: Call) -> States:
        if self._timeline.nondeterministic:
            next_states = self._timeline.next_states
            following = {after for state in states for after in next_states(state, call)}
            self._steps += _STEPS_PER_SET * (1 + len(states) + len(following))
            return following
        self._steps += _STEPS_PER_SET + len(states)
        step = self._timeline.step
        following = {step(state, call) for state in states}
        following.discard(ILLEGAL)
        return following
