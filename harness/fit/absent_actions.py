"""Leaves the optional actions that an adapter lacks out of a plan."""

from __future__ import annotations

from msgspec import UNSET
from msgspec.structs import replace

from harness.plan.plan import Plan
from harness.subjects.adapter.absent_actions import absent_actions
from harness.subjects.subject import Subject


def without_absent_actions(plan: Plan, subject: Subject) -> Plan:
    """The other operations keep their times, so the subject gets the load that it would get beside the refusals."""
    if not subject.kind.has_adapter:
        return plan
    loaded = [subject.on_node(role.nodes[0]) for role in subject.layout if role.load] or [subject]
    absent = set.intersection(*(absent_actions(own.adapter_file, is_asyncio=own.kind.in_python) for own in loaded))
    operations = plan.operations
    wanted = {operation.action for operation in operations}
    if "cas" in absent and any(operation.chained for operation in operations):  # a chain sends writes as `cas`
        wanted.add("cas")
        operations = tuple(replace(operation, chained=UNSET) for operation in operations)
    left_out = tuple(sorted(absent & wanted))
    kept = tuple(operation for operation in operations if operation.action not in left_out)
    notes = [f"no {action}: the adapter has no such method" for action in left_out]
    return replace(plan, operations=kept, absent_actions=left_out, fitted=(*plan.fitted, *notes))
