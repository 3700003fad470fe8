"""Says on which objects of a plan a reactive fault may send operations of its own."""

from __future__ import annotations

from checkers.history import ObjectEntry
from harness.plan.custom import workload_of
from harness.plan.plan import Plan


def usable_at_any_time(plan: Plan) -> list[ObjectEntry]:
    """Return the objects on which any single write and any single read is possible, and tells something.

    A lock needs its turns, a session its long row of requests, and a queue has no read.  A user's workload is not among
    them, because its checker may know only the operations of its own load.
    """
    return list(filter(is_usable_at_any_time, plan.objects))


def is_usable_at_any_time(entry: ObjectEntry) -> bool:
    if entry.imported or not entry.has_code:
        return False
    workload = workload_of(entry)
    has_reads = workload.covering_reads or (workload.reads and (workload.linearizable or workload.a_read))
    return bool(has_reads and workload.example[0]) and not (workload.turn or workload.sessions)


def writable(plan: Plan) -> list[ObjectEntry]:
    """Return the objects that take a write at any time, and whose reads must show it at once.

    A user's workload is not among them, because its checker may know only the operations of its own load.
    """
    objects = []
    for entry in plan.objects:
        if entry.imported or not entry.has_code or not any(op.reads for op in entry.finals):
            continue
        workload = workload_of(entry)
        if workload.linearizable and workload.example[0] and not workload.turn:
            objects.append(entry)
    return objects
