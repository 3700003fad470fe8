"""Draws the settings of a run.  Tiny limits let a short run reach what otherwise takes hours of load."""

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

MESH_SHARE, EACH_SHARE = 0.5, 0.3
"""The share of the runs with drawn settings, and of the settings in such a run.  One tiny limit can hide the next."""
THROTTLES = ("quota_share", "pull_heads_max", "delta_frames_max", "pending_commits_max", "requests_waiting_max")
UNDER_PRESSURE_SHARE = 0.6
THROTTLED_DEADLINE_NS = 20 * SECOND
"""The computed deadline assumes that these limits hold nothing back."""
COMPACTION = ("checkpoint_bytes", "cache_bytes")
COMPACTION_SHARE = 1 / 3
"""Such a run takes about a fifth longer."""
FORGETTING = "forget_after_ns"
FORGETTING_SHARE = 0.7


def with_drawn_settings(plan: Plan, campaign: Campaign, draw: Draw) -> Plan:
    """The opening and the budgets for latency are evidence for the system as it is run, with each first choice."""
    if draw.is_simulated_mesh:
        if not campaign.is_bundled:
            return plan
        plan = _with_mesh_settings(plan, draw) if campaign.is_swarm else plan
        return _with_a_short_memory(plan, draw)
    for path, choices in draw.subject.option_choices:
        is_usual = campaign.fit.opening or plan.punctual
        value = choices[0] if is_usual else draw.random(".".join(path)).choice(choices)
        plan = with_setting(plan, Setting(path, value, usual=choices[0]))
    return plan


def _with_mesh_settings(plan: Plan, draw: Draw) -> Plan:
    demands_answers = any(check.name == "availability" and check.options for check in plan.checks)
    is_about_limits = draw.campaign == pressure.SWARM
    if demands_answers or not (is_about_limits or draw.random("settings").random() < MESH_SHARE):
        return plan
    for name, (usual, *others) in MESH_CHOICES.items():
        if name in (*COMPACTION, FORGETTING):
            continue
        random = draw.random(name)
        if random.random() >= (UNDER_PRESSURE_SHARE if is_about_limits and name in THROTTLES else EACH_SHARE):
            continue
        if name == "pull_heads_max" and byzantine_seats(plan):  # all branches of a fork must fit into one pull
            continue
        if name == "requests_waiting_max" and _has_load_in_lockstep(plan):
            continue
        plan = with_setting(plan, Setting((name,), random.choice(others), usual))
        if name in THROTTLES:
            plan = replace(plan, cluster=replace(plan.cluster, deadline_ns=THROTTLED_DEADLINE_NS))
    return plan


def _with_a_short_memory(plan: Plan, draw: Draw) -> Plan:
    """Let the nodes make checkpoints, evict their caches and forget peers within seconds.

    No client or peer can notice the first two, so any campaign may draw them.
    """
    names: list[str] = []
    if draw.random("compaction").random() < COMPACTION_SHARE:
        names += COMPACTION
    if plan.cluster.seeds and draw.random("forgetting").random() < FORGETTING_SHARE:
        names.append(FORGETTING)
    for name in names:
        usual, *others = MESH_CHOICES[name]
        plan = with_setting(plan, Setting((name,), draw.random(name).choice(others), usual))
    return plan


def _has_load_in_lockstep(plan: Plan) -> bool:
    """The first writes of each step would fill a tiny buffer.  So a type or an action might never get an answer."""
    times_by_type: dict[str, list[int]] = {}
    for operation in plan.operations:
        times_by_type.setdefault(operation.type, []).append(operation.at_ns)
    return any(len(set(times)) < len(times) / 2 for times in times_by_type.values())


def with_all_reports(swarm: Campaign, draw: Draw) -> Campaign:
    """Let the mesh report its selections and its buffers.  A node may live too briefly for a report."""
    if not draw.is_simulated_mesh:
        return swarm
    checks = (CheckSpec(name=name, options={"required": False}) for name in ("selection", "resources"))
    cluster = replace(swarm.cluster, observe=("selections", "resources"))
    return replace(swarm, cluster=cluster, checks=(*swarm.checks, *checks))


SWARM_SHARE = 0.4


def with_waits(plan: Plan, campaign: Campaign, draw: Draw) -> Plan:
    """A restored peer loses what it has shown, the hardest case for a wait.  So such a plan always has waits."""
    if not (draw.is_simulated_mesh and campaign.is_bundled):
        return plan
    is_drawn = campaign.is_swarm and draw.random("waits").random() < SWARM_SHARE
    return replace(plan, waits=is_drawn or bool(nodes_under(Restore, plan.faults)))
