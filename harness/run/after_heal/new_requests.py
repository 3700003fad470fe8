"""Builds the requests with which the harness tests whether a node serves: a read, and a write of a new value.

The steps after the heal use them, and so does a failover, which tests the remaining nodes while one is away.
"""

from __future__ import annotations

from checkers.history import ObjectEntry
from harness.backends.backend import Op
from harness.plan.custom import workload_of
from harness.plan.plan import Plan


def reads_of(entry: ObjectEntry) -> list[Op]:
    """Return the final reads of an object, without the final actions that change it."""
    return [Op(entry.name, entry.type, op.action, op.value) for op in entry.finals if op.reads]


def new_write(plan: Plan, entry: ObjectEntry, node: int, value: int) -> Op | None:
    """Return a write of `value` that `node` must accept at any time, or None if there is no such write.

    It goes to an object of the same type and workload as `entry`, but not always to `entry` itself.
    """
    workload = workload_of(entry)
    if reads_of(entry):
        # Use an object of the plan, so that the final reads cover it.  Some objects may be written by only one node.
        similar = (other for other in plan.objects if (other.type, other.workload) == (entry.type, entry.workload))
        name = next((other.name for other in similar if workload.may_write(node, other.name)), None)
    elif workload.nameless:  # the adapter ignores the name
        name = entry.name
    elif plan.recovery and plan.recovery.new_objects:
        # An object without reads may be a lock that a client of the load still holds.  So use a new object.
        name = f"{entry.name}-{value}"
    else:
        name = None
    return None if name is None else Op(name, entry.type, *workload.new_write(value))
