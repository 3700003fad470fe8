"""Removes the operations of optional actions, such as `cas`, that the subject does not have.

An action is absent if the adapter has no method for it, or if the subject file lists it under `unclaimed`.  `plan_for`
applies this step to every plan.
"""

from __future__ import annotations

from msgspec import UNSET
from msgspec.structs import replace

from harness.plan.plan import Plan
from harness.subjects.adapter.absent_actions import absent_actions
from harness.subjects.adapter.adapter import OPTIONAL_ACTIONS
from harness.subjects.subject import Subject, not_claimed


def without_absent_actions(plan: Plan, subject: Subject) -> Plan:
    """Return the plan without the operations of absent actions, and with a note for each such action.

    The other operations keep their times.  So the subject gets the same load as if it had refused the absent actions.
    """
    absent = _reasons_by_absent_action(subject)
    if not absent:
        return plan
    operations = plan.operations
    planned_actions = {operation.action for operation in operations}
    if "cas" in absent and any(operation.chained for operation in operations):  # a chained write is sent as a `cas`
        planned_actions.add("cas")
        operations = tuple(replace(operation, chained=UNSET) for operation in operations)
    dropped = tuple(sorted(absent.keys() & planned_actions))
    kept = tuple(operation for operation in operations if operation.action not in dropped)
    notes = [f"no {action}: {absent[action]}" for action in dropped]
    return replace(plan, operations=kept, absent_actions=dropped, fitted=(*plan.fitted, *notes))


def _reasons_by_absent_action(subject: Subject) -> dict[str, str]:
    """Return each absent action, with the reason why it is absent."""
    unclaimed: set[str] = set(OPTIONAL_ACTIONS).intersection(subject.unclaimed)
    reasons = {action: not_claimed(subject, action) for action in unclaimed}
    if subject.kind.has_adapter:
        # Each role that takes load may have its own adapter.  An action is absent only if all of them lack it.
        programs = [subject.on_node(role.nodes[0]) for role in subject.layout if role.load] or [subject]
        absent_by_role = [absent_actions(each.adapter_file, is_asyncio=each.kind.in_python) for each in programs]
        reasons |= dict.fromkeys(set.intersection(*absent_by_role), "the adapter has no such method")
    return reasons
