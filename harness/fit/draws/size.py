"""Draws unusual cluster sizes for bundled swarms, and recognizes a subject that refuses such a size.

A *swarm* is a campaign whose faults differ from seed to seed.  Unless the subject file fixes the number of nodes, there
are two kinds of unusual size:

- The campaign `swarm-large` has 5 to 13 nodes, sometimes in several regions, or with discovery through seed nodes.
- In some runs of any swarm, a Byzantine-tolerant subject gets an *odd size*.  That means a size other than 3f + 1, and
  not an odd number.  A wrong quorum formula, such as 2f + 1 in place of n - f, shows only at such sizes.

The subject has never claimed to support these sizes, so it may refuse them.  The seed then neither passes nor fails
(`harness.outcome.rules`).  A subject that accepts the size is checked as in any other run.
"""

from __future__ import annotations

from itertools import combinations
from random import Random

from msgspec.structs import replace

from checkers.evidence.evidence import Evidence
from checkers.evidence.serving import is_refusal
from harness.fit.cluster.byzantine_quorums import size_for
from harness.fit.draws.draw import Draw
from harness.fit.draws.load import with_load
from harness.fit.draws.standing import with_stale_group, with_standing_fault
from harness.plan.campaign import Between, Campaign, Strategy
from harness.plan.compiler import judges_latency
from harness.plan.plan import Plan
from harness.subjects.subject import Subject

SWARM = "swarm-large"
GOSSIP_SIZES = (7, 7, 8, 9, 10, 13)
"""The sizes of `swarm-large` for a subject in Python that needs no majority."""
MAJORITY_SIZES = (6, 7, 7, 9)
"""The sizes for a subject in Python that needs a majority."""
SERVER_SIZES = (5, 6, 7)
"""The sizes for any other subject, whose nodes cost much more."""
REGIONS = ("eu", "us", "ap")
REGIONS_SHARE = 0.3
"""The share of the large clusters that have regions."""
DISCOVERY_SHARE = 0.3
"""The share of the other large clusters whose nodes find each other through seed nodes."""
ODD_SIZE_SHARE = 0.15
"""The share of a Byzantine-tolerant subject's runs that have an odd size."""
EXTRA_NODES = (1, 2, 2)
"""The choices for how many nodes an odd size adds to 3f + 1.

With one more node, two quorums of 2f + 1 may have only f nodes in common, and all of those may be Byzantine.  With two
more, they may have even fewer.
"""


def draw_large_run(swarm: Campaign, draw: Draw) -> Campaign:
    """Return the swarm on a large cluster, with a drawn load and one long fault."""
    subject, random = draw.subject, draw.random("size")
    sizes: tuple[int, ...] = SERVER_SIZES
    if draw.is_cheap:  # the subject runs in our Python process
        sizes = MAJORITY_SIZES if subject.needs_majority else GOSSIP_SIZES
    nodes = random.choice(sizes)
    if subject.has_byzantine_quorums:
        nodes = size_for(subject, max(nodes, 7))
    swarm = replace(swarm, cluster=replace(swarm.cluster, nodes=nodes, fanout=random.randint(2, 3)))
    if random.random() < REGIONS_SHARE and not has_odd_size(swarm, draw):
        swarm = _in_regions(swarm, random)
    elif "discovery" in subject.offers and random.random() < DISCOVERY_SHARE:
        swarm = replace(swarm, cluster=replace(swarm.cluster, seeds=(0, 1)))
    swarm = with_load(swarm, draw)
    return with_standing_fault(swarm, draw) if draw.seed % 2 else with_stale_group(swarm, draw)


def _in_regions(swarm: Campaign, random: Random) -> Campaign:
    """Spread the nodes over two or three regions, and draw the latencies and the strategy for selecting peers."""
    names = REGIONS[: random.randint(2, len(REGIONS))]
    regions = tuple(sorted(names[node % len(names)] for node in range(swarm.cluster.nodes)))
    between = []
    for pair in combinations(names, 2):
        latency_ms = random.randint(5, 40)
        for source, target in (pair, pair[::-1]):
            between.append(Between(source=source, target=target, latency_ms=latency_ms, jitter_ms=latency_ms // 5))
    strategies: tuple[Strategy, ...] = ("random", "nearest", "hybrid", "region")
    cluster = replace(swarm.cluster, regions=regions, strategy=random.choice(strategies))
    return replace(swarm, cluster=cluster, network=replace(swarm.network, between=tuple(between)))


def has_odd_size(campaign: Campaign, draw: Draw) -> bool:
    """Return whether this run gives a Byzantine-tolerant subject a size that is not 3f + 1."""
    subject = draw.subject
    if not subject.has_byzantine_quorums or subject.layout or not draw.is_simulated:
        return False
    if not (campaign.is_bundled and campaign.is_swarm) or campaign.walks_list or campaign.cluster.nodes == 1:
        return False
    return not judges_latency(campaign.checks) and draw.random("odd size").random() < ODD_SIZE_SHARE


def with_odd_size(swarm: Campaign, draw: Draw) -> Campaign:
    """Return the swarm with one or two nodes more than 3f + 1, if this run has an odd size."""
    if not has_odd_size(swarm, draw):
        return swarm
    nodes = size_for(draw.subject, swarm.cluster.nodes) + draw.random("spare nodes").choice(EXTRA_NODES)
    return replace(swarm, cluster=replace(swarm.cluster, nodes=nodes))


def may_be_refused(plan: Plan, campaign: Campaign, subject: Subject) -> bool:
    """Return whether the plan has a drawn cluster size, which the subject may refuse without failing the test."""
    if not campaign.is_bundled or subject.layout or subject.kind.budgets:
        return False
    return campaign.name == SWARM or plan.cluster.nodes != size_for(subject, plan.cluster.nodes)


def refusal_message(plan: Plan, error: str) -> str:
    return f"the subject refuses a cluster of {plan.cluster.nodes} nodes: {error}"


def refusal_in(evidence: Evidence) -> str | None:
    """Return the subject's error if it has refused the cluster, or else None.

    It has refused if no request succeeded, and either all nodes have exited or all final reads were refused.  A subject
    that merely stays silent has not refused.
    """
    requests = [op for op in evidence.operations if op.object]
    if any(op.ok for op in requests):
        return None
    crashes = list(evidence.told("crashed"))
    if {crash.node for crash in crashes}.issuperset(evidence.header.core):
        return str(crashes[0].data.get("error"))
    final_reads = [op for op in requests if op.final]
    if final_reads and not crashes and all(map(is_refusal, final_reads)):
        return str(final_reads[0].complete.error)
    return None
