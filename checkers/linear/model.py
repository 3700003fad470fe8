"""The input of the linearizability checker: calls with their intervals, and a sequential model."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from math import inf
from typing import Any, ClassVar

import msgspec
from msgspec.structs import replace

ILLEGAL: Any = object()


class _Any:
    """The result of a call with an unknown outcome.  It equals every value, so most models need no case for it."""

    def __eq__(self, other: object) -> bool:
        return True

    def __hash__(self) -> int:
        return 0

    def __repr__(self) -> str:
        return "?"


ANY: Any = _Any()


class Call(msgspec.Struct, gc=False):
    """An operation that has happened, or may have.  It precedes the calls that start after its end.

    With an unknown outcome, `end` is infinite and `result` is ANY.  `line` is the call's last line in its history.
    `final` marks a read after the system had time to converge.
    """

    action: str
    value: Any
    result: Any
    start: float
    end: float
    key: Any = None
    process: Any = None
    line: int = 0
    final: bool = False

    @property
    def ok(self) -> bool:
        return self.end != inf


Step = Callable[[Any, Call], Any]
Needs = Callable[[Call], Iterable[Call]]


@dataclass(frozen=True)
class Model:
    """A sequential object.  `step(state, call)` returns the next state, or `Model.ILLEGAL`.  States are hashable.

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

    ILLEGAL: ClassVar[Any] = ILLEGAL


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
