"""Finds the final reads of a history that does not mark them with `:final?`.

A stale read is no anomaly for a replicated set, and an empty dequeue does not show that a queue is empty.  Both become
evidence once the system is at rest: all updates and all faults have ended.  So a process's last read is final if it
began after that.  But a history may also end in the middle of its load, with some reads after the last update.  A real
final phase asks everywhere, so the reads count only if each process has one.

A process that timed out before the rest is not asked, because Jepsen replaces it by a new process.
"""

from __future__ import annotations

from collections import defaultdict
from math import inf
from typing import Any

from checkers.jepsen.keys import is_pair
from checkers.linear.model import Call
from checkers.linear.models import MODELS
from checkers.ties import is_tie

FINAL_ACTIONS = {"broadcast": "read", "g-set": "read", "total-queue": "dequeue"}
"""The models that judge unmarked final calls, and the action of these calls."""


def mark_finals(calls: list[Call], model: str, *, healed: float, is_log: bool) -> None:
    """Set `final` in the calls, of which the failed ones end at -1.  All faults have ended at `healed`."""
    if model in FINAL_ACTIONS:
        if not any(call.final for call in calls):
            _mark_at_rest(calls, FINAL_ACTIONS[model], healed)
    elif is_log and model not in MODELS:  # to linearizability, a final read is like any other
        _mark_last_reads(calls)


def _last_update(calls: list[Call], reading: str) -> float:
    return max((_last_sign_of(call) for call in calls if call.action != reading), default=-1)


def _last_sign_of(call: Call) -> float:
    """An update of unknown outcome has no end, so its start counts."""
    return call.end if 0 <= call.end < inf else call.start


def _mark_last_reads(calls: list[Call]) -> None:
    """A log omits `:final?`.  Maelstrom's final reads are the last calls of their processes, after all others."""
    quiet = _last_update(calls, "read")
    for call in {call.process: call for call in calls}.values():
        call.final = call.start > quiet


def _mark_at_rest(calls: list[Call], action: str, healed: float) -> None:
    at_rest = max(_last_update(calls, action), healed)
    retired = {call.process for call in calls if call.end == inf and call.start <= at_rest}
    retired -= {call.process for call in calls if call.start > at_rest}
    in_pairs = any(call.action == action and is_pair(call.value) for call in calls)
    last_updates = [call for call in calls if call.action != action and _last_sign_of(call) == at_rest]

    def follows_the_rest(call: Call) -> bool:
        if call.start == at_rest > healed:  # by a coarse clock, it may follow its own process's update
            return all(is_tie(update, call) for update in last_updates)
        return call.start > at_rest

    last_calls: dict[Any, dict[Any, Call]] = defaultdict(dict)
    for call in calls:
        # A process that only enqueues holds no message.  A process that only adds stands for a node, which must read.
        if call.process not in retired and call.action != "enqueue":
            key = call.value[0] if in_pairs and is_pair(call.value) else call.key
            last_calls[key][call.process] = call
    for by_process in last_calls.values():
        if all(follows_the_rest(call) and 0 <= call.end < inf for call in by_process.values()):
            for call in by_process.values():
                call.final = True
