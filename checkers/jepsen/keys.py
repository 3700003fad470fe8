"""Tells whether the values of a history are [key value], as from jepsen.independent.  They print as any pair."""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from checkers.history import HistoryError
from checkers.linear.explain import show
from checkers.linear.model import Call
from checkers.places import named
from checkers.words import clip

_WITHOUT_ARGUMENT = ("get", "dequeue", "acquire", "release")


def is_pair(value: Any) -> bool:
    return type(value) is tuple and len(value) == 2


def has_keys(calls: list[Call]) -> bool:
    """A read has no argument, so [key nil] can only name its key.  Failed calls are evidence, too."""
    reads = [call.value for call in calls if call.action == "read"]
    named = sum(is_pair(value) and value[1] is None for value in reads if value is not None)
    return 2 * named > len(reads) and all(call.key is None for call in calls)


def fits_only_keys(calls: list[Call]) -> bool:
    """The same for the other actions of the bundled models.  Nor does a cas turn a plain value into a pair."""
    actions = {call.action for call in calls}
    if "fenced-write" in actions:
        fenced = (call.value for call in calls if call.action == "fenced-write")
        return all(is_pair(call.value) for call in calls) and all(is_pair(value[1]) for value in fenced)
    if not actions.isdisjoint(_WITHOUT_ARGUMENT):
        bare = [call.value for call in calls if call.action in _WITHOUT_ARGUMENT]
        return 2 * sum(is_pair(value) and value[1] is None for value in bare) > len(bare)
    swaps = (call.value for call in calls if call.action == "cas")
    writes = (call.value for call in calls if call.action == "write")
    keyed = (is_pair(value) and is_pair(value[1]) and not isinstance(value[0], tuple | None) for value in swaps)
    return "cas" in actions and all(keyed) and all(map(is_pair, writes))


def may_have_keys(calls: list[Call]) -> bool:
    """Whether `split_keys` would take the calls, and some invocation names a key."""
    return all(call.key is None and _fits(call) for call in calls) and any(call.value is not None for call in calls)


def _fits(call: Call) -> bool:
    if call.value is None:
        return is_pair(call.result) if call.ok else call.action in ("read", "get")
    if not is_pair(call.value):
        return False
    if is_pair(call.result):
        return bool(call.result[0] == call.value[0])
    return not call.ok or call.action not in ("read", "get", "dequeue", "txn")  # a bare acknowledgement


def split_keys(calls: list[Call]) -> list[Call]:
    """Return the calls with their keys.  A read without key and answer is left out.  Raises HistoryError."""
    split = []
    for call in calls:
        if not _fits(call):
            problem = f"{clip(str(call.action), 60)} has the value {show(call.value)}"
            if call.ok:
                problem += f" and completes with {show(call.result)}"
            rule = "with independent keys, each value is [key value], and a completion keeps the key"
            raise HistoryError(f"{named(call.line)}: {problem}; {rule}")
        if call.value is not None or call.ok:
            key, value = call.value or (call.result[0], None)
            result = call.result[1] if is_pair(call.result) else call.result
            split.append(replace(call, value=value, result=result, key=key))
    return split


def split_failed(calls: list[Call]) -> list[Call]:
    """The same for failed calls.  One that names no key is left out, because it had no effect."""
    return split_keys([call for call in calls if is_pair(call.value)])
