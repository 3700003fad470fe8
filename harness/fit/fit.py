"""Fits a campaign to a subject and a backend, and says what is left out."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path

import msgspec
from msgspec.structs import replace

from checkers.history import CheckEntry
from checkers.values import last_writes
from faults.kinds.custom import Custom
from faults.planned import PlannedFault, capabilities_needed
from harness.backends.registry import BACKENDS
from harness.backends.support import kind_named
from harness.fit.abilities import probe, support_by_kind
from harness.fit.claims import (
    why_unsuited,
    with_claims,
    with_drawn_faults,
    with_durable_keys,
    with_invariants,
    with_membership,
    with_plain_kills,
    with_server_checks,
    with_stale_reads,
)
from harness.fit.fitting import Fitting
from harness.fit.roles import Unfit, in_words, onto_roles
from harness.plan.campaign import TAKES, Campaign, CheckSpec, OpenCampaign, Transport, read_campaign
from harness.plan.claim import wiped_by
from harness.plan.compiler import compile_campaign, with_link_limit
from harness.plan.limits import MILLISECOND
from harness.plan.members import CHECK
from harness.plan.plan import Damage, Plan, link_limit, strategy_seats
from harness.subjects.subject import REFERENCE, Subject, not_tolerated, why_no_roster
from harness.support.errors import BadInput
from harness.support.named import is_reference


class Where(msgspec.Struct, frozen=True):
    """The backend, the mesh and the transport of a run.  If `transport` is None, the campaign's first one is used."""

    backend: str = "sim"
    subject: Subject = REFERENCE
    transport: Transport | None = None


SIMULATOR = Where()


def plan_for(campaign: Campaign, seed: int, where: Where, *, source: str, outline: bool = False) -> Plan:
    """Return the plan of `campaign` for this seed, subject and backend.  Raises BadInput.

    If the campaign fits itself, the plan's `fitted` lists the changes.  `lacking` says whether the plan can run.
    """
    subject = where.subject
    campaign = replace(campaign, python_path=(*subject.python_path, *campaign.python_path))
    if not (subject.types or campaign.workloads or any(check.name == CHECK for check in campaign.checks)):
        campaign = replace(campaign, checks=(*campaign.checks, CheckSpec(name=CHECK)))
    if campaign.fit.enabled and replace(where, transport=None) != SIMULATOR:
        plan = _fitted(campaign, seed, where, source, outline)
    else:
        plan = compile_campaign(
            campaign,
            seed,
            source=source,
            transport=where.transport,
            takes=subject.takes,
            outline=outline,
            roles=subject.layout,
        )
        if plan.cluster.nodes != campaign.cluster.nodes and plan.roles:
            plan = replace(plan, fitted=(f"the cluster of {subject.name}: {in_words(plan.roles)}",))
    if campaign.fit.enabled:
        plan = _tolerated(plan if subject.kind.contract else with_stale_reads(plan, subject), subject)
        plan = replace(plan, unsuited=why_unsuited(campaign, subject) or plan.unsuited)
    if link_limit(plan.faults) and not BACKENDS[where.backend].support(plan, subject)["small-frames"]:
        plan = with_link_limit(plan, plan.faults)
    if subject.kind.contract and (refused := [name for name in TAKES if name not in subject.takes]):
        plan = replace(plan, fitted=(*plan.fitted, f"{subject.name} does not take {', '.join(refused)}"))
    plan = with_membership(plan, subject, interval_ns=int(campaign.load.digest_interval_ms * MILLISECOND))
    plan = with_invariants(with_plain_kills(plan, subject), subject)
    if subject.data_files:
        plan = replace(plan, damage=Damage(files=subject.data_files, majority=subject.needs_majority))
    plan = with_durable_keys(with_last_writes(plan, subject), subject)
    plan = with_claims(plan, subject)
    return with_server_checks(plan) if subject.kind.own_clients else plan


def _tolerated(plan: Plan, subject: Subject) -> Plan:
    """Leave out the faults that the subject does not claim to tolerate.  A required one makes the plan impossible."""
    words = {
        fault.id: word for fault in plan.faults if (word := fault.fault.tolerance()) not in ("", *subject.tolerates)
    }
    if not subject.survives_wipes(entry.workload or entry.type for entry in plan.objects) and plan.objects:
        words |= {fault.id: "lost-disks" for fault in plan.faults if wiped_by([fault], restores=True)}
    skips = [fault for fault in plan.faults if fault.id in words and not fault.required]
    notes = [f"no {fault.what}: {not_tolerated(subject, words.pop(fault.id))}" for fault in skips]
    faults = tuple(fault for fault in plan.faults if fault not in skips)
    return replace(plan, faults=faults, fitted=(*plan.fitted, *notes), tolerates=tuple(sorted({*words.values()})))


def with_last_writes(plan: Plan, subject: Subject) -> Plan:
    """Add the checker for the types that only `visibility` would judge.  It must know every write from the clients."""
    named = any(check.name == last_writes.NAME for check in plan.checks)
    written = any(op.type in last_writes.JUDGED and op.action != "read" for op in plan.operations)
    if "visibility" in subject.offers or named or not written or strategy_seats(plan) or plan.expect.anomalies:
        return plan
    return replace(plan, checks=(*plan.checks, CheckEntry(last_writes.NAME, {})))


def _fitted(campaign: Campaign, seed: int, where: Where, source: str, outline: bool) -> Plan:
    drawn = campaign.drawn(seed, source)[0] if isinstance(campaign, OpenCampaign) else campaign
    transports = transports_for(replace(drawn, fit=campaign.fit), where)
    transport = where.transport or transports[0]
    support = BACKENDS[where.backend].support(probe(transport), where.subject)
    fitting = Fitting(drawn, seed, where.subject, [name for name in support if not support[name]])
    fitted, notes = fitting.campaign, fitting.notes
    if transport not in drawn.cluster.transports:
        notes.append(f"over {transport} instead of {drawn.cluster.transports[0]}")
    fitted = replace(fitted, cluster=replace(fitted.cluster, transports=transports))
    make = partial(
        compile_campaign, seed=seed, source=source, transport=transport, takes=where.subject.takes, outline=outline
    )
    try:
        fitted, plan = _on_cluster_of(where.subject, fitted, seed, make)
    except BadInput:
        compile_campaign(campaign, seed, source=source)  # its error names the place in the file
        raise
    plan = with_drawn_faults(plan, fitted, where.subject)
    skips = {fault.id: f"no {fault.what}: {why}" for fault, why in _impossible(plan, where.backend, where.subject)[1]}
    faults = tuple(fault for fault in plan.faults if fault.id not in skips)
    return replace(plan, faults=faults, fitted=tuple(dict.fromkeys([*notes, *plan.fitted, *skips.values()])))


def _on_cluster_of(subject: Subject, campaign: Campaign, seed: int, make: Callable[..., Plan]) -> tuple[Campaign, Plan]:
    """Return the campaign and its plan, on the subject's own cluster if it has one.  Raises BadInput."""
    if not (roles := subject.layout):
        return campaign, make(campaign)
    nodes = in_words(roles)
    try:
        moved, notes = onto_roles(campaign, roles, seed)
        return moved, replace(make(moved, roles=roles), fitted=(f"the cluster of {subject.name}: {nodes}", *notes))
    except (Unfit, BadInput) as error:
        why = error.problem if isinstance(error, BadInput) else str(error)
        return campaign, replace(make(campaign), unsuited=f"the campaign does not suit {nodes} ({why})")


def transports_for(campaign: Campaign, where: Where) -> tuple[Transport, ...]:
    """Return the transports over which the campaign runs at `where`, the default first.

    A campaign that fits itself also runs another subject over the transport that was asked for, or over its only one.
    """
    written, subject = campaign.cluster.transports, where.subject
    if subject.kind.own_clients and where.transport is None:
        return written[:1]  # a server chooses its own protocols
    if not campaign.fit.enabled or subject.kind.budgets or BACKENDS[where.backend].virtual_time:
        return written
    if where.transport is not None:
        return (where.transport,)
    return tuple(transport for transport in written if transport in subject.transports) or subject.transports


def lacking(plan: Plan, backend: str, subject: Subject = REFERENCE) -> tuple[list[str], list[tuple[PlannedFault, str]]]:
    """Return the reasons why the plan cannot run, and the faults that must be skipped, each with its reason.

    A reason names the subject or the backend.  Only faults that are not required can be skipped.
    """
    reasons, skips = _impossible(plan, backend, subject)
    return sorted({*BACKENDS[backend].cannot(plan, subject), *reasons}), skips


def refusal(plan: Plan, backend: str, subject: Subject, fault: PlannedFault) -> list[str]:
    """Return the reasons why one more fault is not possible in a run of `plan`."""
    return _impossible(replace(plan, faults=(replace(fault, required=True),)), backend, subject)[0]


def _impossible(plan: Plan, backend: str, subject: Subject) -> tuple[list[str], list[tuple[PlannedFault, str]]]:
    """Return the part of `lacking` that follows from capabilities.  This part does not examine the machine."""
    support = BACKENDS[backend].support(plan, subject)

    def reasons(wanted: Iterable[str]) -> list[str]:
        return sorted({reason for name in wanted if (reason := support[name])})

    needed, skips = reasons(plan.requires), []
    for fault in plan.faults:
        found = reasons(capabilities_needed(fault))
        if fault.leader and "leader" not in subject.offers:
            found.append(f"{subject.name} does not offer leader")
        if fault.required:
            needed += found
        elif found:
            skips.append((fault, "; ".join(found)))
    return needed, skips


def needs(campaign: Campaign, where: Where, *, seed: int = 0, source: str) -> list[str]:
    """Return the reasons why this seed of the campaign cannot run at `where`.  Raises BadInput."""
    if where.transport not in (None, *transports_for(campaign, where)):
        plan = compile_campaign(campaign, seed, source=source)
        return [f"the campaign needs transport {plan.cluster.transport} ({where.transport} was asked for)"]
    ours = not (campaign.python_path or any(map(is_reference, where.subject.types)))  # a user's errors must show now
    return lacking(
        plan_for(campaign, seed, where, source=source, outline=ours and campaign.fit.enabled),
        where.backend,
        where.subject,
    )[0]


def possible(paths: Iterable[Path], where: Where) -> tuple[list[tuple[Campaign, Where]], list[tuple[str, str]]]:
    """Return the campaigns that can run at `where`, and (name, reasons) of each other one.  Raises BadInput."""
    campaigns: list[tuple[Campaign, Where]] = []
    others = []
    for path in paths:
        campaign = read_campaign(path)
        needed = needs(campaign, where, source=path.name)
        if needed:
            others.append((campaign.name, "; ".join(needed)))
        else:
            campaigns.append((campaign, where))
    return campaigns, others


def fault_kinds(plan: Plan) -> dict[str, tuple[str, ...]]:
    """Return the kinds of each fault, by the fault's id: for example ("latency", "loss") or ("power loss",)."""
    kinds = {fault.id: tuple(dict.fromkeys(map(kind_named, fault.fault.needs()))) for fault in plan.faults}
    return kinds | {fault.id: (fault.fault.name,) for fault in plan.faults if isinstance(fault.fault, Custom)}


def why_not(where: Where) -> dict[str, str | None]:
    """Return every kind of fault, with the reason why it is impossible at `where`, or None if it is possible."""
    transport = where.transport or ("quic" if "quic" in where.subject.transports else "tcp")
    return dict(support_by_kind(where.backend, where.subject, transport))


def situations_for(campaign: Campaign, where: Where) -> tuple[str, ...]:
    """Return the situations that a sweep must reach.  A campaign that fits itself asks only for possible ones."""
    if not campaign.fit.enabled:
        return campaign.requires.situations
    reasons, no_roster = why_not(where), why_no_roster(where.subject)
    impossible = {
        "cut-during-votes": no_roster or reasons["partition"],
        "crash-between-writes": reasons["torn write"] or not where.subject.claims_durability,  # it needs lost records
        "fork-seen-by-two": no_roster or reasons["byzantine"],
        "lies-in-recovery": no_roster or reasons["byzantine"],
        "limit-reached": no_roster or reasons["byzantine"],
    }
    return tuple(name for name in campaign.requires.situations if not impossible.get(name))
