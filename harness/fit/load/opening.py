"""Fits a campaign of the opening, so that one short run touches each type that the subject claims.

On real nodes a run costs its length, so the load is dense.  In the simulator a run costs its operations.  There the
load has only a share of them, in a few bursts.  Within a burst it is as dense as written, so clients still race.

The clients send as fast as they get answers.  That may take every processor of a small machine, so a full machine does
not make these runs unknown.  A node that wastes CPU time shows only in the later campaigns.
"""

from __future__ import annotations

from operator import attrgetter

from msgspec.structs import replace

from faults.kinds import FaultSpec
from harness.fit.load.types import as_type
from harness.plan.campaign import Campaign, WorkloadSpec
from harness.plan.plan import Plan, PlannedOperation
from harness.subjects.claims import RESETS_RUN, shows_a_second_effect
from harness.subjects.subject import Subject

SIMULATED_SHARE = 0.125
"""The share of the operations that a simulated run has, and the share of its time that the bursts take."""
BURSTS = 4
CLIENT_RATE_MIN = 2.0
"""However many types share the load, each client may send so many operations a second, and so gets to each action."""
FEW_TYPES = 3
"""With more types than these, each type has only one client for each node."""


def for_each_type(campaign: Campaign, subject: Subject, *, simulated: bool) -> Campaign:
    """Return the campaign with each workload once for each type of the subject.  The types share the rate.

    Only a closed load is changed so, and that of RESETS_RUN.  Any other was written for its types and rates.
    """
    types = subject.workloads
    if campaign.is_bundled and campaign.name == RESETS_RUN:
        return _for_types_with_one_effect(campaign, subject)
    if not types or not is_dense(campaign):
        return campaign
    share = 1 / len(types)
    if simulated:
        share *= SIMULATED_SHARE
    written = campaign.workloads
    if len(types) > FEW_TYPES:
        written = tuple(replace(spec, clients=campaign.cluster.nodes) for spec in written)
    workloads = tuple(
        as_type(_slower(spec, share), name, workload, load_s=campaign.load_s)
        for spec in written
        for name, workload in types.items()
    )
    faults = tuple(_after_writes_of_each(spec, len(types)) for spec in campaign.faults)
    return replace(campaign, workloads=workloads, faults=faults, fit=replace(campaign.fit, keep_types=tuple(types)))


def _for_types_with_one_effect(campaign: Campaign, subject: Subject) -> Campaign:
    """Each type gets the whole rate if there are few, because a reset shows a wrong retry only if it hits a write."""
    types = {name: workload for name, workload in subject.workloads.items() if shows_a_second_effect(name, subject)}
    if not types:
        return campaign
    share = min(1.0, FEW_TYPES / len(types))
    workloads = tuple(
        as_type(_slower(spec, share), name, workload, load_s=campaign.load_s)
        for spec in campaign.workloads
        for name, workload in types.items()
    )
    return replace(campaign, workloads=workloads, fit=replace(campaign.fit, keep_types=tuple(types)))


def _after_writes_of_each(spec: FaultSpec, types: int) -> FaultSpec:
    """Let a fault that counts acknowledged writes wait for as many of each type, so that each action gets its turn."""
    if spec.after is None or spec.after.after != "acknowledge":
        return spec
    return replace(spec, after=replace(spec.after, count=spec.after.count * types))


def is_dense(campaign: Campaign) -> bool:
    """Whether all clients send as fast as they get answers.  On a small machine, that takes every processor."""
    return bool(campaign.workloads) and all(spec.closed for spec in campaign.workloads)


def _slower(spec: WorkloadSpec, share: float) -> WorkloadSpec:
    least = min(spec.rate, CLIENT_RATE_MIN * (spec.clients or 1))
    return replace(spec, rate=max(spec.rate * share, least))


def in_bursts(plan: Plan) -> Plan:
    """Return the plan with its closed load moved into bursts.  The last burst ends where the load did."""
    end_ns = max((operation.at_ns for operation in plan.operations if operation.closed), default=0)
    period_ns = end_ns // BURSTS + 1

    def moved(operation: PlannedOperation) -> PlannedOperation:
        if not operation.closed:
            return operation
        burst_end_ns = min(end_ns, (operation.at_ns // period_ns + 1) * period_ns)
        before_end_ns = int((burst_end_ns - operation.at_ns) * SIMULATED_SHARE)
        return replace(operation, at_ns=burst_end_ns - before_end_ns)

    # The sort is stable, so operations that now have the same time keep their order.
    return replace(plan, operations=tuple(sorted(map(moved, plan.operations), key=attrgetter("at_ns"))))
