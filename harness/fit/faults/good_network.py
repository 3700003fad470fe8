"""Replaces the poor network of a campaign by a good network plus faults with the same latency and loss.

A campaign's `[network]` applies for the whole run, including the start and the recovery.  That suits the reference
mesh, whose deadline is computed from the network.  Another system has its own timeouts, and promises no service while
the network is too slow for them.  Faults, in contrast, begin with the load and end at the *heal*, the moment when all
faults are lifted.  So after this change, the nodes start and recover on a good network.

`Fitting` asks `must_end_at_heal`, and then calls `as_faults`.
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

GOOD_NETWORK = Network()
"""The default network of a campaign."""
NOTICEABLE_MS = 1.0
"""A smaller delay is not worth a fault."""


def must_end_at_heal(campaign: Campaign, subject: Subject) -> bool:
    """Return whether the campaign's network must be turned into faults for this subject.

    The *node contract* is the set of promises of a subject that was written for this harness.

    - The reference mesh always keeps its network.
    - A user's campaign describes the network on which the subject must work.  It changes only if it loses so much that
      hardly a request gets through, and only for a subject outside the node contract.
    - In a bundled campaign, a subject under the node contract keeps a lossless network with a latency below SLOW_MS,
      because the contract promises service on it.  Any other network changes.
    """
    network = campaign.network
    if subject.kind.budgets or network == GOOD_NETWORK:
        return False
    if not campaign.is_bundled:
        return network.loss >= HEAVY_LOSS and not subject.kind.contract
    links: list[Network | Between] = [network, *network.between]
    return not subject.kind.contract or any(link.loss or link.latency_ms >= SLOW_MS for link in links)


def as_faults(network: Network) -> list[LinkSpec]:
    """Return the faults that turn a good network into `network`, from the first request to the heal.

    One fault covers all links, and one more covers each pair of regions.  Faults add up, so the fault for a pair has
    only the difference to the general network.  It uses the values of the slower direction.
    """
    slower_direction: dict[frozenset[str], Between] = {}
    for link in sorted(network.between, key=lambda link: link.latency_ms):
        slower_direction[frozenset((link.source, link.target))] = link
    faults = [_difference(network, GOOD_NETWORK)]
    for link in slower_direction.values():
        faults.append(replace(_difference(link, network), between=(link.source, link.target)))
    return [fault for fault in faults if fault.loss or fault.latency_ms + fault.jitter_ms >= NOTICEABLE_MS]


def _difference(poor: Network | Between, better: Network) -> LinkSpec:
    """Return the fault that turns the link `better` into `poor`.

    The fault is required only if it has a heavy loss, which is the purpose of its campaign.  Any other may have no
    effect.
    """
    return LinkSpec(
        latency_ms=max(0.0, poor.latency_ms - better.latency_ms),
        jitter_ms=max(0.0, poor.jitter_ms - better.jitter_ms),
        loss=max(0.0, poor.loss - better.loss),
        start_s=0.0,
        required=poor.loss >= HEAVY_LOSS,
    )


def is_very_poor_until_heal(plan: Plan) -> bool:
    """Return whether a fault with heavy loss or high latency lasts for the whole load."""
    for planned in plan.faults:
        lasts_throughout = planned.start == At(0) and planned.duration_ns is None
        link = planned.fault
        if lasts_throughout and isinstance(link, Link) and (link.loss >= HEAVY_LOSS or link.latency_ms >= SLOW_MS):
            return True
    return False
