"""Fits the fault `failover`: how the node is kept away, and whether the other nodes must serve meanwhile."""

from __future__ import annotations

from collections.abc import Collection

from msgspec.structs import replace

from checkers.history import CheckEntry
from checkers.service import failover
from faults.kinds.failover import NEEDS, Failover, FailoverSpec
from harness.fit.cluster.byzantine_quorums import why_no_quorum_stays
from harness.plan.plan import Plan
from harness.subjects.subject import Subject


def possible_failover(
    spec: FailoverSpec, subject: Subject, capabilities: Collection[str], *, node: int
) -> FailoverSpec:
    """Choose a way that the backend and the first role allow, and `node` if none is known to lead."""
    roles = subject.layout
    ways = [way for way in (spec.by, *NEEDS) if NEEDS[way] in capabilities and (not roles or roles[0].allows(way))]
    spec = replace(spec, by=next(iter(ways), spec.by))
    if spec.leader and "leader" not in subject.offers:
        return replace(spec, leader=False, nodes=(node,), pick=None)
    return spec


def with_failover_check(plan: Plan, subject: Subject, *, is_bundled: bool) -> Plan:
    """Add the checker.  A bundled campaign demands a failover only if the file says `majority = true`.

    No campaign demands one if the others would need a Byzantine node for their quorum.
    """
    has_fault = any(isinstance(planned.fault, Failover) for planned in plan.faults)
    if not has_fault or any(check.name == failover.NAME for check in plan.checks):
        return plan
    by_majority = subject.majority is True
    is_claimed = (by_majority or not is_bundled) and not why_no_quorum_stays(plan, subject)
    options = {"claimed": is_claimed, "by_majority": by_majority}
    return replace(plan, checks=(*plan.checks, CheckEntry(failover.NAME, options)))
