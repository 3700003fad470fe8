"""Gives scenes and an ambush the requests of the workload, so that their faults meet the subject's real work.

An object that takes any write at any time has its writes in the plan's `fault_writes`.  All other requests, as those
of a lock, a queue or a user's workload, have an order that only their client keeps.  A fault sends the next one of
these before its planned time.

A plan of an earlier release has no `fault_writes`.  Its faults send only plain writes of new numbers.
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

EARLY_MAX = 4
"""So many planned requests go at once.  More would leave the rest of the run without load."""


class RealLoad:
    def __init__(self, plan: Plan, clients: Clients, *, first_value: int) -> None:
        self.can_send_early = plan.fault_writes is not None and plan.commands is None
        self.can_send_early &= any(operation.object for operation in plan.operations)
        self.last_value = first_value
        self._clients = clients
        self._absent_actions = plan.absent_actions
        self._writes = {name: deque(drafts) for name, drafts in (plan.fault_writes or {}).items()}
        self._values = count(first_value)

    def write_to(self, entry: ObjectEntry, *, must_be_possible: bool = True) -> Draft:
        """A write that `must_be_possible` needs no earlier state, as a `cas` or a remove does."""
        workload, left = workload_of(entry), self._writes.get(entry.name)
        while left:
            action, value, seen = draft = left.popleft()
            is_plain = action == workload.a_write[0] and seen is None
            if is_plain or not (must_be_possible or action in self._absent_actions):
                if type(value) is int:
                    self.last_value = value
                return draft
        self.last_value = next(self._values)
        return *workload.new_write(self.last_value), None

    def send_early(self, node: int) -> Future[Complete] | None:
        """Return None if no idle client has its next request for this node."""
        return self._clients.send_early(node) if self.can_send_early else None
