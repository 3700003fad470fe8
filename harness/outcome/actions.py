"""Counts how often each action of the load has succeeded.  A type's guarantee is held only if each one has.

A checker of values has nothing to judge of an action that is always refused.  One run cannot tell that from bad luck,
because a `cas` may lose each race.  So the counts of all valid runs are added up.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.words import clip, counted
from harness.plan.workloads.transactions import TXN, written_keys
from harness.subjects.adapter.adapter import OPTIONAL_ACTIONS, no_method
from harness.subjects.maelstrom.replies import is_not_supported
from harness.support.named import is_reference

ERROR_CHARS_MAX = 120


class ActionCount(msgspec.Struct, frozen=True):
    """`error` is that of the first request that did not succeed."""

    sent: int = 0
    succeeded: int = 0
    error: str = ""

    def plus(self, other: ActionCount) -> ActionCount:
        return ActionCount(self.sent + other.sent, self.succeeded + other.succeeded, self.error or other.error)


ActionCounts = dict[str, dict[str, ActionCount]]
"""By the type's name in the subject file, and then by action."""


def count_actions(evidence: Evidence) -> ActionCounts:
    """An optional action that the subject lacks is not counted, nor are its requests that a fault has cut off."""
    counts: ActionCounts = {}
    absent = {op.action for op in evidence.operations if _is_absent(op)}
    for entry in evidence.header.objects:
        is_users = is_reference(entry.workload)
        by_action: dict[str, list[Operation]] = {}
        for op in evidence.on(entry.name)[0]:
            if op.invoke.by_client and (op.ok or op.action not in absent):
                by_action.setdefault(op.action if is_users else _kind_of(op), []).append(op)
        of_object = {action: _count(requests) for action, requests in by_action.items()}
        add_actions(counts, {entry.workload if is_users else entry.type: of_object})
    return counts


def add_actions(counts: ActionCounts, more: Mapping[str, Mapping[str, ActionCount]]) -> None:
    for type, actions in more.items():
        of_type = counts.setdefault(type, {})
        for action, count in actions.items():
            of_type[action] = of_type.get(action, ActionCount()).plus(count)


def why_untested(counts: ActionCounts, types: tuple[str, ...]) -> str:
    """Name an action of these types that has never succeeded.  Return "" if there is none."""
    for type in types:
        for action, count in sorted(counts.get(type, {}).items()):
            if not count.succeeded:
                words = f'no {action} succeeded in {counted(count.sent, "request")}; clients got "{count.error}"'
                if action in OPTIONAL_ACTIONS:
                    words += f'. If the system has no {action}, write unclaimed = ["{action}"] in the subject\'s file'
                return words if len(types) == 1 else f"{type}: {words}"
    return ""


def _is_absent(op: Operation) -> bool:
    """Whether the subject has answered that it has no such action.  Any other refusal may be a bug."""
    error = "" if op.ok else op.complete.error or ""
    return error == no_method(op.action) or (op.action in OPTIONAL_ACTIONS and is_not_supported(error))


def _kind_of(op: Operation) -> str:
    """A store may serve some transactions, and refuse all those that its isolation is about."""
    if op.action != TXN:
        return op.action
    keys = len(set(written_keys(op.value)))
    if keys == 0:
        return f"{TXN} that only reads"
    return f"{TXN} that writes {'one key' if keys == 1 else 'several keys'}"


def _count(requests: list[Operation]) -> ActionCount:
    error = next((op.complete.error or "no answer" for op in requests if not op.ok), "")
    return ActionCount(len(requests), sum(op.ok for op in requests), clip(error, ERROR_CHARS_MAX))
