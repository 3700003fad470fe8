"""Fits campaigns to a subject whose file has `[quorum]`.  The checker `read_only` then judges each of its runs."""

from __future__ import annotations

from msgspec.structs import asdict, replace

from checkers.history import CheckEntry
from checkers.service.quorum_times import CHECK
from faults.kinds import FaultSpec
from faults.kinds.kind import LinksSpec
from harness.fit.checks.deadline import planned_deadline_ns, with_deadline
from harness.fit.cluster.pace import stretched
from harness.plan.campaign import Campaign
from harness.plan.limits import SECOND
from harness.plan.plan import Plan
from harness.subjects.quorum import QuorumClaim
from harness.subjects.subject import Subject

FOR_MAJORITY = {"quorum": "majority-minority", "below-quorum": "halves"}
"""The shapes whose sides have exactly a majority, and one node fewer."""
ROUNDS_TO_DETECT = 5
"""The time to detect a partition has at least so many rounds of gossip."""


def with_sides_of(campaign: Campaign, subject: Subject) -> Campaign | None:
    """Give the shapes `quorum` and `below-quorum` the subject's sizes.  Return None if they have them already."""
    if subject.quorum is None or subject.quorum.size != "majority":
        return None
    faults = tuple(map(_for_majority, campaign.faults))
    return None if faults == campaign.faults else replace(campaign, faults=faults)


def _for_majority(spec: FaultSpec) -> FaultSpec:
    if isinstance(spec, LinksSpec) and spec.shape in FOR_MAJORITY:
        return replace(spec, shape=FOR_MAJORITY[spec.shape])
    return spec


def with_time_for_sides(campaign: Campaign, subject: Subject) -> Campaign | None:
    """Lengthen a campaign that names the checker, if the subject needs more time than the specification gives.

    A side that has lost its leader may need both times to serve again.  So the last partition lasts that much longer.
    """
    claim, usual = subject.quorum, QuorumClaim()
    if claim is None or not any(check.name == CHECK for check in campaign.checks):
        return None
    factor = max(1.0, claim.detect_s / usual.detect_s, claim.recover_s / usual.recover_s)
    if factor == 1 and not subject.elects:
        return None
    longer = replace(stretched(campaign, factor), workloads=campaign.workloads)
    election_s = claim.detect_s + claim.recover_s if subject.elects else 0.0
    return replace(longer, load=replace(longer.load, duration_s=longer.load_s + election_s))


def with_gossip_to_all(campaign: Campaign, subject: Subject) -> Campaign:
    """Let each node hear each peer several times within the time to detect.

    In the specification, gossip is the only sign of life.  With a small fanout or rare rounds, our own configuration
    would cause false alarms.
    """
    if subject.quorum is None or not subject.kind.contract:
        return campaign
    cluster = campaign.cluster
    interval_ms = min(cluster.gossip_interval_ms, 1000 * subject.quorum.detect_s / ROUNDS_TO_DETECT)
    fanout = max(1, cluster.nodes - 1)
    return replace(campaign, cluster=replace(cluster, fanout=fanout, gossip_interval_ms=max(1.0, interval_ms)))


def with_quorum(plan: Plan, subject: Subject) -> Plan:
    """Add the checker, or fill in the options that its campaign leaves out.  The deadline has the time to recover."""
    if subject.quorum is None:
        return plan
    written = next((check.options for check in plan.checks if check.name == CHECK), {})
    options = asdict(subject.quorum) | {"elects": subject.elects} | written
    others = (check for check in plan.checks if check.name != CHECK)
    plan = replace(plan, checks=(*others, CheckEntry(CHECK, options)))
    recover_ns = int(subject.quorum.recover_s * SECOND)
    if not plan.deadline.total_ns or recover_ns <= planned_deadline_ns(plan):  # an outline has no deadline
        return plan
    return replace(with_deadline(plan, recover_ns), subject_deadline_ns=plan.subject_deadline_ns)
