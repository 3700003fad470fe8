"""Draws the writes that scenes and an ambush send: those of one more client of the workload.

They have no time and no node, because the run decides these.  Only objects that take any write at any time have them.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import count, islice

from checkers.history import ObjectEntry
from faults.streams import stream
from harness.plan.campaign import WorkloadSpec
from harness.plan.custom import workload_named
from harness.plan.load import drafts_of
from harness.plan.workloads.workload import Draft, as_json
from harness.plan.writable import is_usable_at_any_time

FIRST_VALUE, FIRST_NUMBER = 650_000_000, 660_000_000
"""No other write of a run has such a value."""
DRAWN = 600
"""The operations of each workload, of which the writes stay."""


def fault_writes(
    workloads: Iterable[tuple[WorkloadSpec, Sequence[ObjectEntry]]], seed: int
) -> dict[str, tuple[Draft, ...]]:
    """Return them by the object's name."""
    values, numbers = count(FIRST_VALUE), count(FIRST_NUMBER)
    writes = {}
    for spec, entries in workloads:
        workload = workload_named(spec.type)
        for entry in filter(is_usable_at_any_time, entries):
            drawn = drafts_of(workload, spec, stream(seed, "fault writes", entry.name), values)
            drafts = [draft for draft in islice(drawn, DRAWN // len(entries)) if not workload.is_read(*draft[:2])]
            if workload.arrange:
                arranged = as_json(list(workload.arrange([draft[:2] for draft in drafts], numbers)), spec.type)
                drafts = [(action, value, seen) for (action, _, seen), value in zip(drafts, arranged, strict=True)]
            writes[entry.name] = tuple(drafts)
    return writes
