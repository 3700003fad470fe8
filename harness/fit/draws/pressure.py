"""Draws runs whose buffers fill: a heavy load before a slow disk or a narrow link, or a large state that a node lacks.

The bottleneck ends well before the load does, so that a correct subject has worked off its backlog at the heal.
The heavy load is a fault `burst`, so no checker takes the errors of an overloaded subject for errors without a cause.

Every other seed has a *stall*: the bottleneck outlasts the timeouts within a system, so its pools and queues fill with
requests that nobody waits for.  No node restarts in such a run, because a restart would empty them.
"""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from faults.kinds import FaultSpec
from faults.kinds.burst import BurstSpec
from faults.kinds.cut import CutSpec
from faults.kinds.link import LinkSpec
from faults.kinds.slow_disk import SlowDiskSpec
from harness.fit.draws.draw import Draw
from harness.fit.draws.length import WITHOUT_RESTART
from harness.fit.draws.load import with_load
from harness.plan.burst_load import can_burst
from harness.plan.campaign import Campaign

SWARM = "swarm-pressure"
FACTORS = (6, 10, 15)
START_S, BURST_S = 0.8, 3.0
VALUE_BYTES = 1000
STALL_S, STALL_SYNC_MS = 5.0, 1500


def under_pressure(swarm: Campaign, draw: Draw) -> Campaign:
    """The bottlenecks take turns from seed to seed."""
    random = draw.random("pressure")
    timing: dict[str, Any] = {"start_s": START_S, "duration_s": random.uniform(1.5, 2.5), "required": False}
    is_stall = draw.seed % 2 == 0
    if is_stall:
        swarm = _without_restarts(swarm, longer_s=STALL_S - timing["duration_s"])
        timing["duration_s"] = STALL_S
    bottlenecks: list[FaultSpec] = [
        CutSpec(shape="isolate-one", **timing),
        LinkSpec(rate_kb_s=random.choice((5, 20, 50)), shape=random.choice(("isolate-one", None)), **timing),
    ]
    if draw.subject.claims_durability:
        slow_nodes = random.choice((1, swarm.cluster.nodes))
        delay_ms = random.choice((100, 400, 1500))
        if is_stall:
            slow_nodes, delay_ms = swarm.cluster.nodes, STALL_SYNC_MS
        bottlenecks.insert(0, SlowDiskSpec(pick=slow_nodes, delay_ms=delay_ms, **timing))
    bottleneck = bottlenecks[draw.seed % len(bottlenecks)]
    has_large_values = isinstance(bottleneck, CutSpec) or random.random() < 0.3
    swarm = with_load(replace(swarm, faults=(bottleneck,)), draw, value_bytes=VALUE_BYTES if has_large_values else None)
    (load,) = swarm.workloads
    if not can_burst(load) or draw.subject.workloads[load.type].background:  # the run must wait for each job
        return swarm
    factor = random.choice(FACTORS) if draw.is_cheap else min(FACTORS)
    burst = BurstSpec(factor=factor, start_s=START_S, duration_s=BURST_S, required=False)
    return replace(swarm, faults=(bottleneck, burst))


def _without_restarts(swarm: Campaign, *, longer_s: float) -> Campaign:
    """Return the campaign with a longer quiet end, and with only those drawn faults that keep the nodes' memory."""
    assert swarm.swarm is not None and swarm.load.duration_s is not None
    load = replace(swarm.load, duration_s=swarm.load.duration_s + longer_s, quiet_s=swarm.load.quiet_s + longer_s)
    return replace(swarm, load=load, swarm=replace(swarm.swarm, kinds=WITHOUT_RESTART))
