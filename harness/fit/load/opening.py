"""Adapts the campaigns of the *opening*: the short runs that begin a sweep, and test each claim of the subject once.

`plan_for` calls `for_each_type`, so that a single run loads every data type that the subject has.

Most of these campaigns have a *closed* load: each client sends its next request as soon as it has an answer.  On real
nodes, a run costs its length in time, so this dense load is used as written.  In the simulator, a run costs CPU time
per operation.  There it gets only an eighth of the operations, which `in_bursts` packs into a few bursts.  Within a
burst the load is as dense as written, so the clients still race.

A closed load may use all CPUs of a small machine.  So a saturated machine does not make these runs unknown, and a node
that wastes CPU time shows only in later campaigns.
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
"""The share of the operations that a simulated run keeps, and the share of its time that the bursts take."""
BURSTS = 4
CLIENT_RATE_MIN = 2.0
"""The lowest rate of a client, however many types share the load.  It lets a client reach every action."""
FEW_TYPES = 3
"""Up to this many types get the full number of clients or the full rate.  More types must share."""


def for_each_type(campaign: Campaign, subject: Subject, *, simulated: bool) -> Campaign:
    """Return the campaign with a copy of each workload for each type of the subject.  The copies share the rate.

    This applies only to a closed load, and to the campaign that tests connection resets.  Any other campaign was
    written for its own types and rates.
    """
    types = subject.workloads
    if campaign.is_bundled and campaign.name == RESETS_RUN:
        return _for_non_idempotent_types(campaign, subject)
    if not types or not is_dense(campaign):
        return campaign
    share = 1 / len(types)
    if simulated:
        share *= SIMULATED_SHARE
    specs = campaign.workloads
    if len(types) > FEW_TYPES:  # each type then gets only one client per node
        specs = tuple(replace(spec, clients=campaign.cluster.nodes) for spec in specs)
    workloads = tuple(
        as_type(_with_rate_share(spec, share), name, workload, load_s=campaign.load_s)
        for spec in specs
        for name, workload in types.items()
    )
    faults = tuple(_with_scaled_trigger(spec, len(types)) for spec in campaign.faults)
    return replace(campaign, workloads=workloads, faults=faults, fit=replace(campaign.fit, keep_types=tuple(types)))


def _for_non_idempotent_types(campaign: Campaign, subject: Subject) -> Campaign:
    """Return the campaign for connection resets, with the types for which checkers can detect a duplicated write.

    A reset exposes an unsafe retry only if it hits a write.  So each type gets the full rate, unless there are many.
    """
    types = {name: workload for name, workload in subject.workloads.items() if shows_a_second_effect(name, subject)}
    if not types:
        return campaign
    share = min(1.0, FEW_TYPES / len(types))
    workloads = tuple(
        as_type(_with_rate_share(spec, share), name, workload, load_s=campaign.load_s)
        for spec in campaign.workloads
        for name, workload in types.items()
    )
    return replace(campaign, workloads=workloads, fit=replace(campaign.fit, keep_types=tuple(types)))


def _with_scaled_trigger(spec: FaultSpec, type_count: int) -> FaultSpec:
    """Scale a trigger such as "after 5 acknowledged writes" by the number of types, so that every action runs first."""
    if spec.after is None or spec.after.after != "acknowledge":
        return spec
    return replace(spec, after=replace(spec.after, count=spec.after.count * type_count))


def is_dense(campaign: Campaign) -> bool:
    """Return whether the whole load is closed, so that all clients send as fast as they get answers."""
    return bool(campaign.workloads) and all(spec.closed for spec in campaign.workloads)


def _with_rate_share(spec: WorkloadSpec, share: float) -> WorkloadSpec:
    """Return the workload with `share` of its rate, but not below CLIENT_RATE_MIN for each client."""
    rate_min = min(spec.rate, CLIENT_RATE_MIN * (spec.clients or 1))
    return replace(spec, rate=max(spec.rate * share, rate_min))


def in_bursts(plan: Plan) -> Plan:
    """Return the plan with its closed load compressed into BURSTS bursts.

    The load is divided into equal periods, and the operations of each period move towards its end.  So the last burst
    ends where the load did.
    """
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
