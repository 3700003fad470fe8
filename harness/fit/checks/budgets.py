"""Builds the runs that test the latency budgets in a subject file, such as "p99 below 50 ms at 100 requests a second".

A campaign asks for these budgets by having a check `latency` without budgets of its own.  For a user's campaign,
`plan_for` only copies the budgets into that check (`with_budgets`).  A bundled campaign, which comes with the harness,
also gets its rate and its length from the subject file (`with_claimed_load`).  Its run has these phases, where *calm*
means load without faults:

    warm-up | calm | the campaign's faults | time to recover | calm again | extra calm, if needed

The extra phase runs only if a budget is missed so far, and chance could explain that (`harness.run.runner`).

A budget may say how soon after a fault the latency must be normal again (`recovers_within_s`).  The default is long
enough for any correct subject, so that only latency that stays high violates the budget.  It allows for an election,
for restarts, and for the backlog of requests that a fault or a burst of load leaves.  A subject that can serve a
quarter more than its claimed rate works off each second of backlog in four seconds.
"""

from __future__ import annotations

from math import ceil

import msgspec
from msgspec.structs import replace

from checkers.service import latency
from checkers.service.latency_budget import LatencyBudget
from faults.kinds.burst import BurstSpec
from harness.fit.fitting import ROUNDS_TO_RECOVER
from harness.fit.load.absent_actions import with_rate_kept
from harness.fit.load.types import as_type
from harness.plan.burst_load import NO_BURST, can_burst
from harness.plan.campaign import Campaign, CheckSpec, WorkloadSpec
from harness.plan.limits import OPERATIONS_MAX, SECOND
from harness.plan.load import can_have_spare_clients
from harness.plan.plan import Plan
from harness.subjects.latency import TIMEOUT_FACTOR, LatencyClaim
from harness.subjects.subject import Subject

WARM_UP_S_MIN = 1.0
CALM_S_MIN = 3.0
CALM_S_AIM = 10.0
"""A run without faults lengthens its calm phase up to this time, to reach REQUESTS_AIM."""
REQUESTS_MIN = 2
"""The fewest requests in a calm phase, in *samples*.  A sample is the fewest requests that can judge a percentile."""
REQUESTS_AIM = 10
"""The requests that a run without faults aims at, in samples."""
EXTRA_REQUESTS = 30
"""The requests in the extra phase, in samples, as far as EXTRA_S_MAX allows."""
EXTRA_S_MAX = 60.0
LONG_REQUESTS_MAX = 20_000
"""A long run without faults ends after this many requests, unless a percentile needs more."""
SECONDS_PER_BACKLOG = 4
"""The seconds that a subject gets to work off each second of backlog."""
CLIENTS_MAX = 200
CLIENT_BUSY_SHARE = 0.25
"""The largest share of the time that a client may be busy, if its workload cannot add clients during the run."""


def asks_for_budgets(campaign: Campaign) -> bool:
    """Return whether the campaign has a check `latency` without budgets, which then come from the subject file."""
    return any(map(_lacks_budgets, campaign.checks))


def why_no_budgets(campaign: Campaign, subject: Subject) -> str:
    """Return why a bundled campaign cannot test the subject's latency, or ""."""
    if subject.latency is None:
        return f"{subject.name} claims no budget for latency"
    has_burst = any(isinstance(spec, BurstSpec) for spec in campaign.faults)
    if has_burst and not any(map(can_burst, _claimed_workloads(campaign, subject, subject.latency))):
        return NO_BURST
    return ""


def with_budgets(campaign: Campaign, budgets: tuple[LatencyBudget, ...], **options: object) -> Campaign:
    """Return the campaign with `budgets` and `options` in each check `latency` that has no budgets."""
    plain_budgets = msgspec.json.decode(msgspec.json.encode(budgets))  # as a stored plan has them
    given = {"budgets": plain_budgets, **options}
    checks = (
        replace(check, options=check.options | given) if _lacks_budgets(check) else check for check in campaign.checks
    )
    return replace(campaign, checks=tuple(checks))


def with_claimed_load(campaign: Campaign, subject: Subject, *, restart_s: float) -> Campaign:
    """Return a bundled campaign with the subject's budgets, its claimed rate, and the phases that these need.

    `restart_s` is the measured time for a restart of a real node, or 0.
    """
    claim = subject.latency
    assert claim is not None
    round_s = subject.round_s or subject.kind.round_s
    warm_up_s = max(WARM_UP_S_MIN, *(budget.warm_up_s for budget in claim.budgets))
    min_sample_s = claim.seconds_for_percentiles(len(subject.types))
    calm_s = max(CALM_S_MIN, REQUESTS_MIN * min_sample_s)
    # Requests that start this shortly before the end may still be in flight, and do not count.
    in_flight_s = max(budget.max_ms for budget in claim.budgets) / 1000
    budgets = tuple(replace(budget, warm_up_s=warm_up_s) for budget in claim.budgets)
    if campaign.faults:
        to_settle_s = max(ROUNDS_TO_RECOVER * round_s, subject.deadline_s, SECONDS_PER_BACKLOG * _backlog_s(campaign))
        restarts_s = 2 * restart_s if campaign.swarm else 0
        default_recovery_s = float(ceil(to_settle_s + restarts_s))
        recovery_times_s = [
            default_recovery_s if budget.recovers_within_s is None else budget.recovers_within_s for budget in budgets
        ]
        budgets = tuple(
            replace(budget, recovers_within_s=recovery_s)
            for budget, recovery_s in zip(budgets, recovery_times_s, strict=True)
        )
        campaign = _padded(campaign, before_s=warm_up_s, after_s=max(recovery_times_s) + calm_s + in_flight_s)
    else:
        calm_s = max(calm_s, min(REQUESTS_AIM * min_sample_s, CALM_S_AIM))
        if not campaign.fit.opening:
            calm_s = max(calm_s, min(campaign.load_s, LONG_REQUESTS_MAX / claim.rate))
        campaign = replace(campaign, load=replace(campaign.load, duration_s=warm_up_s + calm_s + in_flight_s))
    campaign = _padded(campaign, before_s=0, after_s=_extra_phase_s(claim, len(subject.types)))
    timeout_ms = max(campaign.load.operation_timeout_ms, *(TIMEOUT_FACTOR * budget.max_ms for budget in budgets))
    return replace(
        with_budgets(campaign, budgets, claimed=True),
        shows=f"In {subject.name}, {claim.words}. {campaign.shows}",
        load=replace(campaign.load, operation_timeout_ms=timeout_ms),
        workloads=_claimed_workloads(campaign, subject, claim),
        fit=replace(campaign.fit, keep_types=subject.types, round_s=round_s),  # so that no later step changes the load
    )


def with_early_end(plan: Plan, subject: Subject) -> Plan:
    """Let the plan's load end before the extra phase of `with_claimed_load`, unless that phase is needed."""
    assert subject.latency is not None
    extra_ns = int(_extra_phase_s(subject.latency, len(subject.types)) * SECOND)
    return replace(plan, enough_ns=plan.load_ns - extra_ns)


def _extra_phase_s(claim: LatencyClaim, type_count: int) -> float:
    """Return the length of the extra phase.  It uses at most a tenth of the operations that a plan may have."""
    min_sample_s = claim.seconds_for_percentiles(type_count)
    wanted_s = max(min(EXTRA_REQUESTS * min_sample_s, EXTRA_S_MAX), CALM_S_MIN, REQUESTS_MIN * min_sample_s)
    return min(wanted_s, OPERATIONS_MAX / 10 / claim.rate)


def _lacks_budgets(check: CheckSpec) -> bool:
    return check.name == latency.NAME and "budgets" not in check.options


def _backlog_s(campaign: Campaign) -> float:
    """Return how many seconds of the normal load the bursts and the random faults may leave undone."""
    bursts = [spec for spec in campaign.faults if isinstance(spec, BurstSpec)]
    of_bursts = sum((burst.factor - 1) * (burst.duration_s or 0) for burst in bursts)
    swarm = campaign.swarm
    of_swarm = campaign.load_s - swarm.start_s - swarm.calm_s if swarm else 0
    return of_bursts + of_swarm


def _padded(campaign: Campaign, *, before_s: float, after_s: float) -> Campaign:
    """Return the campaign with calm load added before and after its own.  The faults move accordingly."""
    swarm = campaign.swarm
    return replace(
        campaign,
        load=replace(campaign.load, duration_s=before_s + campaign.load_s + after_s),
        faults=tuple(replace(spec, start_s=before_s + (spec.start_s or 0)) for spec in campaign.faults),
        swarm=swarm and replace(swarm, start_s=before_s + swarm.start_s, calm_s=swarm.calm_s + after_s),
    )


def _claimed_workloads(campaign: Campaign, subject: Subject, claim: LatencyClaim) -> tuple[WorkloadSpec, ...]:
    """Return one workload for each of the subject's types.  Together they have the claimed rate.

    A linearizable type keeps the campaign's many objects, so that hundreds of concurrent requests do not meet on one
    key.  A lock (a workload with a `turn`) gets no extra objects or clients.
    """
    template = campaign.workloads[0]
    rate = claim.rate / len(subject.types)
    busy_clients = rate * max(budget.max_ms for budget in claim.budgets) / 1000
    specs = []
    for name, workload in subject.workloads.items():
        spec = replace(as_type(template, name, workload, load_s=campaign.load_s), rate=rate)
        if workload.linearizable and not workload.nameless and workload.turn is None:
            spec = replace(spec, objects=template.objects)
        if claim.route:
            spec = replace(spec, route=claim.route)
        stand_in = replace(spec, type=subject.stand_ins.get(name, name))
        if not can_have_spare_clients(stand_in) and workload.turn is None:
            clients = max(ceil(busy_clients / CLIENT_BUSY_SHARE), campaign.cluster.nodes)
            spec = replace(spec, clients=min(clients, CLIENTS_MAX))
        specs.append(with_rate_kept(spec, workload, subject))
    return tuple(specs)
