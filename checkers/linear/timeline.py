"""What all orders of the search share: the calls that are pending at each completion, and the moves between them.

A place is the number of completions that have been passed.  A configuration is a place, the pending calls that are
already linearized (`done`), the model's state, and the used calls of unknown outcome (`used`).  A move linearizes one
more call.  Each pending call has a bit in `done`, and each call of unknown outcome has a bit in `used`.

A call that is tied to earlier ones (`checkers.ties`) is pending together with them.  It is held back until they are
linearized.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Generator, Iterator, Sequence
from itertools import groupby
from math import inf
from operator import attrgetter
from typing import Any, NamedTuple

from checkers.linear.model import ILLEGAL, Call, Model
from checkers.linear.steps import steps_of
from checkers.ties import has_ties

TURN = 200
"""The configurations that one order visits before the next one has its turn."""

Configuration = tuple[int, int, Any, int]
"""The place, `done`, the state and `used`.  The search makes millions, so they are plain tuples."""
Pending = tuple[int, Call]
"""A call and its bit.  A completed call's bit is used again.  A group of equal unknown calls has all their bits."""
Place = tuple[int, tuple[Pending, ...], tuple[Pending, ...], tuple[Pending, ...], tuple[Pending, ...]]
"""At a completion: its bit; the pending reads, the new ones, the pending writes; groups of equal unknown calls."""
Order = Generator[None, None, bool]
"""A search in one order.  It yields after each turn, and returns whether it has found a linearization."""


class _Waits(NamedTuple):
    """At a completion: for the bit of each tied call, the bits of the calls that precede it."""

    completed: dict[int, int]
    unknown: dict[int, int]


def _waits_at(now: float, completed: Sequence[Pending], unknown: Sequence[Pending]) -> _Waits:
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


class Timeline:
    """`ends` has the completed calls, in the order of their places.  `places` grows as the search comes further."""

    def __init__(self, calls: Sequence[Call], model: Model) -> None:
        self._model = model
        self.step, self.next_states = steps_of(model, calls)
        self.nondeterministic = model.nondeterministic
        self.initial = model.initial
        self.ends = sorted([call for call in calls if call.end != inf], key=attrgetter("end"))
        self.completions = len(self.ends)
        self.has_unknown = self.completions < len(calls)
        self.has_ties = has_ties(calls)
        by_start = attrgetter("start", "turn") if self.has_ties else attrgetter("start")
        self._unstarted = sorted(calls, key=by_start, reverse=True)
        self._waits: list[_Waits] = []
        self._urgency: dict[int, int] = {}
        if self.has_ties:
            self.ends = _evenly(self.ends)
            self._urgency = {id(call): -place for place, call in enumerate(self.ends)}
        self.places: list[Place] = []
        self._maker = self._make_places()

    def add_place(self) -> None:
        """Call this only when a configuration has reached the new place.  An explanation starts from the last one."""
        self.places.append(next(self._maker))

    def start(self) -> Configuration:
        return self.settled(0, 0, self.initial, 0)

    def after(self, at: Configuration, bits: int, call: Call) -> Iterator[Configuration]:
        """Yield the configurations to which a pending write leads, or the earliest unused call of a group."""
        place, done, state, used = at
        if call.end != inf:
            if not done & bits:
                for after in self.next_states(state, call):
                    yield self.settled(place, done | bits, after, used)
        elif unused := bits & ~used:
            earliest = unused & -unused
            for after in self.next_states(state, call):
                if after != state:
                    yield self.settled(place, done, after, used | earliest)

    def settled(self, place: int, done: int, state: Any, used: int) -> Configuration:
        """Take the matching reads, and pass each completion whose call is linearized."""
        places = self.places
        while place < self.completions:
            if place == len(places):
                self.add_place()
            ending, reads, _, _, _ = places[place]
            if reads:
                done = self.with_reads(place, done, state)
            if not done & ending:
                break
            place, done = place + 1, done ^ ending
        return place, done, state, used

    def with_reads(self, place: int, done: int, state: Any) -> int:
        """Take the matching reads.  They are in the order of their turns, so one pass is enough."""
        waits = self._waits[place].completed if self.has_ties else {}
        for bit, call in self.places[place][1]:
            if not done & bit and not waits.get(bit, 0) & ~done and self.step(state, call) is not ILLEGAL:
                done |= bit
        return done

    def in_turn(self, place: int, done: int) -> tuple[tuple[Pending, ...], tuple[Pending, ...]]:
        """Return the pending writes and the groups of unknown calls, without the calls that are held back."""
        _, _, _, writes, groups = self.places[place]
        if not self.has_ties:
            return writes, groups
        waits = self._waits[place]
        held_unknown = _held_back(waits.unknown, done)
        free_writes = tuple(write for write in writes if not waits.completed.get(write[0], 0) & ~done)
        return free_writes, tuple((bits & ~held_unknown, call) for bits, call in groups)

    def _make_places(self) -> Generator[Place, None, None]:
        unstarted, is_read = self._unstarted, self._model.reads
        reads: dict[int, Pending] = {}
        writes: list[Pending] = []  # the one that ends first is last
        equal: dict[Any, Pending] = {}
        groups: tuple[Pending, ...] = ()
        taken, unknown_bit = 0, 1
        unknown: list[Pending] = []
        for ending in self.ends:
            new: tuple[Pending, ...] = ()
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
            if self.has_ties:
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
