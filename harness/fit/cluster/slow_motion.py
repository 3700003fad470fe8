"""Slows a bundled campaign down if real nodes of the reference mesh would need more CPU than the machine has.

If a run saturates the machine, its verdict is unknown, because a late node proves nothing.  Nearly all of the CPU time
goes into frames (messages between nodes) and the clients' operations, and the campaign determines how many there will
be.  So `plan_for` estimates both, and multiplies all times and intervals by the factor that makes them fit.

In slow motion, the run has the same nodes, faults and required shares of answers, and as many gossip rounds and
operations.  Limits that count intervals, such as the time to detect a partition, grow by the same factor.  The budgets
for the CPU time of each phase of a node's work (its *ticks*) do not.
"""

from __future__ import annotations

from math import ceil

from msgspec.structs import replace

from harness.fit.cluster.pace import stretched
from harness.plan.campaign import Campaign, Transport
from harness.plan.compiler import fanout_of

FRAMES_PER_CORE_S = {"quic": 290, "tcp": 600}
"""The frames per second that use two thirds of a 2 GHz core, with their cost in the relay and the harness.

The last third is a reserve for floods, for restarts, and for the varying speed of a virtual machine.
"""
USUAL_OPERATIONS_PER_S = 50
"""The load under which FRAMES_PER_CORE_S holds.  Only the operations beyond it cost extra."""
OPERATIONS_PER_CORE_S = 200
"""The operations per second that use two thirds of such a core, in four containers and the harness."""
FRAMES_PER_PROBE = 2
FRAMES_PER_EXCHANGE = 3
FRAMES_PER_VOTER = 3
PING_FRAMES_PER_LINK_S = 3
"""The cost of the transport's pings, in frames per link and second.  Slow motion cannot remove it.

The pings slow down only to two a second, and each costs as much as one and a half frames with its answer.
"""
FACTOR_STEP = 0.25
"""The factor is rounded up to a multiple of this."""
FACTOR_MAX = 5.0


def slow_motion_factor(campaign: Campaign, transport: Transport, cores: int) -> float:
    """Return the factor by which the campaign must be slowed down to fit on `cores`, or 1 if it fits already."""
    links = campaign.cluster.nodes * (campaign.cluster.nodes - 1)
    frames_per_s_max = cores * FRAMES_PER_CORE_S[transport] - links * PING_FRAMES_PER_LINK_S
    if frames_per_s_max <= 0:
        return FACTOR_MAX
    frames_per_operation = FRAMES_PER_CORE_S[transport] / OPERATIONS_PER_CORE_S  # by their CPU time
    demand = _frames_per_s(campaign) + frames_per_operation * _extra_operations_per_s(campaign)
    utilization = demand / frames_per_s_max
    return min(max(1.0, ceil(utilization / FACTOR_STEP) * FACTOR_STEP), FACTOR_MAX)


def in_slow_motion(campaign: Campaign, factor: float) -> Campaign:
    """Return the campaign with all its times, and the intervals of the nodes, multiplied by `factor`."""
    cluster = replace(
        campaign.cluster,
        gossip_interval_ms=campaign.cluster.gossip_interval_ms * factor,
        probe_interval_ms=campaign.cluster.probe_interval_ms * factor,
    )
    load = replace(campaign.load, digest_interval_ms=campaign.load.digest_interval_ms * factor)
    return stretched(replace(campaign, cluster=cluster, load=load), factor)


def _frames_per_s(campaign: Campaign) -> float:
    """Estimate the frames per second in the whole cluster, from probes, gossip exchanges and votes."""
    cluster = campaign.cluster
    peers = cluster.nodes - 1
    probes = cluster.nodes * peers * 1000 / cluster.probe_interval_ms
    exchanges = cluster.nodes * fanout_of(cluster) * 1000 / cluster.gossip_interval_ms
    votes = peers * sum(spec.rate * max(spec.stable, spec.quorum) for spec in campaign.workloads)
    return FRAMES_PER_PROBE * probes + FRAMES_PER_EXCHANGE * exchanges + FRAMES_PER_VOTER * votes


def _extra_operations_per_s(campaign: Campaign) -> float:
    """Return the operations per second beyond the usual load.

    Closed workloads do not count.  Their clients wait for each answer, so they slow down on a busy machine.
    """
    rate = sum(spec.rate for spec in campaign.workloads if not spec.closed)
    return max(0.0, rate - USUAL_OPERATIONS_PER_S)
