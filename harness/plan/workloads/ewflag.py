"""A flag: clients enable it, disable it, and read."""

from __future__ import annotations

from harness.plan.workloads.workload import Argument, Read, Workload, mixed

NOTHING = Argument(lambda value: value is None, "the actions of a flag have null as value")

WORKLOAD = Workload(
    final_reads=("read",),
    operations=mixed("enable", "disable", lambda _: None),
    writes={"enable": NOTHING, "disable": NOTHING},
    read=Read(bool, "a flag is true or false"),
    empty=False,
    example=([("enable", None), ("disable", None), ("enable", None)], True),
    removes=True,
    idempotent=True,
)
