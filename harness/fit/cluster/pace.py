"""Scales the times of a campaign to the speed of the subject.

A *round* is the time in which a subject replaces a leader, or spreads a write.  Each campaign was written for the round
in its `fit.round_s`.  For a subject whose round is three times as long, a partition must also last three times as long,
or it would end before any election.  `time_factor` computes that factor, and `stretched` applies it.

The other functions make room for slow restarts of real nodes, which a sweep measures, and for a slow network.
`Fitting` and `plan_for` call them before a campaign is compiled.

The *load* is the time in which clients send requests.  A *swarm* is a campaign whose faults differ from seed to seed.
The campaign `partial-faults` takes its faults, or *cases*, from a fixed list (`walks_list`).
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
"""A longer load is not stretched, because its faults are long already.  Slow restarts lengthen a load up to this."""
PARTIAL_FAULTS_SHARE = 0.33
"""About how much of its nominal load a run of the campaign `partial-faults` uses."""
RESTARTS_SHARE = 0.25
"""The largest share of a load that restarts may take."""
SLOW_MS = 50.0
"""The one-way latency from which a network counts as slow."""
CROSSINGS = 4
"""How often a call to another node crosses the network: twice to connect, and twice for request and answer."""
CLIENTS_MAX = 50
FAULT_TIMES = ("start_s", "duration_s", "every_s", "jitter_s", "round_s", "scene_s")
"""The fields of a fault that scale with the round."""


def time_factor(campaign: Campaign, round_s: float) -> float:
    """Return the factor for the campaign's times, for a subject with this round.  Only a swarm gets one below 1."""
    factor = round_s / campaign.fit.round_s
    if campaign.is_swarm:
        return factor
    if campaign.load_s > LONG_S:
        return 1.0
    return max(1.0, factor)


def expected_load_s(campaign: Campaign) -> float:
    """Return about how long the load of a run lasts.  A run of `partial-faults` ends after its last case."""
    return campaign.load_s * PARTIAL_FAULTS_SHARE if campaign.walks_list else campaign.load_s


def slower_round_s(campaign: Campaign, round_s: float) -> float:
    """Return the round at which the campaign would take twice as long as it does with `round_s`."""
    return min(2 * campaign.fit.round_s * time_factor(campaign, round_s), limits.ROUND_S.le or round_s)


def slowed_for_restarts(campaign: Campaign, round_s: float, restart_s: float) -> Campaign | None:
    """Return the swarm with slower faults if a restart takes longer than a round (`round_s`).  Otherwise None.

    If the kills came faster than the restarts, a slow server would never come up.  The clients keep their rates,
    because more operations do not make a run on real nodes longer.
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
    """Return the campaign with a longer load if restarts would take too much of it, or else None.

    This concerns only bundled campaigns that demand a share of successful requests.  The restart of each killed node
    counts, because nodes that start together share the CPUs.  The faults keep their times.
    """
    demands_share = any(check.name == availability.NAME and check.options for check in campaign.checks)
    kills = [spec for spec in campaign.faults if isinstance(spec, KillSpec)]
    restarts = sum(spec.times * (len(spec.nodes or ()) or spec.pick or 1) for spec in kills)
    needed_s = min(restarts * restart_s / RESTARTS_SHARE, LONG_S)
    if not campaign.is_bundled or campaign.swarm or not demands_share or needed_s <= campaign.load_s:
        return None
    return replace(campaign, load=replace(campaign.load, duration_s=needed_s))


def for_remote_calls(campaign: Campaign) -> Campaign:
    """Return the campaign with more clients and a longer timeout, if its network is slow.

    A node may call another node for each request, as a service with a remote store does.  Each request then takes
    several network delays, and the few clients that suffice for a mesh could not send most of the load.
    """
    network = campaign.network
    between_regions_ms = [link.latency_ms + link.jitter_ms for link in network.between]
    one_way_ms = max([network.latency_ms + network.jitter_ms, *between_regions_ms])
    if one_way_ms < SLOW_MS:
        return campaign
    request_ms = CROSSINGS * one_way_ms
    workloads = []
    for spec in campaign.workloads:
        clients_needed = min(ceil(spec.rate * request_ms / 1000), CLIENTS_MAX)
        is_lock = workload_named(spec.type).turn is not None  # more clients would only wait for the lock
        if clients_needed > (spec.clients or campaign.cluster.nodes) and not is_lock:
            spec = replace(spec, clients=clients_needed)
        workloads.append(spec)
    timeout_ms = min(campaign.load.operation_timeout_ms + request_ms, limits.OPERATION_TIMEOUT_MS.le or 0)
    return replace(campaign, workloads=tuple(workloads), load=replace(campaign.load, operation_timeout_ms=timeout_ms))


def stretched(campaign: Campaign, factor: float) -> Campaign:
    """Return the campaign with the same faults and the same number of operations, in `factor` times the time."""
    load = _scaled(replace(campaign.load, duration_s=campaign.load_s), factor, "duration_s", "quiet_s")
    timeout_ms = min(load.operation_timeout_ms * max(1.0, factor), limits.OPERATION_TIMEOUT_MS.le or 0)
    return replace(
        campaign,
        load=replace(load, operation_timeout_ms=timeout_ms),
        workloads=tuple(_scaled(spec, 1 / factor, "rate") for spec in campaign.workloads),
        faults=tuple(with_scaled_times(spec, factor) for spec in campaign.faults),
        swarm=campaign.swarm and _scaled(campaign.swarm, factor, "start_s", "gap_s", "length_s", "calm_s"),
    )


def with_scaled_times(spec: FaultSpec, factor: float) -> FaultSpec:
    """Return the fault with all its times multiplied by `factor`."""
    return _scaled(spec, factor, *FAULT_TIMES)


def _scaled(table: S, factor: float, *names: str) -> S:
    """Return `table` with the named fields multiplied by `factor`.  Fields that are missing or unset are skipped."""
    fields: dict[str, Any] = {name: getattr(table, name) * factor for name in names if getattr(table, name, None)}
    return replace(table, **fields)
