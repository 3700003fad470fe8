"""Adapts the fault `failover` to the subject, and adds its checker.

That fault keeps one node away, usually the leader, until the other nodes serve again (see `faults.kinds.failover`).
`Fitting` calls `possible_failover` to choose how the node is kept away.  `plan_for` later calls `with_failover_check`,
which decides whether it is a violation if the other nodes do not take over.
"""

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
    """Return the fault with a method (`by`) that the backend has, and that the subject's first role allows.

    The campaign's own method is preferred.  If the fault aims at the leader and the subject cannot name its leader, the
    fault hits `node` instead.
    """
    roles = subject.layout
    methods = [
        method
        for method in (spec.by, *NEEDS)
        if NEEDS[method] in capabilities and (not roles or roles[0].allows(method))
    ]
    if methods:
        spec = replace(spec, by=methods[0])
    if spec.leader and "leader" not in subject.offers:
        return replace(spec, leader=False, nodes=(node,), pick=None)
    return spec


def with_failover_check(plan: Plan, subject: Subject, *, is_bundled: bool) -> Plan:
    """Return the plan with the checker `failover`, if it has such a fault and no such check yet.

    The option `claimed` makes a missing failover a violation.  It is set for a user's campaign, and for a bundled one
    if the subject file says `majority = true`.  It is never set if the remaining nodes would need a Byzantine node for
    their quorum.
    """
    has_fault = any(isinstance(planned.fault, Failover) for planned in plan.faults)
    if not has_fault or any(check.name == failover.NAME for check in plan.checks):
        return plan
    by_majority = subject.majority is True
    is_claimed = (by_majority or not is_bundled) and not why_no_quorum_stays(plan, subject)
    options = {"claimed": is_claimed, "by_majority": by_majority}
    return replace(plan, checks=(*plan.checks, CheckEntry(failover.NAME, options)))
