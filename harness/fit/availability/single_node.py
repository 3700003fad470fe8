"""Relaxes the checks for the bundled campaigns that try the subject on a single node.

A single node has no peer that could hide a lost write, so it is a good test of durability.  But the subject has never
claimed to support such a cluster, and a correct node may wait for a peer forever.  So such a *trial* is judged only by
the data that the node returns, and by crashes after it has served.

`plan_for` calls `judged_by_data` before the run.  Afterwards, `harness.outcome.rules` calls `why_not_serving`, and
counts the seed as neither passed nor failed if the node never worked alone.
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
    """Return whether a bundled campaign runs the subject on one node, although its file does not ask for that."""
    return campaign.is_bundled and campaign.fit.only == "single-node" and not subject.layout


def judged_by_data(plan: Plan, subject: Subject) -> Plan:
    """Return the plan without the checks that demand answers, or answers in time.  The checker of each type stays."""
    type_checkers = {entry.checker for entry in plan.objects}
    checks = tuple(
        check for check in plan.checks if check.name in type_checkers or not traits_of(check.name).depends_on_time
    )
    note = f"only data and crashes are judged: the file of {subject.name} does not ask for a cluster of one node"
    return replace(plan, checks=checks, fitted=(*plan.fitted, note))


def why_not_serving(evidence: Evidence) -> str | None:
    """Return a message if the node did not work before the first kill, or else None.

    It did not work if it crashed, acknowledged no write, or answered none of its reads.
    """
    first_kill_ns = next((event.t for _, event in evidence.faults if event.fault in evidence.possible_kills), FOREVER)
    if evidence.told("harness-failed"):
        return None
    for crash in evidence.told("crashed"):
        if crash.t < first_kill_ns:
            return f"{DOES_NOT_SERVE}: {crash.data.get('error')}"
    workloads = {entry.name: workload_of(entry) for entry in evidence.header.objects}
    before_kill = [op for op in evidence.operations if op.invoke.by_client and op.object and op.end_ns <= first_kill_ns]
    reads = [op for op in before_kill if workloads[op.object].is_read(op.action, op.value)]
    writes = [op for op in before_kill if not workloads[op.object].is_read(op.action, op.value)]
    if not any(op.ok for op in writes):
        return f"{DOES_NOT_SERVE}: it took no write"
    if reads and not any(op.ok for op in reads):
        return f"{DOES_NOT_SERVE}: it answered no read"
    return None
