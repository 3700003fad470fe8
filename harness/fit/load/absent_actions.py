"""Removes the operations of optional actions, such as `cas`, that the subject does not have.

An action is absent if the adapter has no method for it, or if the subject file lists it under `unclaimed`.  `plan_for`
applies this step to every plan.
"""

from __future__ import annotations

from itertools import count, islice
from random import Random

from msgspec import UNSET
from msgspec.structs import replace

from harness.plan.campaign import WorkloadSpec
from harness.plan.plan import Plan
from harness.plan.workloads.workload import Workload
from harness.subjects.adapter.absent_actions import absent_actions
from harness.subjects.adapter.adapter import OPTIONAL_ACTIONS
from harness.subjects.subject import Subject, not_claimed

SAMPLE_SIZE = 5000
"""The operations that are drawn to learn the share of an action in a workload, to about one percent."""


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


def with_rate_kept(spec: WorkloadSpec, workload: Workload, subject: Subject) -> WorkloadSpec:
    """Return `spec` with a higher rate, so that its own rate remains after the absent actions are removed.

    A latency budget is claimed for a rate, so a thinner load would not test that claim.
    """
    absent = _reasons_by_absent_action(subject).keys() & workload.refusable
    if not absent:
        return spec
    sample = list(islice(workload.operations(spec, Random(0), count(1)), SAMPLE_SIZE))
    kept = sum(action not in absent for action, *_ in sample)
    if not kept:
        return spec
    return replace(spec, rate=spec.rate * len(sample) / kept)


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
