"""Judges the leases of a file, by the rules for runs in `checkers.linear.leases`.

`acquire` completes with the token, and `fenced-write` has the value [token value].  The owner is the value of the
acquire's invocation, or else its process.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Any

from msgspec.structs import replace

from checkers.jepsen.keys import is_pair
from checkers.linear.explain import show
from checkers.linear.holds import ACQUIRE, NOT_TESTED, RELEASE, WRITE, Lock, too_few_holders
from checkers.linear.model import Call, UnknownAction
from checkers.places import named
from checkers.verdict import Anomaly, Unknown

ACTIONS = (ACQUIRE, WRITE, RELEASE)


def leases(calls: Sequence[Call]) -> Iterator[Anomaly | str]:
    """Yield the anomalies and notes of all keys.  Raises ValueError for a call of a wrong form, and Unknown."""
    by_key: dict[Any, list[Call]] = defaultdict(list)
    for call in calls:
        if call.action not in ACTIONS:
            raise UnknownAction(call, ACTIONS)
        if call.action == WRITE and not is_pair(call.value):
            raise ValueError(f"{named(call.line)}: a {WRITE} has [token value], and not {show(call.value)}")
        by_key[call.key].append(call)
    locks = {key: Lock(_with_owners(on_key), _place) for key, on_key in by_key.items()}
    for key, lock in locks.items():
        head = "" if key is None else f"key {show(key)}: "
        yield from (replace(anomaly, message=head + anomaly.message) for anomaly in lock.anomalies())
    if strays := [write for lock in locks.values() for write in lock.strays]:
        problem = "its process holds no lock with its token"
        yield f"{named(strays[0].line)}: an accepted write is not judged, because {problem} ({len(strays):,} in all)"
    if not any(lock.late_writes() for lock in locks.values()):
        yield NOT_TESTED
    for reason in too_few_holders(sum(lock.writers() for lock in locks.values())):
        raise Unknown(reason)


def _place(acquire: Call) -> str:
    return named(acquire.line)


def _with_owners(calls: list[Call]) -> list[Call]:
    """Without tokens, the completion of an acquire may repeat the owner."""
    has_tokens = any(call.action == WRITE and call.value[0] is not None for call in calls)
    return [_with_owner(call, has_tokens=has_tokens) if call.action == ACQUIRE else call for call in calls]


def _with_owner(acquire: Call, *, has_tokens: bool) -> Call:
    token = None if not has_tokens and acquire.result == acquire.value else acquire.result
    return replace(acquire, value=acquire.process if acquire.value is None else acquire.value, result=token)
