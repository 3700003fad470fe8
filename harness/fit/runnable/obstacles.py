"""Answers the question "can this run here?".

An *obstacle* is one line that says why something cannot run.  Each function that asks this question has the word in its
name, and an empty answer means that the thing can run.  Each level includes the levels below it:

    campaign_obstacles          a campaign with one seed: fits it, and asks about its plan
      plan_obstacles            a plan on a backend, with a subject
        capability_obstacles    the capabilities that the plan and its required faults need
        BackendKind.obstacles   all else that the backend knows, such as a program that this machine lacks
          subject_obstacles     what the subject does not have or claim, on any backend

A fault that is not required is no obstacle.  `abilities.skipped_faults` lists those that the run leaves out.
`BackendKind.setup_obstacle` needs no plan: it says why a subject can run nothing at all on a backend.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from msgspec.structs import replace

from faults.planned import PlannedFault
from harness.backends.dns.service import why_not_ready
from harness.backends.registry import BACKENDS
from harness.backends.support import Support
from harness.fit.fit import RunTarget, plan_for, transports_for
from harness.fit.runnable.abilities import capability_obstacles, skipped_faults, support_by_kind
from harness.plan.campaign import Campaign, read_campaign
from harness.plan.compiler import compile_campaign
from harness.plan.plan import Plan
from harness.subjects.subject import REFERENCE, Subject, why_no_roster
from harness.support.errors import BadInput
from harness.support.named import is_reference


def plan_obstacles(plan: Plan, backend: str, subject: Subject = REFERENCE) -> list[str]:
    """Return the reasons why the plan cannot run.  Each reason names the subject or the backend."""
    of_capabilities = capability_obstacles(plan, backend, subject)
    of_backend = BACKENDS[backend].obstacles(plan, subject)
    return sorted({*of_capabilities, *of_backend})


def fault_obstacles(plan: Plan, backend: str, subject: Subject, fault: PlannedFault) -> list[str]:
    """Return the reasons why one more fault is not possible in a run of `plan`."""
    if reason := why_not_ready(fault.fault, plan, subject):
        return [reason]
    with_only_this_fault = replace(plan, faults=(replace(fault, required=True),))
    return capability_obstacles(with_only_this_fault, backend, subject)


def campaign_obstacles(campaign: Campaign, where: RunTarget, *, seed: int = 0, source: str) -> list[str]:
    """Return the reasons why this seed of the campaign cannot run at `where`.  Raises BadInput."""
    if where.transport is not None and where.transport not in transports_for(campaign, where):
        plan = compile_campaign(campaign, seed, source=source)
        return [f"the campaign needs transport {plan.cluster.transport} ({where.transport} was asked for)"]
    # An outline is cheaper than the whole plan.  But mistakes in a user's code must show now, so it runs in full.
    has_users_code = bool(campaign.python_path) or any(map(is_reference, where.subject.types))
    outline = campaign.fit.enabled and not has_users_code
    plan = plan_for(campaign, seed, where, source=source, outline=outline)
    return plan_obstacles(plan, where.backend, where.subject)


def would_run_if_fitted(campaign: Campaign, where: RunTarget, *, seed: int, source: str) -> bool:
    """Whether fitting would remove all obstacles of a campaign that runs as written, as a user's does."""
    if campaign.fit.enabled:
        return False
    fitted = replace(campaign, fit=replace(campaign.fit, enabled=True))
    try:
        return not campaign_obstacles(fitted, where, seed=seed, source=source)
    except BadInput:
        return False


def runnable_campaigns(
    paths: Iterable[Path], where: RunTarget
) -> tuple[list[tuple[Campaign, RunTarget]], list[tuple[str, str]]]:
    """Return the campaigns that can run at `where`, and (name, obstacles) of each other one.  Raises BadInput."""
    runnable: list[tuple[Campaign, RunTarget]] = []
    skipped = []
    for path in paths:
        campaign = read_campaign(path)
        obstacles = campaign_obstacles(campaign, where, source=path.name)
        if obstacles:
            skipped.append((campaign.name, "; ".join(obstacles)))
        else:
            runnable.append((campaign, where))
    return runnable, skipped


def fault_support(where: RunTarget) -> Support:
    """Return every kind of fault, with the reason why it is impossible at `where`, or None if it is possible."""
    transport = where.transport
    if transport is None:
        transport = "quic" if "quic" in where.subject.transports else "tcp"
    return support_by_kind(where.backend, where.subject, transport)


def situations_for(campaign: Campaign, where: RunTarget) -> tuple[str, ...]:
    """Return the situations that a sweep must reach.  A campaign that fits itself asks only for possible ones.

    It asks for none if the subject is not under the node contract.  Fitting then moves and drops the campaign's faults,
    and the subject decides when it syncs.  So a correct subject could be red for what it can never meet.
    """
    if not campaign.fit.enabled:
        return campaign.requires.situations
    if not where.subject.kind.contract:
        return ()
    reason_against = fault_support(where)
    no_roster = why_no_roster(where.subject)
    impossible: set[str] = set()
    if no_roster or reason_against["partition"]:
        impossible.add("cut-during-votes")
    if reason_against["torn write"] or not where.subject.claims_durability:  # the situation needs lost records
        impossible.add("crash-between-writes")
    if no_roster or reason_against["byzantine"]:
        impossible.update(("fork-seen-by-two", "lies-in-recovery", "limit-reached"))
    if reason_against["wipe"] or not where.subject.survives_wipes(where.subject.types):
        impossible.add("killed-after-wipe")
    return tuple(name for name in campaign.requires.situations if name not in impossible)


def lacking(plan: Plan, backend: str, subject: Subject = REFERENCE) -> tuple[list[str], list[tuple[PlannedFault, str]]]:
    """Return the obstacles and the skipped faults together.  Only for code that was written for an earlier release."""
    return plan_obstacles(plan, backend, subject), skipped_faults(plan, backend, subject)
