"""The order `hindsight`, which guesses the order of concurrent writes from the later results that show their values.

A queue, a log or a stack hides a wrong order of two writes until they are read, and a search then tries all choices in
between.  But the history already says which of the two values shows first.  The checker does not know whether the model
shows old or new values first, so there is one guess for each.

A guess takes each call without a value, such as a pop, as soon as it is legal.  It takes a write as late as possible:
at its own end, when a result needs it, or when it must precede the write that ends now.  An unknown call without a
value is taken only if nothing else helps.

The model judges each move, so a wrong guess costs only time.  A guess leaves moves out, so it cannot refute a history.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from itertools import accumulate
from math import inf
from operator import attrgetter, itemgetter
from typing import Any, NamedTuple

from checkers.linear.model import Call
from checkers.linear.timeline import TURN, Configuration, Order, Pending, Timeline

_PATIENCE = 200
"""A guess is given up after so many configurations without progress."""
_PATIENCE_PER_PLACE = 20
"""Each new place gives back only so much patience, so that a guess which crawls is given up too."""
_VISITS_PER_TURN = TURN // 4
"""A configuration of this order takes the time of several of the order `deep`."""


class Showing(NamedTuple):
    """The first call whose result has a value.  `rank` also orders the values of one result."""

    start: float
    end: float
    rank: float


NEVER = Showing(inf, inf, inf)


# Why a call is tried.  The lowest number is tried first.  An enum would slow the inner loop.
_TAKES, _PRECEDES_ENDING, _ENDS_NOW, _SHOWS_NOW, _MAY_HAVE_TAKEN, _COULD_WAIT = range(6)


def first_showings(calls: Sequence[Call], ends: Sequence[Call]) -> dict[Any, Showing]:
    """For the value of each call, return where it first shows.  Empty if that is of no use."""
    try:
        return _first_showings(calls, ends)
    except TypeError:  # events from Python may have values and results that are not hashable
        return {}


def _first_showings(calls: Sequence[Call], ends: Sequence[Call]) -> dict[Any, Showing]:
    writes = [call for call in calls if call.value is not None]
    values = {call.value for call in writes}
    if 2 * len(values) <= len(writes):
        return {}  # values repeat so often that a result does not tell its write
    showings: dict[Any, Showing] = {}
    for call in ends:
        if call.result == call.value:
            continue  # the completion only repeats the argument
        for part in _parts(call.result):
            if part in values and part not in showings:
                showings[part] = Showing(call.start, call.end, len(showings))
    if not showings:
        return {}
    return {value: showings.get(value, NEVER) for value in values}


def _parts(whole: Any) -> Iterator[Any]:
    """Yield the value and all that its tuples hold, from the left.  A linked list may be too deep for recursion."""
    waiting = [whole]
    while waiting:
        part = waiting.pop()
        yield part
        if type(part) is tuple:
            waiting += reversed(part)


def _is_unknown_take(call: Call) -> bool:
    return call.end == inf and call.value is None


class Guess:
    """`furthest` is the place to which this guess has come."""

    def __init__(self, timeline: Timeline, showings: dict[Any, Showing], *, oldest_first: bool) -> None:
        self._timeline = timeline
        self._showings = showings
        self._oldest_first = oldest_first
        self._likely: dict[int, list[Pending]] = {}
        self.furthest = 0
        self._patience = _PATIENCE
        writes = sorted((call for call in timeline.ends if call.value is not None), key=attrgetter("start"))
        self._write_starts = [call.start for call in writes]
        # For each of these writes: the time by which its value, or that of a later write, has shown.
        ends = [showings[call.value].end for call in reversed(writes)]
        self._first_shown_from = [*accumulate(ends, min, initial=inf)][::-1]

    def makes_headway(self) -> bool:
        return self._patience > _PATIENCE - _PATIENCE_PER_PLACE

    def run(self) -> Order:
        """Search depth first, as long as that makes headway."""
        timeline = self._timeline
        path: list[Iterator[Configuration]] = [iter([timeline.start()])]
        seen: set[Configuration] = set()
        while path and self._patience:
            at = next(path[-1], None)
            if at is None:
                path.pop()
                continue
            if at[0] == timeline.completions:
                return True
            if at in seen:
                continue
            seen.add(at)
            path.append(self._moves(at))
            self._patience -= 1
            if (progress := at[0] - self.furthest) > 0:
                self.furthest += progress
                self._patience = min(_PATIENCE, self._patience + progress * _PATIENCE_PER_PLACE)
            if len(seen) % _VISITS_PER_TURN == 0:
                yield
        return False

    def usual_calls(self, place: int, done: int) -> list[Pending]:
        """For the order `repair`, which never goes back, and so chooses the unknown calls without a value by itself."""
        return [(bits, call) for bits, call in self._likely_calls(place, done) if not _is_unknown_take(call)]

    def _moves(self, at: Configuration) -> Iterator[Configuration]:
        place, done, _, _ = at
        for bits, call in self._likely_calls(place, done):
            for following in self._timeline.after(at, bits, call):
                if not (_is_unknown_take(call) and self._loses_a_value(at, following)):
                    yield following

    def _loses_a_value(self, before: Configuration, after: Configuration) -> bool:
        """Whether a value leaves the state although a result is still to show it.  Only tuples are looked into."""
        now = self._timeline.ends[before[0]].end
        lost = set(_parts(before[2])).difference(_parts(after[2]))
        return any(now <= self._showings.get(value, NEVER).end < inf for value in lost)

    def _likely_calls(self, place: int, done: int) -> list[Pending]:
        if place not in self._likely or self._timeline.has_ties:  # with ties, the calls depend on `done`
            writes, groups = self._timeline.in_turn(place, done)
            ending = self._timeline.ends[place]
            ranked = []
            for pending in (*reversed(writes), *reversed(groups)):
                if rank := self._rank(pending[1], ending):
                    ranked.append((rank, pending))
            ranked.sort(key=itemgetter(0))
            self._likely[place] = [pending for _, pending in ranked]
        return self._likely[place]

    def _rank(self, call: Call, ending: Call) -> tuple[int, float] | None:
        """Return None for an unknown write that no result needs yet."""
        shown = self._showings.get(call.value)
        if shown is None:
            return (_TAKES if call.ok else _MAY_HAVE_TAKEN), 0
        if call is ending:
            return _ENDS_NOW, 0
        if ending.value is not None and self._must_precede(call, ending):
            return _PRECEDES_ENDING, shown.rank if self._oldest_first else -shown.rank
        if shown.start <= ending.end:
            return _SHOWS_NOW, shown.rank
        return (_COULD_WAIT, 0) if call.ok else None

    def _must_precede(self, write: Call, ending: Call) -> bool:
        shown, ending_shown = self._showings[write.value], self._showings[ending.value]
        if not self._oldest_first:
            # If `write` came second, it would lie on top when the value of `ending` shows.
            return write.end < ending_shown.start and ending_shown.end < shown.start
        if ending_shown is NEVER:
            # Nothing can show behind that value, unless an unknown call takes it.  So `write` goes first, except if
            # it shows after a write that follows `ending`.
            first_following = bisect_right(self._write_starts, ending.end)
            return shown.start < self._first_shown_from[first_following]
        if shown.end == ending_shown.end:  # one result has both values
            return shown.rank < ending_shown.rank
        return shown.end < ending_shown.start
