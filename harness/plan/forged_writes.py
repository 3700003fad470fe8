"""Chooses the objects for the writes of Byzantine signers, which no client makes."""

from __future__ import annotations

from checkers.history import ObjectEntry
from harness.plan.plan import Plan
from harness.plan.workloads import WORKLOADS

FIRST_FORGED = 987_000_000_000
"""Forged values begin here, far above those of the load."""


def forgeable_objects(plan: Plan) -> list[ObjectEntry]:
    """Return the plan's sets, where each forged element stands out.  Without any, return its other CRDTs."""
    crdts = [entry for entry in plan.objects if entry.type in WORKLOADS and not entry.workload]
    return [entry for entry in crdts if WORKLOADS[entry.type].read.as_changes] or crdts
