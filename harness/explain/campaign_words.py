"""The lines of `knhk list`: what the subject must guarantee, and what each campaign does to it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from checkers.words import counted
from faults.kinds.cut import CutSpec
from harness.fit.fit import Where, fault_kinds, plan_for
from harness.fit.guarantee import guarantee, has_users_sentence
from harness.plan.campaign import Campaign, Network, OpenCampaign
from harness.plan.limits import SECOND
from harness.plan.plan import Plan

SLOW_MS = 10.0
"""A smaller latency of the network is not worth a word."""


def campaign_lines(campaigns: Sequence[Campaign], where: Where) -> list[str]:
    """Under the node contract, each campaign shows another promise.  Any other subject has one guarantee for all."""
    subject = where.subject
    lines = []
    if campaigns and not subject.kind.contract:
        lines += [f"{guarantee(subject, subject.types)} These campaigns test that:", ""]
    for campaign in campaigns:
        plan = plan_for(campaign, 0, where, source=campaign.name, outline=True)
        has_own_point = subject.kind.contract or has_users_sentence(campaign) or plan.expect.validity != "valid"
        lines.append(f"{campaign.name:24} {plan.shows if has_own_point else _what_it_does(campaign, plan)}")
    return lines


def _what_it_does(campaign: Campaign, plan: Plan) -> str:
    is_drawn = campaign.is_swarm or isinstance(campaign, OpenCampaign)
    size = f"{counted(plan.cluster.nodes, 'node')}{_network(plan.cluster.network)}, {plan.load_ns / SECOND:,.0f} s"
    if is_drawn:
        return f"each seed draws another run, such as {size}: {_faults(plan)}"
    shapes = {spec.shape for spec in campaign.faults if isinstance(spec, CutSpec)}
    shape = shapes.pop() if len(shapes) == 1 else None
    return f"{size}: {_faults(plan, shape)}"


def _network(network: Network) -> str:
    if network.between:
        return " in distant regions"
    if network.loss:
        return f" on a network that loses {network.loss:.0%}"
    if network.latency_ms >= SLOW_MS:
        return f" that are {network.latency_ms:.0f} ms apart"
    return ""


def _faults(plan: Plan, shape: str | None = None) -> str:
    """Return the kinds of faults in the order of the plan, such as "partition (halves), kill 3 times"."""
    counts = Counter(kind for kinds in fault_kinds(plan).values() for kind in kinds)
    phrases = []
    for kind, count in counts.items():
        phrase = kind
        if kind == "ambush":
            phrase = "faults that are timed by the nodes' messages"
        if kind == "scenes":
            phrase = "short faults soon after a request, an operator's action or a restart"
        if kind == "partition" and shape:
            phrase += f" ({shape})"
        if count > 1:
            phrase += f" {count} times"
        phrases.append(phrase)
    return ", ".join(phrases) or "no fault; only the clients race"
