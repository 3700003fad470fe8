"""Adds faults to a bundled swarm that only some subjects claim to survive, such as a lost disk or an upgrade.

A *swarm* is a campaign with many short, random faults.  Each special claim of a subject also has its own short
campaign, which tests the claim in isolation.  To combine the two, `plan_for` lets some seeds draw one claim, and copy
the faults of its short campaign into the swarm, at drawn times.

A run gets the faults of only one claim.  Two could exceed what any system survives: a wiped disk and a damaged file
could destroy the only two copies of a write.
"""

from __future__ import annotations

from random import Random

from msgspec.structs import replace

from checkers.effects import effects_of
from faults.kinds import FaultSpec, acts_like, kind_of
from faults.kinds.failover import FailoverSpec
from faults.streams import stream
from harness.fit.cluster.pace import with_scaled_times
from harness.plan.bundled import bundled_file
from harness.plan.campaign import Campaign, read_campaign
from harness.subjects.claims import claims_of
from harness.subjects.subject import Subject

CLAIM_SHARE = 0.25
"""The share of seeds that draw a claim.  The other seeds run the plain swarm."""
TIME_FACTOR_MIN = 0.5
"""The copied faults are scaled to the swarm's length, and then by a random factor between this value and 1."""


def draws_a_claim(seed: int) -> bool:
    """Return whether this seed adds the faults of a claim to a swarm."""
    return stream(seed, "claimed faults").random() < CLAIM_SHARE


def with_claimed_faults(swarm: Campaign, seed: int, subject: Subject) -> Campaign | None:
    """Return the swarm with the faults of one drawn claim appended.

    Return None if the subject has no such claim, or if the swarm cannot take these faults.
    """
    claims = [claim for claim in claims_of(subject) if claim.in_swarms and not claim.optional]
    if not claims or not _has_spare_node(swarm):
        return None
    random = stream(seed, "claim", swarm.name)
    claim = random.choice(claims)
    short_run = read_campaign(bundled_file(random.choice(claim.in_swarms)))
    has_large_values = any(spec.value_bytes for spec in swarm.workloads)
    if has_large_values and "small-frames" in map(kind_of, short_run.faults):  # one value might not fit into a frame
        return None
    factor = swarm.load_s / short_run.load_s * random.uniform(TIME_FACTOR_MIN, 1)
    faults = [_copy_for_swarm(spec, factor, random) for spec in short_run.faults]
    return replace(
        swarm,
        faults=(*swarm.faults, *faults),
        cluster=replace(swarm.cluster, start_as=short_run.cluster.start_as, seeds=short_run.cluster.seeds),
        assumes=short_run.assumes,
    )


def _has_spare_node(campaign: Campaign) -> bool:
    """Return whether the cluster has a node to spare for one more severe fault.

    It has none if it is too small, if it has a roster of voters, or if a fault already needs the peers to cover for a
    node, as a lag or a change of members does.
    """
    if campaign.swarm is None or campaign.cluster.nodes < 3 or campaign.cluster.roster:
        return False
    return not any(effects_of(acts_like(spec)).needs_peers for spec in campaign.faults)


def _copy_for_swarm(spec: FaultSpec, factor: float, random: Random) -> FaultSpec:
    """Return an optional copy of the fault, with its times scaled by `factor`.

    For a failover, the seed also draws how the node is kept away, and whether it is the leader or any node.
    """
    spec = replace(with_scaled_times(spec, factor), required=False)
    if not isinstance(spec, FailoverSpec):
        return spec
    # A kill would not keep the node away, because the restart after one of the swarm's own kills would bring it back.
    spec = replace(spec, by=random.choice(("partition", "pause")))
    return random.choice((spec, replace(spec, leader=False, pick=1)))
