"""Names the failed write whose value an anomaly's read has shown.

The models never get a failed call, so to them such a value comes from nowhere.  The usual cause is a client that logs
`fail` after a timeout, where `info` would be right.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Any

from msgspec.structs import replace

from checkers.jepsen.keys import is_pair
from checkers.linear.explain import show
from checkers.linear.model import Call
from checkers.places import named
from checkers.verdict import Anomaly

ADVICE = "a client must log a timeout as info, and not as fail"
_OF_ELEMENTS = ("add", "broadcast", "enqueue")
_Effect = tuple[Any, Any]
"""A key and a value."""


def with_failed_writes(anomalies: list[Anomaly], calls: Sequence[Call], failed: Sequence[Call]) -> list[Anomaly]:
    """Return the anomalies.  Each names a failed write, if one of its calls shows a value that no other one wrote."""
    failures = _by_effect(failed)
    if not failures:
        return anomalies
    writes = _by_effect(calls)
    cited = {line for anomaly in anomalies for line in anomaly.events}
    readers = {call.line: call for call in calls if call.line in cited and call.ok}
    return [
        _explained(anomaly, [readers.pop(line) for line in anomaly.events if line in readers], writes, failures)
        for anomaly in anomalies
    ]


def _explained(
    anomaly: Anomaly, readers: list[Call], writes: dict[_Effect, list[Call]], failures: dict[_Effect, list[Call]]
) -> Anomaly:
    for reader in readers:
        for effect in _shown(reader):
            suspects = [call for call in failures.get(effect, ()) if call.start <= reader.end]
            if not suspects:
                continue
            suspect = suspects[-1]
            others = [call for call in writes.get(effect, ()) if call.start <= reader.end]
            # An overwritten value may come back by a failed write.  But a failed cas is usual, and proves little.
            if others and (suspect.action not in ("write", "put") or others[-1].start > suspect.start):
                continue
            shows = f"{named(reader.line)} shows {show(effect[1])}"
            words = f"{shows}, whose {suspect.action} failed in {named(suspect.line)}; {ADVICE}"
            return replace(anomaly, message=f"{anomaly.message}; {words}", events=[*anomaly.events, suspect.line])
    return anomaly


def _by_effect(calls: Sequence[Call]) -> dict[_Effect, list[Call]]:
    found: dict[_Effect, list[Call]] = defaultdict(list)
    for call in calls:
        for effect in _written(call):
            found[effect].append(call)
    return found


def _written(call: Call) -> Iterator[_Effect]:
    if call.action in ("write", "put", *_OF_ELEMENTS):
        yield call.key, call.value
    elif call.action == "cas" and is_pair(call.value):
        yield call.key, call.value[1]
    elif call.action == "txn":
        yield from _steps(call, call.value, ("w", "write"))


def _shown(call: Call) -> Iterator[_Effect]:
    if call.action in ("read", "get", "dequeue", "drain"):
        yield call.key, call.result
        if isinstance(call.result, tuple | frozenset):
            yield from ((call.key, element) for element in sorted(call.result, key=repr))
    elif call.action == "cas" and is_pair(call.value):
        yield call.key, call.value[0]
    elif call.action == "txn":
        yield from _steps(call, call.result, ("r", "read"))


def _steps(call: Call, steps: Any, names: tuple[str, ...]) -> Iterator[_Effect]:
    for step in steps if isinstance(steps, tuple) else ():
        if isinstance(step, tuple) and len(step) == 3 and step[0] in names:
            yield (call.key, step[1]), step[2]
