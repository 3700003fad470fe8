"""Lets the bundled swarms draw the faults that only some subjects claim to survive, such as a lost disk or an upgrade.

Some seeds draw one claim of the subject.  The swarm then also gets the faults of that claim's short run, at drawn
times.  A run has only one such claim: a wipe beside a damaged file could take the only two copies of a write.
"""

from __future__ import annotations

from random import Random

from msgspec.structs import replace

from checkers.effects import effects_of
from faults.kinds import FaultSpec, acts_like, kind_of
from faults.kinds.failover import FailoverSpec
from faults.streams import stream
from harness.fit.cluster.pace import at_other_times
from harness.plan.bundled import bundled_file
from harness.plan.campaign import Campaign, read_campaign
from harness.subjects.claims import claims_of
from harness.subjects.subject import Subject

SHARE = 0.25
"""The share of the seeds that draw a claim.  The others search as deep as without any."""
EARLIEST = 0.5
"""The drawn times are between this share of the short run's times and all of them, both in shares of the load."""


def draws_a_claim(seed: int) -> bool:
    return stream(seed, "claimed faults").random() < SHARE


def with_claimed_faults(swarm: Campaign, seed: int, subject: Subject) -> Campaign | None:
    """Return the drawn campaign `swarm` with the faults of one claim behind its own.  None if it can take none."""
    claims = [claim for claim in claims_of(subject) if claim.in_swarms and not claim.optional]
    if not claims or not _can_take_more(swarm):
        return None
    random = stream(seed, "claim", swarm.name)
    short_run = read_campaign(bundled_file(random.choice(random.choice(claims).in_swarms)))
    has_large_values = any(spec.value_bytes for spec in swarm.workloads)
    if has_large_values and "small-frames" in map(kind_of, short_run.faults):  # one value might not fit into a frame
        return None
    factor = swarm.load_s / short_run.load_s * random.uniform(EARLIEST, 1)
    faults = [_drawn_fault(spec, factor, random) for spec in short_run.faults]
    return replace(
        swarm,
        faults=(*swarm.faults, *faults),
        cluster=replace(swarm.cluster, start_as=short_run.cluster.start_as, seeds=short_run.cluster.seeds),
        assumes=short_run.assumes,
    )


def _can_take_more(campaign: Campaign) -> bool:
    """Whether all nodes may stand in for each other.  A roster, a lag or a change of members uses that margin up."""
    if campaign.swarm is None or campaign.cluster.nodes < 3 or campaign.cluster.roster:
        return False
    return not any(effects_of(acts_like(spec)).needs_peers for spec in campaign.faults)


def _drawn_fault(spec: FaultSpec, factor: float, random: Random) -> FaultSpec:
    spec = replace(at_other_times(spec, factor), required=False)
    if not isinstance(spec, FailoverSpec):
        return spec
    # Not by a kill, because the restart after one of the swarm's kills would bring the node back.
    spec = replace(spec, by=random.choice(("partition", "pause")))
    return random.choice((spec, replace(spec, leader=False, pick=1)))
