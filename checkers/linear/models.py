"""The bundled models.  Each function takes the model's options."""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import accumulate, pairwise
from math import inf
from operator import attrgetter
from typing import Any

from checkers.linear import queues
from checkers.linear.locks import mutex_suspects, reductions
from checkers.linear.model import ILLEGAL, Call, FrozenDict, Model, Needs, Step, frozen
from checkers.linear.tied_queues import in_order_of_dequeues

_UNREAD: Any = object()
"""Stands for all values that no call returns, so that the search takes them for one."""
_READS, _WRITES = ("read", "r"), ("write", "w")


def cas_register(*, initial: Any = None, nil_read: str = "nil") -> Model:
    """read, write v, cas [from, to].  With `nil_read="any"`, a read of nil matches every state, as in Knossos."""
    literal = nil_read != "any"

    def step(state: Any, call: Call) -> Any:
        action = call.action
        if action == "read":
            return state if call.result == state or (call.result is None and not literal) else ILLEGAL
        if action == "write":
            return call.value
        old, new = call.value
        return new if old == state else ILLEGAL

    actions = {"read": None, "write": None, "cas": lambda call: type(call.value) is tuple and len(call.value) == 2}
    return Model(frozen(initial), step, ("read",), actions, needs=_writers, is_register=True)


def register(*, initial: Any = None, nil_read: str = "nil") -> Model:
    return replace(cas_register(initial=initial, nil_read=nil_read), actions={"read": None, "write": None})


def _writers(calls: Sequence[Call]) -> Needs:
    writers: dict[Any, list[Call]] = defaultdict(list)
    writes = sorted((call for call in calls if call.action != "read"), key=attrgetter("end"))
    for call in writes:
        writers[call.value if call.action == "write" else call.value[1]].append(call)
    ends, latest_start = [call.end for call in writes], [-inf, *accumulate((call.start for call in writes), max)]

    def needs(call: Call) -> list[Call]:
        """The writes that the call may have seen.  If there is none, the nearest one, which the reader will ask for."""
        if call.action == "write":
            return []
        same = [
            other for other in writers[call.result if call.action == "read" else call.value[0]] if other is not call
        ]
        earlier = [other for other in same if other.start <= call.end]
        overwritten = latest_start[bisect_left(ends, call.start)]
        return [other for other in earlier if other.end >= overwritten] or earlier[-1:] or same[:1]

    return needs


def multi_register(*, initial: dict[Any, Any] | None = None, nil_read: str = "nil") -> Model:
    """txn of [read, key, value] and [write, key, value], as one step."""
    if not isinstance(initial, dict | None):
        raise ValueError("initial: has a value for each key, such as {:x 0, :y 0}")
    first = frozen(initial or {})

    def step(state: Any, call: Call) -> Any:
        for action, key, value in _micro_ops(call):
            if action in _WRITES:
                state = FrozenDict({**state, key: value})
                continue
            says_nothing = not call.ok or (value is None and nil_read == "any")
            if not says_nothing and value != state.get(key):
                return ILLEGAL
        return state

    def unwritten(calls: Sequence[Call]) -> list[Call] | None:
        """Return the first call that shows a value which no call has written."""
        written = set(first.items()).union(*(_pairs(call, _WRITES) for call in calls))
        for call in calls:
            if call.ok and any(value is not None and (key, value) not in written for _, key, value in _micro_ops(call)):
                return [call]
        return None

    return Model(first, step, actions={"txn": _is_transaction}, needs=_related(_may_read_from), suspects=unwritten)


def _micro_ops(call: Call) -> Any:
    """Return the [action, key, value] of a transaction.  Only its result has the values that it has read."""
    return call.result if call.ok and call.result is not None else call.value


def _is_transaction(call: Call) -> bool:
    micro_ops = _micro_ops(call)
    if type(micro_ops) is not tuple:
        return False
    return all(type(part) is tuple and len(part) == 3 and part[0] in _READS + _WRITES for part in micro_ops)


def _pairs(call: Call, actions: tuple[str, ...]) -> set[tuple[Any, Any]]:
    return {(key, value) for action, key, value in _micro_ops(call) if action in actions}


def _may_read_from(call: Call, other: Call) -> bool:
    if not call.ok or other.start > call.end:
        return False
    return not _pairs(call, _READS).isdisjoint(_pairs(other, _WRITES))


def _related(needs: Callable[[Call, Call], bool]) -> Callable[[Sequence[Call]], Needs]:
    return lambda calls: lambda call: [other for other in calls if needs(call, other)]


def kv() -> Model:
    """get, put and append on a string, which begins empty."""

    def step(state: Any, call: Call) -> Any:
        if call.action == "get":
            return state if state == (call.result or "") else ILLEGAL
        return call.value if call.action == "put" else state + call.value

    def tuned(calls: Sequence[Call]) -> Step:
        """A string with which no result begins cannot be read before the next put."""
        results = sorted({call.result or "" for call in calls if call.action == "get"})

        def fast(state: Any, call: Call) -> Any:
            if call.action == "get":
                return state if state == (call.result or "") else ILLEGAL
            if state is _UNREAD and call.action == "append":
                return state
            state = step(state, call)
            place = bisect_left(results, state)
            return state if place < len(results) and results[place].startswith(state) else _UNREAD

        return fast

    def sees(call: Call, other: Call) -> bool:
        return call.action == "get" != other.action and other.value in (call.result or "")

    def fits(call: Call) -> bool:
        return isinstance(call.result, str | None) if call.action == "get" else isinstance(call.value, str)

    return Model("", step, ("get",), dict.fromkeys(("get", "put", "append"), fits), tuned, _related(sees))


def mutex() -> Model:
    """acquire and release.  The lock is free at first, and any process may release it."""

    def step(held: bool, call: Call) -> Any:
        return ILLEGAL if held == (call.action == "acquire") else not held

    fewer = partial(reductions, owner=lambda call: None)
    actions = {"acquire": None, "release": None}
    return Model(False, step, actions=actions, suffixes=_after_releases, reductions=fewer, suspects=mutex_suspects)


def lock() -> Model:
    """A mutex with an owner, which is the value of acquire and release."""

    def step(owner: tuple[Any, ...], call: Call) -> Any:
        if call.action == "acquire":
            return ILLEGAL if owner else (call.value,)
        return () if owner == (call.value,) else ILLEGAL

    fewer = partial(reductions, owner=attrgetter("value"))
    return replace(mutex(), initial=(), step=step, reductions=fewer, suspects=None)


def _after_releases(calls: Sequence[Call]) -> Iterator[list[Call]]:
    """Cut where each completed acquire has its release, except perhaps the last.  Calls in flight stay."""
    ordered = sorted(calls, key=attrgetter("end"))
    held: dict[Any, int] = defaultdict(int)
    cuts: list[tuple[list[Call], int]] = []
    for place, (call, following) in enumerate(pairwise(ordered), 1):
        held[call.value] += 1 if call.action == "acquire" else -1
        kept = [call] if call.action == "acquire" and held[call.value] == 1 else []
        if call.end < following.end and sum(map(abs, held.values())) == len(kept):
            cuts.append((kept, place))
    return ([*kept, *ordered[place:]] for kept, place in reversed(cuts))


def queue() -> Model:
    """enqueue v and dequeue, first in, first out.  A dequeue returns nil if the queue is empty."""

    def step(state: tuple[Any, ...], call: Call) -> Any:
        if call.action == "enqueue":
            return (*state, call.value)
        return state[1:] if call.result == (state[0] if state else None) else ILLEGAL

    def same_element(call: Call, other: Call) -> bool:
        if call.action == "enqueue":
            return other.action == "dequeue" and other.result == call.value
        return call.ok and other.action == "enqueue" and call.result == other.value

    actions = {"enqueue": None, "dequeue": None}
    tuned = partial(in_order_of_dequeues, step)
    return Model((), step, actions=actions, tuned=tuned, needs=_related(same_element), suspects=queues.suspects)


MODELS: dict[str, Callable[..., Model]] = {
    "register": register,
    "cas-register": cas_register,
    "multi-register": multi_register,
    "kv": kv,
    "mutex": mutex,
    "lock": lock,
    "queue": queue,
}
