"""Adapts campaigns to a Byzantine-tolerant subject: one that tolerates f faulty nodes among n = 3f + 1.

The bundled campaigns were written for majority quorums, on any number of nodes.  For such a subject, `plan_for` rounds
that number down to 3f + 1, but to at least 4.  So 3, 5 and 6 nodes become 4, and 8 become 7.  Rounding down keeps the
runs cheap.  `onto_roles` then moves the faults onto the new cluster.

The subject needs n - f nodes to make progress.  A Byzantine node may stay silent forever, so it counts as one of the f
faulty nodes.  So does a node that leaves, loses its data, or is kept away while the others must serve.  A plan with
more than f such nodes is skipped.  Other faults may hit any number of nodes, because they end before the final reads.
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
    """Return the cluster size that the subject gets in place of `nodes`.

    The size stays the same for a subject without Byzantine quorums, and for a single node.
    """
    if not subject.has_byzantine_quorums or nodes == 1:
        return nodes
    return max(NODES_MIN, 3 * _tolerated_count(nodes) + 1)


def rounded_layout(subject: Subject, nodes: int) -> tuple[Role, ...]:
    """Return the rounded cluster as a single role, or an empty tuple if `nodes` needs no rounding."""
    size = size_for(subject, nodes)
    return () if size == nodes else numbered({ONLY_ROLE: RoleTable(nodes=size)})


def onto_rounded(campaign: Campaign, roles: Sequence[Role], seed: int) -> tuple[Campaign, list[str]]:
    """Call `onto_roles` for the rounded cluster.  Raises Unfit.

    `onto_roles` rejects a campaign that names seed nodes for discovery.  All nodes are equal here, so the seed nodes
    can stay if the new cluster still has them.
    """
    seed_nodes = campaign.cluster.seeds
    if not seed_nodes or max(seed_nodes) >= size_of(roles):
        return onto_roles(campaign, roles, seed)
    without_seed_nodes = replace(campaign, cluster=replace(campaign.cluster, seeds=()))
    moved, notes = onto_roles(without_seed_nodes, roles, seed)
    return replace(moved, cluster=replace(moved.cluster, seeds=seed_nodes)), notes


def why_too_few_nodes(plan: Plan, subject: Subject) -> str:
    """Return a reason if the plan has Byzantine nodes, and the subject file fixes too few nodes for that, or ""."""
    size = size_of(subject.layout)
    if not byzantine_seats(plan) or not subject.has_byzantine_quorums or not 0 < size < NODES_MIN:
        return ""
    return f"the file of {subject.name} fixes {counted(size, 'node')}, and a Byzantine node needs at least {NODES_MIN}"


def why_no_quorum_stays(plan: Plan, subject: Subject) -> str:
    """Return a reason if the plan makes more than f nodes faulty, so that the subject promises nothing, or ""."""
    if not subject.has_byzantine_quorums or plan.expect.anomalies:
        return ""
    damages = [planned for planned in plan.faults if isinstance(planned.fault, Kill) and planned.fault.disk in DAMAGES]
    gone = {*nodes_under((Leave, Failover), plan.faults), *nodes_under(Kill, damages), *wiped_by(plan.faults)}
    voters = range(plan.electable)
    byzantine = set(byzantine_seats(plan)).intersection(voters)
    removes_leader = any(planned.leader and isinstance(planned.fault, Failover) for planned in plan.faults)
    if removes_leader:  # the plan has only a placeholder for the leader, so assume that it is not the Byzantine node
        faulty = len(byzantine) + len(gone.intersection(voters))
    else:
        faulty = len(byzantine.union(gone).intersection(voters))
    if faulty <= _tolerated_count(len(voters)):
        return ""
    needed = len(voters) - _tolerated_count(len(voters))
    return (
        f"{subject.name} needs {needed} of {len(voters)} nodes, "
        f"and {faulty} would be Byzantine, stay away or lose their data"
    )


def _tolerated_count(nodes: int) -> int:
    """Return f: the number of faulty nodes that a cluster of this size tolerates."""
    return (nodes - 1) // 3
