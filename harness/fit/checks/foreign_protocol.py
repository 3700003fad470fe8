"""Keeps a run within the promises of a protocol that is not ours, such as Maelstrom's.

The programs for such a protocol were written against its promises, so a run that breaks one finds no bug.  A backend's
support rules out whole kinds of faults.  This module handles what a possible fault or a usual check does besides.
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
"""Maelstrom sends nothing for so long before its final reads."""


def within_promises(planned: PlannedFault, subject: Subject) -> PlannedFault:
    """Return the fault without copies of late frames, if the subject may get no duplicates."""
    if isinstance(planned.fault, Link) and planned.fault.late and not subject.may_get("duplicate"):
        return replace(planned, fault=replace(planned.fault, late_copies=False))
    return planned


def without_slow_disks(plan: Plan, subject: Subject) -> Plan:
    """A subject without disks never syncs.  A schedule must not name a slow disk, as if the failure needed it."""
    if subject.kind.disks:
        return plan
    sync_ns_max = min(plan.cluster.disk_sync_ns_max, SYNC_NS_MAX)
    return replace(plan, cluster=replace(plan.cluster, disk_sync_ns_max=sync_ns_max))


def with_protocol_checks(plan: Plan, subject: Subject) -> Plan:
    """Demand no fresh reads, and no use of links."""
    if not subject.kind.judged_by_protocol:
        return plan
    return with_services(with_stale_reads(plan, subject))


def with_quiet_end(plan: Plan, subject: Subject) -> Plan:
    """End the run as Maelstrom does, if it has final reads for this workload.  Repeated reads could repair a node."""
    workload = NAMES.get(subject.maelstrom_workload)
    if workload is None or not workload.has_final_reads:
        return plan
    quiet = Quiet(for_ns=max(QUIET_NS, plan.deadline.total_ns), rereads_ns=workload.rereads_s * SECOND)
    return replace(plan, quiet=quiet)


def with_log_groups(plan: Plan) -> Plan:
    """Let a request to a Maelstrom program name several logs, and a poll several offsets."""
    logs = [entry.name for entry in plan.objects if entry.workload == WITH_COMMITS]
    return replace(plan, log_groups=groups_of(logs), varied_polls=bool(logs))
