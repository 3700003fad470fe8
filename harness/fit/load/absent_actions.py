"""Leaves the optional actions that an adapter lacks, or that the subject file gives up, out of a plan."""

from __future__ import annotations

from msgspec import UNSET
from msgspec.structs import replace

from harness.plan.plan import Plan
from harness.subjects.adapter.absent_actions import absent_actions
from harness.subjects.adapter.adapter import OPTIONAL_ACTIONS
from harness.subjects.subject import Subject, not_claimed


def without_absent_actions(plan: Plan, subject: Subject) -> Plan:
    """The other operations keep their times, so the subject gets the load that it would get beside the refusals."""
    absent = _absent(subject)
    if not absent:
        return plan
    operations = plan.operations
    wanted = {operation.action for operation in operations}
    if "cas" in absent and any(operation.chained for operation in operations):  # a chain sends writes as `cas`
        wanted.add("cas")
        operations = tuple(replace(operation, chained=UNSET) for operation in operations)
    left_out = tuple(sorted(absent.keys() & wanted))
    kept = tuple(operation for operation in operations if operation.action not in left_out)
    notes = [f"no {action}: {absent[action]}" for action in left_out]
    return replace(plan, operations=kept, absent_actions=left_out, fitted=(*plan.fitted, *notes))


def _absent(subject: Subject) -> dict[str, str]:
    """Return the reason by action."""
    given_up: set[str] = set(OPTIONAL_ACTIONS).intersection(subject.unclaimed)
    reasons = {action: not_claimed(subject, action) for action in given_up}
    if subject.kind.has_adapter:
        loaded = [subject.on_node(role.nodes[0]) for role in subject.layout if role.load] or [subject]
        in_each = (absent_actions(own.adapter_file, is_asyncio=own.kind.in_python) for own in loaded)
        reasons |= dict.fromkeys(set.intersection(*in_each), "the adapter has no such method")
    return reasons
