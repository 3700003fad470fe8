"""The general search for a linearization (Wing and Gong; just in time and with memoisation, as by Lowe, CCPE 2017).

The search goes from one completion to the next.  A configuration is that place, the pending calls that are already
linearized, the model's state, and the used calls of unknown outcome.  Three rules keep the configurations few:

- A pending read that matches the state is taken at once.  It changes nothing, so waiting cannot help.
- Of equal calls with an unknown outcome, only the earliest unused one is tried.
- A configuration is skipped if an equal one was reached with a subset of its unknown calls.

Unknown calls make valid and invalid histories hard in different ways, so several orders take turns:

    deep      finds a linearization soon
    relaxed   lets an unknown call take effect many times.  If even that fails, the history is invalid
    frugal    tries the fewest unknown calls first, so that the third rule skips the most
    repair    finds a linearization if the state hides a wrong choice for long, which a register's does not

A call that is tied to earlier ones (`checkers.ties`) is pending together with them.  It is held back until they are
linearized.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Generator, Iterator, Sequence
from itertools import groupby
from math import inf
from operator import attrgetter
from typing import Any, Literal, NamedTuple

from checkers.linear.model import ILLEGAL, Call, Model
from checkers.linear.repair import Configuration, Kind, Repair
from checkers.ties import has_ties

TURN = 200
"""The configurations that one order visits before the next one has its turn."""
_COMPARED_MAX = 500
"""The sets of unknown calls that are kept for one configuration.  Forgetting one costs only time."""
_RECENT = 8
"""An unknown call most likely takes effect within so many completions after its start."""
_REPEATS_MAX = 50
"""If an unknown call gives a new state so many times in a row, the relaxed order has no end, and is given up."""

_Pending = tuple[int, Call]
"""A call and its bit.  A completed call's bit is used again."""
_Place = tuple[int, tuple[_Pending, ...], tuple[_Pending, ...], tuple[_Pending, ...], tuple[_Pending, ...]]
"""At a completion: its bit; the pending reads, the new ones, the pending writes; groups of equal unknown calls."""


class _Waits(NamedTuple):
    """At a completion: for the bit of each tied call, the bits of the calls that precede it."""

    completed: dict[int, int]
    unknown: dict[int, int]


def _waits_at(now: float, completed: Sequence[_Pending], unknown: Sequence[_Pending]) -> _Waits:
    """Two pending calls can be tied only at this very time."""
    waits = _Waits({}, {})
    ending_now: dict[Any, int] = defaultdict(int)  # for a process, the bits of its turns so far
    in_order = sorted([*completed, *unknown], key=lambda pending: pending[1].turn)
    for _, of_one_turn in groupby(in_order, key=lambda pending: pending[1].turn):
        pendings = list(of_one_turn)
        for bit, call in pendings:
            if call.start == now and ending_now[call.process]:
                of_its_kind = waits.completed if call.ok else waits.unknown
                of_its_kind[bit] = ending_now[call.process]
        for bit, call in pendings:
            if call.end == now:
                ending_now[call.process] |= bit
    return waits


def _evenly(ends: Sequence[Call]) -> list[Call]:
    """Spread each process's completions of one time evenly over that time.  This guess affects only the speed."""
    totals = Counter((call.process, call.end) for call in ends)
    so_far: Counter[tuple[Any, float]] = Counter()
    moments = {}
    for call in sorted(ends, key=attrgetter("turn")):
        group = call.process, call.end
        so_far[group] += 1
        moments[id(call)] = call.end, so_far[group] / (totals[group] + 1)
    return sorted(ends, key=lambda call: moments[id(call)])


def _held_back(waits: dict[int, int], done: int) -> int:
    return sum(bit for bit, earlier in waits.items() if earlier & ~done)


class Search:
    """`furthest` is the number of completions up to which a linearization may exist, out of `completions`."""

    def __init__(self, calls: Sequence[Call], model: Model) -> None:
        self._model = model
        self._step = model.step if model.tuned is None else model.tuned(calls)
        self._ends = sorted([call for call in calls if call.end != inf], key=attrgetter("end"))
        self._has_ties = has_ties(calls)
        by_start = attrgetter("start", "turn") if self._has_ties else attrgetter("start")
        self._unstarted = sorted(calls, key=by_start, reverse=True)
        self._waits: list[_Waits] = []
        self._urgency: dict[int, int] = {}
        if self._has_ties:
            self._ends = _evenly(self._ends)
            self._urgency = {id(call): -place for place, call in enumerate(self._ends)}
        self._has_unknown = len(self._ends) < len(calls)
        self._places: list[_Place] = []
        self._by_middle: dict[int, list[_Pending]] = {}
        self._maker = self._make_places()
        self.completions = len(self._ends)

    @property
    def furthest(self) -> int:
        return max(0, len(self._places) - 1)

    def run(self) -> Generator[None, None, bool]:
        """Return whether the calls are linearizable.  Yield after each TURN, so that the caller can give up.

        Each order has the answers that it can prove.  Repair joins only if the others do not answer soon.
        """
        orders: dict[Generator[None, None, bool], tuple[bool, ...]] = {self._visit("deep"): (True, False)}
        if self._has_unknown:
            orders |= {self._visit("relaxed"): (False,), self._visit("frugal"): (True, False)}
        wait = inf if self._model.is_register else 10 + self.completions // TURN
        while True:
            if (wait := wait - 1) == 0:
                orders[self._repair()] = (True,)
            for order in tuple(orders):
                try:
                    next(order)
                except StopIteration as end:
                    if end.value in orders.pop(order):
                        return bool(end.value)
                yield

    def _repair(self) -> Generator[None, None, bool]:
        return Repair(self._moves, self.completions, TURN).run(self._settled(0, 0, self._model.initial, 0))

    def _moves(self, at: Configuration, kind: Kind, first: tuple[Call, ...]) -> Iterator[tuple[Call, Configuration]]:
        place, done, state, used = at
        step, (*_, writes, groups) = self._step, self._places[place]
        if self._has_ties:
            writes, groups = self._in_turn(place, done)
        for wanted in first:
            for bits, call in writes if wanted.ok else groups:
                if call is wanted and (free := bits & ~(done if call.ok else used)):
                    if (after := step(state, call)) is ILLEGAL:
                        break
                    taken = (done | free, after, used) if call.ok else (done, after, used | (free & -free))
                    yield call, self._settled(place, *taken)
        if kind != "usual":
            since, states = self._ends[place - _RECENT].end if kind == "likely" and place >= _RECENT else -inf, [state]
            for bits, call in reversed(groups):
                free = bits & ~used if call.start > since else 0
                if free and (after := step(state, call)) is not ILLEGAL and after not in states:
                    states.append(after)
                    yield call, self._settled(place, done, after, used | (free & -free))
        if kind != "late":
            if place not in self._by_middle or self._has_ties:  # with ties, the writes depend on `done`
                self._by_middle[place] = sorted(writes, key=lambda write: write[1].start + write[1].end)
            for bit, call in self._by_middle[place]:
                if not done & bit and (after := step(state, call)) is not ILLEGAL:
                    yield call, self._settled(place, done | bit, after, used)

    def _settled(self, place: int, done: int, state: Any, used: int) -> Configuration:
        """Take the matching reads, and pass linearized completions.  `_visit` inlines this for speed."""
        places = self._places
        while place < self.completions:
            if place == len(places):
                places.append(next(self._maker))
            ending = places[place][0]
            done = self._with_reads(place, done, state)
            if not done & ending:
                break
            place, done = place + 1, done ^ ending
        return place, done, state, used

    def _with_reads(self, place: int, done: int, state: Any) -> int:
        """Take the matching reads.  They are in the order of their turns, so one pass is enough."""
        waits = self._waits[place].completed if self._has_ties else {}
        for bit, call in self._places[place][1]:
            if not done & bit and not waits.get(bit, 0) & ~done and self._step(state, call) is not ILLEGAL:
                done |= bit
        return done

    def _in_turn(self, place: int, done: int) -> tuple[tuple[_Pending, ...], tuple[_Pending, ...]]:
        """Return the pending writes and the groups of unknown calls, without the calls that are held back."""
        *_, writes, groups = self._places[place]
        waits = self._waits[place]
        held_unknown = _held_back(waits.unknown, done)
        free_writes = tuple(write for write in writes if not waits.completed.get(write[0], 0) & ~done)
        return free_writes, tuple((bits & ~held_unknown, call) for bits, call in groups)

    def _is_endless(self, state: Any, call: Call) -> bool:
        states = {state}
        while len(states) < _REPEATS_MAX:
            if (state := self._step(state, call)) is ILLEGAL or state in states:
                return False
            states.add(state)
        return True

    def _make_places(self) -> Generator[_Place, None, None]:
        unstarted, is_read = self._unstarted, self._model.reads
        reads: dict[int, _Pending] = {}
        writes: list[_Pending] = []  # the one that ends first is last
        equal: dict[Any, _Pending] = {}
        groups: tuple[_Pending, ...] = ()
        taken, unknown_bit = 0, 1
        unknown: list[_Pending] = []
        for ending in self._ends:
            new: tuple[_Pending, ...] = ()
            now = ending.end
            while unstarted and unstarted[-1].start <= now:
                call = unstarted.pop()
                end = call.end
                if end == inf:  # a user's model may also look at the process
                    name = call.action, call.value, None if self._model.actions else call.process
                    equal[name] = equal.get(name, (0,))[0] | unknown_bit, call
                    unknown.append((unknown_bit, call))
                    groups, unknown_bit = tuple(equal.values()), unknown_bit << 1
                    continue
                bit = ~taken & (taken + 1)
                taken |= bit
                if call.action in is_read:
                    reads[id(call)] = pending = bit, call
                    new += (pending,)
                    continue
                at = len(writes)
                while at and writes[at - 1][1].end < end:
                    at -= 1
                writes.insert(at, (bit, call))
            pending_reads, urgent_last = tuple(reads.values()), tuple(writes)
            if self._has_ties:
                urgent_last = tuple(sorted(writes, key=lambda write: self._urgency[id(write[1])]))
                unknown = [pending for pending in unknown if pending[1].start == now]
                self._waits.append(_waits_at(now, (*pending_reads, *urgent_last), unknown))
            if ending.action in is_read:
                bit = reads.pop(id(ending))[0]
            else:
                at = -1
                while writes[at][1] is not ending:  # several may end at one time
                    at -= 1
                bit = writes.pop(at)[0]
            taken ^= bit
            yield bit, pending_reads, new, urgent_last, groups

    def _visit(self, order: Literal["deep", "relaxed", "frugal"]) -> Generator[None, None, bool]:
        """Search depth first, and yield after each TURN configurations.  Return whether there is a linearization.

        `done` has a bit for each pending call that is linearized, and `used` one for each used call of unknown outcome.
        This is the checker's inner loop, so its four steps stay in one function.
        """
        step, places, last = self._step, self._places, self.completions
        counts_unknown, is_tied = order != "relaxed", self._has_ties
        stack: list[Configuration] = [(0, 0, self._model.initial, 0)]
        # The frugal order puts off each configuration that uses one more unknown call, until the stack is empty.
        later = [] if order == "frugal" else stack
        seen: dict[tuple[int, int, Any], tuple[int, ...]] = {}
        tested_for_endless = 0
        turn = TURN
        while stack or later:
            if not stack:
                stack, later = later, []
            place, done, state, used = stack.pop()
            turn -= 1
            if not turn:
                turn = TURN
                yield

            # 1. Take the reads that match, and pass each completion whose call is linearized.
            is_new_state = True
            while True:
                if place == len(places):
                    if place == last:
                        return True
                    places.append(next(self._maker))
                ending, reads, new_reads, writes, unknown_groups = places[place]
                if is_tied:
                    done = self._with_reads(place, done, state)
                else:
                    for bit, call in reads if is_new_state else new_reads:
                        if not done & bit and step(state, call) is not ILLEGAL:
                            done |= bit
                if not done & ending:
                    break
                place += 1
                done ^= ending  # a later call may take this bit
                is_new_state = False

            # 2. Skip the configuration if an equal one has needed only a subset of its unknown calls.
            key = place, done, state
            earlier = seen.get(key, ())
            is_covered = False
            for other in earlier:
                if other & used == other:
                    is_covered = True
                    break
            if is_covered:
                continue
            seen[key] = (used, *earlier[:_COMPARED_MAX])

            if is_tied:
                writes, unknown_groups = self._in_turn(place, done)

            # 3. Try one call of each group of equal unknown calls.
            for bits, call in unknown_groups:
                unused = bits & ~used
                if not unused:
                    continue
                after = step(state, call)
                if after is ILLEGAL or after == state:
                    continue
                if counts_unknown:
                    earliest_unused = unused & -unused
                    later.append((place, done, after, used | earliest_unused))
                    continue
                if not bits & tested_for_endless:
                    if self._is_endless(after, call):  # the relaxed order would never end, and so can refute nothing
                        return True
                    tested_for_endless |= bits
                later.append((place, done, after, 0))

            # 4. Try each pending write.  The one that ends first is pushed last, and so is tried first.
            for bit, call in writes:
                if not done & bit and (after := step(state, call)) is not ILLEGAL:
                    stack.append((place, done | bit, after, used))
        return False
