"""Asks a backend which faults it can inject into a subject.

A *capability* is one thing that a backend may be able to do, such as "kill-wipe" or "latency".  A backend's `Support`
maps each capability to the reason why it is impossible, or to None if it is possible.  This module compares that with
what a plan needs.  An impossible fault that is required stops the run (`capability_obstacles`), and any other is
skipped (`skipped_faults`).

These functions do not ask whether a run could start on this machine at all.  `obstacles.py` adds that.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import cache

from msgspec.structs import replace

from faults.planned import PlannedFault, capabilities_needed
from harness.backends.registry import BACKENDS
from harness.backends.support import Support, kind_named
from harness.plan.campaign import Campaign, Cluster, Transport, Wiring, WorkloadSpec
from harness.plan.compiler import compile_campaign
from harness.plan.plan import Plan
from harness.subjects.subject import Subject


@cache
def probe_plan(transport: Transport, wiring: Wiring = "direct") -> Plan:
    """Return a minimal plan, with which to ask a backend for its support before the real plan exists.

    Only its transport and its wiring (direct, or through a relay) rule out any fault.
    """
    cluster = Cluster(nodes=1, transports=(transport,), wiring=wiring)
    campaign = Campaign(name="probe", shows="-", cluster=cluster, workloads=(WorkloadSpec(type="gcounter", rate=1),))
    return compile_campaign(campaign, 0, source="probe")


def support_by_kind(backend: str, subject: Subject, transport: Transport) -> Support:
    """Return the support by kind of fault, such as "skew", instead of by capability.

    A kind is possible if any of its capabilities is possible, with either wiring.
    """
    direct = BACKENDS[backend].support(probe_plan(transport, "direct"), subject)
    relayed = BACKENDS[backend].support(probe_plan(transport, "relayed"), subject)
    capabilities = [name for name in direct if name != "trigger"]  # a trigger starts a fault, and is no kind of fault
    by_kind = {kind_named(name): direct[name] for name in capabilities}
    for name in capabilities:
        if not direct[name] or not relayed[name]:
            by_kind[kind_named(name)] = None
    return by_kind


def capability_obstacles(plan: Plan, backend: str, subject: Subject) -> list[str]:
    """Return why the backend cannot do what the plan and its required faults need.  The list is empty if it can."""
    support = BACKENDS[backend].support(plan, subject)
    obstacles = _reasons_against(plan.requires, support)
    for fault in plan.faults:
        if fault.required:
            obstacles += _reasons_against_fault(fault, support, subject)
    return obstacles


def skipped_faults(plan: Plan, backend: str, subject: Subject) -> list[tuple[PlannedFault, str]]:
    """Return the optional faults that are impossible, each with its reasons.  A run leaves them out."""
    support = BACKENDS[backend].support(plan, subject)
    skipped = []
    for fault in plan.faults:
        if not fault.required and (reasons := _reasons_against_fault(fault, support, subject)):
            skipped.append((fault, "; ".join(reasons)))
    return skipped


def without_skipped(plan: Plan, skipped: Iterable[tuple[PlannedFault, str]]) -> Plan:
    """Return the plan without the faults that `skipped_faults` has listed."""
    skipped_ids = {fault.id for fault, _ in skipped}
    return replace(plan, faults=tuple(fault for fault in plan.faults if fault.id not in skipped_ids))


def _reasons_against_fault(fault: PlannedFault, support: Support, subject: Subject) -> list[str]:
    reasons = _reasons_against(capabilities_needed(fault), support)
    if fault.leader and "leader" not in subject.offers:
        reasons.append(f"{subject.name} does not offer leader")
    return reasons


def _reasons_against(capabilities: Iterable[str], support: Support) -> list[str]:
    return sorted({reason for name in capabilities if (reason := support[name])})
