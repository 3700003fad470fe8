"""The general search for a linearization (Wing and Gong; just in time and with memoisation, as by Lowe, CCPE 2017).

The search goes from one completion to the next, through the configurations of `checkers.linear.timeline`.  Three rules
keep the configurations few:

- A pending read that matches the state is taken at once.  It changes nothing, so waiting cannot help.
- Of equal calls with an unknown outcome, only the earliest unused one is tried.
- A configuration is skipped if an equal one was reached with a subset of its unknown calls.

No order of visiting them suits all histories, so several orders take turns.  The first proof ends the search.

    order       proves    is good at
    deep        both      finding a linearization.  With an own model it runs alone, until it slows down
    hindsight   valid     an own model whose results show the written values.  It runs next, and gives up soon
    frugal      both      histories that need few of their unknown calls
    relaxed     invalid   histories with many unknown calls
    repair      valid     a state that hides a wrong choice for long, which a register's does not
    wide        both      refuting a history of an own model.  It gets most turns once the search is stuck

Turns are counted in work and not in time, so that a verdict repeats.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Sequence
from operator import attrgetter
from typing import NamedTuple

from checkers.linear.breadth_first import BreadthFirst
from checkers.linear.depth_first import depth_first
from checkers.linear.hindsight import Guess, first_showings
from checkers.linear.model import Call, Model
from checkers.linear.repair import Repair
from checkers.linear.timeline import TURN, Order, Timeline

_TURNS_MAX = 20
"""The turns that an order may have in a row."""
_TURNS_MAX_WITHOUT_GUESS = 4
"""The same for `wide` if there is no guess.  Then the search is often stuck in a valid history too."""
_ROUNDS_BEFORE_REPAIR = 10
_HEADWAY = TURN // 10
"""While `deep` passes so many places in an average turn, the history is easy, and no guess would be faster."""
_STUCK = 4
"""The search is stuck if it has run so many times as long as it needed for its furthest place."""


class _Entry(NamedTuple):
    order: Order
    proves: tuple[bool, ...]
    """The answers of this order that are verdicts."""
    first_round: int = 0
    goes_on: Callable[[], bool] | None = None
    """Whether the order gets another turn at once."""
    turns_max: int = _TURNS_MAX


class Search:
    def __init__(self, calls: Sequence[Call], model: Model) -> None:
        self._calls = calls
        self._model = model
        self._is_own_model = model.actions is None
        self._timeline = Timeline(calls, model)
        self._round = 0
        self._round_of_progress = 0

    @property
    def furthest(self) -> int:
        """The number of completions up to which a linearization may exist."""
        return max(0, len(self._timeline.places) - 1)

    def run(self) -> Order:
        """Return whether the calls are linearizable.  Yield after each turn, so that the caller can give up."""
        deep = depth_first(self._timeline, "deep")
        guesses: list[Guess] = []
        if self._is_own_model:
            verdict = yield from self._while_easy(deep)
            if verdict is not None:
                return verdict
            guesses = self._guesses()
            entries = [_Entry(guess.run(), (True,), goes_on=guess.makes_headway) for guess in guesses]
            if (yield from self._take_turns(entries)):
                return True
        best_guess = max(guesses, key=attrgetter("furthest"), default=None)
        verdict = yield from self._take_turns(self._entries(deep, best_guess))
        assert verdict is not None  # `deep` proves both
        return verdict

    def _while_easy(self, deep: Order) -> Generator[None, None, bool | None]:
        """Return the verdict, or None as soon as the order slows down."""
        turns = 0
        spare_turns = self._timeline.completions // TURN  # a long history may have a slow beginning
        while turns <= spare_turns + self.furthest // _HEADWAY:
            verdict = yield from _turns_of(_Entry(deep, (True, False)))
            if verdict is not None:
                return verdict
            turns += 1
        return None

    def _guesses(self) -> list[Guess]:
        showings = first_showings(self._calls, self._timeline.ends)
        if not showings:
            return []
        return [Guess(self._timeline, showings, oldest_first=oldest_first) for oldest_first in (True, False)]

    def _entries(self, deep: Order, best_guess: Guess | None) -> list[_Entry]:
        timeline = self._timeline
        entries = [_Entry(deep, (True, False))]
        if timeline.has_unknown:
            entries.append(_Entry(depth_first(timeline, "relaxed"), (False,)))
            entries.append(_Entry(depth_first(timeline, "frugal"), (True, False)))
        if self._is_own_model:
            entries.append(self._wide(_TURNS_MAX_WITHOUT_GUESS if best_guess is None else _TURNS_MAX))
        if best_guess is not None:
            entries.append(_Entry(Repair(timeline, best_guess.usual_calls).run(), (True,)))
        elif not self._model.is_register:
            first_round = _ROUNDS_BEFORE_REPAIR + timeline.completions // TURN  # only if no other order answers soon
            entries.append(_Entry(Repair(timeline).run(), (True,), first_round))
        return entries

    def _wide(self, turns_max: int) -> _Entry:
        wide = BreadthFirst(self._timeline)

        def goes_on() -> bool:
            return self._is_stuck() and wide.is_promising()

        return _Entry(wide.run(), (True, False), goes_on=goes_on, turns_max=turns_max)

    def _take_turns(self, entries: list[_Entry]) -> Generator[None, None, bool | None]:
        """Return the first verdict, or None if all orders end without one."""
        self._round = 0
        # The search is not stuck before each order has begun, and has had the turns to go through the history.
        last_to_begin = max((entry.first_round for entry in entries), default=0)
        self._round_of_progress = max(last_to_begin, self._timeline.completions // TURN)
        while entries:
            furthest = self.furthest
            for entry in [entry for entry in entries if entry.first_round <= self._round]:
                answer = yield from _turns_of(entry)
                if answer in entry.proves:
                    return answer
                if answer is not None:
                    entries.remove(entry)
            self._round += 1
            if self.furthest > furthest:
                self._round_of_progress = max(self._round_of_progress, self._round)
        return None

    def _is_stuck(self) -> bool:
        """Then the history is likely invalid.  In a valid one, `repair` passes one obstacle after another."""
        return self._round > _STUCK * self._round_of_progress


def _turns_of(entry: _Entry) -> Generator[None, None, bool | None]:
    """Return the order's answer, or None if it has not ended."""
    for _ in range(entry.turns_max):
        try:
            next(entry.order)
        except StopIteration as end:
            return bool(end.value)
        yield
        if entry.goes_on is None or not entry.goes_on():
            break
    return None
