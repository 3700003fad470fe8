"""Lowers the request rate for a simulated server whose operations cost much CPU time.

The rates in the bundled campaigns suit the reference mesh.  An operation on a JVM, or one that passes through five
services, costs a hundred times as much.  A sweep would then spend its time on load, and try few faults.  So the sweep
measures the CPU time per operation (`operation_s`), and `plan_for` uses it to cap the rate of later runs.  For example,
at 10 ms per operation a campaign gets at most 15 operations a second.

A swarm (a campaign with random faults) may cost more, because its bugs need concurrent requests.  These keep their
rate:

- the short runs at the start of a sweep (`fit.opening`), because they are the evidence for the subject's claims;
- a load whose clients race each other (`closed` or `lockstep`);
- a campaign without `fit.enabled`.
"""

from __future__ import annotations

from msgspec.structs import replace

from harness.plan.campaign import Campaign
from harness.plan.commands import DRIVER_EVERY_NS, PARALLEL_CLIENTS
from harness.plan.limits import SECOND

LOAD_COST_S = 0.15
"""The CPU time that one second of load may cost."""
SWARM_LOAD_COST_S = 0.6
"""The same limit for a swarm."""
RATE_MIN = 10.0
"""The lowest rate, in operations a second.  Below it, a short fault would meet no operation."""
COMMANDS_SLOWDOWN_MAX = 3.0
COMMANDS_RATE = PARALLEL_CLIENTS * SECOND / DRIVER_EVERY_NS
"""The rate at which a subject's test commands start, unless they are slowed down."""


def _affordable_rate(campaign: Campaign, operation_s: float) -> float | None:
    """Return how many operations a second the run can afford, or None if no limit applies."""
    if not operation_s or not campaign.fit.enabled or campaign.fit.opening:
        return None
    return (SWARM_LOAD_COST_S if campaign.is_swarm else LOAD_COST_S) / operation_s


def with_affordable_load(campaign: Campaign, operation_s: float) -> Campaign | None:
    """Return the campaign with all rates scaled down to the affordable total, or None if it needs no change."""
    affordable = _affordable_rate(campaign, operation_s)
    if affordable is None or any(spec.closed or spec.lockstep for spec in campaign.workloads):
        return None
    rate = sum(spec.rate for spec in campaign.workloads)
    rate_max = max(affordable, RATE_MIN)
    if rate <= rate_max:
        return None
    workloads = tuple(replace(spec, rate=spec.rate * rate_max / rate) for spec in campaign.workloads)
    return replace(campaign, workloads=workloads)


def slowdown_of_commands(campaign: Campaign, operation_s: float) -> float:
    """Return the factor for the pause between two test commands, for a subject whose load is such commands."""
    affordable = _affordable_rate(campaign, operation_s)
    if affordable is None:
        return 1.0
    return min(max(COMMANDS_RATE / affordable, 1.0), COMMANDS_SLOWDOWN_MAX)
