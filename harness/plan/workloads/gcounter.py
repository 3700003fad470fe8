"""A counter that only grows: clients add different amounts, and read."""

from __future__ import annotations

from harness.plan.workloads import pncounter
from harness.plan.workloads.workload import AMOUNT, Workload

WORKLOAD = Workload(
    final_reads=("read",),
    operations=pncounter.operations,
    writes={"increment": AMOUNT},
    read=pncounter.WORKLOAD.read,
    empty=0,
    example=([("increment", 5), ("increment", 7)], 12),
)
