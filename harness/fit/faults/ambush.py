"""Fits an ambush to what its subject claims and must tolerate, in bundled campaigns and in a user's."""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from faults.kinds.ambush import MEANS, Ambush
from harness.plan.custom import workload_of
from harness.plan.plan import Plan
from harness.plan.writable import writable
from harness.subjects.subject import Subject

NODES_MIN = 3
"""Fewer nodes have no majority without their leader."""


def with_fitted_ambush(plan: Plan, subject: Subject, can_do: Callable[[str], bool], *, may_fit: bool) -> Plan:
    if not any(isinstance(planned.fault, Ambush) for planned in plan.faults):
        return plan
    has_leader = subject.needs_majority and plan.electable >= NODES_MIN
    if plan.roles and not plan.roles[0].allows("partition"):
        has_leader = False
    means = tuple(name for name in MEANS if can_do(name) and _suits(name, plan, subject))
    faults = []
    sends_requests = False
    for planned in plan.faults:
        if isinstance(ambush := planned.fault, Ambush):
            if ambush.liars:  # it needs only partitions
                faults.append(planned)
                continue
            if has_leader and ambush.terms:
                ambush, sends_requests = replace(ambush, traps=()), True
            else:
                ambush = replace(ambush, terms=())
            planned = replace(planned, fault=replace(ambush, means=means))
        faults.append(planned)
    plan = replace(plan, faults=tuple(faults))
    if sends_requests and plan.recovery:  # it has many objects to compare
        plan = replace(plan, recovery=replace(plan.recovery, slower_polls=True))
    return _without_hiding_writes(plan) if sends_requests and may_fit else plan


def _suits(capability: str, plan: Plan, subject: Subject) -> bool:
    if capability == "kill-lose-unsynced":
        return subject.claims_durability
    if capability in ("late", "duplicate"):
        # An old message passes a partition.  With other types, `exposure` would doubt that this was in force.
        return len(writable(plan)) == len(plan.objects)
    return True


def _without_hiding_writes(plan: Plan) -> Plan:
    """Leave the objects to the ambush on which a planned write would replace an acknowledged one, and hide its loss."""
    overwritten = {entry.name for entry in writable(plan) if workload_of(entry).a_write[0] == "write"}
    return replace(plan, operations=tuple(op for op in plan.operations if op.object not in overwritten))
