"""The general search for a linearization (Wing and Gong; just in time and with memoisation, as by Lowe, CCPE 2017).

The search goes from one completion to the next.  A configuration is that place, the pending calls that are already
linearized, the model's state, and the used calls of unknown outcome.  Three rules keep the configurations few:

- A pending read that matches the state is taken at once.  It changes nothing, so waiting cannot help.
- Of equal calls with an unknown outcome, only the earliest unused one is tried.
- A configuration is skipped if an equal one was reached with a subset of its unknown calls.

Unknown calls make valid and invalid histories hard in different ways, so three orders take turns:

    deep      finds a linearization soon
    relaxed   lets an unknown call take effect many times.  If even that fails, the history is invalid
    frugal    tries the fewest unknown calls first, so that the third rule skips the most
"""

from __future__ import annotations

from collections.abc import Generator, Sequence
from math import inf
from operator import attrgetter, itemgetter
from typing import Any, Literal

from checkers.linear.model import ILLEGAL, Call, Model

TURN = 200
"""The configurations that one order visits before the next one has its turn."""
_COMPARED_MAX = 500
"""The sets of unknown calls that are kept for one configuration.  Forgetting one costs only time."""

_Pending = tuple[int, Call]
"""A call and its bit.  A completed call's bit is used again."""
_Place = tuple[int, tuple[_Pending, ...], tuple[_Pending, ...], tuple[_Pending, ...], tuple[_Pending, ...]]
"""At a completion: its bit; the pending reads, the new ones, the pending writes; groups of equal unknown calls."""
_Configuration = tuple[int, int, Any, int]


class Search:
    """`furthest` is the number of completions up to which a linearization may exist, out of `completions`."""

    def __init__(self, calls: Sequence[Call], model: Model) -> None:
        self._model = model
        self._step = model.step if model.tuned is None else model.tuned(calls)
        self._ends = sorted([call for call in calls if call.end != inf], key=attrgetter("end"))
        self._unstarted = sorted(calls, key=attrgetter("start"), reverse=True)
        self._has_unknown = len(self._ends) < len(calls)
        self._places: list[_Place] = []
        self._maker = self._make_places()
        self.completions = len(self._ends)

    @property
    def furthest(self) -> int:
        return max(0, len(self._places) - 1)

    def run(self) -> Generator[None, None, bool]:
        """Return whether the calls are linearizable.  Yield after each TURN, so that the caller can give up."""
        if not self._has_unknown:
            return (yield from self._visit("deep"))
        relaxed = self._visit("relaxed")
        orders = [self._visit("deep"), relaxed, self._visit("frugal")]
        while True:
            for order in tuple(orders):
                try:
                    next(order)
                except StopIteration as end:
                    if not end.value or order is not relaxed:
                        return bool(end.value)
                    orders.remove(order)
                yield

    def _make_places(self) -> Generator[_Place, None, None]:
        unstarted, is_read = self._unstarted, self._model.reads
        reads: dict[int, _Pending] = {}
        writes: dict[int, tuple[float, _Pending]] = {}
        equal: dict[Any, _Pending] = {}
        groups: tuple[_Pending, ...] = ()
        taken, unknown_bit = 0, 1
        for ending in self._ends:
            new: tuple[_Pending, ...] = ()
            while unstarted and unstarted[-1].start <= ending.end:
                call = unstarted.pop()
                if call.end == inf:  # a user's model may also look at the process
                    name = call.action, call.value, None if self._model.actions else call.process
                    equal[name] = equal.get(name, (0,))[0] | unknown_bit, call
                    groups, unknown_bit = tuple(equal.values()), unknown_bit << 1
                    continue
                bit = ~taken & (taken + 1)
                taken |= bit
                if call.action in is_read:
                    reads[id(call)] = bit, call
                    new += ((bit, call),)
                else:
                    writes[id(call)] = call.end, (bit, call)
            urgent_last = tuple(map(itemgetter(1), sorted(writes.values(), key=itemgetter(0), reverse=True)))
            pending = tuple(reads.values())
            bit = (reads.pop(id(ending), None) or writes.pop(id(ending))[1])[0]
            taken ^= bit
            yield bit, pending, new, urgent_last, groups

    def _visit(self, order: Literal["deep", "relaxed", "frugal"]) -> Generator[None, None, bool]:
        step, places, last, counted = self._step, self._places, self.completions, order != "relaxed"
        stack: list[_Configuration] = [(0, 0, self._model.initial, 0)]
        later = [] if order == "frugal" else stack
        seen: dict[tuple[int, int, Any], tuple[int, ...]] = {}
        turn = TURN
        while stack or later:
            if not stack:
                stack, later = later, []
            place, done, state, used = stack.pop()
            turn -= 1
            if not turn:
                turn = TURN
                yield
            changed = True
            while True:
                if place == len(places):
                    if place == last:
                        return True
                    places.append(next(self._maker))
                ending, reads, new_reads, writes, groups = places[place]
                for bit, call in reads if changed else new_reads:
                    if not done & bit and step(state, call) is not ILLEGAL:
                        done |= bit
                if not done & ending:
                    break
                place, done, changed = place + 1, done ^ ending, False
            key = place, done, state
            earlier = seen.get(key, ())
            for other in earlier:
                if other & used == other:
                    break
            else:
                seen[key] = (used, *earlier[:_COMPARED_MAX])
                for bits, call in groups:
                    if (unused := bits & ~used) and (after := step(state, call)) is not ILLEGAL and after != state:
                        later.append((place, done, after, used | (unused & -unused) if counted else 0))
                for bit, call in writes:
                    if not done & bit and (after := step(state, call)) is not ILLEGAL:
                        stack.append((place, done | bit, after, used))
        return False
