"""Decides from a plan, before it runs, whether a correct system may stop serving under it.

A run with too few successful requests proves nothing, so its verdict is unknown, which fails the test.  But some plans
let no system serve, for example one that kills the only database for most of the run.  A sweep therefore calls
`why_service_may_stop` for each plan.  If the run then lacks answers for that reason, `harness.outcome.rules` counts
the seed as neither passed nor failed, and prints the message of the `ServiceStop`.

The decision uses only the plan, the campaign and the subject file, and never the result.  Otherwise a bug that stops
the service could excuse itself.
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
from harness.fit.cluster.roles import nodes_by_role
from harness.fit.draws import length, pressure
from harness.fit.faults.good_network import is_very_poor_until_heal
from harness.plan.campaign import Campaign
from harness.plan.plan import Plan, PlannedOperation
from harness.subjects.claims import START_RUN
from harness.subjects.subject import Subject

Extent = Literal["clients wait", "requests fail", "no return"]
"""How far the service of a correct system may degrade, from mild to severe.  Each level includes the earlier ones.

With "no return", the system need not serve again even after all faults have ended.
"""


class ServiceStop(NamedTuple):
    """A reason why a correct system may not serve enough in a run."""

    message: str
    extent: Extent
    by_chance: bool = False
    """Whether only some runs are affected, so that a correct system still serves in most."""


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
    """Return why a correct system may stop serving under this plan, or None if it must serve enough for a verdict.

    A user's campaign with fixed faults always gets None: its author has chosen faults under which the system must
    serve.
    """
    if not campaign.is_bundled:
        return NO_QUORUM if campaign.is_swarm else None  # a swarm's faults are random, so they may leave no quorum
    promises_answers = subject.kind.contract  # the node contract demands answers under faults
    if is_single_node_trial(campaign, subject):
        return ALONE
    if is_very_poor_until_heal(plan) and not promises_answers and not campaign.fit.opening:
        return POOR_NETWORK
    # These two campaigns have many faults or a heavy load.  The subject never claimed to keep up with either.
    if campaign.name in (length.SWARM, pressure.SWARM):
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
    """Return whether the fixed faults of a bundled campaign may leave the subject without a quorum.

    Most of them leave a majority enough time to serve.  But a Byzantine-tolerant system needs more than a majority.
    And after a partition in which no side has a majority, split votes can fill the time until the next fault.
    """
    if subject.has_byzantine_quorums:
        return bool(plan.faults)
    return subject.needs_majority and _has_partition_without_majority(plan)


def _has_partition_without_majority(plan: Plan) -> bool:
    """Return whether some partition leaves no node in touch with a majority of its role, as equal halves do."""
    partitions = [set(planned.fault.links) for planned in plan.faults if isinstance(planned.fault, Cut)]
    return any(not _keeps_majority(nodes, blocked) for blocked in partitions for nodes in nodes_by_role(plan))


def _keeps_majority(nodes: tuple[int, ...], blocked_links: set[tuple[int, int]]) -> bool:
    """Return whether one of `nodes` reaches a majority of them, itself included, in both directions."""
    for node in nodes:
        reachable = sum(blocked_links.isdisjoint({(node, peer), (peer, node)}) for peer in nodes)
        if 2 * reachable > len(nodes):
            return True
    return False


class RoleOutage(NamedTuple):
    """A time in which some nodes can reach no node of a role, as when a front end loses its only database.

    In a cluster without roles, all nodes count as one role.
    """

    nodes: frozenset[int]
    """The affected nodes, among those that take load."""
    start_ns: int
    end_ns: int

    def covers(self, operation: PlannedOperation) -> bool:
        return operation.node in self.nodes and self.start_ns <= operation.at_ns < self.end_ns


def mostly_lacks_a_role(plan: Plan) -> bool:
    """Return whether more than half of the plan's operations go to a node during a `RoleOutage` of that node."""
    outages = _outages(plan)
    affected = sum(any(outage.covers(operation) for outage in outages) for operation in plan.operations)
    return 2 * affected > len(plan.operations)


def _outages(plan: Plan) -> list[RoleOutage]:
    """Return the outages from faults with a fixed start and fixed nodes.  Only those are known before the run."""
    outages = []
    for planned in plan.faults:
        if not isinstance(planned.start, At) or planned.leader is True:
            continue
        if nodes := _nodes_that_lack_a_role(plan, planned.fault):
            start_ns = planned.start.at_ns
            end_ns = plan.load_ns if planned.duration_ns is None else start_ns + planned.duration_ns
            outages.append(RoleOutage(nodes, start_ns, end_ns))
    return outages


def _nodes_that_lack_a_role(plan: Plan, fault: BaseFault) -> frozenset[int]:
    """Return the nodes that take load and, under this fault, cannot reach any node of some role."""
    all_nodes = tuple(range(plan.cluster.nodes))
    roles = nodes_by_role(plan)
    blocked_links = set(fault.links) if isinstance(fault, Cut) else set()
    down = set(fault.nodes) if isinstance(fault, Kill | Pause | Disconnect) else set()

    def reaches(node: int, peer: int) -> bool:
        return peer not in down and blocked_links.isdisjoint({(node, peer), (peer, node)})

    def reaches_each_role(node: int) -> bool:
        return all(any(reaches(node, peer) for peer in role) for role in roles)

    return frozenset(node for node in loaded(plan.roles, all_nodes) if not reaches_each_role(node))
