"""Supplies the faults `ambush` and `scenes` with requests from the run's workload.

These faults send their own requests, at moments that they choose during the run.  The requests come from the workload,
so that the faults meet the work that the subject really does.  There are two sources:

- For an object that accepts any write at any time, such as a register, the plan has spare writes in `fault_writes`.
- Other requests, such as those of a lock, a queue or a user's workload, must keep an order that only their client
  knows.  So the fault has a client send its next planned request ahead of time.
"""

from __future__ import annotations

from collections import deque
from itertools import count

from checkers.history import Complete, ObjectEntry
from harness.plan.custom import workload_of
from harness.plan.plan import Plan
from harness.plan.workloads.workload import Draft
from harness.run.load.clients import Clients
from harness.run.tasks import Future

EARLY_REQUESTS_MAX = 4
"""The maximum number of planned requests to send early at once.  More would leave the rest of the run without load."""


class WorkloadRequests:
    """The requests of one reactive fault.  When the spare writes run out, it writes numbers from `first_value` on."""

    def __init__(self, plan: Plan, clients: Clients, *, first_value: int) -> None:
        has_planned_requests = any(operation.object for operation in plan.operations)
        self.can_send_early = has_planned_requests and plan.commands is None
        self.last_value = first_value
        """The integer in the latest write that `next_write` has returned."""
        self._clients = clients
        self._absent_actions = plan.absent_actions  # the actions that the subject does not implement
        self._spare_writes = {name: deque(drafts) for name, drafts in plan.fault_writes.items()}
        self._values = count(first_value)

    def next_write(self, entry: ObjectEntry, *, unconditional: bool = True) -> Draft:
        """Return the next write for an object, as (action, value, seen).

        With `unconditional`, skip the writes that depend on the object's state, such as a `cas` or a remove.
        """
        workload = workload_of(entry)
        spare_writes = self._spare_writes.get(entry.name)
        while spare_writes:
            action, value, seen = draft = spare_writes.popleft()
            is_plain = action == workload.a_write[0] and seen is None
            if not is_plain and (unconditional or action in self._absent_actions):
                continue
            if type(value) is int:
                self.last_value = value
            return draft
        self.last_value = next(self._values)
        return *workload.new_write(self.last_value), None

    def send_early(self, node: int) -> Future[Complete] | None:
        """Send a planned request to `node` now.  Return its answer, or None if no idle client has one for the node."""
        return self._clients.send_early(node) if self.can_send_early else None
