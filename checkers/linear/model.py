"""The input of the linearizability checker: calls with their intervals, and a sequential model."""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from math import inf
from typing import Any, ClassVar

from msgspec.structs import replace

from checkers.calls import ANY as ANY
from checkers.calls import Call as Call
from checkers.places import named
from checkers.words import clip

ILLEGAL: Any = object()


Step = Callable[[Any, Call], Any]
Needs = Callable[[Call], Iterable[Call]]


@dataclass(frozen=True)
class Model:
    """A sequential object.  `step(state, call)` returns the next state, or `Model.ILLEGAL`.  States are hashable.

    With `nondeterministic`, the step returns a list of all possible next states, or yields them.
    The other fields are optional.  They make the search faster, and explanations shorter.
    """

    initial: Any
    step: Step
    reads: Collection[str] = ()
    """The actions that never change the state."""
    actions: Mapping[str, Callable[[Call], bool] | None] | None = None
    """All actions, each with a test of its value's form."""
    tuned: Callable[[Sequence[Call]], Step] | None = None
    """Returns a step that gives the same verdict for these calls, with fewer states."""
    needs: Callable[[Sequence[Call]], Needs] | None = None
    """Returns, for each call, all calls that may explain its result.  An explanation keeps them together."""
    suffixes: Callable[[Sequence[Call]], Iterable[list[Call]]] | None = None
    """Yields the calls without a beginning that has no lasting effect, the shortest first."""
    is_register: bool = False
    """Whether the method of zones applies, if the written values are unique."""
    reductions: Callable[[Sequence[Call]], Iterable[list[Call]]] | None = None
    """Yields parts of the calls that are linearizable if the whole is.  An explanation applies them repeatedly."""
    suspects: Callable[[Sequence[Call]], list[Call] | None] | None = None
    """Decides without a search.  Returns a part that is not linearizable, [] if the calls are, or None if it cannot."""
    nondeterministic: bool = False
    """Whether a call may have several next states.  It is illegal if it has none."""

    ILLEGAL: ClassVar[Any] = ILLEGAL


class UnknownAction(ValueError):
    """A call is not among the `actions` of its model."""

    def __init__(self, call: Call, actions: Collection[str]) -> None:
        action = json.dumps(call.action, ensure_ascii=False)
        super().__init__(f"{named(call.line)}: the model has no {clip(action, 60)}; only {', '.join(actions)}")


def until(calls: Sequence[Call], end: float, reads: Collection[str] = ()) -> list[Call]:
    """Return the history as it was at `end`.  A call that is in flight then has an unknown outcome."""
    begun = [call for call in calls if call.start <= end and (call.end <= end or call.action not in reads)]
    return [call if call.end <= end else replace(call, end=inf, result=ANY) for call in begun]


class FrozenDict(dict[Any, Any]):
    def __hash__(self) -> int:  # type: ignore[override]
        return hash(frozenset(self.items()))


def frozen(value: Any) -> Any:
    """Return a hashable copy of a JSON value.  Lists become tuples."""
    if value is None or type(value) is int or type(value) is str:
        return value
    if isinstance(value, list | tuple):
        return tuple(map(frozen, value))
    if isinstance(value, dict):
        return FrozenDict((key, frozen(inner)) for key, inner in value.items())
    return frozenset(value) if isinstance(value, set) else value
