"""The requests with which the harness itself asks whether a node serves: a read, and a write of a new value."""

from __future__ import annotations

from checkers.history import ObjectEntry
from harness.backends.backend import Op
from harness.plan.custom import workload_of
from harness.plan.plan import Plan


def reads_of(entry: ObjectEntry) -> list[Op]:
    return [Op(entry.name, entry.type, op.action, op.value) for op in entry.finals if op.reads]


def new_write(plan: Plan, entry: ObjectEntry, node: int, value: int) -> Op | None:
    """Return a write to an object of the entry's type that `node` must take at any time.  None if there is none."""
    workload = workload_of(entry)
    if reads_of(entry):
        of_type = (key.name for key in plan.objects if (key.type, key.workload) == (entry.type, entry.workload))
        name = next((key for key in of_type if workload.may_write(node, key)), None)
    elif workload.nameless:
        name = entry.name
    elif plan.recovery and plan.recovery.new_objects:  # a client of the load may still hold a lock
        name = f"{entry.name}-{value}"
    else:
        name = None
    return None if name is None else Op(name, entry.type, *workload.new_write(value))
