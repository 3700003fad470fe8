"""Fits the times of a campaign to the subject's round: the time in which it replaces a leader, or spreads a write.

Under a latency of SLOW_MS or more, an adapter gets more clients and a longer timeout, because its nodes may have to
ask another node for each request.
"""

from __future__ import annotations

from math import ceil
from typing import Any, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from checkers.service import availability
from faults.kinds import FaultSpec
from faults.kinds.kill import KillSpec
from harness.plan import limits
from harness.plan.campaign import Campaign
from harness.plan.custom import workload_named

S = TypeVar("S", bound=Struct)
LONG_S = 60.0
"""A longer load has faults that outlast any round."""
LISTED_SHARE = 0.33
RESTARTS_SHARE = 0.25
"""The share of a load that restarts may take."""
SLOW_MS = 50.0
CROSSINGS = 4
"""A call to another node crosses the network so often: twice to connect, and twice for request and answer."""
CLIENTS_MAX = 50
FAULT_TIMES = ("start_s", "duration_s", "every_s", "jitter_s", "round_s", "scene_s")


def time_factor(campaign: Campaign, round_s: float) -> float:
    """Return how much longer the campaign's times must be.  Only a swarm also gets shorter ones."""
    factor = round_s / campaign.fit.round_s
    if campaign.is_swarm:
        return factor
    if campaign.load_s > LONG_S:
        return 1.0
    return max(1.0, factor)


def expected_load_s(campaign: Campaign) -> float:
    """Return about how long the load of a run lasts.  A run of listed cases ends after the last of them."""
    return campaign.load_s * LISTED_SHARE if campaign.walks_list else campaign.load_s


def slower_round_s(campaign: Campaign, round_s: float) -> float:
    """Return the subject's round with which the campaign would take twice as long as it does with `round_s`."""
    return min(2 * campaign.fit.round_s * time_factor(campaign, round_s), limits.ROUND_S.le or round_s)


def for_restarts(campaign: Campaign, round_s: float, restart_s: float) -> Campaign | None:
    """Slow down a swarm that is fitted to `round_s`, if a restart takes longer than a round.  Otherwise return None.

    Under faster kills, a slow server would never get up.  Clients keep their rates, because more operations do not
    make a run on real nodes longer.
    """
    if campaign.swarm is None and not campaign.walks_list:
        return None
    factor = min(restart_s / round_s, LONG_S / expected_load_s(campaign))
    if factor <= 1:
        return None
    slower = stretched(campaign, factor)
    load = replace(slower.load, operation_timeout_ms=campaign.load.operation_timeout_ms)
    return replace(slower, load=load, workloads=campaign.workloads)


def with_load_beyond_restarts(campaign: Campaign, restart_s: float) -> Campaign | None:
    """Lengthen a bundled campaign that demands a share of successes, if real restarts would take most of its load.

    Each killed node counts, because nodes that start together share the processors.  The faults keep their times.
    Return None if the load is long enough.
    """
    demands_share = any(check.name == availability.NAME and check.options for check in campaign.checks)
    kills = [spec for spec in campaign.faults if isinstance(spec, KillSpec)]
    restarts = sum(spec.times * (len(spec.nodes or ()) or spec.pick or 1) for spec in kills)
    needed_s = min(restarts * restart_s / RESTARTS_SHARE, LONG_S)
    if not campaign.is_bundled or campaign.swarm or not demands_share or needed_s <= campaign.load_s:
        return None
    return replace(campaign, load=replace(campaign.load, duration_s=needed_s))


def for_remote_calls(campaign: Campaign) -> Campaign:
    """Give a campaign with a slow network the clients and the timeout for nodes that ask another node each time.

    A service with a remote store does so.  With the few clients of a mesh, most of its load would never begin.
    """
    network = campaign.network
    between_regions_ms = [link.latency_ms + link.jitter_ms for link in network.between]
    one_way_ms = max([network.latency_ms + network.jitter_ms, *between_regions_ms])
    if one_way_ms < SLOW_MS:
        return campaign
    request_ms = CROSSINGS * one_way_ms
    workloads = []
    for spec in campaign.workloads:
        needed = min(ceil(spec.rate * request_ms / 1000), CLIENTS_MAX)
        takes_turns = workload_named(spec.type).turn is not None  # more clients would only wait for the lock
        if needed > (spec.clients or campaign.cluster.nodes) and not takes_turns:
            spec = replace(spec, clients=needed)
        workloads.append(spec)
    timeout_ms = min(campaign.load.operation_timeout_ms + request_ms, limits.OPERATION_TIMEOUT_MS.le or 0)
    return replace(campaign, workloads=tuple(workloads), load=replace(campaign.load, operation_timeout_ms=timeout_ms))


def stretched(campaign: Campaign, factor: float) -> Campaign:
    """Return the campaign with the same faults and as many operations, in `factor` times the time."""
    load = _scaled(replace(campaign.load, duration_s=campaign.load_s), factor, "duration_s", "quiet_s")
    timeout_ms = min(load.operation_timeout_ms * max(1.0, factor), limits.OPERATION_TIMEOUT_MS.le or 0)
    return replace(
        campaign,
        load=replace(load, operation_timeout_ms=timeout_ms),
        workloads=tuple(_scaled(spec, 1 / factor, "rate") for spec in campaign.workloads),
        faults=tuple(at_other_times(spec, factor) for spec in campaign.faults),
        swarm=campaign.swarm and _scaled(campaign.swarm, factor, "start_s", "gap_s", "length_s", "calm_s"),
    )


def at_other_times(spec: FaultSpec, factor: float) -> FaultSpec:
    """Return the table of a fault with all its times multiplied by `factor`."""
    return _scaled(spec, factor, *FAULT_TIMES)


def _scaled(table: S, factor: float, *names: str) -> S:
    """Return the table with those of the named fields that are set multiplied by `factor`."""
    fields: dict[str, Any] = {name: getattr(table, name) * factor for name in names if getattr(table, name, None)}
    return replace(table, **fields)
