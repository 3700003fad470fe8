"""Some bundled campaigns try a cluster of one node, which the subject has never claimed to support.

A correct node may wait for a peer after its restart, so such a cluster need not serve again.  It is judged only by the
data that it returns, and by crashes after it has served.
"""

from __future__ import annotations

from msgspec.structs import replace

from checkers.compose import traits_of
from checkers.evidence.evidence import Evidence
from checkers.evidence.spans import FOREVER
from harness.plan.campaign import Campaign
from harness.plan.custom import workload_of
from harness.plan.plan import Plan
from harness.subjects.subject import Subject

DOES_NOT_SERVE = "a cluster of one node does not serve"


def is_single_node_trial(campaign: Campaign, subject: Subject) -> bool:
    return campaign.is_bundled and campaign.fit.only == "single-node" and not subject.layout


def judged_by_data(plan: Plan, subject: Subject) -> Plan:
    """Leave out the checkers that demand answers, or answers in time.  A type's own checker judges data, and stays."""
    of_types = {entry.checker for entry in plan.objects}
    checks = tuple(
        check for check in plan.checks if check.name in of_types or not traits_of(check.name).depends_on_time
    )
    note = f"only data and crashes are judged: the file of {subject.name} does not ask for a cluster of one node"
    return replace(plan, checks=checks, fitted=(*plan.fitted, note))


def why_not_serving(evidence: Evidence) -> str | None:
    """Return one line if, before that first fault, the node has ended, taken no write, or refused each read."""
    first_kill = next((event.t for _, event in evidence.faults if event.fault in evidence.possible_kills), FOREVER)
    if evidence.told("harness-failed"):
        return None
    for crash in evidence.told("crashed"):
        if crash.t < first_kill:
            return f"{DOES_NOT_SERVE}: {crash.data.get('error')}"
    workloads = {entry.name: workload_of(entry) for entry in evidence.header.objects}
    calm = [op for op in evidence.operations if op.invoke.by_client and op.object and op.end_ns <= first_kill]
    reads = [op for op in calm if workloads[op.object].is_read(op.action, op.value)]
    writes = [op for op in calm if not workloads[op.object].is_read(op.action, op.value)]
    if not any(op.ok for op in writes):
        return f"{DOES_NOT_SERVE}: it took no write"
    if reads and not any(op.ok for op in reads):
        return f"{DOES_NOT_SERVE}: it answered no read"
    return None
