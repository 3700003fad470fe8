"""Decides which campaign a timed sweep runs next.  `next_campaign` is called whenever a worker needs new seeds.

There are two groups of campaigns.  *Swarms* draw other faults for each seed, and need many runs to find deep bugs.
*Fixed* campaigns have the same faults in each seed, and show most of their bugs in their first run.  The *opening* is
the set of short campaigns that test the subject's claims.

The first rule that applies decides:

1. If the nodes send each other nothing, as those of an echo server, network faults cannot hit them.  So a campaign
   with pauses is next, and a fixed campaign whose faults have hit nothing gets no second run.
2. The opening comes before all else: see `opening.py`.
3. An expensive swarm runs if it is behind its fixed share of the time: see `time_shares.py`.
4. A swarm runs if the swarms together are behind their share, which is SWARM_SHARE by default.
5. Otherwise a fixed campaign runs.  First is one that takes down another role of the subject in each seed, until it
   has had every role.  Next are a few extra seeds for those campaigns of the opening whose faults the swarms seldom
   draw.  Both use the fixed campaigns' time, so that they do not hold up the swarms.

Within a group, each campaign runs once, in the order of `_FirstRunRank`.  After that, the one with the least time so
far is next.  For swarms, that time is weighted: see `swarm_weights.py`.

In the simulator, "time" is a count of work (`harness.run.records.counted_work`), so that a slow machine makes the same
choices.  Finding a failure gives a campaign no extra time.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from faults.kinds.kill import KillSpec
from faults.kinds.pause import PauseSpec
from harness.backends.registry import has_virtual_time
from harness.fit.cluster.role_rotation import rotates_roles
from harness.search.scheduling.estimates import estimated_cost
from harness.search.scheduling.opening import has_begun, next_in_opening
from harness.search.scheduling.swarm_weights import has_byzantine_node, is_reference_mesh, weight_of
from harness.search.scheduling.time_shares import expensive_campaign_due, has_fixed_share
from harness.search.work import CampaignProgress
from harness.subjects.claims import COMMON_RUNS, START_RUN


class SeedLimit(NamedTuple):
    """A campaign of the opening gets up to `seeds` runs in all, but no further one once it has used `within_s`."""

    seeds: int
    within_s: float


class _FirstRunRank(NamedTuple):
    """The sort key of a campaign that has not run yet.  The lowest comes first, and False is lower than True."""

    stored_runs: int
    """So a sweep continues where the last one into the same store has stopped."""
    is_bundled: bool
    """So the user's own campaigns come first."""
    is_not_preferred: bool
    negative_weight: float
    cost: float


SWARM_SHARE = 2 / 3
"""The swarms' share of the time after the opening.  The fixed campaigns get the rest."""
CONSENSUS_SWARM_SHARE = 0.9
"""Replaces SWARM_SHARE for a simulated subject that needs a majority, unless the user has own fixed campaigns.  The
bundled ones were written for gossip, and show little of such a subject that the swarms do not."""
MESH_SWARM_SHARE = 0.45
"""Replaces SWARM_SHARE for the simulated reference mesh, until each fixed campaign has had a run.  Each of them tests
a promise of that mesh."""
BYZANTINE_SHARE = 0.65
"""The share of the swarms' time that goes to the bundled swarms with a Byzantine node, if there are any."""
START_SEED_LIMIT = SeedLimit(20, within_s=2.0)
"""For the campaign that tests the cluster's start.  The other campaigns all begin with the same seed, so their first
runs add no variety to the start."""
RARE_FAULT_SEED_LIMIT = SeedLimit(5, within_s=1.0)
"""For a campaign of the opening whose fault the swarms seldom draw."""
EXTRA_SEEDS_SHARE = 0.25
"""The share of the fixed campaigns' time that such extra seeds may use, while some fixed campaign has had no run."""


def next_campaign(campaigns: Sequence[CampaignProgress]) -> CampaignProgress:
    """Return the campaign whose seeds come next.  Of campaigns that rank equal, the earlier one in the list wins."""
    if _nodes_are_silent(campaigns):
        if with_pauses := _untried_pause_campaigns(campaigns):
            return min(with_pauses, key=estimated_cost)
        campaigns = [progress for progress in campaigns if not _misses_silent_nodes(progress)] or campaigns
    if in_opening := next_in_opening(campaigns):
        return in_opening
    if expensive := expensive_campaign_due(campaigns):
        return expensive
    campaigns = [progress for progress in campaigns if not has_fixed_share(progress)] or campaigns
    swarms = [progress for progress in campaigns if progress.campaign.is_swarm]
    fixed = [progress for progress in campaigns if not progress.campaign.is_swarm]
    if _swarms_are_due(swarms, fixed):
        return _next_in_group(_byzantine_or_other_swarms(swarms))
    for progress in fixed:
        if _has_role_without_outage(progress):
            return progress
    return _next_for_extra_seed(fixed) or _next_in_group(fixed)


def takes_single_seeds(progress: CampaignProgress) -> bool:
    """Return whether the campaign must get one seed at a time.  A batch could overshoot its share or its seed limit."""
    return has_fixed_share(progress) or _wants_extra_seed(progress)


# Nodes that send each other nothing


def _nodes_are_silent(campaigns: Sequence[CampaignProgress]) -> bool:
    """Return whether there have been runs, and each campaign's latest one had no message between nodes."""
    last_runs = [progress.last_run for progress in campaigns if progress.last_run is not None]
    return bool(last_runs) and all(run.peer_messages == 0 for run in last_runs)


def _untried_pause_campaigns(campaigns: Sequence[CampaignProgress]) -> list[CampaignProgress]:
    """Return the campaigns with pauses that have not begun.  Return none if a pause has hit, or one is running."""
    with_pauses = [progress for progress in campaigns if _has_pauses(progress)]
    for progress in with_pauses:
        has_hit = progress.last_run is not None and "pause" in progress.last_run.kinds
        if has_hit or progress.batches_running:
            return []
    return [progress for progress in with_pauses if not progress.seeds_begun]


def _has_pauses(progress: CampaignProgress) -> bool:
    """Return whether each seed of the campaign pauses a node."""
    return not progress.draws_plans and any(isinstance(fault, PauseSpec) for fault in progress.campaign.faults)


def _misses_silent_nodes(progress: CampaignProgress) -> bool:
    """Return whether a bundled campaign has run, and the faults of a further seed would hit nothing."""
    campaign = progress.campaign
    if progress.last_run is None:
        return False
    if campaign.walks_list:  # `partial-faults`, all of whose cases need traffic between nodes
        return True
    if progress.draws_plans or not campaign.is_bundled:
        return False
    faults_that_hit, all_faults = progress.last_run.faults
    return all_faults > 0 and faults_that_hit == 0


# Swarms or fixed campaigns


def _swarms_are_due(swarms: Sequence[CampaignProgress], fixed: Sequence[CampaignProgress]) -> bool:
    """Return whether the next run should be a swarm's."""
    if not swarms:
        return False
    if not fixed:
        return True
    if any(_is_measuring_restart_time(progress) for progress in fixed):
        return False
    # The first runs of the opening do not count as time of the fixed campaigns, neither while they run nor afterwards.
    counted = [progress for progress in fixed if progress.last_run is not None or not progress.in_opening]
    fixed_is_running = any(progress.batches_running for progress in counted)
    swarm_is_running = any(progress.batches_running for progress in swarms)
    if fixed_is_running and not swarm_is_running:
        return True  # that run may take minutes, and its true time counts only when it ends
    swarms_s = sum(progress.spent_s for progress in swarms)
    fixed_s = sum(_spent_after_opening_s(progress) for progress in counted)
    return swarms_s <= _swarm_share(fixed) * (swarms_s + fixed_s)


def _swarm_share(fixed: Sequence[CampaignProgress]) -> float:
    """Return the share of the time that the swarms should get beside these `fixed` campaigns."""
    target = fixed[0].where
    is_simulated_mesh = is_reference_mesh(target.subject) and has_virtual_time(target.backend)
    if is_simulated_mesh and not all(map(has_begun, fixed)):
        return MESH_SWARM_SHARE
    for progress in fixed:
        is_simulated_consensus = progress.where.subject.needs_majority and has_virtual_time(progress.where.backend)
        if not (is_simulated_consensus and progress.campaign.is_bundled):
            return SWARM_SHARE
    return CONSENSUS_SWARM_SHARE


def _spent_after_opening_s(progress: CampaignProgress) -> float:
    """Return the campaign's time so far, without its first run if that was a part of the opening."""
    if progress.in_opening:
        return max(0.0, progress.spent_s - progress.first_run_work_s)
    return progress.spent_s


def _is_measuring_restart_time(progress: CampaignProgress) -> bool:
    """Return whether the opening's run that kills real nodes is in progress.  The swarms' plans need its result."""
    if has_virtual_time(progress.where.backend) or not progress.in_opening:
        return False
    kills_nodes = any(isinstance(fault, KillSpec) for fault in progress.campaign.faults)
    return kills_nodes and progress.is_in_first_run


def _byzantine_or_other_swarms(swarms: Sequence[CampaignProgress]) -> Sequence[CampaignProgress]:
    """Return the swarms with a Byzantine node if they are behind BYZANTINE_SHARE, and otherwise the other swarms."""
    byzantine = [progress for progress in swarms if has_byzantine_node(progress)]
    others = [progress for progress in swarms if not has_byzantine_node(progress)]
    if not byzantine or not others:
        return swarms
    if is_reference_mesh(byzantine[0].where.subject):  # it also meets Byzantine nodes in `swarm-voters`
        return swarms
    byzantine_s = sum(progress.spent_s for progress in byzantine)
    others_s = sum(progress.spent_s for progress in others)
    if byzantine_s == others_s:  # no run has ended yet, so go by the number of seeds
        return min(byzantine, others, key=lambda group: sum(progress.seeds_begun for progress in group))
    return byzantine if byzantine_s < BYZANTINE_SHARE * (byzantine_s + others_s) else others


# Fixed campaigns that go first


def _has_role_without_outage(progress: CampaignProgress) -> bool:
    """Return whether the campaign takes down another role in each seed, is simulated, and has not had all roles yet."""
    where = progress.where
    if not rotates_roles(progress.campaign) or not has_virtual_time(where.backend):
        return False
    return progress.stored_runs + progress.seeds_begun < len(where.subject.layout)


def _next_for_extra_seed(fixed: Sequence[CampaignProgress]) -> CampaignProgress | None:
    """Return the campaign of the opening that should get an extra seed now, or None."""
    extra_seeds_s = sum(_spent_after_opening_s(progress) for progress in fixed if progress.in_opening)
    fixed_s = sum(_spent_after_opening_s(progress) for progress in fixed)
    # For the reference mesh, the first run of each fixed campaign matters more.
    share = 0 if is_reference_mesh(fixed[0].where.subject) else EXTRA_SEEDS_SHARE
    is_over_share = extra_seeds_s > share * fixed_s
    if is_over_share and not all(progress.seeds_begun for progress in fixed):
        return None
    candidates = filter(_wants_extra_seed, fixed)
    return min(candidates, key=lambda progress: progress.seeds_begun / _seed_limit(progress).seeds, default=None)


def _wants_extra_seed(progress: CampaignProgress) -> bool:
    """Return whether the campaign is in the opening, has passed so far, and is below its `SeedLimit`."""
    limit = _seed_limit(progress)
    has_passed = progress.in_opening and progress.last_run is not None and progress.last_run.as_expected
    return has_passed and progress.seeds_begun < limit.seeds and progress.spent_s < limit.within_s


def _seed_limit(progress: CampaignProgress) -> SeedLimit:
    campaign = progress.campaign
    if not campaign.is_bundled or campaign.name in COMMON_RUNS:  # the swarms often draw the faults of COMMON_RUNS
        return SeedLimit(1, within_s=0.0)
    return START_SEED_LIMIT if campaign.name == START_RUN else RARE_FAULT_SEED_LIMIT


# The order within a group


def _next_in_group(campaigns: Sequence[CampaignProgress]) -> CampaignProgress:
    """Return a campaign that has not run yet, or else the one with the least weighted time."""
    not_begun = [progress for progress in campaigns if not progress.seeds_begun]
    if not_begun:
        return min(not_begun, key=_first_run_rank)
    # Compare the times that the campaigns would have after one more run.  So a campaign with long runs waits until the
    # others have caught up with that.
    return min(campaigns, key=lambda progress: (progress.spent_s + progress.max_work_s) / weight_of(progress))


def _first_run_rank(progress: CampaignProgress) -> _FirstRunRank:
    campaign = progress.campaign
    if has_virtual_time(progress.where.backend):
        # Prefer the campaign of pauses: the opening has no pause, and the swarms seldom draw a long one.
        is_preferred = _has_pauses(progress) and all(isinstance(fault, PauseSpec) for fault in campaign.faults)
        weight = weight_of(progress)
    else:
        is_preferred = campaign.fit.first
        weight = 1.0
    return _FirstRunRank(progress.stored_runs, campaign.is_bundled, not is_preferred, -weight, estimated_cost(progress))
