"""The lines of `knhk list`: what the subject must guarantee, and what each campaign does to it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from checkers.words import counted
from faults.kinds.cut import CutSpec
from harness.fit.checks.guarantee import describe_guarantee, has_users_sentence
from harness.fit.fit import RunTarget, fault_kinds, plan_for
from harness.plan.bundled import bundled, large
from harness.plan.campaign import Campaign, Network, OpenCampaign
from harness.plan.limits import SECOND
from harness.plan.plan import Plan

SLOW_MS = 10.0
"""A smaller latency of the network is not worth a word."""
OWN = "your campaigns"
TOPICS = {
    "network": "partitions and bad networks",
    "crashes": "crashes, pauses and power loss",
    "leaders": "changes of the leader",
    "clocks": "wrong clocks",
    "lifecycle": "restarts, upgrades and failing disks",
    "membership": "members that find each other",
    "linearizable": "registers, locks and leases",
    "transactions": "transactions",
    "keys": "keys that each node owns",
    "quorum": "quorums",
    "byzantine": "Byzantine nodes",
    "measurements": "measurements",
    "drawn": "each seed draws the cluster and its faults",
    "swarm": "each seed draws a mix of faults",
    "large": "large or long runs",
    "opening": "the short runs with which a sweep begins",
}
"""The heading of each folder of bundled campaigns.  Those that a new user understands best come first."""
HOW_TO_RUN = "You need not choose: `knhk sweep --for 2m` searches with all of these. `knhk run NAME` runs one."


def campaign_lines(campaigns: Sequence[Campaign], where: RunTarget) -> list[str]:
    """Under the node contract, each campaign shows another promise.  Any other subject has one guarantee for all."""
    subject = where.subject
    if not campaigns:
        return []
    lines = [HOW_TO_RUN]
    if not subject.kind.contract:
        lines.insert(0, f"{describe_guarantee(subject, subject.types)} These campaigns test that.")
    files = bundled() | large()
    by_heading: dict[str, list[str]] = {heading: [] for heading in (OWN, *TOPICS.values())}
    for campaign in campaigns:
        file = files.get(campaign.name) if campaign.is_bundled else None
        heading = TOPICS[file.parent.name] if file else OWN
        by_heading[heading].append(_line(campaign, where))
    for heading, rows in by_heading.items():
        if rows:
            lines += ["", f"{heading}:", *rows]
    return lines


def _line(campaign: Campaign, where: RunTarget) -> str:
    plan = plan_for(campaign, 0, where, source=campaign.name, outline=True)
    has_own_point = where.subject.kind.contract or has_users_sentence(campaign) or plan.expect.validity != "valid"
    return f"{campaign.name:24} {plan.shows if has_own_point else _what_it_does(campaign, plan)}"


def _what_it_does(campaign: Campaign, plan: Plan) -> str:
    is_drawn = campaign.is_swarm or isinstance(campaign, OpenCampaign)
    size = f"{counted(plan.cluster.nodes, 'node')}{_network(plan.cluster.network)}, {plan.load_ns / SECOND:,.0f} s"
    if campaign.walks_list:
        return f"{counted(plan.cluster.nodes, 'node')}: each link, direction and dependency fails, alone and in pairs"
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
