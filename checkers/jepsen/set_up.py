"""Finds the steps of set-up in a history, such as `create-table`, which no model has.

To leave out a real operation could change the verdict.  So an unknown action counts as set-up only where it cannot be
part of the load, and a note names it.  Any other unknown action is refused: the model is probably the wrong one.

Set-up is an unknown action at the beginning of the history.  It is also an action without data, such as `connect`, that
comes before the operations of its own process.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from checkers.jepsen.kafka.steps import OF_CONSUMERS, WITH_STEPS
from checkers.jepsen.logs import OF_RUNS
from checkers.linear.explain import show
from checkers.linear.model import Call
from checkers.places import named
from checkers.words import clip

ACTIONS = frozenset(
    [
        *("read", "write", "cas", "txn", "get", "put", "append", "acquire", "fenced-write", "release"),
        *("add", "broadcast", "transfer", "generate", "enqueue", "dequeue", "drain"),
        *WITH_STEPS,
        *OF_CONSUMERS,
        *OF_RUNS,
    ]
)
"""The actions of all bundled models.  A `cas` is no set-up, even if the chosen model lacks it."""


def without_set_up(calls: list[Call], notes: list[str]) -> list[Call]:
    """Return the calls with known actions if all others are set-up, or else all calls.  They are in order of start."""
    others = [call for call in calls if call.action not in ACTIONS and call.end >= 0]  # a failed call had no effect
    if not others:
        return calls
    load = [call for call in calls if call.action in ACTIONS]
    if not load:
        return calls
    process_begins: dict[Any, float] = {}
    for call in load:
        process_begins.setdefault(call.process, call.start)
    for call in others:
        precedes_the_load = call.start <= load[0].start  # by a coarse clock, both may have one time
        has_data = call.value is not None or (call.ok and not isinstance(call.result, str | None))
        prepares_a_client = not has_data and call.start <= process_begins.get(call.process, -1)
        if not precedes_the_load and not prepares_a_client:
            return calls
    notes.append(note_on_set_up(others[0].line, dict.fromkeys(call.action for call in others)))
    return load


def note_on_set_up(line: int, actions: Collection[str]) -> str:
    names = clip(", ".join(map(show, actions)), 80)
    return f"{named(line)}: the model has no {names}; such steps count as set-up, and are ignored"
