"""Gives a plan the `deadline_s` of the subject file, when the plan is made and when it is replayed.

Bundled campaigns get that deadline while they are fitted.  A user's campaign gets it here, unless the campaign has its
own.  So a plan's deadline may be shorter than the subject's on purpose, and a replay must keep it.  For that reason
each plan notes the subject's deadline: only a later change of the file makes a replay wait longer.
"""

from __future__ import annotations

from msgspec.structs import replace

from faults.kinds.dns import Dns
from faults.kinds.kind import BaseFault
from faults.kinds.new_address import NewAddress
from harness.plan.bounds import Allowance, deadline_on
from harness.plan.limits import DEADLINE_S, SECOND
from harness.plan.observation import observation_named
from harness.plan.plan import Plan
from harness.subjects.subject import Subject

MEGABYTE = 1_000_000
SECONDS_PER_MEGABYTE = 4
"""A node that gets one frame of 64 KB in each round of 200 ms keeps this pace."""


def with_time_for_backlog(plan: Plan) -> Plan:
    """Give a bundled campaign's large values the time to spread.  A computed deadline has that time already."""
    written = sum(len(op.value) for op in plan.operations if isinstance(op.value, str))
    more_s = written // MEGABYTE * SECONDS_PER_MEGABYTE
    if not more_s or plan.deadline.rounds:
        return plan
    longer = with_deadline(plan, planned_deadline_ns(plan) + more_s * SECOND)
    note = f"{more_s} s more to converge, because the load writes {written / MEGABYTE:.1f} MB"
    return replace(longer, subject_deadline_ns=plan.subject_deadline_ns, fitted=(*plan.fitted, note))


def with_subjects_deadline(plan: Plan, subject: Subject) -> Plan:
    """Return the new plan with the subject's deadline noted, and in force if the campaign has set none."""
    if subject.file is None:
        return plan
    asked_ns = subject_deadline_ns(subject)
    if not plan.cluster.deadline_ns and asked_ns > planned_deadline_ns(plan):
        return with_deadline(plan, asked_ns)
    return replace(plan, subject_deadline_ns=asked_ns)


def with_deadline(plan: Plan, asked_ns: int) -> Plan:
    """Return the plan with a longer deadline that the subject file asks for."""
    cluster = replace(plan.cluster, deadline_ns=asked_ns)
    deadline = observation_named(plan.adapter).deadline(cluster, plan.core, plan.operations)
    if deadline.total_ns <= plan.deadline.total_ns:  # a computed deadline stays; that of a shrunk plan may be longer
        deadline = plan.deadline
    quiet = plan.quiet and replace(plan.quiet, for_ns=max(plan.quiet.for_ns, deadline.total_ns))
    return replace(plan, cluster=cluster, deadline=deadline, quiet=quiet, subject_deadline_ns=asked_ns)


def subject_deadline_ns(subject: Subject) -> int:
    return int(subject.deadline_s * SECOND)


def planned_deadline_ns(plan: Plan) -> int:
    return deadline_on(plan, Allowance()).total_ns


DEADLINE_NS_MAX = int(DEADLINE_S.le or 0) * SECOND
ADDRESS_CACHED_S, FAILURE_CACHED_S = 30, 10
"""The defaults of the JVM, which ignores the time to live of a record."""


def with_time_for_caches(plan: Plan) -> Plan:
    more_s = max((_cached_s(planned.fault) for planned in plan.faults), default=0)
    if not more_s:
        return plan
    longer = with_deadline(plan, min(planned_deadline_ns(plan) + more_s * SECOND, DEADLINE_NS_MAX))
    note = f"{more_s} s more to recover, because programs may cache an answer of DNS for so long"
    return replace(longer, subject_deadline_ns=plan.subject_deadline_ns, fitted=(*plan.fitted, note))


def _cached_s(fault: BaseFault) -> int:
    if isinstance(fault, NewAddress):
        return ADDRESS_CACHED_S
    return FAILURE_CACHED_S if isinstance(fault, Dns) else 0
