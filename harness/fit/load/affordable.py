"""Sizes the load of a simulated server by what an operation has cost in this sweep.

The bundled campaigns have the rates that suit the reference mesh.  An operation of a JVM, or one that passes five
services, costs a hundred times as much.  A sweep would then spend its time on load, and try few faults.

A swarm may cost more, because its bugs need requests that meet.  The opening stays as it is, because its runs are the
evidence for the claims.  So does a load whose clients race, and a campaign that does not fit itself.
"""

from __future__ import annotations

from msgspec.structs import replace

from harness.plan.campaign import Campaign
from harness.plan.commands import DRIVER_EVERY_NS, PARALLEL_CLIENTS
from harness.plan.limits import SECOND

LOAD_COST_S, SWARM_LOAD_COST_S = 0.15, 0.6
"""What a second of load may cost, in seconds of CPU time."""
RATE_MIN = 10.0
"""With fewer operations a second, a short fault would meet none."""
COMMANDS_SLOWDOWN_MAX = 3.0
COMMANDS_RATE = PARALLEL_CLIENTS * SECOND / DRIVER_EVERY_NS


def _affordable_rate(campaign: Campaign, operation_s: float) -> float | None:
    if not operation_s or not campaign.fit.enabled or campaign.fit.opening:
        return None
    return (SWARM_LOAD_COST_S if campaign.is_swarm else LOAD_COST_S) / operation_s


def with_affordable_load(campaign: Campaign, operation_s: float) -> Campaign | None:
    """Return None if the campaign stays as it is."""
    affordable = _affordable_rate(campaign, operation_s)
    if affordable is None or any(spec.closed or spec.lockstep for spec in campaign.workloads):
        return None
    rate, rate_max = sum(spec.rate for spec in campaign.workloads), max(affordable, RATE_MIN)
    if rate <= rate_max:
        return None
    workloads = tuple(replace(spec, rate=spec.rate * rate_max / rate) for spec in campaign.workloads)
    return replace(campaign, workloads=workloads)


def slowdown_of_commands(campaign: Campaign, operation_s: float) -> float:
    """Return how many times longer the clients wait between two test commands."""
    affordable = _affordable_rate(campaign, operation_s)
    if affordable is None:
        return 1.0
    return min(max(COMMANDS_RATE / affordable, 1.0), COMMANDS_SLOWDOWN_MAX)
