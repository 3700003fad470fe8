"""Gives the search a model's step in two forms, whether the model has one next state or several."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

from checkers.linear.model import ILLEGAL, Call, Model, Step


class Steps(NamedTuple):
    step: Step
    """Returns the next state or ILLEGAL.  Of several states it returns the first, to show that the call is legal."""
    next_states: Callable[[Any, Call], Sequence[Any]]
    """Returns all next states.  An illegal call has none."""


def steps_of(model: Model, calls: Sequence[Call]) -> Steps:
    step = model.step if model.tuned is None else model.tuned(calls)
    return _of_nondeterministic(step) if model.nondeterministic else _of_deterministic(step)


def _of_deterministic(step: Step) -> Steps:
    def next_states(state: Any, call: Call) -> Sequence[Any]:
        after = step(state, call)
        return () if after is ILLEGAL else (after,)

    return Steps(step, next_states)


def _of_nondeterministic(step: Step) -> Steps:
    def next_states(state: Any, call: Call) -> Sequence[Any]:
        states = step(state, call)
        if states is ILLEGAL:
            return ()
        # A tuple or a string may be one state, whose parts would pass for states.  A set has no order that repeats.
        if not isinstance(states, list | Iterator):
            kind = type(states).__name__
            raise TypeError(f"a nondeterministic step returns a list of states or yields them, and no {kind}")
        return [after for after in states if after is not ILLEGAL]

    def first_state(state: Any, call: Call) -> Any:
        states = next_states(state, call)
        return states[0] if states else ILLEGAL

    return Steps(first_state, next_states)
