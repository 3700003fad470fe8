"""Answers the question "can this run here?", for the commands, the sweeps and the pytest plugin.

An *obstacle* is one line that tells the user why something cannot run, such as "my-store does not offer leader".  An
empty list of obstacles means that it can run.  Each function includes the ones that are indented below it:

    campaign_obstacles          a campaign with one seed: makes its plan, and asks about that
      plan_obstacles            a plan on a backend, with a subject
        capability_obstacles    what the plan and its required faults need the backend to do
        BackendKind.obstacles   all else that the backend knows, such as a program that this machine lacks
          subject_obstacles     what the subject does not have or claim, on any backend

An impossible fault that is not required is no obstacle.  The run leaves it out, and `abilities.skipped_faults` lists
it.  `BackendKind.setup_obstacle` needs no plan: it says why a subject can run nothing at all on a backend.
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
from harness.fit.runnable.abilities import capability_obstacles, support_by_kind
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
    """Return the reasons why `fault` cannot be added to a run of `plan`, as a test in Python does during the run."""
    if reason := why_not_ready(fault.fault, plan, subject):
        return [reason]
    with_only_this_fault = replace(plan, faults=(replace(fault, required=True),))
    return capability_obstacles(with_only_this_fault, backend, subject)


def campaign_obstacles(campaign: Campaign, target: RunTarget, *, seed: int = 0, source: str) -> list[str]:
    """Return the reasons why this seed of the campaign cannot run on the target.  Raises BadInput."""
    if target.transport is not None and target.transport not in transports_for(campaign, target):
        plan = compile_campaign(campaign, seed, source=source)
        return [f"the campaign needs transport {plan.cluster.transport} ({target.transport} was asked for)"]
    # An outline, a plan without operations, is much cheaper.  But if a user's code draws the operations, make the
    # whole plan, so that mistakes in that code show now.
    has_users_code = bool(campaign.python_path) or any(map(is_reference, target.subject.types))
    outline = campaign.fit.enabled and not has_users_code
    plan = plan_for(campaign, seed, target, source=source, outline=outline)
    return plan_obstacles(plan, target.backend, target.subject)


def would_run_if_fitted(campaign: Campaign, target: RunTarget, *, seed: int, source: str) -> bool:
    """Return whether a campaign that runs as written, as a user's does, could run if it had `fit.enabled`."""
    if campaign.fit.enabled:
        return False
    fitted = replace(campaign, fit=replace(campaign.fit, enabled=True))
    try:
        return not campaign_obstacles(fitted, target, seed=seed, source=source)
    except BadInput:
        return False


def runnable_campaigns(
    paths: Iterable[Path], target: RunTarget
) -> tuple[list[tuple[Campaign, RunTarget]], list[tuple[str, str]]]:
    """Return the campaigns that can run on the target, and the name and obstacles of each other one.

    Raises BadInput.
    """
    runnable: list[tuple[Campaign, RunTarget]] = []
    skipped = []
    for path in paths:
        campaign = read_campaign(path)
        obstacles = campaign_obstacles(campaign, target, source=path.name)
        if obstacles:
            skipped.append((campaign.name, "; ".join(obstacles)))
        else:
            runnable.append((campaign, target))
    return runnable, skipped


def fault_support(target: RunTarget) -> Support:
    """Return every kind of fault, with the reason why it is impossible on the target, or None if it is possible."""
    transport = target.transport
    if transport is None:
        transport = "quic" if "quic" in target.subject.transports else "tcp"
    return support_by_kind(target.backend, target.subject, transport)


def situations_for(campaign: Campaign, target: RunTarget) -> tuple[str, ...]:
    """Return the *situations* that a sweep of this campaign must reach, such as a partition during a vote.

    A fitted campaign requires only the situations that are possible on the target.  For a subject that was not written
    for this harness (outside the node contract), it requires none: fitting moves and drops faults, and the subject
    decides when it syncs.  A correct subject could otherwise fail for a situation that it can never meet.
    """
    if not campaign.fit.enabled:
        return campaign.requires.situations
    if not target.subject.kind.contract:
        return ()
    reason_against = fault_support(target)
    no_roster = why_no_roster(target.subject)
    impossible: set[str] = set()
    if no_roster or reason_against["partition"]:
        impossible.add("cut-during-votes")
    if reason_against["torn write"] or not target.subject.claims_durability:  # the situation needs lost records
        impossible.add("crash-between-writes")
    if no_roster or reason_against["byzantine"]:
        impossible.update(("fork-seen-by-two", "lies-in-recovery", "limit-reached"))
    if reason_against["wipe"] or not target.subject.survives_wipes(target.subject.types):
        impossible.add("killed-after-wipe")
    return tuple(name for name in campaign.requires.situations if name not in impossible)
