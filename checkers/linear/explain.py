"""Finds the few calls that contradict each other, and puts them into words.

Deleting any calls would be wrong: a read alone is invalid only because its write was deleted.  So only these go, which
keeps a linearizable history linearizable: the end of the history, and calls that no remaining call needs.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from operator import attrgetter
from typing import Any

from checkers.linear.model import Call, Model, until
from checkers.linear.values import plain
from checkers.places import named, place_data
from checkers.ties import precedes
from checkers.verdict import (
    Anomaly,
    Note,
    Remark,
)

CALLS_SHOWN = 8
CALLS_STORED = 1000
CHARACTERS_SHOWN = 60

Invalid = Callable[[Sequence[Call]], bool | None]


def contradiction(calls: Sequence[Call], furthest: int, model: Model, invalid: Invalid) -> list[Call]:
    """Return a small invalid part of `calls`, by start.  The calls up to completion `furthest` may be linearizable."""
    calls = _beginning(calls, furthest, model, invalid)
    for suffix in model.suffixes(calls) if model.suffixes else ():
        if (answer := invalid(suffix)) is not False:
            calls = suffix if answer else calls
            break
    return sorted(_fewest(_reduced(calls, model, invalid), model, invalid), key=attrgetter("start", "turn"))


def _reduced(calls: Sequence[Call], model: Model, invalid: Invalid) -> Sequence[Call]:
    while model.reductions:
        answers = ((fewer, invalid(fewer)) for fewer in model.reductions(calls) if len(fewer) < len(calls))
        fewer, answer = next((pair for pair in answers if pair[1] is not False), ([], None))
        if not answer:
            break
        calls = fewer
    return calls


def _beginning(calls: Sequence[Call], furthest: int, model: Model, invalid: Invalid) -> Sequence[Call]:
    """Cut the history soon after completion `furthest`."""
    ends, more = sorted(call.end for call in calls if call.ok), 1
    while furthest < len(ends):
        if invalid(cut := until(calls, ends[furthest], model.reads)):
            return cut
        furthest, more = furthest + more, 2 * more
    return calls


def _fewest(calls: Sequence[Call], model: Model, invalid: Invalid) -> Sequence[Call]:
    """Choose the last few calls, then ever fewer of them.  Each chosen call brings those that it needs."""
    needs = model.needs(calls) if model.needs else lambda call: ()
    always = [] if model.needs else [call for call in calls if call.action not in model.reads]
    free = sorted(
        (call for call in calls if call.ok and (model.needs or call.action in model.reads)), key=attrgetter("end")
    )
    needed: dict[int, list[Call]] = {}

    def closed(chosen: list[Call]) -> list[Call]:
        found, waiting = {id(call): call for call in always}, chosen.copy()
        while waiting:
            if id(call := waiting.pop()) not in found:
                found[id(call)] = call
                if id(call) not in needed:
                    needed[id(call)] = list(needs(call))
                waiting += needed[id(call)]
        return list(found.values())

    size = 1
    while not (answer := invalid(closed(free[-size:]))):
        if answer is None or size >= len(free):
            return calls
        size *= 2
    chosen = free[-size:]
    while size := size // 2:
        place = 0
        while place < len(chosen):
            fewer = chosen[:place] + chosen[place + size :]
            if (answer := invalid(closed(fewer))) is None:
                return closed(chosen)
            chosen, place = (fewer, place) if answer else (chosen, place + size)
    return _without_needless_end(closed(chosen), closed, invalid)


def _without_needless_end(
    calls: list[Call], closed: Callable[[list[Call]], list[Call]], invalid: Invalid
) -> list[Call]:
    """A correct read may have been chosen only because it brings its write.  A reader would suspect that read."""
    while True:
        ended = sorted((call for call in calls if call.ok), key=attrgetter("end"))
        fewer = closed(ended[:-1])
        if len(fewer) >= len(calls) or not invalid(fewer):
            return calls
        calls = fewer


def about_key(key: Any, note: str) -> Note:
    """Return the note with its key in front, if the history has keys."""
    return note if key is None else Remark("one-key", f"key {show(key)}: {note}")


def unexplained_anomaly(key: Any, last: Call, model: Model) -> Anomaly:
    """Return the anomaly of a key for which only the call is known at which the check stopped."""
    head = "" if key is None else f"key {show(key)}: "
    place = f"the check stopped at {describe(last, model)} ({named(last.line)})"
    return Anomaly("not-linearizable", f"{head}no order of the operations is legal; {place}", [last.line])


def anomaly(key: Any, calls: list[Call], model: Model) -> Anomaly:
    """Return the anomaly of a key.  Its data has the calls, for the picture and for programs."""
    head = "" if key is None else f"key {show(key)}: "
    shown = calls[-CALLS_SHOWN:]
    words = _in_order(shown, model)
    if len(calls) > len(shown):
        words = f"{len(calls) - len(shown)} earlier ones; {words}"
    why = "no other operation explains this one" if len(calls) == 1 else "no order of these operations is legal"
    data = {"calls": [_data(call, model) for call in calls[-CALLS_STORED:]], "count": len(calls)}
    return Anomaly("not-linearizable", f"{head}{why}: {words}", [call.line for call in shown], data)


def _in_order(calls: list[Call], model: Model) -> str:
    """Return the calls in words.  "meanwhile" is about the call before, so an earlier one that has ended is named."""
    words = ""
    running: list[Call] = []
    for call in calls:
        ended = [earlier for earlier in running if precedes(earlier, call)]
        overlaps = bool(running) and not precedes(running[-1], call)
        after = "".join(f", after {named(earlier.line)}" for earlier in ended) if overlaps else ""
        words += "; meanwhile " if overlaps else "; then " if running else ""
        words += f"{describe(call, model)} ({named(call.line)}{after})"
        running = [*(earlier for earlier in running if not precedes(earlier, call)), call]
    return words


def _data(call: Call, model: Model) -> dict[str, Any]:
    names = ("action", "value", "start", "process", *(("result", "end") if call.ok else ()))
    fields = {name: plain(getattr(call, name)) for name in names}
    return {"words": describe(call, model), **place_data(call.line), **fields}


def describe(call: Call, model: Model) -> str:
    words = call.action if call.value is None or call.action == "read" else f"{call.action} {show(call.value)}"
    if not call.ok:
        return f"{words}, not completed"
    answered = call.action in model.reads or call.result not in (None, call.value)
    return f"{words} gave {show(call.result)}" if answered else words


def show(value: Any) -> str:
    """Return a value as short text.  A long one loses its middle, because appends differ at the end."""
    text = json.dumps(plain(value), ensure_ascii=False, default=repr, skipkeys=True)
    half = CHARACTERS_SHOWN // 2
    return text if len(text) <= CHARACTERS_SHOWN else f"{text[:half]}...{text[-half:]}"
