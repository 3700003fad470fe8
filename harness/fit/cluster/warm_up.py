"""Decides whether a run needs a warm-up, and how long the warm-up may take.

Some systems answer before they can work: a broker accepts jobs long before its workers have connected.  A fault in that
time hits idle nodes, and tests nothing.  In a *warm-up*, the harness first sends a write and waits until it has passed
through the whole system.  Only then do the load and the faults begin.  `plan_for` calls `with_warm_up` for every plan,
and `harness.backends.warm_up` carries the warm-up out.
"""

from __future__ import annotations

from msgspec.structs import replace

from checkers.effects import effects_of
from faults.kinds import FaultSpec, acts_like
from faults.kinds.join import Join
from harness.backends.warm_up import objects_to_warm_up
from harness.plan.campaign import Campaign
from harness.plan.custom import workload_of
from harness.plan.limits import SECOND
from harness.plan.plan import Plan, nodes_under
from harness.subjects.subject import Subject


def with_warm_up(plan: Plan, campaign: Campaign, subject: Subject) -> Plan:
    """Return the plan with `warm_up_ns` set, if it has faults and its subject works in the background.

    A campaign that aims a fault at the start of the nodes gets no warm-up.  The time limit is the subject's time to
    start, plus the deadline for one write to show.
    """
    if not subject.kind.has_adapter or not plan.faults or plan.commands is not None:
        return plan
    if not objects_to_warm_up(plan) or not _works_in_background(plan):
        return plan
    if nodes_under(Join, plan.faults):  # the node that joins may be the only one that does the work
        return plan
    if any(_aims_at_start(spec, campaign.load_s) for spec in campaign.faults):
        return plan
    deadline_ns = max(plan.deadline.total_ns, plan.cluster.deadline_ns)
    return replace(plan, warm_up_ns=int(subject.start_s * SECOND) + deadline_ns)


def _works_in_background(plan: Plan) -> bool:
    """Return whether work is done where no client sees it: by another role, or after the acknowledgement."""
    has_services = len(plan.roles) > 1 or any(role.workers for role in plan.roles)
    workloads = map(workload_of, objects_to_warm_up(plan))
    return has_services or any(workload.background or workload.drains for workload in workloads)


def _aims_at_start(spec: FaultSpec, load_s: float) -> bool:
    """Return whether the fault is meant to hit the nodes while they start.

    Such a fault starts at time 0 and does not repeat.  In addition, at least one of these is true: it ends before the
    load does, it stops nodes, or it partitions them.  Latency during the whole load is only a background condition.
    """
    if spec.start_s != 0 or spec.times > 1:
        return False
    effects = effects_of(acts_like(spec))
    ends_in_load = spec.duration_s is not None and spec.duration_s < load_s
    return ends_in_load or effects.stops or effects.cuts
