"""Keeps a run within the rules of a protocol that is not ours, such as Maelstrom's.

A program for such a protocol relies on what the protocol promises, for example that the network never duplicates a
message.  A run that breaks a promise may fail, but has found no bug.  The backend already rules out whole kinds of
fault for such a subject.  This module handles the details: side effects of the faults that remain, the options of the
checks, and the way in which a run ends.

`plan_for` applies each function to every plan, and the plans of other subjects stay as they are.
"""

from __future__ import annotations

from msgspec.structs import replace

from checkers.values.log import WITH_COMMITS
from faults.kinds.link import Link
from faults.planned import PlannedFault
from harness.backends.simulator.disk import SYNC_NS_MAX
from harness.fit.checks.claims import with_services, with_stale_reads
from harness.plan.limits import SECOND
from harness.plan.plan import Plan, Quiet
from harness.subjects.maelstrom.logs import groups_of
from harness.subjects.maelstrom.workloads import NAMES
from harness.subjects.subject import Subject

QUIET_NS = 10 * SECOND
"""How long Maelstrom sends no requests before its final reads."""


def within_promises(planned: PlannedFault, subject: Subject) -> PlannedFault:
    """Return the fault without copies of delayed frames, if the subject must not get duplicates."""
    if isinstance(planned.fault, Link) and planned.fault.late and not subject.may_get("duplicate"):
        return replace(planned, fault=replace(planned.fault, late_copies=False))
    return planned


def without_slow_disks(plan: Plan, subject: Subject) -> Plan:
    """Return the plan with disks of normal speed, if the subject has no disks.

    Such a subject never syncs.  Without this step, the explanation of a failure could mention a slow disk that played
    no part.
    """
    if subject.kind.disks:
        return plan
    sync_ns_max = min(plan.cluster.disk_sync_ns_max, SYNC_NS_MAX)
    return replace(plan, cluster=replace(plan.cluster, disk_sync_ns_max=sync_ns_max))


def with_protocol_checks(plan: Plan, subject: Subject) -> Plan:
    """Allow stale reads and unused links, if the subject's protocol defines what a run may demand."""
    if not subject.kind.judged_by_protocol:
        return plan
    return with_services(with_stale_reads(plan, subject))


def with_quiet_end(plan: Plan, subject: Subject) -> Plan:
    """End the run as Maelstrom does for workloads with final reads: with a quiet period, and then those reads.

    The default is to poll the nodes until they converge, but such reads could repair a node and hide a bug.
    """
    workload = NAMES.get(subject.maelstrom_workload)
    if workload is None or not workload.has_final_reads:
        return plan
    quiet = Quiet(for_ns=max(QUIET_NS, plan.deadline.total_ns), rereads_ns=workload.rereads_s * SECOND)
    return replace(plan, quiet=quiet)


def with_log_groups(plan: Plan) -> Plan:
    """For Maelstrom's Kafka-style logs, let one request name several logs, and let reads start at random offsets."""
    logs = [entry.name for entry in plan.objects if entry.workload == WITH_COMMITS]
    return replace(plan, log_groups=groups_of(logs))
