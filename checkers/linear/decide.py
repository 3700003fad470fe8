"""Decides whether calls are linearizable: each key apart, by the model's own method if it applies, else by the search.

`not-linearizable`   no order of the calls on one key obeys both the model and real time

Unknown: no call has succeeded, or a limit was reached.  Cannot see: an order between keys, and failed calls.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from math import inf
from typing import Any, NamedTuple

from checkers.linear.explain import about_key, anomaly, contradiction, unexplained_anomaly
from checkers.linear.model import Call, Model, UnknownAction
from checkers.linear.search import Search
from checkers.linear.timeline import TURN
from checkers.linear.zones import suspects
from checkers.places import named
from checkers.ties import has_ties, views, with_whole_times
from checkers.verdict import (
    STOPPED_EARLY,
    Anomaly,
    CheckResult,
    LimitReached,
    Note,
    result,
)

NAME = "linearizable"
STEPS_MAX = 3_000_000
"""The configurations that the search visits for one key.  A million take a few seconds, and up to about 200 MB."""
FIRST_STEPS = 20_000
"""Each key first gets so many more than its calls need at best, so that a hard key does not hide an invalid one."""
EXPLAINING_STEPS = 300_000
KEYS_EXPLAINED = 3

Watch = Callable[[float], str | None]
"""Gets the share of the work that is done.  Returns the name of a limit to end the check."""


class Decision(NamedTuple):
    """`valid` is None if `limit` was reached.  An invalid history is invalid within `calls`, after `furthest` ends."""

    valid: bool | None
    calls: Sequence[Call]
    furthest: int = 0
    steps: int = 0
    limit: str = ""


def linearizable(
    calls: Iterable[Call],
    model: Model,
    *,
    steps_max: int = STEPS_MAX,
    watch: Watch = lambda share: None,
    explain: bool = True,
    initial_by_key: Mapping[Any, Any] | None = None,
) -> CheckResult:
    """Judge the calls.  Raises ValueError for a call that the model does not have.

    `initial_by_key` replaces the model's initial state.  A key that it lacks begins as None.
    """
    keys = _by_key(calls, model)
    total, done = sum(map(len, keys.values())), 0
    figures = {"operations": total, "keys": len(keys)}
    if not any(call.end != inf for on_key in keys.values() for call in on_key):
        return result(NAME, [], unknown=["no operation succeeded"], figures=figures)
    anomalies: list[Anomaly] = []
    undecided: dict[Any, Note] = dict.fromkeys(keys, "")

    def watched(furthest: float) -> str | None:
        return watch((done + furthest) / total)

    def judge(key: Any, steps: int) -> None:
        nonlocal done
        of_key = model if initial_by_key is None else replace(model, initial=initial_by_key.get(key))
        found = decide(keys[key], of_key, steps, watched)
        if found.valid is None:
            undecided[key] = about_key(key, _how_far(found) + _about_values(keys[key], model))
            return
        del undecided[key]
        done += len(keys[key])
        if found.valid:
            return
        # This anomaly stands even if a limit ends its explanation.
        anomalies.append(unexplained_anomaly(key, _last_call(found), model))
        if explain and len(anomalies) <= KEYS_EXPLAINED:
            anomalies[-1] = anomaly(key, _explained(found, of_key, watched), model)

    try:
        if len(keys) > 1:
            for key, on_key in keys.items():
                judge(key, min(steps_max, FIRST_STEPS + 10 * len(on_key)))
        if not anomalies:
            for key in list(undecided):
                judge(key, steps_max)
    except LimitReached:
        if not anomalies:
            raise
        return result(NAME, anomalies, notes=[STOPPED_EARLY], figures=figures)
    return result(NAME, anomalies, unknown=undecided.values(), figures=figures)


def decide(calls: Sequence[Call], model: Model, steps_max: int, watch: Watch = lambda furthest: None) -> Decision:
    """Decide the calls of one key.  None of them is a read with an unknown outcome."""
    has_zones = model.is_register and not model.nondeterministic
    found = suspects(calls, model) if has_zones else _by_own_method(calls, model)
    if found is not None:
        return Decision(not found, found, len(found))
    search, steps = Search(calls, model), 0
    turns = search.run()
    while True:
        try:
            next(turns)
        except StopIteration as end:
            return Decision(end.value, calls, search.furthest, steps)
        steps += TURN
        if limit := (f"{steps_max:,} steps" if steps > steps_max else watch(search.furthest)):
            return Decision(None, calls, search.furthest, steps, limit)


def _by_own_method(calls: Sequence[Call], model: Model) -> list[Call] | None:
    """A model's own method knows only intervals.  Several views of ties can refute the calls, but not prove them."""
    if model.suspects is None:
        return None
    found = model.suspects(calls)
    if found is None or found or not has_ties(calls):
        return found
    passed = 0
    for view in views(calls):
        found = model.suspects(view)
        if found is None:
            return None
        if found:
            return [with_whole_times(call) for call in found]
        passed += 1
    return [] if passed == 1 else None


def _by_key(calls: Iterable[Call], model: Model) -> dict[Any, list[Call]]:
    keys: dict[Any, list[Call]] = defaultdict(list)
    actions, reads = model.actions, model.reads
    for call in calls:
        if call.end == inf and call.action in reads:
            continue
        if actions is not None:
            if call.action not in actions:
                raise UnknownAction(call, actions)
            if (fits := actions[call.action]) is not None and not fits(call):
                raise ValueError(f"{named(call.line)}: the value of this {call.action} has not the form of the model")
        keys[call.key].append(call)
    return keys


def _explained(found: Decision, model: Model, watch: Watch) -> list[Call]:
    left = EXPLAINING_STEPS + 4 * (found.steps + len(found.calls))

    def invalid(calls: Sequence[Call]) -> bool | None:
        """None when the work for the explanation is used up."""
        nonlocal left
        if left <= 0 or watch(0):
            return None
        decision = decide(calls, model, min(left, FIRST_STEPS + 2 * found.steps), lambda _: watch(0))
        left -= decision.steps + len(calls)
        return decision.valid is False

    return contradiction(found.calls, found.furthest, model, invalid)


def _last_call(found: Decision) -> Call:
    """The call at which the search stopped, or the last one of the part that the model's own method found."""
    ended = sorted((call for call in found.calls if call.ok), key=lambda call: call.end)
    return ended[min(found.furthest, len(ended) - 1)] if ended else found.calls[-1]


def _about_values(calls: Sequence[Call], model: Model) -> str:
    """Return a clause of advice if a register's values are what has made a search necessary."""
    written = [call.value for call in calls if call.action == "write"]
    if model.is_register and len(set(written)) < len(written):
        return "; unique values in the writes make the check much faster"
    return ""


def _how_far(found: Decision) -> str:
    ended = sorted((call for call in found.calls if call.ok), key=lambda call: call.end)
    place = f"operation {found.furthest + 1:,} of {len(ended):,} ({named(ended[found.furthest].line)})"
    return f"the search came to {place} within the limit of {found.limit}"
