"""Turns the poor network of a campaign into faults, so that the nodes start and recover on a good one.

The bundled campaigns were written for the reference mesh, whose deadline follows from the network.  Another system has
its own timeouts, and promises no service while its requests are too slow for them.

A class or a command keeps a latency below 50 ms, and the reference mesh keeps the whole network.
"""

from __future__ import annotations

from msgspec.structs import replace

from checkers.service.recovery import HEAVY_LOSS
from faults.kinds.link import Link, LinkSpec
from faults.planned import At
from harness.fit.cluster.pace import SLOW_MS
from harness.plan.campaign import Between, Campaign, Network
from harness.plan.plan import Plan
from harness.subjects.subject import Subject

GOOD = Network()
NOTICEABLE_MS = 1.0


def must_end_at_heal(campaign: Campaign, subject: Subject) -> bool:
    """A user's network is the one on which the subject shall work, unless hardly a request can cross it.

    The node contract promises service despite a few milliseconds between the nodes.
    """
    network = campaign.network
    if subject.kind.budgets or network == GOOD:
        return False
    if not campaign.is_bundled:
        return network.loss >= HEAVY_LOSS and not subject.kind.contract
    links: list[Network | Between] = [network, *network.between]
    return not subject.kind.contract or any(link.loss or link.latency_ms >= SLOW_MS for link in links)


def as_faults(network: Network) -> list[LinkSpec]:
    """Return the faults that make a good network this one, from the first request to the heal.

    Faults add up, so the fault between two regions has only what all links lack.  It follows the slower direction.
    """
    slower_direction: dict[frozenset[str], Between] = {}
    for link in sorted(network.between, key=lambda link: link.latency_ms):
        slower_direction[frozenset((link.source, link.target))] = link
    faults = [_difference(network, GOOD)]
    for link in slower_direction.values():
        faults.append(replace(_difference(link, network), between=(link.source, link.target)))
    return [fault for fault in faults if fault.loss or fault.latency_ms + fault.jitter_ms >= NOTICEABLE_MS]


def _difference(poor: Network | Between, better: Network) -> LinkSpec:
    """Only a heavy loss is the point of its campaign.  Any other such fault may hit nothing."""
    return LinkSpec(
        latency_ms=max(0.0, poor.latency_ms - better.latency_ms),
        jitter_ms=max(0.0, poor.jitter_ms - better.jitter_ms),
        loss=max(0.0, poor.loss - better.loss),
        start_s=0.0,
        required=poor.loss >= HEAVY_LOSS,
    )


def is_very_poor_until_heal(plan: Plan) -> bool:
    for planned in plan.faults:
        lasts_throughout = planned.start == At(0) and planned.duration_ns is None
        link = planned.fault
        if lasts_throughout and isinstance(link, Link) and (link.loss >= HEAVY_LOSS or link.latency_ms >= SLOW_MS):
            return True
    return False
