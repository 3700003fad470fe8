"""Turns the writes to a register into a chain of compare-and-sets, so that a later write cannot hide a lost one.

Suppose that the register loses the acknowledged write of 5, and falls back to 4.  A plain write of 6 would replace the
4 before any read sees it.  So the client sends `cas(5, 6)` instead, where 5 is the last value that any client has seen.
That fails, and the 4 stays until a read finds it.  The clients do this for each operation that the plan marks as
`chained`.

A subject need not support `cas`, and the plan does not always know whether it does.  So writes stay plain until both a
write and a `cas` have succeeded.  To find out early, a node that has just acknowledged a write gets its next one as a
trial `cas`, at most TRIALS times in a run.  A subject without `cas` thus keeps nearly all of its ordinary load.
"""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from harness.plan.plan import PlannedOperation
from harness.plan.workloads.workload import Workload

TRIALS = 3


class Chain:
    """The last value seen in each register, and whether `cas` works.  All clients of a run share one instance."""

    def __init__(self) -> None:
        self._seen_last: dict[str, Any] = {}
        self._succeeded_actions: set[str] = set()
        self._last_writer: int | None = None  # the node of the latest acknowledged write, until it gets a trial
        self._trials = 0

    def to_send(self, operation: PlannedOperation, workload: Workload, node: int) -> PlannedOperation | None:
        """Return the operation to send to `node` in place of a `chained` one.  None means that nothing is sent."""
        if workload.chooses is None:
            return operation
        if operation.action == "write" and not self._turns_into_cas(node):
            return operation
        chosen = workload.chooses(self._seen_last.get(operation.object), "cas", operation.value, 0.0)
        if chosen is None:
            return None
        return replace(operation, action=chosen[0], value=chosen[1], seen=0.0)

    def _turns_into_cas(self, node: int) -> bool:
        """Return whether the next write to `node` becomes a `cas`.  If that is a trial, count it."""
        if {"write", "cas"} <= self._succeeded_actions:
            return True
        if node != self._last_writer or self._trials >= TRIALS:
            return False
        self._last_writer = None
        self._trials += 1
        return True

    def note_success(self, operation: PlannedOperation, known: Any) -> None:
        """Note a successful operation.  `known` is the register's value, as its client knows it afterwards."""
        self._seen_last[operation.object] = known
        self._succeeded_actions.add(operation.action)
        if operation.action == "write":
            self._last_writer = operation.node
