"""Gives a plan its warm-up (`harness.backends.warm_up`), if a node can answer before the system can work."""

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
    """Return the plan with a warm-up, unless it has no faults or its campaign aims at the start.

    The warm-up may take the time for a start, and then the time for one write to show.
    """
    if not subject.kind.has_adapter or not plan.faults or plan.commands is not None:
        return plan
    if not objects_to_warm_up(plan) or not _works_behind_its_answers(plan):
        return plan
    if nodes_under(Join, plan.faults):  # the node that joins may be the only one that does the work
        return plan
    if any(_aims_at_start(table, campaign.load_s) for table in campaign.faults):
        return plan
    deadline_ns = max(plan.deadline.total_ns, plan.cluster.deadline_ns)
    return replace(plan, warm_up_ns=int(subject.start_s * SECOND) + deadline_ns)


def _works_behind_its_answers(plan: Plan) -> bool:
    """Whether some work is done where no client sees it: on nodes of another role, or after the acknowledgement."""
    has_services = len(plan.roles) > 1 or any(role.workers for role in plan.roles)
    workloads = map(workload_of, objects_to_warm_up(plan))
    return has_services or any(workload.background or workload.drains for workload in workloads)


def _aims_at_start(table: FaultSpec, load_s: float) -> bool:
    """Whether the table names the time 0 for a single fault.  Latency during the whole load is only a condition."""
    if table.start_s != 0 or table.times > 1:
        return False
    effects = effects_of(acts_like(table))
    ends_in_load = table.duration_s is not None and table.duration_s < load_s
    return ends_in_load or effects.stops or effects.cuts
