"""Moves a bundled campaign, which was written for equal nodes, onto the fixed cluster of a subject with roles.

A fault keeps its share: one node stays one node, a majority stays a majority, and all stay all.  The seed draws the
role that it hits.  A fault that finds no nodes or links is left out, and a campaign that so loses its point is skipped.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import inf
from random import Random

from msgspec.structs import replace

from faults.kinds import FaultSpec
from faults.kinds.kill import DAMAGES, KillSpec
from faults.kinds.kind import FaultError, LinksSpec, NodesSpec
from faults.roles import POWER_LOSS, Role, exposed, loaded, size_of, word_for
from faults.schedule import compile_faults
from faults.streams import stream
from harness.plan.campaign import Campaign
from harness.plan.limits import SECOND

TRANSIENT = ("kill", POWER_LOSS, "pause", "skew", "disk", "slow-disk", "disconnect", "upgrade")
"""A node comes back from these with all that it has synced.  After other faults on nodes, its peers must stand in."""
STOPS = ("partition", "kill", POWER_LOSS, "pause")
GAP_S = 0.25
"""A shorter time between two faults lets no client through."""


class Unfit(Exception):
    """The campaign has no meaning on this cluster.  The message says why."""


def in_words(roles: Sequence[Role]) -> str:
    """Return for example "1 redis node and 3 worker nodes"."""
    named = len(roles) > 1
    return " and ".join(
        f"{len(role.nodes)} {f'{role.name} ' * named}node{'s' * (len(role.nodes) > 1)}" for role in roles
    )


def onto_roles(campaign: Campaign, roles: Sequence[Role], seed: int) -> tuple[Campaign, list[str]]:
    """Return the campaign for the roles' nodes, and a note for each fault that is left out.  Raises Unfit."""
    written, size = campaign.cluster.nodes, size_of(roles)
    names_roles = any(getattr(table, "role", "") for table in (*campaign.faults, campaign.swarm))
    if names_roles or (written, len(roles), roles[0].faults) == (size, 1, None):
        return campaign, []
    numbered = campaign.cluster.regions or campaign.cluster.seeds or campaign.core
    if (numbered and written != size) or campaign.expect.anomalies:
        raise Unfit(f"it needs {written} equal nodes")
    faults: list[FaultSpec] = []
    lost: list[tuple[FaultSpec, str]] = []
    load_ns = int(campaign.load_s * SECOND)
    for spec in campaign.faults:
        try:
            moved = _moved(spec, written, roles, seed)
            compile_faults([*faults, moved], nodes=size, regions=("",) * size, seed=seed, load_ns=load_ns, roles=roles)
        except FaultError as error:
            lost.append((spec, f"{word_for(spec)}: {error.message}"))
        else:
            faults.append(moved)
    swarm = campaign.swarm if campaign.swarm and campaign.swarm.possible_kinds(size, roles) else None
    if campaign.swarm and not swarm:
        raise Unfit("no fault of its swarm may hit them")
    required = [why for spec, why in lost if spec.required]
    lost_kinds = {word_for(spec) for spec, _ in lost if spec.required}.difference(map(word_for, faults))
    if lost and not swarm and (not faults or (lost_kinds and not any(spec.required for spec in faults))):
        raise Unfit((required or [lost[0][1]])[0])
    if len(roles[0].nodes) < 3 and size > 1 and _leave_no_gap(faults, campaign.load_s):
        raise Unfit("its faults leave no gap, so it needs a majority of the first role that serves meanwhile")
    takers = loaded(roles, range(size))
    workloads = tuple(
        replace(
            spec,
            nodes=spec.nodes
            and tuple(sorted({node if node in takers else takers[node % len(takers)] for node in spec.nodes})),
        )
        for spec in campaign.workloads
    )
    fitted = replace(
        campaign,
        cluster=replace(campaign.cluster, nodes=size, faulty=None, fanout=None),
        load=replace(campaign.load, duration_s=campaign.load_s),
        workloads=tuple(spec if spec.nodes else replace(spec, clients=spec.clients or written) for spec in workloads),
        faults=tuple(faults),
        swarm=swarm,
    )
    return fitted, [f"no {why}" for _, why in lost]


def _leave_no_gap(faults: Sequence[FaultSpec], load_s: float) -> bool:
    """Whether required faults that can each stop a single server follow each other for half of the load."""
    spans = [
        (start, start + spec.duration_s if spec.duration_s else load_s)
        for spec in faults
        if spec.required and word_for(spec) in STOPS
        for start in ((spec.start_s or 0) + repeat * (spec.every_s or 0) for repeat in range(spec.times))
    ]
    begin, end = 0.0, -inf
    for start, stop in sorted(spans):
        if start > end + GAP_S:
            begin, end = start, stop
        elif 2 * ((end := max(end, stop)) - begin) >= load_s:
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
        if sum(map(bool, groups)) < 2:
            return replace(spec, groups=None, shape="halves")
        if sum(map(len, spec.groups)) == written:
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
    transient = word in TRANSIENT and not (isinstance(spec, KillSpec) and spec.disk in ("wipe", *DAMAGES))
    if transient and hit >= written and not spec.leader:
        return replace(spec, nodes=exposed(roles, word), pick=None)
    among = [role for role in roles if role.allows(word)]
    if not transient:
        among = [role for role in among if role is roles[0] and len(role.nodes) >= 3]
        if not among:
            why = "it needs three nodes of the first role, so that a majority stays"
            raise Unfit(f"{word}: {why}") if spec.required else FaultError("", why)
    role = roles[0] if spec.leader else random.choice(among)
    count = len(role.nodes)
    minority = min(hit, max(1, (count - 1) // 2))
    wanted = count if hit >= written else count // 2 + 1 if 2 * hit > written else minority
    if spec.nodes is None:
        return replace(spec, role=role.name, pick=wanted)
    places = dict.fromkeys([*(node % count for node in spec.nodes), *range(count)])
    return replace(spec, role=role.name, nodes=tuple(places)[:wanted])
