"""Sends the writes to a register as a chain of compare-and-sets, so that none hides a lost one.

A plain write replaces whatever the register has, and nobody learns that its value was an old one.  A write of the
chain expects the value that any client has seen last.  After a loss it fails, and the old value stays for a read.

A subject need not have `cas`, and the plan does not always know whether it has.  So writes stay plain until a write
and a `cas` have succeeded.  To learn that soon, a node that has just acknowledged a write gets the next one as a `cas`,
up to TRIALS times in a run.  A subject without `cas` thus keeps its ordinary load.
"""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from harness.plan.plan import PlannedOperation
from harness.plan.workloads.workload import Workload

TRIALS = 3


class Chain:
    """What all clients of a run know together."""

    def __init__(self) -> None:
        self._seen_last: dict[str, Any] = {}
        self._succeeded: set[str] = set()  # actions
        self._last_writer: int | None = None  # the node of the latest acknowledged write, until it gets a trial
        self._trials = 0

    def to_send(self, operation: PlannedOperation, workload: Workload, node: int) -> PlannedOperation | None:
        """Return a `chained` operation as its client now sends it to `node`."""
        if workload.chooses is None:
            return operation
        if operation.action == "write" and not self._turns_into_cas(node):
            return operation
        chosen = workload.chooses(self._seen_last.get(operation.object), "cas", operation.value, 0.0)
        return chosen and replace(operation, action=chosen[0], value=chosen[1], seen=0.0)

    def _turns_into_cas(self, node: int) -> bool:
        if {"write", "cas"} <= self._succeeded:
            return True
        if node != self._last_writer or self._trials >= TRIALS:
            return False
        self._last_writer = None
        self._trials += 1
        return True

    def note_success(self, operation: PlannedOperation, known: Any) -> None:
        """`known` is what the operation has told its client about the object."""
        self._seen_last[operation.object] = known
        self._succeeded.add(operation.action)
        if operation.action == "write":
            self._last_writer = operation.node
