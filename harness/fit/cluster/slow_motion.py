"""Slows a bundled campaign down if its real nodes of the reference mesh would need more cores than the machine has.

A run that fills the machine is unknown, because late nodes prove nothing.  Nearly all of a node's CPU time goes into
frames, and the campaign says before the run how many there will be.  In slow motion, the run has the same nodes, faults
and shares of answers, and as many rounds and operations.  The limits that count intervals, such as the time to detect a
partition, grow by the same factor.  Tick budgets do not.
"""

from __future__ import annotations

from math import ceil

from msgspec.structs import replace

from harness.fit.cluster.pace import stretched
from harness.plan.campaign import Campaign, Transport
from harness.plan.compiler import fanout_of

FRAMES_PER_CORE_S = {"quic": 290, "tcp": 600}
"""So many frames a second take two thirds of a 2 GHz core, with their share of the relay and the harness.

The rest is for floods, for restarts, and for the varying speed of a virtual machine.
"""
FRAMES_PER_PROBE, FRAMES_PER_EXCHANGE, FRAMES_PER_VOTER = 2, 3, 3
PING_FRAMES_PER_LINK_S = 3
"""The transport's pings slow down only to two a second.  With its answer, each costs as much as a frame and a half."""
STEP, FACTOR_MAX = 0.25, 5.0


def slow_motion_factor(campaign: Campaign, transport: Transport, cores: int) -> float:
    """Return the factor by which the campaign must be slower; 1 if it fits as it is."""
    links = campaign.cluster.nodes * (campaign.cluster.nodes - 1)
    room = cores * FRAMES_PER_CORE_S[transport] - links * PING_FRAMES_PER_LINK_S
    if room <= 0:
        return FACTOR_MAX
    share = _frames_per_s(campaign) / room
    return min(max(1.0, ceil(share / STEP) * STEP), FACTOR_MAX)


def in_slow_motion(campaign: Campaign, factor: float) -> Campaign:
    cluster = replace(
        campaign.cluster,
        gossip_interval_ms=campaign.cluster.gossip_interval_ms * factor,
        probe_interval_ms=campaign.cluster.probe_interval_ms * factor,
    )
    load = replace(campaign.load, digest_interval_ms=campaign.load.digest_interval_ms * factor)
    return stretched(replace(campaign, cluster=cluster, load=load), factor)


def _frames_per_s(campaign: Campaign) -> float:
    cluster = campaign.cluster
    peers = cluster.nodes - 1
    probes = cluster.nodes * peers * 1000 / cluster.probe_interval_ms
    exchanges = cluster.nodes * fanout_of(cluster) * 1000 / cluster.gossip_interval_ms
    votes = peers * sum(spec.rate * max(spec.stable, spec.quorum) for spec in campaign.workloads)
    return FRAMES_PER_PROBE * probes + FRAMES_PER_EXCHANGE * exchanges + FRAMES_PER_VOTER * votes
