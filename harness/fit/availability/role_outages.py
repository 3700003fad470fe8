"""Finds the times in which a plan takes a whole role away from a node, such as the only database from a front end.

Without roles, all nodes count as one role.  A correct subject may answer nothing then.
Only faults with a fixed start and fixed nodes are known before the run.
"""

from __future__ import annotations

from typing import NamedTuple

from faults.kinds.cut import Cut
from faults.kinds.disconnect import Disconnect
from faults.kinds.kill import Kill
from faults.kinds.kind import BaseFault
from faults.kinds.pause import Pause
from faults.planned import At
from faults.roles import loaded
from harness.plan.plan import Plan, PlannedOperation


class RoleOutage(NamedTuple):
    nodes: frozenset[int]
    """The nodes that take load, and reach no node of some role."""
    start_ns: int
    end_ns: int

    def covers(self, operation: PlannedOperation) -> bool:
        return operation.node in self.nodes and self.start_ns <= operation.at_ns < self.end_ns


def mostly_lacks_a_role(plan: Plan) -> bool:
    """Whether more than half of the plan's operations go to a node that then reaches no node of some role."""
    outages = _outages(plan)
    cut_off = sum(any(outage.covers(operation) for outage in outages) for operation in plan.operations)
    return 2 * cut_off > len(plan.operations)


def _outages(plan: Plan) -> list[RoleOutage]:
    outages = []
    for planned in plan.faults:
        if not isinstance(planned.start, At) or planned.leader is True:
            continue
        if nodes := _without_a_role(plan, planned.fault):
            start_ns = planned.start.at_ns
            end_ns = plan.load_ns if planned.duration_ns is None else start_ns + planned.duration_ns
            outages.append(RoleOutage(nodes, start_ns, end_ns))
    return outages


def _without_a_role(plan: Plan, fault: BaseFault) -> frozenset[int]:
    everyone = tuple(range(plan.cluster.nodes))
    roles = [role.nodes for role in plan.roles] or [everyone]
    cut = set(fault.links) if isinstance(fault, Cut) else set()
    away = set(fault.nodes) if isinstance(fault, Kill | Pause | Disconnect) else set()

    def reaches(node: int, peer: int) -> bool:
        return peer not in away and cut.isdisjoint({(node, peer), (peer, node)})

    def reaches_each_role(node: int) -> bool:
        return all(any(reaches(node, peer) for peer in role) for role in roles)

    return frozenset(node for node in loaded(plan.roles, everyone) if not reaches_each_role(node))
