"""Makes the plan of a campaign for one seed, subject and backend.

A plan is made in three stages.  Before them, `draws` gives a bundled swarm its size, its length and its load.

1. A campaign with `fit.enabled` is changed until the subject and the backend can run it: `Fitting` has these steps.
   The bundled campaigns have that key, and a user's may have it.  Any other campaign runs as it is written.
   Only `is_bundled` says whether a campaign is ours, and so may demand no more than the subject file claims.
2. The compiler draws the plan's operations and faults from the seed.
3. The plan is set to what the subject claims, whoever wrote the campaign: `claims` has these steps.

Fitting does not refuse a campaign.  What a campaign needs for its point stays in the plan even if it is impossible, and
`obstacles.plan_obstacles` then says why the plan cannot run.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

import msgspec
from msgspec.structs import replace

from checkers.history import CheckEntry
from checkers.values import last_writes
from faults.kinds import TOLERANCES, kind_of
from faults.kinds.custom import Custom
from faults.kinds.leave import Leave
from faults.kinds.reactive import ReactiveFault
from faults.planned import PlannedFault
from faults.roles import Role
from harness.backends.registry import BACKENDS, has_virtual_time
from harness.backends.support import kind_named
from harness.fit.availability.single_node import is_single_node_trial, judged_by_data
from harness.fit.checks.acceptance import for_own_protocol
from harness.fit.checks.budgets import (
    asks_for_budgets,
    why_no_budgets,
    with_budgets,
    with_claimed_load,
    with_early_end,
)
from harness.fit.checks.claims import (
    why_no_majority_stays,
    why_unsuited,
    with_claims,
    with_data_in_memory,
    with_drawn_faults,
    with_durable_keys,
    with_invariants,
    with_membership,
    with_min_answers,
    with_server_checks,
    with_spared_disks,
    with_stale_reads,
    with_stops_under_skew,
    with_tick_budgets,
)
from harness.fit.checks.deadline import with_subjects_deadline, with_time_for_backlog, with_time_for_caches
from harness.fit.checks.decisions import with_decisions
from harness.fit.checks.foreign_protocol import (
    with_log_groups,
    with_protocol_checks,
    with_quiet_end,
    within_promises,
    without_slow_disks,
)
from harness.fit.checks.long_wait import with_long_wait
from harness.fit.checks.quorum import with_gossip_to_all, with_quorum, with_sides_of, with_time_for_sides
from harness.fit.checks.unclaimed import is_unclaimed, without_unclaimed
from harness.fit.cluster.byzantine_quorums import onto_rounded, rounded_layout, why_no_quorum_stays, why_too_few_nodes
from harness.fit.cluster.images import with_images
from harness.fit.cluster.pace import for_restarts, with_load_beyond_restarts
from harness.fit.cluster.roles import Unfit, in_words, onto_roles
from harness.fit.cluster.slow_motion import in_slow_motion, slow_motion_factor
from harness.fit.cluster.warm_up import with_warm_up
from harness.fit.draws import drawn_campaign, is_costly, why_impossible
from harness.fit.draws.draw import Draw
from harness.fit.draws.settings import with_drawn_settings, with_waits
from harness.fit.draws.size import has_odd_size
from harness.fit.faults.ambush import with_fitted_ambush
from harness.fit.faults.claimed_faults import draws_a_claim, with_claimed_faults
from harness.fit.faults.crash_points import with_fitted_crash_points
from harness.fit.faults.failover import with_failover_check
from harness.fit.faults.partial_faults import with_listed_cases
from harness.fit.faults.scenes import with_fitted_scenes
from harness.fit.fitting import Fitting
from harness.fit.load.absent_actions import without_absent_actions
from harness.fit.load.affordable import slowdown_of_commands, with_affordable_load
from harness.fit.load.chain import with_drawn_chain
from harness.fit.load.commands import with_command_load
from harness.fit.load.opening import for_each_type, in_bursts, is_dense
from harness.fit.replay.changed_keys import with_noted_keys
from harness.fit.runnable.abilities import probe_plan, skipped_faults, without_skipped
from harness.fit.runnable.suitability import why_checks_are_missing
from harness.plan.campaign import TAKES, Campaign, CheckSpec, OpenCampaign, Transport
from harness.plan.claim import wiped_by
from harness.plan.compiler import compile_campaign, with_link_limit
from harness.plan.limits import MILLISECOND
from harness.plan.members import CHECK
from harness.plan.plan import Damage, Plan, byzantine_seats, link_limit, strategy_seats
from harness.plan.scheduling import drawn_scheduling
from harness.plan.start_date import drawn_start_date
from harness.subjects.subject import REFERENCE, Subject, not_tolerated, subject_obstacles, why_no_roster
from harness.support.errors import BadInput
from harness.support.system import usable_cores


class RunTarget(msgspec.Struct, frozen=True):
    """The backend, the mesh and the transport of a run.  If `transport` is None, the campaign's first one is used.

    `restart_s` is how long real nodes took to serve again after a kill, if a sweep has measured that.  `operation_s`
    is what an operation has cost a simulated server.
    """

    backend: str = "sim"
    subject: Subject = REFERENCE
    transport: Transport | None = None
    restart_s: float = 0.0
    operation_s: float = 0.0


SIMULATOR = RunTarget()


def plan_for(campaign: Campaign, seed: int, where: RunTarget, *, source: str, outline: bool = False) -> Plan:
    """Return the plan of `campaign` for this seed, subject and backend.  Raises BadInput.

    If the campaign fits itself, the plan's `fitted` lists the changes.  `obstacles.py` says whether the plan can run.
    """
    draw = _draw_for(campaign, seed, where)
    run = campaign
    if campaign.is_bundled and campaign.is_swarm and not asks_for_budgets(campaign):
        run = drawn_campaign(_drawn(campaign, seed, source), draw)
    plan = _plan_of_run(run, seed, where, source, outline)
    plan = replace(plan, unsuited=why_impossible(campaign, draw) or plan.unsuited)
    plan = with_waits(plan, campaign, draw)
    return with_drawn_settings(_with_start_date(plan, where), campaign, draw)


def _with_start_date(plan: Plan, where: RunTarget) -> Plan:
    """Draw the date of a simulated run.

    A native server gets none, because its clocks follow its certificates (`lockstep.servers.wall_start`).  A Python
    program can have any date, because `aio.net.openssl` checks its certificates.
    """
    kind = where.subject.kind
    is_native_server = (kind.has_adapter or kind.contract) and not kind.in_python
    if is_native_server or not has_virtual_time(where.backend):
        return plan
    return replace(plan, start_date=drawn_start_date(plan.seed, plan.campaign))


def _draw_for(campaign: Campaign, seed: int, where: RunTarget) -> Draw:
    return Draw(campaign.name, seed, where.subject, has_virtual_time(where.backend))


def _plan_of_run(campaign: Campaign, seed: int, where: RunTarget, source: str, outline: bool) -> Plan:
    if asks_for_budgets(campaign):
        return _plan_with_budgets(campaign, seed, where, source, outline)
    if campaign.is_bundled and (plan := _plan_with_claimed_faults(campaign, seed, where, source, outline)):
        return plan
    if not (campaign.fit.enabled and campaign.fit.opening):
        return _plan_for(campaign, seed, where, source, outline)
    simulated = has_virtual_time(where.backend)
    campaign = for_each_type(_drawn(campaign, seed, source), where.subject, simulated=simulated)
    plan = _plan_for(campaign, seed, where, source, outline)
    if simulated:
        return in_bursts(plan)
    return replace(plan, may_fill_machine=is_dense(campaign))


def _plan_with_budgets(campaign: Campaign, seed: int, where: RunTarget, source: str, outline: bool) -> Plan:
    """Return the plan of a campaign that judges the budgets in the subject file."""
    subject, drawn = where.subject, _drawn(campaign, seed, source)
    if not campaign.is_bundled:
        with_those = with_budgets(drawn, subject.latency.budgets) if subject.latency else campaign
        return _plan_for(with_those, seed, where, source, outline)
    if reason := why_no_budgets(drawn, subject):
        return replace(_plan_for(replace(drawn, faults=()), seed, where, source, outline), unsuited=reason)
    sized = with_claimed_load(drawn, subject, restart_s=where.restart_s)
    plan = _plan_for(sized, seed, replace(where, restart_s=0.0), source, outline)  # slower faults would need more time
    return with_early_end(plan, subject)


def _plan_with_claimed_faults(
    campaign: Campaign, seed: int, where: RunTarget, source: str, outline: bool
) -> Plan | None:
    """Return None unless the seed draws a claim for this swarm, and the claim's faults are possible in this run."""
    if not campaign.is_swarm or is_costly(campaign) or not draws_a_claim(seed):
        return None
    swarm = _drawn(campaign, seed, source)
    extended = with_claimed_faults(swarm, seed, where.subject)
    if extended is None:
        return None
    try:
        plan = _plan_for(extended, seed, where, source, outline)
    except BadInput:  # they do not go together with what else the seed has drawn
        return None
    main_kind = kind_of(extended.faults[len(swarm.faults)])
    has_fault = any(kind_of(planned.fault) == main_kind for planned in plan.faults)
    return plan if has_fault and not subject_obstacles(plan, where.subject) else None


def _drawn(campaign: Campaign, seed: int, source: str) -> Campaign:
    """Return the campaign with the values that the seed draws, and with its own `fit`."""
    if not isinstance(campaign, OpenCampaign):
        return campaign
    return replace(campaign.drawn(seed, source)[0], fit=campaign.fit)


def _plan_for(campaign: Campaign, seed: int, where: RunTarget, source: str, outline: bool) -> Plan:
    subject = where.subject
    campaign = replace(campaign, python_path=(*subject.python_path, *campaign.python_path))
    has_no_data = not subject.types and not campaign.workloads
    if has_no_data and not any(check.name == CHECK for check in campaign.checks):  # only its members can be judged
        campaign = replace(campaign, checks=(*campaign.checks, CheckSpec(name=CHECK)))
    if subject.quorum is not None:
        campaign = with_sides_of(_drawn(campaign, seed, source), subject) or campaign
    is_as_written = replace(where, transport=None) == SIMULATOR  # the reference mesh in the simulator needs no fitting
    if campaign.fit.enabled and not is_as_written:
        plan = _fitted(campaign, seed, where, source, outline)
    else:
        plan = _unfitted(campaign, seed, where, source, outline)
    if campaign.walks_list:
        plan = with_listed_cases(plan, subject, partial(_may_draw, campaign=campaign, plan=plan, where=where))
    if campaign.fit.enabled:
        if not subject.kind.contract:
            plan = with_stale_reads(plan, subject)
        if campaign.is_bundled:
            plan = without_unclaimed(plan, subject)
        plan = _tolerated(plan, campaign, subject)
        unsuited = why_unsuited(campaign, subject) or why_too_few_nodes(plan, subject) or plan.unsuited
        unsuited = unsuited or why_no_majority_stays(plan, subject) or why_no_quorum_stays(plan, subject)
        if (
            campaign.is_bundled and plan.cluster.roster
        ):  # each of ours has stable writes, which an outline does not show
            unsuited = unsuited or why_no_roster(subject) or ""
        plan = replace(plan, unsuited=unsuited)
        has_own_order = plan.punctual or campaign.walks_list  # a chain leaves some requests out, and moves others
        if _drawn(campaign, seed, source).is_swarm and not has_own_order:
            plan = with_drawn_chain(plan)
    plan = _for_claims(plan, campaign, where)
    missing = why_checks_are_missing(campaign, plan, subject, simulated=has_virtual_time(where.backend))
    return replace(plan, unsuited=plan.unsuited or missing)


def _for_claims(plan: Plan, campaign: Campaign, where: RunTarget) -> Plan:
    """Set the plan to what the subject claims.  A step may set options of a check that another has added."""
    subject = where.subject
    if link_limit(plan.faults) and _can_do("small-frames", plan, where):
        plan = with_link_limit(plan, plan.faults)
    if subject.kind.contract and (refused := [name for name in TAKES if name not in subject.takes]):
        plan = replace(plan, fitted=(*plan.fitted, f"{subject.name} does not take {', '.join(refused)}"))
    can_do = partial(_may_draw, campaign=campaign, plan=plan, where=where)
    slowdown = slowdown_of_commands(_drawn(campaign, plan.seed, campaign.name), where.operation_s)
    plan = with_subjects_deadline(with_noted_keys(plan, subject), subject)
    if campaign.is_bundled:
        plan = with_time_for_backlog(plan)
    plan = with_quorum(plan, subject)
    plan = with_tick_budgets(plan, subject)
    plan = with_time_for_caches(plan)
    plan = without_absent_actions(plan, subject)
    plan = with_fitted_ambush(plan, subject, can_do, may_fit=campaign.fit.enabled)
    plan = with_fitted_scenes(plan, subject, can_do, may_fit=campaign.fit.enabled)
    plan = with_command_load(plan, subject, may_fit=campaign.fit.enabled, slowdown=slowdown)
    plan = with_membership(plan, subject, interval_ns=int(campaign.load.digest_interval_ms * MILLISECOND))
    plan = replace(plan, faults=tuple(within_promises(planned, subject) for planned in plan.faults))
    plan = with_fitted_crash_points(plan)
    plan = with_failover_check(plan, subject, is_bundled=campaign.is_bundled)
    plan = with_protocol_checks(plan, subject)
    plan = with_quiet_end(plan, subject)
    plan = with_log_groups(plan)
    if not subject.kind.contract:
        plan = replace(plan, awaits_backlog=True)
    elif campaign.is_bundled and not subject.kind.budgets:
        plan = replace(plan, quick_disks_after_load=plan.quick_set_up)
    plan = without_slow_disks(plan, subject)
    if not subject.claims_durability:
        plan = with_spared_disks(plan, subject, can_lose_power=_can_do("kill-lose-unsynced", plan, where))
    plan = replace(plan, spares_only_native_files=subject.kind.event_loops and has_virtual_time(where.backend))
    plan = with_data_in_memory(plan, subject)
    plan = with_invariants(plan, subject)
    plan = with_decisions(plan, subject)
    plan = replace(plan, keeps_size=subject.has_byzantine_quorums)
    if subject.data_files:
        plan = replace(plan, damage=Damage(files=subject.data_files, majority=subject.needs_majority))
    plan = with_last_writes(plan)
    plan = with_durable_keys(plan, subject)
    plan = with_claims(plan, subject)
    plan = with_stops_under_skew(plan, subject)
    plan = with_long_wait(plan, subject)
    plan = with_warm_up(plan, _drawn(campaign, plan.seed, campaign.name), subject)
    if subject.kind.has_adapter:
        plan = with_server_checks(plan)
    if subject.kind.unmodified:
        plan = with_min_answers(plan)
    if is_single_node_trial(campaign, subject):
        plan = judged_by_data(plan, subject)
    if has_virtual_time(where.backend) and not subject.kind.in_python:
        has_races = any(spec.lockstep for spec in campaign.workloads)
        scheduling = drawn_scheduling(plan.seed, plan.campaign, has_races=has_races, judges_latency=plan.punctual)
        plan = with_images(replace(plan, scheduling=scheduling.suited_to(plan.faults)), subject)
    return plan


def _can_do(capability: str, plan: Plan, where: RunTarget) -> bool:
    reason_against = BACKENDS[where.backend].support(plan, where.subject)[capability]
    return not reason_against


def _may_draw(capability: str, campaign: Campaign, plan: Plan, where: RunTarget) -> bool:
    if campaign.is_bundled and is_unclaimed(capability, where.subject):
        return False
    return _can_do(capability, plan, where)


def _tolerated(plan: Plan, campaign: Campaign, subject: Subject) -> Plan:
    """Leave out the faults that the subject does not claim to tolerate.  A required one makes the plan impossible.

    So does the fault of a claim's own short run, which is not required only because it may have nothing to hit.
    """
    tested = {word for word, claim in TOLERANCES.items() if campaign.is_bundled and campaign.name in claim.runs}
    needed_tolerance = {  # by the fault's id, the word that the subject's `tolerates` lacks
        planned.id: word for planned in plan.faults if (word := _missing_tolerance(planned, plan, subject))
    }
    faults = []
    notes = []
    required_tolerances = set()
    for planned in plan.faults:
        if planned.id not in needed_tolerance:
            faults.append(planned)
        elif planned.required or needed_tolerance[planned.id] in tested:
            faults.append(planned)
            required_tolerances.add(needed_tolerance[planned.id])
        else:
            notes.append(f"no {planned.what}: {not_tolerated(subject, needed_tolerance[planned.id])}")
    tolerates = tuple(sorted(required_tolerances))
    return replace(plan, faults=tuple(faults), fitted=(*plan.fitted, *notes), tolerates=tolerates)


def _missing_tolerance(planned: PlannedFault, plan: Plan, subject: Subject) -> str:
    """Return the word of `tolerates` that the fault needs, if the subject file neither has nor implies it."""
    types = [entry.workload or entry.type for entry in plan.objects]
    if types and wiped_by([planned], restores=True) and not subject.survives_wipes(types):
        return "lost-disks"
    if isinstance(planned.fault, Leave):
        correct_node_leaves = not set(planned.fault.nodes).issubset(byzantine_seats(plan))
        return "leaves" if correct_node_leaves and not subject.survives_leaves(types) else ""
    word = planned.fault.tolerance()
    return "" if word in subject.tolerates else word


def with_last_writes(plan: Plan) -> Plan:
    """Add the checker for the types that only the nodes' own reports would judge.  It must know every write."""
    if any(check.name == last_writes.NAME for check in plan.checks):
        return plan
    if strategy_seats(plan) or plan.expect.anomalies:  # Byzantine nodes make writes that no client has sent
        return plan
    if not any(op.type in last_writes.JUDGED and op.action != "read" for op in plan.operations):
        return plan
    return replace(plan, checks=(*plan.checks, CheckEntry(last_writes.NAME, {})))


def _unfitted(campaign: Campaign, seed: int, where: RunTarget, source: str, outline: bool) -> Plan:
    subject = where.subject
    plan = compile_campaign(
        campaign,
        seed,
        source=source,
        transport=where.transport,
        takes=subject.takes,
        outline=outline,
        roles=subject.layout,
        stand_ins=subject.stand_ins,
        operator_actions=subject.operator_actions,
    )
    if plan.roles and plan.cluster.nodes != campaign.cluster.nodes:
        plan = replace(plan, fitted=(f"the cluster of {subject.name}: {in_words(plan.roles)}",))
    return plan


def _fitted(campaign: Campaign, seed: int, where: RunTarget, source: str, outline: bool) -> Plan:
    drawn = campaign.drawn(seed, source)[0] if isinstance(campaign, OpenCampaign) else campaign
    transports = transports_for(replace(drawn, fit=campaign.fit), where)
    transport = where.transport or transports[0]
    support = BACKENDS[where.backend].support(probe_plan(transport), where.subject)
    capabilities = [name for name, reason_against in support.items() if not reason_against]
    if campaign.is_bundled:
        capabilities = [name for name in capabilities if not is_unclaimed(name, where.subject)]
    with_relay = BACKENDS[where.backend].support(probe_plan(transport, "relayed"), where.subject)
    drawn = for_own_protocol(drawn, where.subject, with_relay) or drawn
    fitting = Fitting(drawn, seed, where.subject, capabilities)
    fitted, notes = fitting.campaign, fitting.notes
    if longer := with_time_for_sides(fitted, where.subject):
        fitted = longer
        notes.append(f"{fitted.load_s:g} s of load, for the times in the [quorum] of {where.subject.name}")
    if slower := for_restarts(fitted, where.subject.round_s or where.subject.kind.round_s, where.restart_s):
        fitted = slower
        notes.append(f"slower faults, because a restart took {where.restart_s:.1f} s")
    if longer := with_load_beyond_restarts(fitted, where.restart_s):
        fitted = longer
        notes.append(f"a longer load, because a restart took {where.restart_s:.1f} s")
    if lighter := with_affordable_load(fitted, where.operation_s):
        fitted = lighter
        notes.append(f"fewer operations, because each has cost {where.operation_s * 1000:.0f} ms of CPU time")
    has_known_cost = campaign.is_bundled and where.subject.kind.budgets and not has_virtual_time(where.backend)
    if has_known_cost and (factor := slow_motion_factor(fitted, transport, usable_cores())) > 1:
        fitted = in_slow_motion(fitted, factor)
        notes.append(f"all times and intervals {factor:g} times as long, so that the nodes do not fill this machine")
    if transport not in drawn.cluster.transports:
        notes.append(f"over {transport} instead of {drawn.cluster.transports[0]}")
    fitted = replace(fitted, cluster=replace(fitted.cluster, transports=transports))
    compile_for_subject = partial(
        compile_campaign,
        seed=seed,
        source=source,
        transport=transport,
        takes=where.subject.takes,
        outline=outline,
        stand_ins=where.subject.stand_ins,
        operator_actions=where.subject.operator_actions,
    )

    def make_plan(sized: Campaign, roles: tuple[Role, ...] = ()) -> Plan:
        return compile_for_subject(with_gossip_to_all(sized, where.subject), roles=roles)

    try:
        if has_odd_size(drawn, _draw_for(drawn, seed, where)):
            plan = make_plan(fitted)
        else:
            fitted, plan = _on_cluster_of(where.subject, fitted, seed, make_plan)
    except BadInput:
        compile_campaign(campaign, seed, source=source)  # its error names the place in the file
        raise
    plan = with_drawn_faults(plan, fitted, where.subject)
    skipped = skipped_faults(plan, where.backend, where.subject)
    notes += [*plan.fitted, *(f"no {fault.what}: {reason}" for fault, reason in skipped)]
    plan = replace(without_skipped(plan, skipped), fitted=tuple(dict.fromkeys(notes)))
    if campaign.fit.opening and skipped and not plan.faults:  # it would only repeat the run without faults
        _, reason = skipped[0]
        return replace(plan, unsuited=plan.unsuited or reason)
    return plan


def _on_cluster_of(
    subject: Subject, campaign: Campaign, seed: int, make_plan: Callable[..., Plan]
) -> tuple[Campaign, Plan]:
    """Return the campaign and its plan, on the subject's own cluster if it has one.  Raises BadInput."""
    roles = subject.layout or rounded_layout(subject, campaign.cluster.nodes)
    if not roles:
        return campaign, make_plan(campaign)
    nodes = in_words(roles)
    if subject.layout:
        move, change = onto_roles, f"the cluster of {subject.name}: {nodes}"
    else:
        move, change = onto_rounded, f"{nodes} instead of {campaign.cluster.nodes}: {subject.name} needs 3f + 1"
    try:
        moved, notes = move(campaign, roles, seed)
        return moved, replace(make_plan(moved, roles=roles), fitted=(change, *notes))
    except (Unfit, BadInput) as error:
        why = error.problem if isinstance(error, BadInput) else str(error)
        return campaign, replace(make_plan(campaign), unsuited=f"the campaign does not suit {nodes} ({why})")


def transports_for(campaign: Campaign, where: RunTarget) -> tuple[Transport, ...]:
    """Return the transports over which the campaign runs at `where`, the default first.

    A campaign that fits itself also runs another subject over the transport that was asked for, or over its only one.
    """
    written, subject = campaign.cluster.transports, where.subject
    if subject.kind.own_clients and where.transport is None:
        return written[:1]  # a server chooses its own protocols
    has_no_sockets = BACKENDS[where.backend].virtual_time and (subject.kind.in_python or not subject.kind.contract)
    if not campaign.fit.enabled or subject.kind.budgets or has_no_sockets:
        return written
    if where.transport is not None:
        return (where.transport,)
    in_common = tuple(transport for transport in written if transport in subject.transports)
    return in_common or subject.transports


def fault_kinds(plan: Plan) -> dict[str, tuple[str, ...]]:
    """Return the kinds of each fault, by the fault's id: for example ("latency", "loss") or ("power loss",)."""
    kinds: dict[str, tuple[str, ...]] = {}
    for planned in plan.faults:
        if isinstance(planned.fault, Custom):
            kinds[planned.id] = (planned.fault.name,)
        elif isinstance(planned.fault, ReactiveFault):  # it may never use some of what it needs
            kinds[planned.id] = tuple(map(kind_named, planned.fault.capabilities()))
        else:
            kinds[planned.id] = tuple(dict.fromkeys(map(kind_named, planned.fault.needs())))
    return kinds
