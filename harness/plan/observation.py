"""The interface by which the core asks about a family of subjects: how they converge, and what else a run records.

A plan names one in its field `adapter`.  The registry holds references, so the core imports no observer.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import cache
from typing import TYPE_CHECKING, Any, Protocol, cast

from harness.support.named import load

if TYPE_CHECKING:
    from checkers.history import Deadline, Event
    from harness.plan.bounds import Allowance
    from harness.plan.plan import Plan, PlannedCluster, PlannedOperation
    from harness.run.after_heal.observer import Observer

OBSERVATIONS = {
    "mesh": "harness.observers.mesh.observation:MESH",
    "plain": "harness.observers.plain:PLAIN",
}


class Observation(Protocol):
    """The methods with a body are optional."""

    questions: tuple[str, ...] = ()
    """The actions without an object that a plan may have.  They only read."""

    def deadline(
        self, cluster: PlannedCluster, core: tuple[int, ...], operations: Iterable[PlannedOperation]
    ) -> Deadline:
        """Return how long the nodes `core` may take to converge after the heal."""
        ...

    def observer(self) -> type[Observer]:
        """Return the class that waits for convergence and does the final reads."""
        ...

    def check(self, plan: Plan, source: str) -> None:
        """Raise BadInput if the plan's deadline does not fit the plan."""
        ...

    def probes(self, nodes: Sequence[int], *, interval_ns: int, load_ns: int, first_id: int) -> list[PlannedOperation]:
        """Return the operations by which the harness watches the nodes during the load."""
        return []

    def header(self, plan: Plan, *, network: str, allowance: Allowance) -> dict[str, Any]:
        """Return further fields for the history's header."""
        return {}

    def logs(self, events: Iterable[Event]) -> dict[str, str]:
        """Return the histogram logs to store with a run, by file name."""
        return {}


@cache
def observation_named(name: str) -> Observation:
    return cast(Observation, load(OBSERVATIONS[name]))
