"""Decides whether a run may use a *long wait*, and sets its limits.  `plan_for` applies this step to every plan.

A write that is missing from the final reads may be lost, or only late: a broker may redeliver a job after an hour.  To
tell the two apart, a simulated run repeats its final reads for hours of virtual time.  A busy subject makes that
costly, so the wait also ends after a number of simulator events.  `harness.run.after_heal.long_wait` carries it out.
"""

from __future__ import annotations

from msgspec.structs import replace

from harness.plan.custom import workload_of
from harness.plan.limits import SECOND
from harness.plan.plan import LongWait, Plan
from harness.subjects.subject import Subject

WAIT_NS = 2 * 3600 * SECOND
"""The longest wait: twice the longest common time after which a broker redelivers a job."""
EVENTS = 120_000
"""The limit for a subject that may work in the background.

An event or a system call costs about 50 µs, so a wait takes less than 10 s of CPU time.
"""
EVENTS_WITHOUT_BACKGROUND = 5_000
"""The limit for any other subject, whose missing writes are rarely just late."""


def with_long_wait(plan: Plan, subject: Subject) -> Plan:
    """Return the plan with the limits of its long wait, or unchanged if it must have none."""
    if plan.recovery is None:
        return plan
    # A deadline that is computed in gossip rounds, or set by a protocol such as Maelstrom's, allows no further delay.
    if plan.deadline.rounds or subject.kind.judged_by_protocol:
        return plan
    if plan.expect.anomalies:  # after a long wait, the expected loss could be reported as another anomaly
        return plan
    workloads = [workload_of(entry) for entry in plan.objects]
    may_deliver_late = any(workload.drains or not workload.linearizable for workload in workloads)
    if not may_deliver_late:
        return plan
    has_services = len(plan.roles) > 1 or any(role.workers for role in plan.roles)
    has_queue = any(workload.drains or workload.background for workload in workloads)
    events = EVENTS if has_services or has_queue else EVENTS_WITHOUT_BACKGROUND
    return replace(plan, recovery=replace(plan.recovery, long_wait=LongWait(for_ns=WAIT_NS, events=events)))
