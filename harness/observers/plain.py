"""Observes subjects that only answer operations.  They have converged when all nodes read equal values."""

from __future__ import annotations

from collections.abc import Iterable

from checkers.history import Deadline, Event
from harness.observers.mesh.hlog import histogram_logs
from harness.plan.limits import SECOND
from harness.plan.observation import Observation
from harness.plan.plan import Plan, PlannedCluster, PlannedOperation
from harness.run.after_heal.observer import Observer
from harness.support.errors import require

DEADLINE_NS = 10 * SECOND
"""The deadline of a campaign that sets no `deadline_s`."""


class PlainObservation(Observation):
    def deadline(
        self, cluster: PlannedCluster, core: tuple[int, ...], operations: Iterable[PlannedOperation]
    ) -> Deadline:
        return Deadline(cluster.deadline_ns or DEADLINE_NS)

    def observer(self) -> type[Observer]:
        return Observer

    def check(self, plan: Plan, source: str) -> None:
        require(not plan.cluster.roster, source, "cluster.roster", "needs a CRDT workload, and a subject with digests")
        deadline = self.deadline(plan.cluster, plan.core, plan.operations)
        require(plan.deadline == deadline, source, "deadline", f"has only total_ns = {deadline.total_ns}")

    def logs(self, events: Iterable[Event]) -> dict[str, str]:
        return histogram_logs(events)


PLAIN = PlainObservation()
