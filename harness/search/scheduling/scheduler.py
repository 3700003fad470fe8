"""Decides which campaign a timed sweep runs next.

A sweep has three sorts of campaigns.  The *opening* has the short runs that test the subject's claims.  *Swarms*
draw other faults for each seed, and search deep.  The list of partial faults counts as a swarm.  All *other* campaigns
have fixed faults, and give breadth.

The rule has three steps:

1. The opening comes first: each of its campaigns begins once, the one without faults before the others.  A campaign
   gets up to OPENING_SEEDS seeds while its claim has no evidence, because a drawn fault may miss.  A failover
   without a known leader gets so many for each node.
2. The classes of costly runs get their fixed shares: see `costly_turns`.  In the remaining time, depth and breadth
   take turns: the swarms get SWARM_SHARE of it, and the other campaigns the rest.  For consensus in the simulator, the
   share is larger.
3. On each side, every campaign runs once.  After that, the next campaign is the one that will have had the least time
   when its next run has ended.  Among the bundled swarms, that time is weighted, and those with a Byzantine node
   together get BYZANTINE_SHARE of it.

A short run whose fault the swarms seldom draw gets a few more seeds, as long as they are cheap.  The one about starts
gets many: all other campaigns begin with the same seed, and so start alike.  These seeds are turns of the other
campaigns, so that they do not hold up the swarms.

Among campaigns that wait for their first run, those with the fewest runs in the store come first.  So a sweep goes on
where the last one stopped.  The user's campaigns come before the bundled ones.  On real nodes, the bundled campaigns
with `fit.first` come before the cheap ones.  In the simulator, the long outage of each role comes before them all.
The campaign of pauses is next there, because the opening has none, and the swarms seldom draw a long one.

Nodes that send each other nothing, such as those of an echo server, cannot be hit by a fault of the network.  As soon
as the runs show that, a campaign with pauses is next, even within the opening.  And a campaign whose fixed faults have
hit nothing for that reason gets no second run.

In the simulator, "time" means counted work (`harness.run.records.counted_work`), so a slow machine has the same shares.
Verdicts play no part in the choice.  `loop` or `run_list` asks for a campaign, and decides how many seeds it gets.
"""

from __future__ import annotations

from collections.abc import Sequence
from statistics import mean
from typing import NamedTuple

from faults.kinds import FaultSpec
from faults.kinds.ambush import AmbushSpec
from faults.kinds.crash_points import CrashPointsSpec
from faults.kinds.kill import KillSpec
from faults.kinds.lag import LagSpec
from faults.kinds.liar import LiarSpec
from faults.kinds.pause import PauseSpec
from faults.kinds.scenes import ScenesSpec
from faults.kinds.twins import TwinsSpec
from harness.backends.registry import has_virtual_time
from harness.fit.cluster.pace import expected_load_s, time_factor
from harness.fit.cluster.role_rotation import rotates_roles
from harness.search.scheduling.partial_fault_seeds import PartialFaultSeeds
from harness.search.scheduling.time_shares import due_class, has_fixed_share
from harness.search.work import CampaignProgress
from harness.subjects.claims import COMMON_RUNS, START_RUN
from harness.subjects.subject import Subject


class MoreSeeds(NamedTuple):
    """A short run gets up to so many `seeds`, but none after it has taken `within_s`."""

    seeds: int
    within_s: float


SWARM_SHARE = 2 / 3
"""Deep bugs need many runs of a swarm.  Most bugs that another campaign can show, it shows in its first run."""
CONSENSUS_SWARM_SHARE = 0.9
"""For a simulated subject that needs a majority, unless the user has own campaigns.  The other bundled campaigns were
written for gossip, and show little of such a subject that the swarms do not."""
MESH_SWARM_SHARE = 0.45
"""For the simulated reference mesh, until each other campaign has had a run.  Each was written for a promise of it."""
BYZANTINE_SHARE = 0.65
"""Of the swarms' time, for a subject that tolerates Byzantine nodes."""
LIAR_WEIGHT, VIEW_CHANGES_WEIGHT = 4.0, 2.0
"""Twins can do only some of what a liar can."""
AMBUSH_WEIGHT = 3.5
"""Its bugs need hundreds of leaders.  A subject in Python has a hundred each second, but a server only a few."""
SCENES_WEIGHT = 3.0
"""For a server, and for consensus with an adapter.  Its runs are few, and its bugs need many right draws."""
LIST_WEIGHT, LIST_WEIGHT_WITH_ROLES = 1.5, 12.0
"""Of `partial-faults`.  The other swarms are shaped for equal nodes, so a subject with roles needs the list most."""
LIST_SHARE_OF_SERVERS, LATER_PASSES_SHARE = 0.4, 0.5
"""A server has too few runs to give so many to the list.  A later pass only draws other lengths and loads."""
NARROW_WEIGHT = 0.3
"""Of a swarm with little to draw, or with little to gain from further runs."""
OPENING_SEEDS = 3
MORE_STARTS = MoreSeeds(20, within_s=2.0)
MORE_OF_RARE_FAULTS = MoreSeeds(5, within_s=1.0)
MORE_SEEDS_SHARE = 0.25
"""Of the other campaigns' time, while some have had no run.  For the reference mesh, those runs come first."""
IDLE_RATE = 10.0
"""A simulated cluster without clients costs about as much as so many operations a second."""
START_AND_STOP_S = 10.0
"""What a run on real nodes is expected to take beside its load, until one has ended."""


def next_campaign(campaigns: Sequence[CampaignProgress]) -> CampaignProgress:
    """Return the campaign whose seeds come next.  Of campaigns that rank equal, the earlier one in the list wins."""
    if _nodes_are_silent(campaigns):
        if pausing := _untried_pauses(campaigns):
            return min(pausing, key=cost)
        campaigns = [progress for progress in campaigns if not _cannot_hit(progress)] or campaigns
    rest_of_opening = [progress for progress in campaigns if awaits_opening_run(progress)]
    if rest_of_opening:
        begun = {progress.campaign.name for progress in campaigns if not _has_not_begun(progress)}
        return min(rest_of_opening, key=lambda progress: _rank_in_opening(progress, begun))
    if costly := due_class(campaigns):
        return costly
    campaigns = [progress for progress in campaigns if not has_fixed_share(progress)] or campaigns
    swarms = [progress for progress in campaigns if progress.campaign.is_swarm]
    others = [progress for progress in campaigns if not progress.campaign.is_swarm]
    if _swarms_are_due(swarms, others):
        return _next_of_side(_swarms_that_are_due(swarms))
    return next(filter(_owes_an_outage, others), None) or _short_run_that_is_due(others) or _next_of_side(others)


def takes_single_seeds(progress: CampaignProgress) -> bool:
    """Whether a batch would take the campaign beyond its share, or beyond its number of seeds."""
    return has_fixed_share(progress) or _wants_more_seeds(progress)


def _short_run_that_is_due(others: Sequence[CampaignProgress]) -> CampaignProgress | None:
    of_short_runs_s = sum(map(_spent_after_opening_s, filter(in_opening, others)))
    share = 0 if others[0].where.subject.kind.budgets else MORE_SEEDS_SHARE
    is_ahead = of_short_runs_s > share * sum(map(_spent_after_opening_s, others))
    if is_ahead and not all(progress.seeds_begun for progress in others):
        return None
    wanting = filter(_wants_more_seeds, others)
    return min(wanting, key=lambda progress: progress.seeds_begun / _more_seeds(progress).seeds, default=None)


def _wants_more_seeds(progress: CampaignProgress) -> bool:
    more = _more_seeds(progress)
    has_passed = in_opening(progress) and progress.last_run is not None and progress.last_run.as_expected
    return has_passed and progress.seeds_begun < more.seeds and progress.spent_s < more.within_s


def _owes_an_outage(progress: CampaignProgress) -> bool:
    where = progress.where
    if not rotates_roles(progress.campaign) or not has_virtual_time(where.backend):
        return False
    return progress.stored_runs + progress.seeds_begun < len(where.subject.layout)


def in_opening(progress: CampaignProgress) -> bool:
    return progress.in_opening


def awaits_opening_run(progress: CampaignProgress) -> bool:
    return in_opening(progress) and _awaits_a_run(progress)


def opening_has_ended(campaigns: Sequence[CampaignProgress]) -> bool:
    for progress in filter(in_opening, campaigns):
        is_in_first_run = progress.batches_running > 0 and progress.last_run is None
        if is_in_first_run or (progress.seeds_left and _awaits_a_run(progress)):
            return False
    return True


def _awaits_a_run(progress: CampaignProgress) -> bool:
    if _has_not_begun(progress):
        return True
    seeds_max = OPENING_SEEDS * max(1, progress.failover_nodes)
    return progress.lacks_evidence and not progress.batches_running and progress.seeds_begun < seeds_max


def _more_seeds(progress: CampaignProgress) -> MoreSeeds:
    campaign = progress.campaign
    if not campaign.is_bundled or campaign.name in COMMON_RUNS:  # each swarm's run has such faults
        return MoreSeeds(1, within_s=0.0)
    return MORE_STARTS if campaign.name == START_RUN else MORE_OF_RARE_FAULTS


def _has_not_begun(progress: CampaignProgress) -> bool:
    return progress.seeds_begun == len(progress.failed_starts)


def cost(progress: CampaignProgress) -> float:
    """Return a number that orders campaigns by their cost: seconds of load on real nodes, work in the simulator."""
    campaign = progress.campaign
    if has_virtual_time(progress.where.backend):
        operations_per_s = IDLE_RATE + sum(workload.rate for workload in campaign.workloads)
        return campaign.cluster.nodes * expected_load_s(campaign) * operations_per_s
    if not campaign.fit.enabled:
        return campaign.load_s
    subject = progress.where.subject
    stretch = time_factor(campaign, subject.round_s or subject.kind.round_s)  # fitting slows a campaign to the subject
    return expected_load_s(campaign) * stretch


def _nodes_are_silent(campaigns: Sequence[CampaignProgress]) -> bool:
    last_runs = [progress.last_run for progress in campaigns if progress.last_run is not None]
    return bool(last_runs) and all(run.peer_messages == 0 for run in last_runs)


def _untried_pauses(campaigns: Sequence[CampaignProgress]) -> list[CampaignProgress]:
    """Return the campaigns with pauses that have not begun.  Return none once a pause has hit, or may be about to."""
    pausing = [progress for progress in campaigns if _has_pauses(progress)]
    for progress in pausing:
        has_hit = progress.last_run is not None and "pause" in progress.last_run.kinds
        if has_hit or progress.batches_running:
            return []
    return [progress for progress in pausing if not progress.seeds_begun]


def _has_pauses(progress: CampaignProgress) -> bool:
    return not progress.draws_plans and any(isinstance(fault, PauseSpec) for fault in progress.campaign.faults)


def _has_only_pauses(progress: CampaignProgress) -> bool:
    return _has_pauses(progress) and all(isinstance(fault, PauseSpec) for fault in progress.campaign.faults)


def _cannot_hit(progress: CampaignProgress) -> bool:
    """Whether no fault of a bundled campaign has hit in its last run, and the next seed would have the same faults."""
    campaign = progress.campaign
    if progress.last_run is not None and campaign.walks_list:  # each of its cases needs traffic
        return True
    if progress.last_run is None or progress.draws_plans or not campaign.is_bundled:
        return False
    faults_that_hit, all_faults = progress.last_run.faults
    return all_faults > 0 and faults_that_hit == 0


def _rank_in_opening(progress: CampaignProgress, begun: set[str]) -> tuple[int, bool, int, bool, bool, float]:
    """The runs that every subject has come first, because they show most bugs.

    A campaign that has `begun` on another backend waits, so that each claim has a run before any has two.
    """
    campaign = progress.campaign
    is_rare = campaign.name not in COMMON_RUNS
    runs_begun = progress.seeds_begun - len(progress.failed_starts)
    return runs_begun, campaign.name in begun, progress.stored_runs, bool(campaign.faults), is_rare, cost(progress)


def _swarms_are_due(swarms: Sequence[CampaignProgress], others: Sequence[CampaignProgress]) -> bool:
    if not swarms:
        return False
    if not others:
        return True
    if any(_measures_restarts(progress) for progress in others):
        return False
    # The opening's runs are no turn of the other campaigns, neither while they run nor afterwards.
    breadth = [progress for progress in others if progress.last_run is not None or not in_opening(progress)]
    breadth_is_running = any(progress.batches_running for progress in breadth)
    depth_is_running = any(progress.batches_running for progress in swarms)
    if breadth_is_running and not depth_is_running:
        return True  # that run may take minutes, and its true time counts only when it ends
    depth_s = sum(progress.spent_s for progress in swarms)
    breadth_s = sum(_spent_after_opening_s(progress) for progress in breadth)
    return depth_s <= _share_of_swarms(others) * (depth_s + breadth_s)


def _swarms_that_are_due(swarms: Sequence[CampaignProgress]) -> Sequence[CampaignProgress]:
    """Return the bundled swarms with a Byzantine node, or all other swarms."""
    byzantine = [progress for progress in swarms if _has_byzantine_node(progress)]
    others = [progress for progress in swarms if not _has_byzantine_node(progress)]
    if not byzantine or not others or byzantine[0].where.subject.kind.budgets:  # its swarm-voters has such nodes, too
        return swarms
    byzantine_s, others_s = (sum(progress.spent_s for progress in side) for side in (byzantine, others))
    if byzantine_s == others_s:  # their first runs have not ended
        return min(byzantine, others, key=lambda side: sum(progress.seeds_begun for progress in side))
    return byzantine if byzantine_s < BYZANTINE_SHARE * (byzantine_s + others_s) else others


def _has_byzantine_node(progress: CampaignProgress) -> bool:
    campaign = progress.campaign
    return campaign.is_bundled and any(_draws_lies(spec) or isinstance(spec, TwinsSpec) for spec in campaign.faults)


def _draws_lies(spec: FaultSpec) -> bool:
    return isinstance(spec, LiarSpec) or (isinstance(spec, AmbushSpec) and spec.liars > 0)


def _share_of_swarms(others: Sequence[CampaignProgress]) -> float:
    first = others[0].where
    if first.subject.kind.budgets and has_virtual_time(first.backend) and any(map(_has_not_begun, others)):
        return MESH_SWARM_SHARE
    for progress in others:
        where, is_bundled = progress.where, progress.campaign.is_bundled
        if not (is_bundled and where.subject.needs_majority and has_virtual_time(where.backend)):
            return SWARM_SHARE
    return CONSENSUS_SWARM_SHARE


def _spent_after_opening_s(progress: CampaignProgress) -> float:
    if in_opening(progress):
        return max(0.0, progress.spent_s - progress.first_run_work_s)
    return progress.spent_s


def _measures_restarts(progress: CampaignProgress) -> bool:
    """Whether a run of the opening is still finding out how long real nodes take to restart.  Swarms need to know."""
    if has_virtual_time(progress.where.backend) or not in_opening(progress):
        return False
    kills_nodes = any(isinstance(fault, KillSpec) for fault in progress.campaign.faults)
    is_in_first_run = progress.batches_running > 0 and progress.last_run is None
    return kills_nodes and is_in_first_run


def _next_of_side(campaigns: Sequence[CampaignProgress]) -> CampaignProgress:
    not_begun = [progress for progress in campaigns if not progress.seeds_begun]
    if not_begun:
        return min(not_begun, key=_rank_for_first_run)
    # The next run counts, too.  So a campaign with long runs waits until the others have had as much as it then will.
    return min(campaigns, key=lambda progress: (progress.spent_s + progress.max_work_s) / _weight(progress))


def _weight(progress: CampaignProgress) -> float:
    """Return the share of a campaign among those of its side, where 1 is the usual one."""
    campaign, subject, kind = progress.campaign, progress.where.subject, progress.where.subject.kind
    if not (campaign.is_swarm and campaign.is_bundled):
        return 1.0
    if progress.partial_fault_seeds is not None:
        return _weight_of_list(progress.partial_fault_seeds, subject)
    if campaign.fit.only == "single-node":
        return NARROW_WEIGHT
    specs = {type(spec) for spec in campaign.faults}
    if any(map(_draws_lies, campaign.faults)):
        return LIAR_WEIGHT if LiarSpec in specs else VIEW_CHANGES_WEIGHT
    if kind.budgets and not specs.isdisjoint((ScenesSpec, TwinsSpec)):  # neither has stable writes
        return NARROW_WEIGHT
    if ScenesSpec in specs:
        return SCENES_WEIGHT if kind.has_adapter and (subject.needs_majority or not kind.in_python) else 1.0
    if CrashPointsSpec in specs:
        return 1.0 if kind.has_adapter else NARROW_WEIGHT  # a journal has only one site
    if AmbushSpec in specs and campaign.fit.only == "majority":
        if not kind.in_python:
            return NARROW_WEIGHT
        return 1.0 if len(subject.layout) > 1 else AMBUSH_WEIGHT  # it knows only the first role
    return NARROW_WEIGHT if specs & {AmbushSpec, LagSpec} else 1.0


def _weight_of_list(walk: PartialFaultSeeds, subject: Subject) -> float:
    weight = LIST_WEIGHT_WITH_ROLES if len(subject.layout) > 1 else LIST_WEIGHT
    if not subject.kind.in_python or subject.kind.budgets:
        weight *= LIST_SHARE_OF_SERVERS
    return weight * LATER_PASSES_SHARE if walk.completed_passes else weight


def _rank_for_first_run(progress: CampaignProgress) -> tuple[int, bool, bool, float, float]:
    """The least rank comes first, and False is less than True."""
    campaign = progress.campaign
    is_simulated = has_virtual_time(progress.where.backend)
    is_preferred = _has_only_pauses(progress) if is_simulated else campaign.fit.first
    weight = _weight(progress) if is_simulated else 1.0
    return progress.stored_runs, campaign.is_bundled, not is_preferred, -weight, cost(progress)


def unfinished_opening(campaigns: Sequence[CampaignProgress]) -> dict[str, float]:
    """Return the campaigns of the opening that the time did not allow, each with the seconds that it would take."""
    can_run = [progress for progress in campaigns if progress.error is None and not progress.no_worker_can_run]
    opening = [progress for progress in can_run if in_opening(progress)]
    not_begun = [progress for progress in opening if _has_not_begun(progress)]
    return {progress.campaign.name: round(_expected_s(progress, opening), 1) for progress in not_begun}


def _expected_s(progress: CampaignProgress, opening: Sequence[CampaignProgress]) -> float:
    """Estimate the time of a campaign's run from those runs of the opening that have ended."""
    backend = progress.where.backend
    ended = [other for other in opening if other.last_run is not None and other.where.backend == backend]
    if has_virtual_time(backend):
        return mean(other.max_wall_s for other in ended) if ended else 1.0
    if not ended:
        return cost(progress) + START_AND_STOP_S
    start_and_stop_s = mean(max(0.0, other.first_run_work_s - cost(other)) for other in ended)
    return cost(progress) + start_and_stop_s
