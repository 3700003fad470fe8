"""The order of calls whose times are equal, as they are if a history has a coarse clock.

Calls of two processes that meet at one time overlap.  But a process keeps its order: if its call ends at the time at
which its next one starts, the first precedes the second.  Such a pair is a tie, and `Call.turn` says which is first.

Intervals alone cannot express this.  If two processes have a tie at one time, each one's second call follows its own
first call, and overlaps the other's.  So `views` gives several sets of intervals, each with the ties of some processes.
No view has an order that the history lacks, so an anomaly in a view is real.  Each process has all its ties in one
view, so a rule about one call and the calls before or after it misses nothing.

If several last reads of a set have one time, an element is lost only if they all lack it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import count
from math import floor
from operator import attrgetter
from typing import Any

from msgspec.structs import replace

from checkers.calls import Call

_LATE = 0.5
"""Times are whole numbers.  In a view, the events of a time lie between that number and so much later."""


def is_tie(first: Call, second: Call) -> bool:
    return first.end == second.start and first.turn < second.turn and first.process == second.process


def precedes(first: Call, second: Call) -> bool:
    return first.end < second.start or is_tie(first, second)


def ties(calls: Iterable[Call]) -> Iterator[tuple[Call, Call]]:
    """Yield each call that is tied to an earlier one, after the last such call."""
    last_ended: dict[Any, Call] = {}
    for call in sorted((call for call in calls if call.turn), key=attrgetter("turn")):
        earlier = last_ended.get(call.process)
        if earlier is not None and is_tie(earlier, call):
            yield earlier, call
        if call.ok:
            last_ended[call.process] = call


def has_ties(calls: Sequence[Call]) -> bool:
    has_turns = bool(calls) and calls[0].turn > 0
    return has_turns and next(ties(calls), None) is not None


def views(calls: Sequence[Call]) -> Iterator[list[Call]]:
    """Yield copies of the calls, by start.  Rounded down, their times are the old ones."""
    overlapping = [replace(call, end=call.end + _LATE) for call in calls]
    steps = 2 * max(call.turn for call in calls) + 2
    for processes in _groups(calls):
        view = [
            _in_turn(call, steps, processes[call.process]) if call.process in processes else copy
            for call, copy in zip(calls, overlapping, strict=True)
        ]
        yield sorted(view, key=attrgetter("start"))


def with_whole_times(call: Call) -> Call:
    """Return a call of a view with its old times."""
    return replace(call, start=floor(call.start), end=floor(call.end) if call.ok else call.end)


def _groups(calls: Sequence[Call]) -> list[dict[Any, set[float]]]:
    """Return each process with the times of its ties.  In a group, no two processes have a tie at one time."""
    times_of: dict[Any, set[float]] = defaultdict(set)
    for first, _ in ties(calls):
        times_of[first.process].add(first.end)
    groups: dict[int, dict[Any, set[float]]] = defaultdict(dict)
    taken: dict[int, set[float]] = defaultdict(set)
    for process, times in times_of.items():
        number = next(number for number in count() if taken[number].isdisjoint(times))
        groups[number][process] = times
        taken[number] |= times
    return list(groups.values())


def _in_turn(call: Call, steps: int, times: set[float]) -> Call:
    """At the times of its ties, a process's events follow the starts of all other processes, and precede their ends."""
    start_delay = _LATE * 2 * call.turn / steps if call.start in times else 0
    end_delay = _LATE * (2 * call.turn + 1) / steps if call.end in times else _LATE
    return replace(call, start=call.start + start_delay, end=call.end + end_delay)
