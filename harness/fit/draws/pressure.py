"""Draws the runs of the bundled campaign `swarm-pressure`, which fills the subject's buffers and queues.

Each run adds a *bottleneck* to the swarm's short random faults: a slow disk, a narrow link, or a partition during which
one node misses many large values.  A burst of load usually comes at the same time.  The burst is a fault of the kind
`burst`, so the checkers know why an overloaded subject returns errors.  The bottleneck ends well before the load does,
so that a correct subject has worked off its backlog when the run checks its recovery.

Every second seed has a *stall*: a bottleneck that outlasts the subject's internal timeouts, so that its pools and
queues fill with requests that nobody waits for any more.  No node restarts in such a run, because a restart would empty
them.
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
BURST_FACTORS = (6, 10, 15)
"""The choices for how many times the burst multiplies the load."""
START_S = 0.8
"""When the bottleneck and the burst start."""
BURST_S = 3.0
VALUE_BYTES = 1000
STALL_S = 5.0
STALL_SYNC_MS = 1500
"""How long each sync takes on a stalled disk."""


def draw_pressure_run(swarm: Campaign, draw: Draw) -> Campaign:
    """Return the swarm with a bottleneck and a burst.  Consecutive seeds cycle through the bottlenecks."""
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
    # Background jobs get no burst, because the run would have to wait until each job is done.
    if not can_burst(load) or draw.subject.workloads[load.type].background:
        return swarm
    factor = random.choice(BURST_FACTORS) if draw.is_cheap else min(BURST_FACTORS)
    burst = BurstSpec(factor=factor, start_s=START_S, duration_s=BURST_S, required=False)
    return replace(swarm, faults=(bottleneck, burst))


def _without_restarts(swarm: Campaign, *, longer_s: float) -> Campaign:
    """Return the swarm without the faults that restart a node, and with `longer_s` more quiet time at its end."""
    assert swarm.swarm is not None and swarm.load.duration_s is not None
    load = replace(swarm.load, duration_s=swarm.load.duration_s + longer_s, quiet_s=swarm.load.quiet_s + longer_s)
    return replace(swarm, load=load, swarm=replace(swarm.swarm, kinds=WITHOUT_RESTART))
