"""A register in which the last write wins: clients write values, and read."""

from __future__ import annotations

from harness.plan.workloads.workload import ELEMENT, Integer, Read, Workload, mixed

WORKLOAD = Workload(
    final_reads=("read",),
    operations=mixed("write"),
    writes={"write": ELEMENT},
    read=Read(Integer | str | None, "a register is an integer of 64 bits or a string, and null before the first write"),
    empty=None,
    example=([("write", 7), ("write", "seven")], "seven"),
    idempotent=True,
)
