"""Adapts the fault `ambush` to the subject.  `plan_for` applies this step to every plan.

An *ambush* watches the nodes' messages, and injects faults at chosen moments, such as a partition right after a
leader's first answer (see `faults.kinds.ambush`).  The compiler draws two scripts for it, and this module keeps one:

- `terms` attacks one leader after the other, and sends its own requests.  It needs a consensus system with at least
  three nodes that can be partitioned.
- `traps` needs no leader, and suits any other subject.

This module also sets `means`: the kinds of fault that the ambush may use against this subject.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from faults.kinds.ambush import MEANS, Ambush
from harness.plan.custom import workload_of
from harness.plan.plan import Plan
from harness.plan.writable import writable
from harness.subjects.subject import Subject

NODES_MIN = 3
"""The smallest cluster that still has a majority without its leader."""


def with_fitted_ambush(plan: Plan, subject: Subject, can_do: Callable[[str], bool], *, may_fit: bool) -> Plan:
    """Return the plan with the script and the means of each ambush chosen.

    `can_do` says whether a capability of the backend, such as "late", may be used.  `may_fit` allows changes to the
    campaign's load.
    """
    if not any(isinstance(planned.fault, Ambush) for planned in plan.faults):
        return plan
    can_attack_leader = subject.needs_majority and plan.electable >= NODES_MIN
    if plan.roles and not plan.roles[0].allows("partition"):
        can_attack_leader = False
    means = tuple(name for name in MEANS if can_do(name) and _suits(name, plan, subject))
    faults = []
    sends_requests = False
    for planned in plan.faults:
        ambush = planned.fault
        # An ambush with Byzantine nodes (`liars`) stays as it is.  It has a third script, which needs only partitions.
        if isinstance(ambush, Ambush) and not ambush.liars:
            if can_attack_leader and ambush.terms:
                ambush = replace(ambush, traps=())
                sends_requests = True
            else:
                ambush = replace(ambush, terms=())
            planned = replace(planned, fault=replace(ambush, means=means))
        faults.append(planned)
    plan = replace(plan, faults=tuple(faults))
    if sends_requests and plan.recovery:  # each poll for convergence must compare many objects
        plan = replace(plan, recovery=replace(plan.recovery, slower_polls=True))
    if sends_requests and may_fit:
        plan = _without_overwrites(plan)
    return plan


def _suits(capability: str, plan: Plan, subject: Subject) -> bool:
    """Return whether an ambush can use this capability without causing a false alarm."""
    if capability == "kill-lose-unsynced":
        return subject.claims_durability
    if capability in ("late", "duplicate"):
        # A delayed message can arrive across a partition.  If the plan has objects that the ambush cannot write,
        # the checker `exposure` would then doubt that the partition was in force.
        return len(writable(plan)) == len(plan.objects)
    return True


def _without_overwrites(plan: Plan) -> Plan:
    """Drop the planned operations on objects that a write overwrites, so that only the ambush uses them.

    A planned write could replace an acknowledged value, and so hide that the ambush has made the subject lose it.
    """
    overwritten = {entry.name for entry in writable(plan) if workload_of(entry).a_write[0] == "write"}
    return replace(plan, operations=tuple(op for op in plan.operations if op.object not in overwritten))
