"""Draws the configuration of the nodes in a run.

Tiny limits let a short run reach code that otherwise takes hours of load, such as the handling of a full buffer.
`plan_for` applies these steps last, and the plan records each drawn value as a `Setting`.

- The simulated reference mesh gets limits and intervals from `MESH_CHOICES`, in bundled campaigns only.  Most are drawn
  only for *swarms*, the campaigns whose faults differ from seed to seed.
- Any other subject gets one value for each of its `options` for which the subject file lists several choices.

In both cases, the first choice is the default.

Two more steps concern only the simulated mesh.  `with_all_reports` turns on its optional reports, so that checkers can
judge them.  `with_waits` decides whether nodes make *waits* during the load: calls such as `wait_until_replicated`,
which return when the peers have this node's writes, or when this node has theirs.
"""

from __future__ import annotations

from msgspec.structs import replace

from faults.kinds.restore import Restore
from harness.fit.draws import pressure
from harness.fit.draws.draw import Draw
from harness.plan.campaign import Campaign, CheckSpec
from harness.plan.limits import SECOND
from harness.plan.plan import Plan, byzantine_seats, nodes_under
from harness.plan.settings import MESH_CHOICES, Setting
from harness.plan.with_setting import with_setting

RUNS_SHARE = 0.5
"""The share of the mesh's swarm runs that get drawn settings."""
SETTINGS_SHARE = 0.3
"""The share of the settings that such a run changes.  It is small, because one tiny limit can hide the next."""
THROTTLES = ("quota_share", "pull_heads_max", "delta_frames_max", "pending_commits_max", "requests_waiting_max")
"""The limits that slow the mesh down when they are small."""
UNDER_PRESSURE_SHARE = 0.6
"""The share of the throttles that a run of `swarm-pressure` changes."""
THROTTLED_DEADLINE_NS = 20 * SECOND
"""The deadline for convergence with a small throttle.  The computed deadline assumes no throttling."""
COMPACTION = ("checkpoint_bytes", "cache_bytes")
COMPACTION_SHARE = 1 / 3
"""The share of runs with frequent checkpoints and a small cache.  Such a run takes about a fifth longer."""
FORGETTING = "forget_after_ns"
FORGETTING_SHARE = 0.7
"""Of the runs with seed nodes, the share in which nodes forget a silent peer within seconds."""
WAITS_SHARE = 0.4
"""The share of swarm runs in which nodes make calls such as `wait_until_replicated`."""


def with_drawn_settings(plan: Plan, campaign: Campaign, draw: Draw) -> Plan:
    """Return the plan with the settings that its seed draws.

    The short runs at the start of a sweep (`fit.opening`) and the runs that measure latency (`punctual`) keep the
    defaults of a subject's options.  They are the evidence for the system as it is normally configured.
    """
    if draw.is_simulated_mesh:
        if not campaign.is_bundled:
            return plan
        if campaign.is_swarm:
            plan = _with_mesh_settings(plan, draw)
        return _with_short_retention(plan, draw)
    for path, choices in draw.subject.option_choices:
        keeps_default = campaign.fit.opening or plan.punctual
        value = choices[0] if keeps_default else draw.random(".".join(path)).choice(choices)
        plan = with_setting(plan, Setting(path, value, usual=choices[0]))
    return plan


def _with_mesh_settings(plan: Plan, draw: Draw) -> Plan:
    """Change some limits and intervals of the mesh, unless the campaign has a budget for availability.

    With tiny limits, a correct mesh might refuse more requests than such a budget allows.
    """
    has_availability_budget = any(check.name == "availability" and check.options for check in plan.checks)
    is_pressure_run = draw.campaign == pressure.SWARM
    is_selected = is_pressure_run or draw.random("settings").random() < RUNS_SHARE
    if has_availability_budget or not is_selected:
        return plan
    for name, (default, *others) in MESH_CHOICES.items():
        if name in (*COMPACTION, FORGETTING):  # `_with_short_retention` draws these
            continue
        random = draw.random(name)
        share = UNDER_PRESSURE_SHARE if is_pressure_run and name in THROTTLES else SETTINGS_SHARE
        if random.random() >= share:
            continue
        # A Byzantine node can fork its log.  A request for missing commits (a pull) must then have room to name the
        # newest commit (the head) of each branch.
        if name == "pull_heads_max" and byzantine_seats(plan):
            continue
        if name == "requests_waiting_max" and _has_load_in_lockstep(plan):
            continue
        plan = with_setting(plan, Setting((name,), random.choice(others), default))
        if name in THROTTLES:
            plan = replace(plan, cluster=replace(plan.cluster, deadline_ns=THROTTLED_DEADLINE_NS))
    return plan


def _with_short_retention(plan: Plan, draw: Draw) -> Plan:
    """In some runs, let the nodes make checkpoints, evict their caches or forget peers within seconds.

    No client or peer can notice a checkpoint or an eviction, so any bundled campaign may draw them.
    """
    names: list[str] = []
    if draw.random("compaction").random() < COMPACTION_SHARE:
        names += COMPACTION
    if plan.cluster.seeds and draw.random("forgetting").random() < FORGETTING_SHARE:
        names.append(FORGETTING)
    for name in names:
        default, *others = MESH_CHOICES[name]
        plan = with_setting(plan, Setting((name,), draw.random(name).choice(others), default))
    return plan


def _has_load_in_lockstep(plan: Plan) -> bool:
    """Return whether the requests of some type mostly arrive in simultaneous batches.

    The first writes of each batch would fill a tiny request buffer, so some type or action might never get an answer.
    """
    times_by_type: dict[str, list[int]] = {}
    for operation in plan.operations:
        times_by_type.setdefault(operation.type, []).append(operation.at_ns)
    return any(len(set(times)) < len(times) / 2 for times in times_by_type.values())


def with_all_reports(swarm: Campaign, draw: Draw) -> Campaign:
    """Let the simulated mesh report which peers it gossips with and how full its buffers are.  Add the checks for both.

    The checks do not require a report, because a node may be killed before it sends one.
    """
    if not draw.is_simulated_mesh:
        return swarm
    checks = (CheckSpec(name=name, options={"required": False}) for name in ("selection", "resources"))
    cluster = replace(swarm.cluster, observe=("selections", "resources"))
    return replace(swarm, cluster=cluster, checks=(*swarm.checks, *checks))


def with_waits(plan: Plan, campaign: Campaign, draw: Draw) -> Plan:
    """Decide whether nodes of the simulated mesh make calls such as `wait_until_replicated` during the load.

    The simulator then inspects the nodes, to check that no call returns before the writes have really arrived
    (`harness.backends.simulator.audit`).

    A waiting node sends extra messages, and these can hide a bug by delivering what the bug has left out.  So most runs
    have no waits.  A plan that restores a node from a backup always has them, because that is the hardest case: the
    restored node has lost writes that it had already told its peers about.
    """
    if not (draw.is_simulated_mesh and campaign.is_bundled):
        return plan
    is_drawn = campaign.is_swarm and draw.random("waits").random() < WAITS_SHARE
    return replace(plan, waits=is_drawn or bool(nodes_under(Restore, plan.faults)))
