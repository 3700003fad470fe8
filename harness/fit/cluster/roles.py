"""Moves a bundled campaign, which was written for equal nodes, onto the fixed cluster of a subject with roles.

A fault keeps its share: one node stays one node, a majority stays a majority, and all stay all.  The seed draws the
role that it hits.  A fault that finds no nodes or links is left out, and a campaign that so loses its point is skipped.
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
from harness.fit.cluster.role_rotation import rotates_roles, turns_of, with_role_away
from harness.plan.campaign import Campaign, WorkloadSpec
from harness.plan.compiler import judges_latency
from harness.plan.limits import SECOND

GAP_S = 0.25
"""A shorter time between two faults lets no client through."""


class Unfit(Exception):
    """The campaign has no meaning on this cluster.  The message says why."""


def in_words(roles: Sequence[Role]) -> str:
    """Return for example "1 redis node and 3 worker nodes"."""
    parts = []
    for role in roles:
        noun = "nodes" if len(role.nodes) > 1 else "node"
        if len(roles) > 1:
            noun = f"{role.name} {noun}"
        parts.append(f"{len(role.nodes)} {noun}")
    return " and ".join(parts)


def onto_roles(campaign: Campaign, roles: Sequence[Role], seed: int) -> tuple[Campaign, list[str]]:
    """Return the campaign for the roles' nodes, and a note for each fault that is left out.  Raises Unfit."""
    written, size = campaign.cluster.nodes, size_of(roles)
    names_roles = any(getattr(table, "role", "") for table in (*campaign.faults, campaign.swarm))
    is_same_cluster = size == written and len(roles) == 1 and roles[0].faults is None
    if names_roles or is_same_cluster:
        return campaign, []
    names_nodes = campaign.cluster.regions or campaign.cluster.seeds or campaign.core
    if (names_nodes and written != size) or campaign.expect.anomalies:
        raise Unfit(f"it needs {written} equal nodes")
    if rotates_roles(campaign) and turns_of(roles):
        moved = _MovedFaults(list(with_role_away(campaign, roles, seed).faults), lost=[], notes=[])
    else:
        moved = _moved_faults(campaign, roles, seed)
    if campaign.swarm is None:
        _require_its_point(moved)
    elif not campaign.swarm.possible_kinds(size, roles):
        raise Unfit("no fault of its swarm may hit them")
    if len(roles[0].nodes) < 3 and size > 1 and _leave_no_gap(moved.faults, campaign.load_s):
        raise Unfit("its faults leave no gap, so it needs a majority of the first role that serves meanwhile")
    takers = loaded(roles, range(size))
    usual_clients = None if judges_latency(campaign.checks) else written  # a fixed number would rule out spare clients
    fitted = replace(
        campaign,
        cluster=replace(campaign.cluster, nodes=size, faulty=None, fanout=None),
        load=replace(campaign.load, duration_s=campaign.load_s),
        workloads=tuple(_moved_workload(spec, usual_clients, takers) for spec in campaign.workloads),
        faults=tuple(moved.faults),
    )
    return fitted, [*moved.notes, *(f"no {reason}" for _, reason in moved.lost)]


class _MovedFaults(NamedTuple):
    faults: list[FaultSpec]
    lost: list[tuple[FaultSpec, str]]
    """The faults that find no nodes or links, each with the reason."""
    notes: list[str]


def _moved_faults(campaign: Campaign, roles: Sequence[Role], seed: int) -> _MovedFaults:
    written, size = campaign.cluster.nodes, size_of(roles)
    load_ns = int(campaign.load_s * SECOND)
    faults: list[FaultSpec] = []
    lost: list[tuple[FaultSpec, str]] = []
    notes: list[str] = []
    for spec in campaign.faults:
        kill = _kill_for_power_loss(spec, written, roles)
        if kill is not None and not exposed(roles, POWER_LOSS):
            notes.append("a kill instead of a power loss, which no role has in faults")
            faults.append(kill)
            continue
        try:
            moved = _moved(spec, written, roles, seed)
            # Only the compiler knows whether the fault goes together with the earlier ones.
            compile_faults([*faults, moved], nodes=size, regions=("",) * size, seed=seed, load_ns=load_ns, roles=roles)
        except FaultError as error:
            lost.append((spec, f"{word_for(spec)}: {error.message}"))
        else:
            faults.append(moved)
            if kill is not None:  # it comes second, because any delay gives the disks time to sync
                faults.append(kill)
    return _MovedFaults(faults, lost, notes)


def _require_its_point(moved: _MovedFaults) -> None:
    """Raise Unfit if no fault is left, or if a required kind is lost and no other required fault is left."""
    if not moved.lost:
        return
    lost_required = [(spec, reason) for spec, reason in moved.lost if spec.required]
    kinds_left = {word_for(spec) for spec in moved.faults}
    lost_a_required_kind = any(word_for(spec) not in kinds_left for spec, _ in lost_required)
    keeps_a_required_fault = any(spec.required for spec in moved.faults)
    if not moved.faults or (lost_a_required_kind and not keeps_a_required_fault):
        _, reason = (lost_required or moved.lost)[0]
        raise Unfit(reason)


def _moved_workload(spec: WorkloadSpec, usual_clients: int | None, takers: Sequence[int]) -> WorkloadSpec:
    """Put the clients on the nodes that take load.  They stay as many as the campaign's own cluster gave it."""
    if not spec.nodes:
        return replace(spec, clients=spec.clients or usual_clients)
    nodes = {node if node in takers else takers[node % len(takers)] for node in spec.nodes}
    return replace(spec, nodes=tuple(sorted(nodes)))


def _kill_for_power_loss(spec: FaultSpec, written: int, roles: Sequence[Role]) -> KillSpec | None:
    """When all nodes lose power, those without a disk die too, as workers do.  Return the kill that does this.

    A required power loss is the point of its campaign, and stays as it is.
    """
    if not isinstance(spec, KillSpec) or word_for(spec) != POWER_LOSS or spec.required or spec.leader:
        return None
    hit = len(spec.nodes) if spec.nodes else spec.pick or written
    without_disk = tuple(node for node in exposed(roles, "kill") if node not in exposed(roles, POWER_LOSS))
    if hit < written or not without_disk:
        return None
    return replace(spec, disk="keep", nodes=without_disk, pick=None)


def _stops_a_server(spec: FaultSpec) -> bool:
    effects = effects_of(acts_like(spec))
    return effects.stops or effects.cuts


def _leave_no_gap(faults: Sequence[FaultSpec], load_s: float) -> bool:
    """Whether required faults that can each stop a single server follow each other for half of the load."""
    spans = []
    for spec in faults:
        if spec.required and _stops_a_server(spec):
            for repeat in range(spec.times):
                start = (spec.start_s or 0) + repeat * (spec.every_s or 0)
                spans.append((start, start + spec.duration_s if spec.duration_s else load_s))
    chain_start, chain_end = 0.0, -inf
    for start, end in sorted(spans):
        if start > chain_end + GAP_S:
            chain_start, chain_end = start, end
            continue
        chain_end = max(chain_end, end)
        if chain_end - chain_start >= load_s / 2:
            return True
    return False


def _moved(spec: FaultSpec, written: int, roles: Sequence[Role], seed: int) -> FaultSpec:
    """Raises FaultError."""
    size, word = size_of(roles), word_for(spec)
    if spec.after is not None:
        spec = replace(spec, after=replace(spec.after, node=spec.after.node % size))
    if not isinstance(spec, NodesSpec | LinksSpec):
        return spec
    if not exposed(roles, word):
        raise FaultError("", f'no role has "{word}" in faults')
    if isinstance(spec, NodesSpec):
        return _on_nodes(spec, written, roles, stream(seed, "roles", word, str(spec.nodes)))
    if size == 1:
        raise FaultError("", "a single node has no links")
    if spec.groups is not None:
        groups = [tuple(node for node in group if node < size) for group in spec.groups]
        if len([group for group in groups if group]) < 2:
            return replace(spec, groups=None, shape="halves")
        if sum(map(len, spec.groups)) == written:  # each node was in a group, so the added nodes must be, too
            groups[-1] += tuple(range(written, size))
        return replace(spec, groups=tuple(filter(None, groups)))
    if spec.links is not None:
        links = {(source % size, target % size) for source, target in spec.links}
        return replace(spec, links=tuple(sorted((source, target) for source, target in links if source != target)))
    return spec


def _on_nodes(spec: NodesSpec, written: int, roles: Sequence[Role], random: Random) -> NodesSpec:
    word, hit = word_for(spec), len(spec.nodes) if spec.nodes else spec.pick
    if hit is None:
        return spec
    harms_disk = isinstance(spec, KillSpec) and spec.disk in ("wipe", *DAMAGES)
    transient = not harms_disk and not effects_of(acts_like(spec)).needs_peers
    if transient and hit >= written and not spec.leader:
        return replace(spec, nodes=exposed(roles, word), pick=None)
    among = [role for role in roles if role.allows(word)]
    if not transient:
        among = [role for role in among if role is roles[0] and len(role.nodes) >= 3]
        if not among:
            reason = "it needs three nodes of the first role, so that a majority stays"
            if spec.required:
                raise Unfit(f"{word}: {reason}")
            raise FaultError("", reason)
    role = roles[0] if spec.leader else random.choice(among)
    count = len(role.nodes)
    wanted = _same_share(hit, written, count)
    if spec.nodes is None:
        return replace(spec, role=role.name, pick=wanted)
    # The written nodes come first, so that two faults on the same node still meet.  Others fill up.
    places = dict.fromkeys([*(node % count for node in spec.nodes), *range(count)])
    return replace(spec, role=role.name, nodes=tuple(places)[:wanted])


def _same_share(hit: int, written: int, count: int) -> int:
    """Return how many of `count` nodes stand for `hit` of `written`: all, a majority, or a minority."""
    if hit >= written:
        return count
    if 2 * hit > written:
        return count // 2 + 1
    largest_minority = max(1, (count - 1) // 2)
    return min(hit, largest_minority)
