"""Adds a *standing fault* to a swarm: a fault that lasts for most of the run, such as a slow link to one node.

A *swarm* is a campaign with many short, random faults.  With a standing fault, each of them becomes a second,
simultaneous fault.  `drawn_campaign` calls this module for the bundled swarms.

A standing fault that stops nodes hits only *spare* nodes, which the cluster can do without: fewer than a third, but at
least one.  So the other nodes still serve, but have no reserve.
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
"""The spare nodes, and all other nodes."""
STANDING_FAULT_SHARE = 0.35
"""The share of runs that get a standing fault."""
SHARE_WITH_REACTIVE_FAULT = 0.1
"""The share for swarms with a Byzantine node or an *ambush*, a fault that reacts to the nodes' messages.

It is smaller, because these faults need many protocol rounds, and a standing fault slows the cluster down.
"""
NODES_MIN = 3
"""The smallest cluster that has a spare node."""
START_S = 1.0
"""When a standing fault starts.  A run needs some answers from before its faults."""
FAILED_SYNCS_EVERY_S = (1.5, 3.0)


def with_standing_fault(swarm: Campaign, draw: Draw) -> Campaign:
    """Return the swarm with a standing fault, if the seed draws one and the campaign has no check of availability."""
    random = draw.random("standing fault")
    has_reactive_fault = any(isinstance(spec, AmbushSpec | LiarSpec) for spec in swarm.faults)
    checks_availability = any(check.name == "availability" for check in swarm.checks)
    share = SHARE_WITH_REACTIVE_FAULT if has_reactive_fault else STANDING_FAULT_SHARE
    if random.random() >= share or checks_availability:
        return swarm
    faults = random.choice(_possible_faults(swarm, draw, random))
    return replace(swarm, faults=(*swarm.faults, *faults), load=replace(swarm.load, duration_s=swarm.load_s))


def with_stale_group(swarm: Campaign, draw: Draw) -> Campaign:
    """Partition the spare nodes off, so that they miss writes (become *stale*).  Then let them return over a slow link.

    This leaves several stale nodes that hear from each other before they hear from the rest, which only a large cluster
    can have.  The short faults begin after the partition, because during it any of them would stop all writes.
    """
    assert swarm.swarm is not None
    random = draw.random("standing fault")
    partition, slow_link = _slow_return(_draw_groups(swarm, random), swarm.load_s - START_S, random)
    later = replace(swarm.swarm, start_s=partition.last_end_s + 0.5)
    return replace(swarm, faults=(*swarm.faults, partition, slow_link), swarm=later)


def _possible_faults(swarm: Campaign, draw: Draw, random: Random) -> list[list[FaultSpec]]:
    """Return the choices for the standing fault.  Each choice is a list of one or two faults."""
    remaining_s = swarm.load_s - START_S
    if swarm.cluster.nodes < NODES_MIN:
        return [[_failed_syncs(remaining_s, random)]]
    groups = _draw_groups(swarm, random)
    timing: dict[str, Any] = {"start_s": START_S, "duration_s": 0.85 * remaining_s, "required": False}
    possible: list[list[FaultSpec]] = [
        [LinkSpec(groups=groups, latency_ms=random.choice((20, 60, 150)), **timing)],
        [LinkSpec(loss=random.choice((0.1, 0.3)), **timing)],
    ]
    if draw.subject.claims_durability:
        possible.append([SlowDiskSpec(nodes=groups[0], delay_ms=random.choice((30, 150)), **timing)])
    if not _can_spare_a_node(swarm, draw):
        return possible
    partition, slow_link = _slow_return(groups, remaining_s, random)
    possible += [[partition], [partition, slow_link]]
    if draw.subject.claims_durability:
        failed_syncs = _failed_syncs(remaining_s, random)
        possible += [[failed_syncs], [failed_syncs, partition]]
    return possible


def _draw_groups(swarm: Campaign, random: Random) -> Groups:
    """Draw the spare nodes.  Return them, and the other nodes."""
    nodes = range(swarm.cluster.nodes)
    spare = tuple(sorted(random.sample(nodes, max(1, (len(nodes) - 1) // 3))))
    return spare, tuple(node for node in nodes if node not in spare)


def _slow_return(groups: Groups, remaining_s: float, random: Random) -> tuple[CutSpec, LinkSpec]:
    """Return a partition between the groups, and latency between them that outlasts the partition."""
    common: dict[str, Any] = {"groups": groups, "start_s": START_S, "required": False}
    partition = CutSpec(duration_s=random.uniform(0.3, 0.6) * remaining_s, **common)
    return partition, LinkSpec(latency_ms=random.choice((150, 300)), duration_s=0.95 * remaining_s, **common)


def _failed_syncs(remaining_s: float, random: Random) -> DiskSpec:
    """Return a fault that repeatedly fails one sync on a node's disk.

    After each error, the node may keep running for a while before it is restarted.
    """
    every_s = random.choice(FAILED_SYNCS_EVERY_S)
    times = max(1, int(remaining_s / every_s))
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
    """Return whether a standing fault may take a node away.

    It may not if the subject has several roles, or if an ambush arranges its own majorities.  It also may not if the
    swarm already uses up the spare node: as a Byzantine node, or as one that lags or leaves.
    """
    roles = draw.subject.layout
    if roles and (len(roles) > 1 or len(roles[0].nodes) < NODES_MIN):
        return False
    return not any(isinstance(spec, AmbushSpec) or effects_of(acts_like(spec)).needs_peers for spec in swarm.faults)
