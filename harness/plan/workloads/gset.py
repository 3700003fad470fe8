"""A set that only grows: clients add elements, and read."""

from __future__ import annotations

from harness.plan.workloads.workload import ELEMENT, ELEMENTS, Workload, mixed

WORKLOAD = Workload(
    final_reads=("read",),
    operations=mixed("add"),
    writes={"add": ELEMENT},
    read=ELEMENTS,
    empty=[],
    grows=True,
    example=([("add", 7), ("add", "seven"), ("add", 7)], [7, "seven"]),
    idempotent=True,
)
