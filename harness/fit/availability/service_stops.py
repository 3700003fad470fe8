"""Says before a run whether its plan lets a correct system serve.

If it does not, a run without enough answers says nothing about the subject, and `harness.outcome.rules` leaves it out.
"""

from __future__ import annotations

from typing import Literal, NamedTuple

from faults.kinds.cut import Cut
from faults.kinds.disconnect import Disconnect
from faults.kinds.kill import Kill
from faults.kinds.kind import BaseFault
from faults.kinds.pause import Pause
from faults.planned import At
from faults.roles import loaded
from harness.fit.availability.single_node import is_single_node_trial
from harness.fit.checks.claims import splits_every_majority
from harness.fit.draws import length, pressure
from harness.fit.faults.good_network import is_very_poor_until_heal
from harness.plan.campaign import Campaign
from harness.plan.plan import Plan, PlannedOperation
from harness.subjects.claims import START_RUN
from harness.subjects.subject import Subject

Extent = Literal["clients wait", "requests fail", "no return"]
"""What a correct system may do.  Each includes those before it.  With "no return", the heal need not help."""


class ServiceStop(NamedTuple):
    message: str
    extent: Extent
    by_chance: bool = False
    """Whether a correct system still serves in most runs."""


ALONE = ServiceStop("a cluster of one node did not serve enough for a verdict", "no return")
POOR_NETWORK = ServiceStop(
    "too few operations succeeded on its network, which is slow or loses frames until the heal", "requests fail"
)
NO_QUORUM = ServiceStop("too few operations succeeded under its faults", "requests fail", by_chance=True)
ROLE_AWAY = ServiceStop(
    "too few operations succeeded, and its faults take all nodes or a whole role away for most of the load",
    "requests fail",
)
OVERLOAD = ServiceStop("too few operations succeeded under its heavy load or its many faults", "requests fail")
SLOW_START = ServiceStop("too few operations succeeded while a node started again", "requests fail")
SLOW_ANSWERS = ServiceStop(
    "most of its load never began, because clients waited for answers under its faults", "clients wait"
)


def why_service_may_stop(plan: Plan, subject: Subject, *, campaign: Campaign) -> ServiceStop | None:
    """Return None if a correct system must serve enough for a verdict.  A user who fixes the faults demands that."""
    if not campaign.is_bundled:
        return NO_QUORUM if campaign.is_swarm else None
    promises_answers = subject.kind.contract
    if is_single_node_trial(campaign, subject):
        return ALONE
    if is_very_poor_until_heal(plan) and not promises_answers and not campaign.fit.opening:
        return POOR_NETWORK
    if campaign.name in (length.SWARM, pressure.SWARM):  # the subject has claimed no rate, and no speed of restarts
        return OVERLOAD
    if campaign.is_swarm or _may_leave_no_quorum(plan, subject):
        return NO_QUORUM
    if mostly_lacks_a_role(plan):
        return ROLE_AWAY
    if campaign.name == START_RUN and not promises_answers:  # its short load may be over before the node is back
        return SLOW_START
    if plan.faults and not promises_answers:
        return SLOW_ANSWERS
    return None


def _may_leave_no_quorum(plan: Plan, subject: Subject) -> bool:
    """Most fixed faults of bundled campaigns leave a majority time to serve.  3f + 1 nodes need more than that.

    After a partition without a majority, split votes can fill the time until the next fault.
    """
    if subject.has_byzantine_quorums:
        return bool(plan.faults)
    return subject.needs_majority and splits_every_majority(plan)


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
