"""Gives the budgets in a subject file to each check `latency` that names none.

The bundled campaigns with such a check also get their load from the file.  Their runs have these parts:

    warm-up | calm | the campaign's faults | the time to recover | calm again | more calm load, if needed

The last part runs only if a budget is missed so far, and chance can explain that (`harness.run.runner`).

A budget that says no `recovers_within_s` gets a time in which any correct subject recovers, so that only latency that
stays high breaks it.  A burst or a fault leaves a backlog.  A subject that can serve a quarter more than its rate works
off each second of backlog in four seconds.  It may also have to elect a leader, or to restart.
"""

from __future__ import annotations

from math import ceil

import msgspec
from msgspec.structs import replace

from checkers.service import latency
from checkers.service.latency_budget import LatencyBudget
from faults.kinds.burst import BurstSpec
from harness.fit.fitting import ROUNDS_TO_RECOVER
from harness.fit.load.types import as_type
from harness.plan.burst_load import NO_BURST, can_burst
from harness.plan.campaign import Campaign, CheckSpec, WorkloadSpec
from harness.plan.limits import OPERATIONS_MAX, SECOND
from harness.plan.load import can_have_spare_clients
from harness.plan.plan import Plan
from harness.subjects.latency import TIMEOUT_FACTOR, LatencyClaim
from harness.subjects.subject import Subject

WARM_UP_S_MIN = 1.0
CALM_S_MIN, CALM_S_AIM = 3.0, 10.0
REQUESTS_MIN, REQUESTS_AIM = 2, 10
"""In multiples of what a percentile needs at least.  A run without faults has the aim, if CALM_S_AIM allows it."""
MORE_REQUESTS, MORE_S_MAX = 30, 60.0
"""A miss that chance can explain gets so many further multiples, as far as this time allows."""
LONG_REQUESTS_MAX = 20_000
"""A long run without faults ends after so many requests, unless a percentile needs more."""
SECONDS_PER_BACKLOG = 4
CLIENTS_MAX = 200
CLIENT_BUSY_SHARE = 0.25
"""A workload without spare clients gets so many that each is busy for at most this share of the time."""


def asks_for_budgets(campaign: Campaign) -> bool:
    return any(map(_lacks_budgets, campaign.checks))


def why_no_budgets(campaign: Campaign, subject: Subject) -> str:
    """Return why a bundled campaign cannot test the subject's latency, or ""."""
    if subject.latency is None:
        return f"{subject.name} claims no budget for latency"
    has_burst = any(isinstance(spec, BurstSpec) for spec in campaign.faults)
    if has_burst and not any(map(can_burst, _workloads(campaign, subject, subject.latency))):
        return NO_BURST
    return ""


def with_budgets(campaign: Campaign, budgets: tuple[LatencyBudget, ...], **options: object) -> Campaign:
    given = {"budgets": msgspec.json.decode(msgspec.json.encode(budgets)), **options}
    checks = (
        replace(check, options=check.options | given) if _lacks_budgets(check) else check for check in campaign.checks
    )
    return replace(campaign, checks=tuple(checks))


def with_claimed_load(campaign: Campaign, subject: Subject, *, restart_s: float) -> Campaign:
    """Return the drawn, bundled campaign with the subject's budgets, its rate, and the times that these need."""
    claim = subject.latency
    assert claim is not None
    round_s = subject.round_s or subject.kind.round_s
    warm_up_s = max(WARM_UP_S_MIN, *(budget.warm_up_s for budget in claim.budgets))
    needed_s = claim.seconds_for_percentiles(len(subject.types))
    calm_s = max(CALM_S_MIN, REQUESTS_MIN * needed_s)
    in_flight_s = max(budget.max_ms for budget in claim.budgets) / 1000  # the requests of this last time do not count
    budgets = tuple(replace(budget, warm_up_s=warm_up_s) for budget in claim.budgets)
    if campaign.faults:
        to_settle_s = max(ROUNDS_TO_RECOVER * round_s, subject.deadline_s, SECONDS_PER_BACKLOG * _backlog_s(campaign))
        usual_s = float(ceil(to_settle_s + (2 * restart_s if campaign.swarm else 0)))
        limits_s = [usual_s if budget.recovers_within_s is None else budget.recovers_within_s for budget in budgets]
        budgets = tuple(
            replace(budget, recovers_within_s=limit_s) for budget, limit_s in zip(budgets, limits_s, strict=True)
        )
        campaign = _with_faults_between(campaign, before_s=warm_up_s, after_s=max(limits_s) + calm_s + in_flight_s)
    else:
        calm_s = max(calm_s, min(REQUESTS_AIM * needed_s, CALM_S_AIM))
        if not campaign.fit.opening:
            calm_s = max(calm_s, min(campaign.load_s, LONG_REQUESTS_MAX / claim.rate))
        campaign = replace(campaign, load=replace(campaign.load, duration_s=warm_up_s + calm_s + in_flight_s))
    campaign = _with_faults_between(campaign, before_s=0, after_s=_more_s(claim, len(subject.types)))
    timeout_ms = max(campaign.load.operation_timeout_ms, *(TIMEOUT_FACTOR * budget.max_ms for budget in budgets))
    return replace(
        with_budgets(campaign, budgets, claimed=True),
        shows=f"In {subject.name}, {claim.words}. {campaign.shows}",
        load=replace(campaign.load, operation_timeout_ms=timeout_ms),
        workloads=_workloads(campaign, subject, claim),
        fit=replace(campaign.fit, keep_types=subject.types, round_s=round_s),  # so that no later step changes the load
    )


def with_early_end(plan: Plan, subject: Subject) -> Plan:
    """Let the plan of `with_claimed_load` do without its last part."""
    assert subject.latency is not None
    more_ns = int(_more_s(subject.latency, len(subject.types)) * SECOND)
    return replace(plan, enough_ns=plan.load_ns - more_ns)


def _more_s(claim: LatencyClaim, types: int) -> float:
    needed_s = claim.seconds_for_percentiles(types)
    wanted_s = max(min(MORE_REQUESTS * needed_s, MORE_S_MAX), CALM_S_MIN, REQUESTS_MIN * needed_s)
    return min(wanted_s, OPERATIONS_MAX / 10 / claim.rate)


def _lacks_budgets(check: CheckSpec) -> bool:
    return check.name == latency.NAME and "budgets" not in check.options


def _backlog_s(campaign: Campaign) -> float:
    """Return how many seconds of the usual load the faults may leave undone."""
    bursts = [spec for spec in campaign.faults if isinstance(spec, BurstSpec)]
    of_bursts = sum((burst.factor - 1) * (burst.duration_s or 0) for burst in bursts)
    swarm = campaign.swarm
    return of_bursts + (campaign.load_s - swarm.start_s - swarm.calm_s if swarm else 0)


def _with_faults_between(campaign: Campaign, *, before_s: float, after_s: float) -> Campaign:
    """Add load before the campaign's own, and after it."""
    swarm = campaign.swarm
    return replace(
        campaign,
        load=replace(campaign.load, duration_s=before_s + campaign.load_s + after_s),
        faults=tuple(replace(spec, start_s=before_s + (spec.start_s or 0)) for spec in campaign.faults),
        swarm=swarm and replace(swarm, start_s=before_s + swarm.start_s, calm_s=swarm.calm_s + after_s),
    )


def _workloads(campaign: Campaign, subject: Subject, claim: LatencyClaim) -> tuple[WorkloadSpec, ...]:
    """The types share the rate.  Keys are many, so that hundreds of open requests do not meet on one."""
    written = campaign.workloads[0]
    rate = claim.rate / len(subject.types)
    busy_clients = rate * max(budget.max_ms for budget in claim.budgets) / 1000
    specs = []
    for name, workload in subject.workloads.items():
        spec = replace(as_type(written, name, workload, load_s=campaign.load_s), rate=rate)
        if workload.linearizable and not workload.nameless and workload.turn is None:
            spec = replace(spec, objects=written.objects)
        if claim.route:
            spec = replace(spec, route=claim.route)
        stand_in = replace(spec, type=subject.stand_ins.get(name, name))
        if not can_have_spare_clients(stand_in) and workload.turn is None:
            clients = max(ceil(busy_clients / CLIENT_BUSY_SHARE), campaign.cluster.nodes)
            spec = replace(spec, clients=min(clients, CLIENTS_MAX))
        specs.append(spec)
    return tuple(specs)
