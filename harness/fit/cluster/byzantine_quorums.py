"""Fits campaigns to a system that tolerates f Byzantine nodes among 3f + 1, and so needs n - f nodes to go on.

The bundled campaigns were written for majorities, on any number of nodes.  One rule gives them such a cluster: the
number is rounded down to 3f + 1, but to at least 4.  Rounding down keeps runs cheap.  `onto_roles` then moves the
faults, as it does for a file that fixes the number.

A Byzantine node may be silent for ever.  So it uses up one of the f nodes that such a system can do without, and so
does a node that leaves, loses its data, or stays away while the others must serve.

Other faults may hit any number of nodes, because they end before the final reads.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from checkers.words import counted
from faults.kinds.failover import Failover
from faults.kinds.kill import DAMAGES, Kill
from faults.kinds.leave import Leave
from faults.roles import Role, size_of
from harness.fit.cluster.roles import onto_roles
from harness.plan.campaign import Campaign
from harness.plan.claim import wiped_by
from harness.plan.plan import Plan, byzantine_seats, nodes_under
from harness.subjects.roles import ONLY_ROLE, RoleTable, numbered
from harness.subjects.subject import Subject

NODES_MIN = 4


def size_for(subject: Subject, nodes: int) -> int:
    """Return the size of the subject's cluster in place of `nodes`.  A single node stays one."""
    if not subject.has_byzantine_quorums or nodes == 1:
        return nodes
    return max(NODES_MIN, 3 * _faulty(nodes) + 1)


def rounded_layout(subject: Subject, nodes: int) -> tuple[Role, ...]:
    """Return the one role of the rounded cluster.  It is empty if a campaign for `nodes` suits as it is."""
    size = size_for(subject, nodes)
    return () if size == nodes else numbered({ONLY_ROLE: RoleTable(nodes=size)})


def onto_rounded(campaign: Campaign, roles: Sequence[Role], seed: int) -> tuple[Campaign, list[str]]:
    """As `onto_roles`.  All nodes are equal here, so the seeds stay if the cluster still has them.  Raises Unfit."""
    seeds = campaign.cluster.seeds
    if not seeds or max(seeds) >= size_of(roles):
        return onto_roles(campaign, roles, seed)
    moved, notes = onto_roles(replace(campaign, cluster=replace(campaign.cluster, seeds=())), roles, seed)
    return replace(moved, cluster=replace(moved.cluster, seeds=seeds)), notes


def why_too_few_nodes(plan: Plan, subject: Subject) -> str:
    """Return why the subject's fixed cluster cannot have the plan's Byzantine nodes, or ""."""
    size = size_of(subject.layout)
    if not byzantine_seats(plan) or not subject.has_byzantine_quorums or not 0 < size < NODES_MIN:
        return ""
    return f"the file of {subject.name} fixes {counted(size, 'node')}, and a Byzantine node needs at least {NODES_MIN}"


def why_no_quorum_stays(plan: Plan, subject: Subject) -> str:
    """Return why the subject need not keep its promises under the plan's faults, or ""."""
    if not subject.has_byzantine_quorums or plan.expect.anomalies:
        return ""
    damages = [planned for planned in plan.faults if isinstance(planned.fault, Kill) and planned.fault.disk in DAMAGES]
    gone = {*nodes_under((Leave, Failover), plan.faults), *nodes_under(Kill, damages), *wiped_by(plan.faults)}
    voters = range(plan.electable)
    byzantine = set(byzantine_seats(plan)).intersection(voters)
    may_hit_any = any(planned.leader and isinstance(planned.fault, Failover) for planned in plan.faults)
    if may_hit_any:  # the leader may be a correct node, whatever number stands for it in the plan
        faulty = len(byzantine) + len(gone.intersection(voters))
    else:
        faulty = len(byzantine.union(gone).intersection(voters))
    if faulty <= _faulty(len(voters)):
        return ""
    needed = len(voters) - _faulty(len(voters))
    return (
        f"{subject.name} needs {needed} of {len(voters)} nodes, "
        f"and {faulty} would be Byzantine, stay away or lose their data"
    )


def _faulty(nodes: int) -> int:
    return (nodes - 1) // 3
