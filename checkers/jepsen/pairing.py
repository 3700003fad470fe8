"""Pairs the events of a Jepsen history.  Their order is their time, because `time` may be missing or go back."""

from __future__ import annotations

from collections.abc import Iterable
from math import inf
from typing import Any, NamedTuple

from checkers.history import HistoryError
from checkers.jepsen.formats import Row
from checkers.linear.explain import show
from checkers.linear.model import ANY, Call

ENDS_A_FAULT = ("stop", "heal", "recover", "resume", "restart", "reset")
FaultSpan = tuple[float, float, str]


class Paired(NamedTuple):
    """`calls` are in the order of their invocations, and without the failed ones."""

    calls: list[Call]
    faults: list[FaultSpan]


def pair(events: Iterable[Row], *, independent: bool = False) -> Paired:
    """With `independent`, each value is [key value], as from jepsen.independent.  Raises HistoryError."""
    calls: list[Call] = []
    flying: dict[Any, Call] = {}
    nemesis: list[tuple[int, str]] = []
    for time, (line, process, kind, action, value, key) in enumerate(events):
        if type(process) is not int:
            if process in ("nemesis", ":nemesis"):
                nemesis.append((time, str(action)))
                continue
            if not isinstance(process, str | None):
                raise HistoryError(f"line {line}: process is {show(process)}, and not a number or a name")
        call = flying.pop(process, None)
        if kind == "invoke":
            if type(action) is not str:
                raise HistoryError(f"line {line}: f is {show(action)}, and not the name of an action")
            if call is not None:
                raise HistoryError(f"line {line}: process {show(process)} has not completed line {call.line}")
            call = flying[process] = Call(action, value, ANY, time, inf, key, process, line)
            calls.append(call)
        elif kind not in ("ok", "fail", "info"):
            raise HistoryError(f"line {line}: type is {show(kind)}; one of invoke, ok, fail, info")
        elif call is None:
            if kind != "info":  # Jepsen also logs remarks as info
                raise HistoryError(f"line {line}: process {show(process)} has invoked nothing")
        elif action != call.action and action is not None:
            raise HistoryError(f"line {line}: completes {show(action)}, but line {call.line} invoked {call.action}")
        elif kind == "ok":
            call.result, call.end, call.line = value, time, line
        elif kind == "fail":
            call.end = -1
    calls = [call for call in calls if call.end >= 0]
    if independent or _looks_independent(calls):
        _split_keys(calls)
    return Paired(calls, _faults(nemesis))


def _is_pair(value: Any) -> bool:
    return type(value) is tuple and len(value) == 2


def _looks_independent(calls: list[Call]) -> bool:
    """A read has no argument, so [key nil] can only name its key."""
    if not all(_is_pair(call.value) and call.key is None and (_is_pair(call.result) or not call.ok) for call in calls):
        return False
    return {call.value[1] for call in calls if call.action == "read"} == {None}


def _split_keys(calls: list[Call]) -> None:
    for call in calls:
        if not _is_pair(call.value) or (call.ok and not (_is_pair(call.result) and call.result[0] == call.value[0])):
            raise HistoryError(f"line {call.line}: with independent keys, each value is [key value]")
        call.key, call.value = call.value
        call.result = call.result[1] if call.ok else ANY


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
