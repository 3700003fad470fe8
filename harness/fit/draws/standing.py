"""Draws a fault that stands for most of a run, so that each short fault of a swarm is the second one.

It hits no more nodes than the cluster can spare.  So the others still serve, but they have no reserve.
"""

from __future__ import annotations

from random import Random
from typing import Any

from msgspec.structs import replace

from checkers.effects import effects_of
from faults.kinds import FaultSpec, acts_like
from faults.kinds.ambush import AmbushSpec
from faults.kinds.cut import CutSpec
from faults.kinds.disk import DiskSpec
from faults.kinds.liar import LiarSpec
from faults.kinds.link import LinkSpec
from faults.kinds.slow_disk import SlowDiskSpec
from harness.fit.draws.draw import Draw
from harness.plan.campaign import Campaign

Groups = tuple[tuple[int, ...], tuple[int, ...]]
"""The nodes that the cluster can spare, and the others."""
SHARE = 0.35
SHARE_BESIDE_AIMED = 0.1
"""An ambush and a liar need many rounds of the protocol, and a slow cluster has few."""
NODES_MIN = 3
START_S = 1.0
"""A run needs some answers from before its faults."""
FAILED_SYNCS_EVERY_S = (1.5, 3.0)


def with_standing_fault(swarm: Campaign, draw: Draw) -> Campaign:
    random = draw.random("standing fault")
    is_aimed = any(isinstance(spec, AmbushSpec | LiarSpec) for spec in swarm.faults)
    demands_answers = any(check.name == "availability" for check in swarm.checks)
    if random.random() >= (SHARE_BESIDE_AIMED if is_aimed else SHARE) or demands_answers:
        return swarm
    faults = random.choice(_possible_faults(swarm, draw, random))
    return replace(swarm, faults=(*swarm.faults, *faults), load=replace(swarm.load, duration_s=swarm.load_s))


def with_stale_group(swarm: Campaign, draw: Draw) -> Campaign:
    """Only a large cluster can have several nodes that are behind, and that hear each other before they hear the news.

    The short faults begin when the group has returned.  Before that, any of them would stop the other nodes' writes.
    """
    assert swarm.swarm is not None
    random = draw.random("standing fault")
    partition, slow_link = _slow_return(_groups(swarm, random), swarm.load_s - START_S, random)
    later = replace(swarm.swarm, start_s=partition.last_end_s + 0.5)
    return replace(swarm, faults=(*swarm.faults, partition, slow_link), swarm=later)


def _possible_faults(swarm: Campaign, draw: Draw, random: Random) -> list[list[FaultSpec]]:
    left_s = swarm.load_s - START_S
    if swarm.cluster.nodes < NODES_MIN:
        return [[_failed_syncs(left_s, random)]]
    groups = _groups(swarm, random)
    timing: dict[str, Any] = {"start_s": START_S, "duration_s": 0.85 * left_s, "required": False}
    possible: list[list[FaultSpec]] = [
        [LinkSpec(groups=groups, latency_ms=random.choice((20, 60, 150)), **timing)],
        [LinkSpec(loss=random.choice((0.1, 0.3)), **timing)],
    ]
    if draw.subject.claims_durability:
        possible.append([SlowDiskSpec(nodes=groups[0], delay_ms=random.choice((30, 150)), **timing)])
    if not _can_spare_a_node(swarm, draw):
        return possible
    partition, slow_link = _slow_return(groups, left_s, random)
    possible += [[partition], [partition, slow_link]]
    if draw.subject.claims_durability:
        failed_syncs = _failed_syncs(left_s, random)
        possible += [[failed_syncs], [failed_syncs, partition]]
    return possible


def _groups(swarm: Campaign, random: Random) -> Groups:
    nodes = range(swarm.cluster.nodes)
    spare = tuple(sorted(random.sample(nodes, max(1, (len(nodes) - 1) // 3))))
    return spare, tuple(node for node in nodes if node not in spare)


def _slow_return(groups: Groups, left_s: float, random: Random) -> tuple[CutSpec, LinkSpec]:
    common: dict[str, Any] = {"groups": groups, "start_s": START_S, "required": False}
    partition = CutSpec(duration_s=random.uniform(0.3, 0.6) * left_s, **common)
    return partition, LinkSpec(latency_ms=random.choice((150, 300)), duration_s=0.95 * left_s, **common)


def _failed_syncs(left_s: float, random: Random) -> DiskSpec:
    """A node may go on for a while after each error, before an operator restarts it."""
    every_s = random.choice(FAILED_SYNCS_EVERY_S)
    times = max(1, int(left_s / every_s))
    return DiskSpec(
        error="sync",
        once=True,
        pick=1,
        start_s=START_S,
        duration_s=0.7 * every_s,
        every_s=every_s,
        times=times,
        required=False,
    )


def _can_spare_a_node(swarm: Campaign, draw: Draw) -> bool:
    """An ambush makes its own majorities.  A Byzantine node, or one that lags or leaves, is the spare one already."""
    roles = draw.subject.layout
    if roles and (len(roles) > 1 or len(roles[0].nodes) < NODES_MIN):
        return False
    return not any(isinstance(spec, AmbushSpec) or effects_of(acts_like(spec)).needs_peers for spec in swarm.faults)
