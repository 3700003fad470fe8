"""Adapts a run to a subject whose file has the table `[quorum]`.

With that table, a subject claims to become read-only on a side of a partition that has no quorum.  It must notice the
partition within `detect_s`, and take writes again within `recover_s` after the partition ends.  The checker `read_only`
tests this in each run.

`plan_for` calls the first three functions on the campaign, and `with_quorum` on the compiled plan.  None of them
changes anything for a subject without the table.
"""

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

MAJORITY_SHAPES = {"quorum": "majority-minority", "below-quorum": "halves"}
"""For each partition shape that assumes a quorum of n - f, the matching shape for a majority quorum.

With "quorum", the larger side has exactly a quorum.  With "below-quorum", it has one node too few.
"""
ROUNDS_TO_DETECT = 5
"""The fewest gossip rounds that must fit into the time to detect a partition."""


def with_majority_partitions(campaign: Campaign, subject: Subject) -> Campaign | None:
    """Return the campaign with its partition shapes sized for a majority quorum, or None if nothing changes."""
    if subject.quorum is None or subject.quorum.size != "majority":
        return None
    faults = tuple(map(_for_majority, campaign.faults))
    return None if faults == campaign.faults else replace(campaign, faults=faults)


def _for_majority(spec: FaultSpec) -> FaultSpec:
    if isinstance(spec, LinksSpec) and spec.shape in MAJORITY_SHAPES:
        return replace(spec, shape=MAJORITY_SHAPES[spec.shape])
    return spec


def with_time_for_quorum_changes(campaign: Campaign, subject: Subject) -> Campaign | None:
    """Return a longer campaign if the subject needs more time than the defaults of `[quorum]`, or else None.

    This concerns only campaigns with the check `read_only`.  A side that has lost its leader may need both `detect_s`
    and `recover_s` to serve again.  So for a subject that elects a leader, the last partition lasts that much longer.
    """
    claim, defaults = subject.quorum, QuorumClaim()
    if claim is None or not any(check.name == CHECK for check in campaign.checks):
        return None
    factor = max(1.0, claim.detect_s / defaults.detect_s, claim.recover_s / defaults.recover_s)
    if factor == 1 and not subject.elects:
        return None
    longer = replace(stretched(campaign, factor), workloads=campaign.workloads)
    election_s = claim.detect_s + claim.recover_s if subject.elects else 0.0
    return replace(longer, load=replace(longer.load, duration_s=longer.load_s + election_s))


def with_gossip_to_all(campaign: Campaign, subject: Subject) -> Campaign:
    """Return the campaign in which each node hears from each peer several times within `detect_s`.

    In the mesh's specification, gossip is the only sign of life.  With a small fanout or rare rounds, a correct node
    would suspect a partition, and the false alarm would be the fault of our configuration.
    """
    if subject.quorum is None or not subject.kind.contract:
        return campaign
    cluster = campaign.cluster
    interval_ms = min(cluster.gossip_interval_ms, 1000 * subject.quorum.detect_s / ROUNDS_TO_DETECT)
    fanout = max(1, cluster.nodes - 1)
    return replace(campaign, cluster=replace(cluster, fanout=fanout, gossip_interval_ms=max(1.0, interval_ms)))


def with_quorum(plan: Plan, subject: Subject) -> Plan:
    """Return the plan with the checker `read_only`, and with a deadline of at least `recover_s`.

    The checker's options come from the subject file, unless the campaign sets them.
    """
    if subject.quorum is None:
        return plan
    campaign_options = next((check.options for check in plan.checks if check.name == CHECK), {})
    options = asdict(subject.quorum) | {"elects": subject.elects} | campaign_options
    others = (check for check in plan.checks if check.name != CHECK)
    plan = replace(plan, checks=(*others, CheckEntry(CHECK, options)))
    recover_ns = int(subject.quorum.recover_s * SECOND)
    if not plan.deadline.total_ns or recover_ns <= planned_deadline_ns(plan):  # an outline has no deadline
        return plan
    return replace(with_deadline(plan, recover_ns), subject_deadline_ns=plan.subject_deadline_ns)
