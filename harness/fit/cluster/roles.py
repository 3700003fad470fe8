"""Moves a campaign that was written for identical nodes onto the cluster that the subject file defines.

A *role* is a group of nodes that run the same program, such as "1 redis node and 3 worker nodes".  The subject file can
limit the faults that each role gets.  A role is *exposed* to the faults that it allows, and *loaded* if clients send it
requests.  The first role is special: the leader, if there is one, is among its nodes.

`plan_for` calls `onto_roles` after `Fitting`, and before it compiles the campaign.

A fault on nodes keeps its proportion within a role that the seed draws.  A minority stays a minority, and a majority
stays a majority: a kill of 3 out of 5 nodes becomes a kill of 2 out of 3.  A fault on all nodes hits all nodes that
allow it.  A fault that finds no nodes or links is dropped.  If the campaign thereby loses its purpose, `Unfit` is
raised, and the campaign is skipped.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import inf
from random import Random
from typing import NamedTuple

from msgspec.structs import replace

from checkers.effects import effects_of
from faults.kinds import FaultSpec, acts_like
from faults.kinds.kill import DAMAGES, KillSpec
from faults.kinds.kind import FaultError, LinksSpec, NodesSpec
from faults.roles import POWER_LOSS, Role, exposed, loaded, size_of, word_for
from faults.schedule import compile_faults
from faults.streams import stream
from harness.fit.cluster.role_rotation import rotates_roles, rotation_order, with_role_away
from harness.plan.campaign import Campaign, WorkloadSpec
from harness.plan.compiler import judges_latency
from harness.plan.limits import SECOND
from harness.plan.plan import Plan

GAP_S = 0.25
"""The shortest pause between two faults in which a client can get a request through."""


class Unfit(Exception):
    """The campaign makes no sense on this cluster.  The message says why."""


def describe_roles(roles: Sequence[Role]) -> str:
    """Return the cluster in words, for example "1 redis node and 3 worker nodes"."""
    parts = []
    for role in roles:
        noun = "nodes" if len(role.nodes) > 1 else "node"
        if len(roles) > 1:
            noun = f"{role.name} {noun}"
        parts.append(f"{len(role.nodes)} {noun}")
    return " and ".join(parts)


def nodes_by_role(plan: Plan) -> list[tuple[int, ...]]:
    """Return the nodes of each role.  In a plan without roles, all nodes form one group."""
    return [role.nodes for role in plan.roles] or [tuple(range(plan.cluster.nodes))]


def onto_roles(campaign: Campaign, roles: Sequence[Role], seed: int) -> tuple[Campaign, list[str]]:
    """Return the campaign on the nodes of `roles`, and notes on the faults that were changed or dropped.

    Raises Unfit.  A campaign that names roles itself was written for this cluster, and stays as it is.
    """
    old_size, new_size = campaign.cluster.nodes, size_of(roles)
    names_roles = any(getattr(table, "role", "") for table in (*campaign.faults, campaign.swarm))
    is_same_cluster = new_size == old_size and len(roles) == 1 and roles[0].faults is None
    if names_roles or is_same_cluster:
        return campaign, []
    names_nodes = campaign.cluster.regions or campaign.cluster.seeds or campaign.core
    if (names_nodes and old_size != new_size) or campaign.expect.anomalies:
        raise Unfit(f"it needs {old_size} equal nodes")
    if rotates_roles(campaign) and rotation_order(roles):
        moved = _MovedFaults(list(with_role_away(campaign, roles, seed).faults), lost=[], notes=[])
    else:
        moved = _move_faults(campaign, roles, seed)
    if campaign.swarm is None:
        _check_purpose_is_kept(moved)
    elif not campaign.swarm.possible_kinds(new_size, roles):
        raise Unfit("no fault of its swarm may hit them")
    if len(roles[0].nodes) < 3 and new_size > 1 and _leaves_no_gap(moved.faults, campaign.load_s):
        raise Unfit("its faults leave no gap, so it needs a majority of the first role that serves meanwhile")
    load_nodes = loaded(roles, range(new_size))
    # A run that measures latency adds clients as it needs them, which a fixed number would prevent.
    default_clients = None if judges_latency(campaign.checks) else old_size
    fitted = replace(
        campaign,
        cluster=replace(campaign.cluster, nodes=new_size, faulty=None, fanout=None),
        load=replace(campaign.load, duration_s=campaign.load_s),
        workloads=tuple(_move_workload(spec, default_clients, load_nodes) for spec in campaign.workloads),
        faults=tuple(moved.faults),
    )
    return fitted, [*moved.notes, *(f"no {reason}" for _, reason in moved.lost)]


class _MovedFaults(NamedTuple):
    """The result of moving a campaign's faults."""

    faults: list[FaultSpec]
    lost: list[tuple[FaultSpec, str]]
    """The faults that find no nodes or links, each with the reason."""
    notes: list[str]


def _move_faults(campaign: Campaign, roles: Sequence[Role], seed: int) -> _MovedFaults:
    """Move each fault onto the roles, and collect those that cannot be moved.  Raises Unfit."""
    old_size, new_size = campaign.cluster.nodes, size_of(roles)
    load_ns = int(campaign.load_s * SECOND)
    faults: list[FaultSpec] = []
    lost: list[tuple[FaultSpec, str]] = []
    notes: list[str] = []
    for spec in campaign.faults:
        kill = _kill_for_power_loss(spec, old_size, roles)
        if kill is not None and not exposed(roles, POWER_LOSS):
            notes.append("a kill instead of a power loss, which no role has in faults")
            faults.append(kill)
            continue
        try:
            moved = _move_fault(spec, old_size, roles, seed)
            # Only the compiler knows whether the fault conflicts with the earlier ones.  If so, it raises FaultError.
            compile_faults(
                [*faults, moved], nodes=new_size, regions=("",) * new_size, seed=seed, load_ns=load_ns, roles=roles
            )
        except FaultError as error:
            lost.append((spec, f"{word_for(spec)}: {error.message}"))
        else:
            faults.append(moved)
            if kill is not None:  # the power loss comes first, because any delay gives the disks time to sync
                faults.append(kill)
    return _MovedFaults(faults, lost, notes)


def _check_purpose_is_kept(moved: _MovedFaults) -> None:
    """Raise Unfit if the dropped faults were the purpose of the campaign.

    They were if no fault is left, or if a required kind of fault is gone and no other required fault is left.
    """
    if not moved.lost:
        return
    lost_required = [(spec, reason) for spec, reason in moved.lost if spec.required]
    kinds_left = {word_for(spec) for spec in moved.faults}
    lost_a_required_kind = any(word_for(spec) not in kinds_left for spec, _ in lost_required)
    keeps_a_required_fault = any(spec.required for spec in moved.faults)
    if not moved.faults or (lost_a_required_kind and not keeps_a_required_fault):
        _, reason = (lost_required or moved.lost)[0]
        raise Unfit(reason)


def _move_workload(spec: WorkloadSpec, default_clients: int | None, load_nodes: Sequence[int]) -> WorkloadSpec:
    """Return the workload with its clients on `load_nodes`, the nodes that take load.

    A workload that names no nodes keeps the number of clients that it had on the campaign's own cluster.
    """
    if not spec.nodes:
        return replace(spec, clients=spec.clients or default_clients)
    nodes = {node if node in load_nodes else load_nodes[node % len(load_nodes)] for node in spec.nodes}
    return replace(spec, nodes=tuple(sorted(nodes)))


def _kill_for_power_loss(spec: FaultSpec, old_size: int, roles: Sequence[Role]) -> KillSpec | None:
    """If `spec` is a power loss of all nodes, return a kill of the nodes that allow only kills.  Else None.

    When a whole cluster loses power, the nodes without a disk, such as workers, die too.  A required power loss is the
    purpose of its campaign, and gets no such kill.
    """
    if not isinstance(spec, KillSpec) or word_for(spec) != POWER_LOSS or spec.required or spec.leader:
        return None
    hit_count = len(spec.nodes) if spec.nodes else spec.pick or old_size
    without_disk = tuple(node for node in exposed(roles, "kill") if node not in exposed(roles, POWER_LOSS))
    if hit_count < old_size or not without_disk:
        return None
    return replace(spec, disk="keep", nodes=without_disk, pick=None)


def _stops_a_server(spec: FaultSpec) -> bool:
    effects = effects_of(acts_like(spec))
    return effects.stops or effects.cuts


def _leaves_no_gap(faults: Sequence[FaultSpec], load_s: float) -> bool:
    """Return whether required faults that stop or partition a server follow without a gap for half of the load."""
    spans = []
    for spec in faults:
        if spec.required and _stops_a_server(spec):
            for repeat in range(spec.times):
                start_s = (spec.start_s or 0) + repeat * (spec.every_s or 0)
                spans.append((start_s, start_s + spec.duration_s if spec.duration_s else load_s))
    # A chain is a series of spans with at most GAP_S between them.
    chain_start_s, chain_end_s = 0.0, -inf
    for start_s, end_s in sorted(spans):
        if start_s > chain_end_s + GAP_S:
            chain_start_s, chain_end_s = start_s, end_s
            continue
        chain_end_s = max(chain_end_s, end_s)
        if chain_end_s - chain_start_s >= load_s / 2:
            return True
    return False


def _move_fault(spec: FaultSpec, old_size: int, roles: Sequence[Role], seed: int) -> FaultSpec:
    """Return the fault on the nodes or links of `roles`.  Raises FaultError if it finds none, or Unfit."""
    new_size, fault_name = size_of(roles), word_for(spec)
    if spec.after is not None:
        spec = replace(spec, after=replace(spec.after, node=spec.after.node % new_size))
    if not isinstance(spec, NodesSpec | LinksSpec):
        return spec
    if not exposed(roles, fault_name):
        raise FaultError("", f'no role has "{fault_name}" in faults')
    if isinstance(spec, NodesSpec):
        return _move_node_fault(spec, old_size, roles, stream(seed, "roles", fault_name, str(spec.nodes)))
    if new_size == 1:
        raise FaultError("", "a single node has no links")
    if spec.groups is not None:  # a partition into explicit groups of nodes
        groups = [tuple(node for node in group if node < new_size) for group in spec.groups]
        if len([group for group in groups if group]) < 2:
            return replace(spec, groups=None, shape="halves")
        if sum(map(len, spec.groups)) == old_size:  # each node was in a group, so the added nodes must be, too
            groups[-1] += tuple(range(old_size, new_size))
        return replace(spec, groups=tuple(filter(None, groups)))
    if spec.links is not None:
        links = {(source % new_size, target % new_size) for source, target in spec.links}
        return replace(spec, links=tuple(sorted((source, target) for source, target in links if source != target)))
    return spec


def _move_node_fault(spec: NodesSpec, old_size: int, roles: Sequence[Role], random: Random) -> NodesSpec:
    """Return the fault on nodes of one drawn role.  Raises FaultError or Unfit.

    After a *transient* fault, a node returns with all its data.  Any other fault needs peers that make up for the loss,
    so it may hit only the first role, and only if that has three or more nodes.
    """
    fault_name = word_for(spec)
    hit_count = len(spec.nodes) if spec.nodes else spec.pick
    if hit_count is None:
        return spec
    harms_disk = isinstance(spec, KillSpec) and spec.disk in ("wipe", *DAMAGES)
    transient = not harms_disk and not effects_of(acts_like(spec)).needs_peers
    if transient and hit_count >= old_size and not spec.leader:
        return replace(spec, nodes=exposed(roles, fault_name), pick=None)
    candidates = [role for role in roles if role.allows(fault_name)]
    if not transient:
        candidates = [role for role in candidates if role is roles[0] and len(role.nodes) >= 3]
        if not candidates:
            reason = "it needs three nodes of the first role, so that a majority stays"
            if spec.required:
                raise Unfit(f"{fault_name}: {reason}")
            raise FaultError("", reason)
    role = roles[0] if spec.leader else random.choice(candidates)
    role_size = len(role.nodes)
    wanted = _proportional_count(hit_count, old_size, role_size)
    if spec.nodes is None:
        return replace(spec, role=role.name, pick=wanted)
    # Prefer the nodes that the campaign names, so that two faults on one node still hit one node.
    # If these are too few, add the role's other nodes.
    indexes = dict.fromkeys([*(node % role_size for node in spec.nodes), *range(role_size)])
    return replace(spec, role=role.name, nodes=tuple(indexes)[:wanted])


def _proportional_count(hit_count: int, old_size: int, role_size: int) -> int:
    """Return how many of `role_size` nodes correspond to `hit_count` of `old_size`: all, a majority or a minority."""
    if hit_count >= old_size:
        return role_size
    if 2 * hit_count > old_size:
        return role_size // 2 + 1
    largest_minority = max(1, (role_size - 1) // 2)
    return min(hit_count, largest_minority)
