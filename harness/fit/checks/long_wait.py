"""Gives a plan the limits of its long wait for lost writes (`harness.run.after_heal.long_wait`)."""

from __future__ import annotations

from msgspec.structs import replace

from harness.plan.custom import workload_of
from harness.plan.limits import SECOND
from harness.plan.plan import LongWait, Plan
from harness.subjects.subject import Subject

WAIT_NS = 2 * 3600 * SECOND
"""Twice the longest common time until a broker delivers a job again."""
EVENTS = 120_000
"""An event or a system call costs about 50 µs, so a wait takes less than 10 s of CPU time."""
EVENTS_WITHOUT_BACKGROUND = 5_000


def with_long_wait(plan: Plan, subject: Subject) -> Plan:
    """A computed deadline and a protocol's own time allow no delay.  A campaign that expects a loss keeps its name."""
    if plan.recovery is None or plan.deadline.rounds or subject.kind.judged_by_protocol or plan.expect.anomalies:
        return plan
    workloads = [workload_of(entry) for entry in plan.objects]
    if not any(workload.drains or not workload.linearizable for workload in workloads):
        return plan
    has_services = len(plan.roles) > 1 or any(role.workers for role in plan.roles)
    has_queue = any(workload.drains or workload.background for workload in workloads)
    events = EVENTS if has_services or has_queue else EVENTS_WITHOUT_BACKGROUND
    return replace(plan, recovery=replace(plan.recovery, long_wait=LongWait(for_ns=WAIT_NS, events=events)))
