"""Pairs the events of a Jepsen history.  Their order is their time, because `time` may be missing or go back.

With `by_time`, a call has the ranks of its times instead, and its turn in its process (`checkers.ties`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from itertools import islice
from math import inf
from operator import attrgetter, gt
from typing import Any, NamedTuple

from checkers.history import HistoryError
from checkers.jepsen.attempts import MODELS_OF_ATTEMPTS, Attempt
from checkers.jepsen.fields import NO_MARKS, Marks
from checkers.jepsen.finals import mark_finals
from checkers.jepsen.formats import MISSING, Reading, Row
from checkers.jepsen.keys import has_keys, may_have_keys, split_failed, split_keys
from checkers.jepsen.set_up import without_set_up
from checkers.jepsen.time_order import by_process, needs_time, time_of_row
from checkers.linear.explain import show
from checkers.linear.model import ANY, Call
from checkers.places import named

ENDS_A_FAULT = ("stop", "heal", "recover", "resume", "restart", "reset")
FaultSpan = tuple[float, float, str]


class Paired(NamedTuple):
    """`calls` are in the order of their invocations, and without the failed ones, unless the model takes Attempts."""

    calls: list[Call]
    faults: list[FaultSpan]
    failed: list[Call]


def pair(
    events: Iterable[Row],
    *,
    independent: bool = False,
    by_time: bool = False,
    reading: Reading | None = None,
    model: str = "",
) -> Paired:
    """With `independent`, each value is [key value], as from jepsen.independent.  Raises HistoryError."""
    reading = reading or Reading()
    as_attempts = model in MODELS_OF_ATTEMPTS
    if by_time:
        calls, nemesis = _calls_by_time(list(events), reading, as_attempts=as_attempts)
    else:
        calls, nemesis = _calls(events, reading, as_attempts=as_attempts)
    if model:  # a user's own model may have any action
        calls = without_set_up(calls, reading.notes)
    faults = _faults(nemesis)
    mark_finals(calls, model, healed=_healed(nemesis, faults), is_log=reading.is_log)
    keyed = independent or has_keys(calls)
    failed = [call for call in calls if call.end < 0]
    if not as_attempts:
        calls = [call for call in calls if call.end >= 0]
    for call in failed:
        call.end = inf
    if keyed:
        calls, failed = split_keys(calls), split_failed(failed)
    else:
        reading.may_have_keys = may_have_keys(calls)
    keys = set(map(attrgetter("key"), calls))
    reading.has_no_keys = not keyed and keys == {None}
    if None in keys and len(keys) > 1:
        line = next(call.line for call in calls if call.key is None)
        reading.notes.append(f"{named(line)}: operations without a key are checked apart from those with one")
    return Paired(calls, faults, failed)


def _calls(events: Iterable[Row], reading: Reading, *, as_attempts: bool) -> tuple[list[Call], list[tuple[int, str]]]:
    """A failed call ends at -1."""
    calls: list[Call] = []
    flying: dict[Any, Call] = {}
    nemesis: list[tuple[int, str]] = []
    remarks: list[int] = []
    bare_invocations = reading.invoked_without_value
    times: list[Any] = []
    keep_time, make = times.append, Attempt if as_attempts else Call
    for place, (line, process, kind, action, value, key, time, marks) in enumerate(events):
        keep_time(time)
        if type(process) is not int:
            if process in ("nemesis", ":nemesis"):
                nemesis.append((place, str(action)))
                times[-1] = None
                continue
            if not isinstance(process, str | None):
                raise HistoryError(f"{named(line)}: process is {show(process)}, and not an integer or a name")
        call = flying.pop(process, None)
        if value is MISSING:
            value = None
            reading.without_value.add(line)
            if kind == "invoke":
                bare_invocations.add(line)
        if bare_invocations and call is not None and call.line in bare_invocations:
            bare_invocations.add(line)
        if kind == "invoke":
            if type(action) is not str:
                raise _wrong(line, "f", action, f"f is {show(action)}, and not the name of an action")
            if call is not None:
                raise _wrong(line, "process", process, f"process {show(process)} has not completed {named(call.line)}")
            call = flying[process] = make(action, value, ANY, place, inf, key, process, line)
            calls.append(call)
        elif kind not in ("ok", "fail", "info"):
            raise _wrong(line, "type", kind, f"type is {show(kind)}; one of invoke, ok, fail, info")
        elif call is None:
            if kind != "info":  # Jepsen also logs remarks as info
                raise _wrong(line, "process", process, f"process {show(process)} has invoked nothing")
            remarks.append(line)
            continue
        elif action != call.action and action is not None:
            raise HistoryError(
                f"{named(line)}: completes {show(action)}, but {named(call.line)} invoked {show(call.action)}"
            )
        elif kind == "ok":
            if key != call.key and key is not None:
                if call.key is not None:
                    raise HistoryError(f"{named(line)}: has the key {show(key)}, but {named(call.line)} has another")
                call.key = key
            call.result, call.end, call.line = value, place, line
        elif kind == "fail":
            call.end, call.line = -1, line
        if marks is not None and marks.final:
            call.final = True
        if as_attempts and isinstance(call, Attempt):
            _add_details(call, line, kind, value, None if reading.is_log else marks or NO_MARKS)
    reading.time_goes_back = _goes_back(times)
    if remarks:
        reading.notes.append(f"{named(remarks[0])}: an info without an invocation is ignored ({len(remarks)} in all)")
    return calls, nemesis


def _add_details(attempt: Attempt, line: int, kind: str, value: Any, marks: Marks | None) -> None:
    if kind in ("fail", "info"):
        attempt.line, attempt.failed, attempt.reported = line, kind == "fail", value
    attempt.marks = None if marks is None or attempt.marks is None else attempt.marks.joined(marks)


def _wrong(line: int, name: str, value: Any, problem: str) -> HistoryError:
    missing = f"the event has no `{name}`; an event has process, type, f and value"
    return HistoryError(f"{named(line)}: {missing if value is None else problem}")


def _healed(nemesis: list[tuple[int, str]], faults: list[FaultSpan]) -> float:
    """The place by which all faults have ended.  Faults may overlap, so only the nemesis's last event is certain."""
    if any(until == inf for _, until, _ in faults):
        return inf
    return nemesis[-1][0] if nemesis else -1


def _goes_back(times: list[Any]) -> bool:
    known = [time for time in times if time is not None]
    if str in map(type, known):
        return False
    try:
        return any(map(gt, known, islice(known, 1, None)))
    except TypeError:
        return False


def _calls_by_time(rows: list[Row], reading: Reading, *, as_attempts: bool) -> tuple[list[Call], list[tuple[int, str]]]:
    """As `_calls`, but the order of the lines of different processes has no effect."""
    timed = list(filter(needs_time, rows))
    untimed = next((row for row in timed if time_of_row(row) is None), None)
    times = list(map(time_of_row, timed))
    if untimed is not None and str not in map(type, times) and not _goes_back(times):
        reading.notes.append(f"{named(untimed[0])}: the event has no `time`, so the order of the lines counts")
        return _calls(rows, reading, as_attempts=as_attempts)
    rows = by_process(rows)
    calls, nemesis = _calls(rows, reading, as_attempts=as_attempts)
    ranks = {time: rank for rank, time in enumerate(sorted(set(map(time_of_row, rows))))}
    rank_at = [ranks[time_of_row(row)] for row in rows]
    turns: Counter[Any] = Counter()
    for call in calls:
        turns[call.process] += 1
        call.turn = turns[call.process]
        call.start = rank_at[int(call.start)]
        if 0 <= call.end < inf:
            call.end = rank_at[int(call.end)]
    calls.sort(key=attrgetter("start"))
    return calls, [(rank_at[place], action) for place, action in nemesis]


def _faults(events: list[tuple[int, str]]) -> list[FaultSpan]:
    spans: list[FaultSpan] = []
    begun: dict[str, int] = {}
    for time, action in events:
        if action.startswith(ENDS_A_FAULT) or (action == "start" and "kill" in begun):
            spans += [(since, time, f"nemesis {name}") for name, since in begun.items()]
            begun = {}
        else:
            begun.setdefault(action, time)
    return spans + [(since, inf, f"nemesis {name}") for name, since in begun.items()]
