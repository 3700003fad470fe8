"""Counts how often each action of a workload, such as `read` or `cas`, was sent and how often it succeeded.

A checker finds nothing wrong with an action that is always refused, so a subject whose `cas` never works would pass.
`conclusion` therefore reports the guarantee of a data type as held only if each of its actions has succeeded.

One run cannot tell a broken action from bad luck, because a `cas` may lose every race.  So each worker counts its own
run, and the ledger adds up the counts of all valid runs.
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
    """The requests of one action.  `error` is that of the first request that did not succeed."""

    sent: int = 0
    succeeded: int = 0
    error: str = ""

    def plus(self, other: ActionCount) -> ActionCount:
        return ActionCount(self.sent + other.sent, self.succeeded + other.succeeded, self.error or other.error)


ActionCounts = dict[str, dict[str, ActionCount]]
"""The counts by data type, as the subject file names it, and then by action."""


def count_actions(evidence: Evidence) -> ActionCounts:
    """Count the client requests of one run.

    If the subject has answered that it does not implement an action, no failed request of that action is counted, not
    even one that a fault interrupted.
    """
    counts: ActionCounts = {}
    unimplemented = {op.action for op in evidence.operations if _is_unimplemented(op)}
    for entry in evidence.header.objects:
        is_custom_workload = is_reference(entry.workload)
        requests_by_action: dict[str, list[Operation]] = {}
        for op in evidence.on(entry.name)[0]:
            if op.invoke.by_client and (op.ok or op.action not in unimplemented):
                requests_by_action.setdefault(op.action if is_custom_workload else _action_label(op), []).append(op)
        object_counts = {action: _count(requests) for action, requests in requests_by_action.items()}
        add_actions(counts, {entry.workload if is_custom_workload else entry.type: object_counts})
    return counts


def add_actions(counts: ActionCounts, more: Mapping[str, Mapping[str, ActionCount]]) -> None:
    """Add `more` to `counts`, in place."""
    for type_name, actions in more.items():
        type_counts = counts.setdefault(type_name, {})
        for action, count in actions.items():
            type_counts[action] = type_counts.get(action, ActionCount()).plus(count)


def why_untested(counts: ActionCounts, types: tuple[str, ...]) -> str:
    """Return a message about the first action of these types that has never succeeded, or "" if there is none."""
    for type_name in types:
        for action, count in sorted(counts.get(type_name, {}).items()):
            if not count.succeeded:
                reason = f'no {action} succeeded in {counted(count.sent, "request")}; clients got "{count.error}"'
                if action in OPTIONAL_ACTIONS:
                    reason += f'. If the system has no {action}, write unclaimed = ["{action}"] in the subject file'
                return reason if len(types) == 1 else f"{type_name}: {reason}"
    return ""


def _is_unimplemented(op: Operation) -> bool:
    """Return whether the subject answered that it has no such action.  Any other refusal may be a bug."""
    error = "" if op.ok else op.complete.error or ""
    return error == no_method(op.action) or (op.action in OPTIONAL_ACTIONS and is_not_supported(error))


def _action_label(op: Operation) -> str:
    """Return the name under which an operation is counted.

    Transactions are split into read-only, single-key and multi-key ones.  Otherwise a store could pass by serving the
    simple ones, and refusing all those that put its isolation to the test.
    """
    if op.action != TXN:
        return op.action
    key_count = len(set(written_keys(op.value)))
    if key_count == 0:
        return f"{TXN} that only reads"
    return f"{TXN} that writes {'one key' if key_count == 1 else 'several keys'}"


def _count(requests: list[Operation]) -> ActionCount:
    error = next((op.complete.error or "no answer" for op in requests if not op.ok), "")
    return ActionCount(len(requests), sum(op.ok for op in requests), clip(error, ERROR_CHARS_MAX))
