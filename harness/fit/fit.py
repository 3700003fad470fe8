"""Turns a campaign into the plan for one seed, subject and backend.  Every run starts with `plan_for`.

A *campaign* describes a test, and the *subject* is the system under test.  A *plan* lists each operation and fault of
one run with its time.  A *sweep* runs many campaigns and seeds, and begins with a few short runs, its *opening*.

The *bundled* campaigns, which come with the harness, were written for the reference mesh in the simulator.  *Fitting*
adapts them to another subject.  For example, it replaces a data type that the subject lacks, and drops a fault that the
subject does not claim to tolerate.  Such changes leave notes in `plan.fitted`.

A plan is made in four stages:

1. Draw.  A *swarm* is a campaign whose faults differ from seed to seed.  For a bundled swarm, `harness.fit.draws` also
   draws the cluster size, the length and the load.
2. Fit the campaign (`_compile_fitted`).  This happens only if the campaign has `fit.enabled`, as all bundled campaigns
   do.  Any other campaign runs as written.
3. Compile.  `harness.plan.compiler` draws the operations and the faults from the seed.
4. Apply the subject's claims (`_apply_claims`).  This sets the checks, their options and the deadline from the subject
   file, also for a user's campaign.

`fit.enabled` only permits changes, and a user may set it.  `is_bundled` says that a campaign is ours, and therefore
must not demand more than the subject file claims.

Fitting never rejects a campaign.  If something essential to the campaign is impossible, it stays in the plan, or
`plan.unsuited` gets a reason.  `runnable.obstacles.plan_obstacles` then explains why the plan cannot run.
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
    with_claims,
    with_data_in_memory,
    with_durable_keys,
    with_faults_that_may_miss,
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
from harness.fit.checks.quorum import (
    with_gossip_to_all,
    with_majority_partitions,
    with_quorum,
    with_time_for_quorum_changes,
)
from harness.fit.checks.unclaimed import is_unclaimed, without_unclaimed
from harness.fit.cluster.byzantine_quorums import onto_rounded, rounded_layout, why_no_quorum_stays, why_too_few_nodes
from harness.fit.cluster.images import with_images
from harness.fit.cluster.pace import slowed_for_restarts, with_load_beyond_restarts
from harness.fit.cluster.roles import Unfit, describe_roles, onto_roles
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
from harness.fit.replay.changed_keys import with_recorded_keys
from harness.fit.runnable.abilities import probe_plan, skipped_faults, without_skipped
from harness.fit.runnable.suitability import why_checks_are_missing, why_no_majority_stays, why_unsuited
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
    """What a campaign runs against: a subject on a backend, and what a sweep has measured about their speed."""

    backend: str = "sim"
    subject: Subject = REFERENCE
    transport: Transport | None = None
    """None selects the campaign's first transport."""
    restart_s: float = 0.0
    """How long real nodes took to serve again after a kill, or 0 if that was not measured."""
    operation_s: float = 0.0
    """The CPU time of one operation on a simulated server, or 0 if that was not measured."""


SIMULATOR = RunTarget()
"""The default target: the reference mesh in the simulator."""


def plan_for(campaign: Campaign, seed: int, target: RunTarget, *, source: str, outline: bool = False) -> Plan:
    """Return the plan of `campaign` for this seed and target.  Raises BadInput.

    `source` names the campaign in error messages.  With `outline`, the plan has no operations and no deadline.  An
    outline is much cheaper to make, and is enough to decide whether the campaign can run.
    """
    draw = _draw_for(campaign, seed, target)
    expanded = campaign
    if campaign.is_bundled and campaign.is_swarm and not asks_for_budgets(campaign):
        expanded = drawn_campaign(_resolve_ranges(campaign, seed, source), draw)
    plan = _plan_by_kind(expanded, seed, target, source, outline)
    plan = replace(plan, unsuited=why_impossible(campaign, draw) or plan.unsuited)
    plan = with_waits(plan, campaign, draw)
    return with_drawn_settings(_with_start_date(plan, target), campaign, draw)


def _with_start_date(plan: Plan, target: RunTarget) -> Plan:
    """Return the plan with a random start date for the simulated wall clocks.

    A native server gets no date, because its clocks must start while its TLS certificates are valid
    (`lockstep.servers.wall_start`).  A Python program can have any date, because `aio.net.openssl` checks its
    certificates.
    """
    kind = target.subject.kind
    is_native_server = (kind.has_adapter or kind.contract) and not kind.in_python
    if is_native_server or not has_virtual_time(target.backend):
        return plan
    return replace(plan, start_date=drawn_start_date(plan.seed, plan.campaign))


def _draw_for(campaign: Campaign, seed: int, target: RunTarget) -> Draw:
    return Draw(campaign.name, seed, target.subject, has_virtual_time(target.backend))


def _plan_by_kind(campaign: Campaign, seed: int, target: RunTarget, source: str, outline: bool) -> Plan:
    """Make the plan, with extra steps for three special kinds of campaign.

    These are campaigns that test latency budgets, swarms that also get faults which the subject claims to tolerate,
    and the short runs of a sweep's opening.
    """
    if asks_for_budgets(campaign):
        return _plan_with_budgets(campaign, seed, target, source, outline)
    if campaign.is_bundled and (plan := _plan_with_claimed_faults(campaign, seed, target, source, outline)):
        return plan
    if not (campaign.fit.enabled and campaign.fit.opening):
        return _make_plan(campaign, seed, target, source, outline)
    simulated = has_virtual_time(target.backend)
    campaign = for_each_type(_resolve_ranges(campaign, seed, source), target.subject, simulated=simulated)
    plan = _make_plan(campaign, seed, target, source, outline)
    if simulated:
        return in_bursts(plan)
    return replace(plan, may_fill_machine=is_dense(campaign))


def _plan_with_budgets(campaign: Campaign, seed: int, target: RunTarget, source: str, outline: bool) -> Plan:
    """Return the plan of a campaign that tests the latency budgets in the subject file."""
    subject = target.subject
    resolved = _resolve_ranges(campaign, seed, source)
    if not campaign.is_bundled:
        if subject.latency:
            campaign = with_budgets(resolved, subject.latency.budgets)
        return _make_plan(campaign, seed, target, source, outline)
    if reason := why_no_budgets(resolved, subject):
        plan = _make_plan(replace(resolved, faults=()), seed, target, source, outline)
        return replace(plan, unsuited=reason)
    sized = with_claimed_load(resolved, subject, restart_s=target.restart_s)
    # The load already allows for restarts.  If fitting slowed the faults down, too, they would need yet more time.
    plan = _make_plan(sized, seed, replace(target, restart_s=0.0), source, outline)
    return with_early_end(plan, subject)


def _plan_with_claimed_faults(
    campaign: Campaign, seed: int, target: RunTarget, source: str, outline: bool
) -> Plan | None:
    """Return the plan of a swarm with extra faults that test one claim of the subject, such as surviving a lost disk.

    Return None if this seed draws no claim, or if the claim's faults are impossible in this run.
    """
    if not campaign.is_swarm or is_costly(campaign) or not draws_a_claim(seed):
        return None
    swarm = _resolve_ranges(campaign, seed, source)
    extended = with_claimed_faults(swarm, seed, target.subject)
    if extended is None:
        return None
    try:
        plan = _make_plan(extended, seed, target, source, outline)
    except BadInput:  # the extra faults conflict with the swarm's own
        return None
    main_kind = kind_of(extended.faults[len(swarm.faults)])
    has_fault = any(kind_of(planned.fault) == main_kind for planned in plan.faults)
    return plan if has_fault and not subject_obstacles(plan, target.subject) else None


def _resolve_ranges(campaign: Campaign, seed: int, source: str) -> Campaign:
    """Return the campaign with a drawn value for each range in its file, such as `{ from = 4, to = 7 }`.

    The draw decodes the file again.  Only `campaign.fit` is carried over, because earlier steps may have changed it.
    """
    if not isinstance(campaign, OpenCampaign):
        return campaign
    return replace(campaign.drawn(seed, source)[0], fit=campaign.fit)


def _make_plan(campaign: Campaign, seed: int, target: RunTarget, source: str, outline: bool) -> Plan:
    """Fit the campaign, compile it and apply the subject's claims: stages 2 to 4."""
    subject = target.subject
    campaign = replace(campaign, python_path=(*subject.python_path, *campaign.python_path))
    has_no_data = not subject.types and not campaign.workloads
    checks_membership = any(check.name == CHECK for check in campaign.checks)
    if has_no_data and not checks_membership:  # without data, only the membership lists can be checked
        campaign = replace(campaign, checks=(*campaign.checks, CheckSpec(name=CHECK)))
    if subject.quorum is not None:
        campaign = with_majority_partitions(_resolve_ranges(campaign, seed, source), subject) or campaign
    is_simulated_mesh = replace(target, transport=None) == SIMULATOR  # the bundled campaigns were written for this
    if campaign.fit.enabled and not is_simulated_mesh:
        plan = _compile_fitted(campaign, seed, target, source, outline)
    else:
        plan = _compile_as_written(campaign, seed, target, source, outline)
    if campaign.walks_list:  # the campaign `partial-faults`, whose seeds take their faults from a fixed list
        plan = with_listed_cases(plan, subject, partial(_may_draw, campaign=campaign, plan=plan, target=target))
    if campaign.fit.enabled:
        if not subject.kind.contract:
            plan = with_stale_reads(plan, subject)
        if campaign.is_bundled:
            plan = without_unclaimed(plan, subject)
        plan = _drop_untolerated_faults(plan, campaign, subject)
        plan = replace(plan, unsuited=_why_plan_is_unsuited(plan, campaign, subject))
        # `with_drawn_chain` drops some requests and moves others.  Runs that measure latency (`punctual`) and runs of
        # `partial-faults` cannot allow that.
        needs_exact_load = plan.punctual or campaign.walks_list
        if _resolve_ranges(campaign, seed, source).is_swarm and not needs_exact_load:
            plan = with_drawn_chain(plan)
    plan = _apply_claims(plan, campaign, target)
    why_unchecked = why_checks_are_missing(campaign, plan, subject, simulated=has_virtual_time(target.backend))
    return replace(plan, unsuited=plan.unsuited or why_unchecked)


def _why_plan_is_unsuited(plan: Plan, campaign: Campaign, subject: Subject) -> str:
    """Return the first reason why the plan of a fitted campaign does not suit the subject, or ""."""
    reason = (
        why_unsuited(campaign, subject)
        or why_too_few_nodes(plan, subject)
        or plan.unsuited
        or why_no_majority_stays(plan, subject)
        or why_no_quorum_stays(plan, subject)
    )
    # Each bundled campaign with a roster (a fixed list of voters) sends writes that a quorum must confirm.  Test for
    # the roster and not for these writes, because an outline has no operations.
    if not reason and campaign.is_bundled and plan.cluster.roster:
        return why_no_roster(subject) or ""
    return reason


def _apply_claims(plan: Plan, campaign: Campaign, target: RunTarget) -> Plan:
    """Adapt a compiled plan to what the subject file claims.

    The order of the steps matters: a step may set options of a check that an earlier step has added.
    """
    subject = target.subject
    if link_limit(plan.faults) and _can_do("small-frames", plan, target):
        plan = with_link_limit(plan, plan.faults)
    refused = [name for name in TAKES if name not in subject.takes]  # kinds of input, such as "long-strings"
    if subject.kind.contract and refused:
        plan = replace(plan, fitted=(*plan.fitted, f"{subject.name} does not take {', '.join(refused)}"))
    can_do = partial(_may_draw, campaign=campaign, plan=plan, target=target)
    slowdown = slowdown_of_commands(_resolve_ranges(campaign, plan.seed, campaign.name), target.operation_s)
    plan = with_recorded_keys(plan, subject)
    plan = with_subjects_deadline(plan, subject)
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
        plan = with_spared_disks(plan, subject, can_lose_power=_can_do("kill-lose-unsynced", plan, target))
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
    plan = with_warm_up(plan, _resolve_ranges(campaign, plan.seed, campaign.name), subject)
    if subject.kind.has_adapter:
        plan = with_server_checks(plan)
    if subject.kind.unmodified:
        plan = with_min_answers(plan)
    if is_single_node_trial(campaign, subject):
        plan = judged_by_data(plan, subject)
    if has_virtual_time(target.backend) and not subject.kind.in_python:
        has_races = any(spec.lockstep for spec in campaign.workloads)
        scheduling = drawn_scheduling(plan.seed, plan.campaign, has_races=has_races, judges_latency=plan.punctual)
        plan = with_images(replace(plan, scheduling=scheduling.suited_to(plan.faults)), subject)
    return plan


def _can_do(capability: str, plan: Plan, target: RunTarget) -> bool:
    """Return whether the backend has this capability, such as "kill-wipe", for the subject."""
    reason_against = BACKENDS[target.backend].support(plan, target.subject)[capability]
    return not reason_against


def _may_draw(capability: str, campaign: Campaign, plan: Plan, target: RunTarget) -> bool:
    """Return whether a fault may use this capability.

    The backend must have it.  In a bundled campaign, the subject file must not have opted out of it, either.
    """
    if campaign.is_bundled and is_unclaimed(capability, target.subject):
        return False
    return _can_do(capability, plan, target)


def _drop_untolerated_faults(plan: Plan, campaign: Campaign, subject: Subject) -> Plan:
    """Drop the optional faults that the subject does not claim to tolerate.

    A required fault stays, and the tolerance that it needs goes into `plan.tolerates`.  The plan then cannot run.
    Some bundled campaigns exist to test one tolerance.  Their fault is treated as required here: it is optional only
    because it may find nothing to hit.
    """
    tested = {name for name, claim in TOLERANCES.items() if campaign.is_bundled and campaign.name in claim.runs}
    missing_by_fault = {planned.id: _missing_tolerance(planned, plan, subject) for planned in plan.faults}
    faults = []
    notes = []
    required_tolerances = set()
    for planned in plan.faults:
        missing = missing_by_fault[planned.id]
        if not missing:
            faults.append(planned)
        elif planned.required or missing in tested:
            faults.append(planned)
            required_tolerances.add(missing)
        else:
            notes.append(f"no {planned.what}: {not_tolerated(subject, missing)}")
    tolerates = tuple(sorted(required_tolerances))
    return replace(plan, faults=tuple(faults), fitted=(*plan.fitted, *notes), tolerates=tolerates)


def _missing_tolerance(planned: PlannedFault, plan: Plan, subject: Subject) -> str:
    """Return the entry that the subject's `tolerates` lacks for this fault, such as "lost-disks", or ""."""
    types = [entry.workload or entry.type for entry in plan.objects]
    if types and wiped_by([planned], restores=True) and not subject.survives_wipes(types):
        return "lost-disks"
    if isinstance(planned.fault, Leave):
        correct_node_leaves = not set(planned.fault.nodes).issubset(byzantine_seats(plan))
        return "leaves" if correct_node_leaves and not subject.survives_leaves(types) else ""
    tolerance = planned.fault.tolerance()
    return "" if tolerance in subject.tolerates else tolerance


def with_last_writes(plan: Plan) -> Plan:
    """Add the checker `last_writes` if the plan writes to a type that it judges.

    Without it, only the nodes' own reports would vouch for these types.  The checker must know every write.
    """
    if any(check.name == last_writes.NAME for check in plan.checks):
        return plan
    if strategy_seats(plan) or plan.expect.anomalies:  # Byzantine nodes make writes that no client has sent
        return plan
    if not any(op.type in last_writes.JUDGED and op.action != "read" for op in plan.operations):
        return plan
    return replace(plan, checks=(*plan.checks, CheckEntry(last_writes.NAME, {})))


def _compile_as_written(campaign: Campaign, seed: int, target: RunTarget, source: str, outline: bool) -> Plan:
    """Compile the campaign as it is written.  If the subject file defines the cluster, that cluster is used."""
    subject = target.subject
    plan = compile_campaign(
        campaign,
        seed,
        source=source,
        transport=target.transport,
        takes=subject.takes,
        outline=outline,
        roles=subject.layout,
        stand_ins=subject.stand_ins,
        operator_actions=subject.operator_actions,
    )
    if plan.roles and plan.cluster.nodes != campaign.cluster.nodes:
        plan = replace(plan, fitted=(f"the cluster of {subject.name}: {describe_roles(plan.roles)}",))
    return plan


def _compile_fitted(campaign: Campaign, seed: int, target: RunTarget, source: str, outline: bool) -> Plan:
    """Fit the campaign to the target, compile it, and drop the optional faults that the backend cannot inject."""
    subject = target.subject
    resolved = campaign.drawn(seed, source)[0] if isinstance(campaign, OpenCampaign) else campaign
    transports = transports_for(replace(resolved, fit=campaign.fit), target)
    transport = target.transport or transports[0]
    support = BACKENDS[target.backend].support(probe_plan(transport), subject)
    capabilities = [name for name, reason_against in support.items() if not reason_against]
    if campaign.is_bundled:
        capabilities = [name for name in capabilities if not is_unclaimed(name, subject)]
    support_with_relay = BACKENDS[target.backend].support(probe_plan(transport, "relayed"), subject)
    resolved = for_own_protocol(resolved, subject, support_with_relay) or resolved

    fitting = Fitting(resolved, seed, subject, capabilities)
    fitted, speed_notes = _fit_speed(fitting.campaign, target, transport)
    notes = [*fitting.notes, *speed_notes]
    if transport not in resolved.cluster.transports:
        notes.append(f"over {transport} instead of {resolved.cluster.transports[0]}")
    fitted = replace(fitted, cluster=replace(fitted.cluster, transports=transports))

    def make_plan(sized: Campaign, roles: tuple[Role, ...] = ()) -> Plan:
        return compile_campaign(
            with_gossip_to_all(sized, subject),
            seed,
            source=source,
            transport=transport,
            takes=subject.takes,
            outline=outline,
            roles=roles,
            stand_ins=subject.stand_ins,
            operator_actions=subject.operator_actions,
        )

    try:
        if has_odd_size(resolved, _draw_for(resolved, seed, target)):  # the size is not 3f + 1 on purpose
            plan = make_plan(fitted)
        else:
            fitted, plan = _compile_on_subjects_cluster(subject, fitted, seed, make_plan)
    except BadInput:
        # If the campaign is wrong as written, prefer that error, because it names the place in the file.
        compile_campaign(campaign, seed, source=source)
        raise

    plan = with_faults_that_may_miss(plan, fitted, subject)
    skipped = skipped_faults(plan, target.backend, subject)
    notes += plan.fitted
    notes += [f"no {fault.what}: {reason}" for fault, reason in skipped]
    plan = replace(without_skipped(plan, skipped), fitted=tuple(dict.fromkeys(notes)))
    if campaign.fit.opening and skipped and not plan.faults:  # the opening already has a run without faults
        _, reason = skipped[0]
        return replace(plan, unsuited=plan.unsuited or reason)
    return plan


def _fit_speed(campaign: Campaign, target: RunTarget, transport: Transport) -> tuple[Campaign, list[str]]:
    """Adapt the times and rates to the speed of the subject and of this machine.  Return the campaign and the notes."""
    subject = target.subject
    notes = []
    if longer := with_time_for_quorum_changes(campaign, subject):
        campaign = longer
        notes.append(f"{campaign.load_s:g} s of load, for the times in the [quorum] of {subject.name}")
    if slower := slowed_for_restarts(campaign, subject.round_s or subject.kind.round_s, target.restart_s):
        campaign = slower
        notes.append(f"slower faults, because a restart took {target.restart_s:.1f} s")
    if longer := with_load_beyond_restarts(campaign, target.restart_s):
        campaign = longer
        notes.append(f"a longer load, because a restart took {target.restart_s:.1f} s")
    if lighter := with_affordable_load(campaign, target.operation_s):
        campaign = lighter
        notes.append(f"fewer operations, because each has cost {target.operation_s * 1000:.0f} ms of CPU time")
    is_real_mesh = subject.kind.budgets and not has_virtual_time(target.backend)
    if campaign.is_bundled and is_real_mesh:  # only then is the CPU cost known before the run
        factor = slow_motion_factor(campaign, transport, usable_cores())
        if factor > 1:
            campaign = in_slow_motion(campaign, factor)
            change = f"all times and intervals {factor:g} times as long"
            notes.append(f"{change}, so that the nodes do not fill this machine")
    return campaign, notes


def _compile_on_subjects_cluster(
    subject: Subject, campaign: Campaign, seed: int, make_plan: Callable[..., Plan]
) -> tuple[Campaign, Plan]:
    """Move the campaign onto the cluster that the subject needs, and return it with its plan.  Raises BadInput.

    That cluster has the roles in the subject file, or 3f + 1 nodes for a Byzantine-tolerant subject.  If the campaign
    cannot be moved, it is compiled on its own cluster, and the plan is marked as unsuited.
    """
    roles = subject.layout or rounded_layout(subject, campaign.cluster.nodes)
    if not roles:
        return campaign, make_plan(campaign)
    cluster_text = describe_roles(roles)
    if subject.layout:
        move, note = onto_roles, f"the cluster of {subject.name}: {cluster_text}"
    else:
        move, note = onto_rounded, f"{cluster_text} instead of {campaign.cluster.nodes}: {subject.name} needs 3f + 1"
    try:
        moved, notes = move(campaign, roles, seed)
        return moved, replace(make_plan(moved, roles=roles), fitted=(note, *notes))
    except (Unfit, BadInput) as error:
        reason = error.problem if isinstance(error, BadInput) else str(error)
        return campaign, replace(make_plan(campaign), unsuited=f"the campaign does not suit {cluster_text} ({reason})")


def transports_for(campaign: Campaign, target: RunTarget) -> tuple[Transport, ...]:
    """Return the transports over which the campaign can run on the target.  The first is the default.

    Normally these are the transports that the campaign names.  A fitted campaign can also use the transport that the
    user asked for, or the subject's own transports if it shares none with them.
    """
    named, subject = campaign.cluster.transports, target.subject
    if subject.kind.own_clients and target.transport is None:
        return named[:1]  # a server chooses its own protocols
    has_no_sockets = BACKENDS[target.backend].virtual_time and (subject.kind.in_python or not subject.kind.contract)
    if not campaign.fit.enabled or subject.kind.budgets or has_no_sockets:
        return named
    if target.transport is not None:
        return (target.transport,)
    in_common = tuple(transport for transport in named if transport in subject.transports)
    return in_common or subject.transports


def fault_kinds(plan: Plan) -> dict[str, tuple[str, ...]]:
    """Return the kinds of each fault, by the fault's id: for example ("latency", "loss") or ("power loss",)."""
    kinds: dict[str, tuple[str, ...]] = {}
    for planned in plan.faults:
        if isinstance(planned.fault, Custom):
            kinds[planned.id] = (planned.fault.name,)
        elif isinstance(planned.fault, ReactiveFault):  # it acts on what it observes, and may not use all its `needs`
            kinds[planned.id] = tuple(map(kind_named, planned.fault.capabilities()))
        else:
            kinds[planned.id] = tuple(dict.fromkeys(map(kind_named, planned.fault.needs())))
    return kinds
