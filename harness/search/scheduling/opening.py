"""Schedules the *opening* of a timed sweep: a short run for each claim of the subject, before the deep search begins.

A claim is a guarantee from the subject file, such as "acknowledged writes survive a power loss".  A bundled campaign
tests it, in this case `opening-power-loss`.  These campaigns come first, so that even a short sweep tests each claim.

Each campaign of the opening gets one run.  A random fault may miss, so a campaign gets up to OPENING_SEEDS runs while
its claim is still untested.  A failover without a known leader must take down each node in turn, and gets that many
runs for each node.
"""

from __future__ import annotations

from collections.abc import Sequence
from statistics import mean
from typing import NamedTuple

from harness.backends.registry import has_virtual_time
from harness.search.scheduling.estimates import START_AND_STOP_S, estimated_cost
from harness.search.work import CampaignProgress
from harness.subjects.claims import COMMON_RUNS

OPENING_SEEDS = 3


class _Rank(NamedTuple):
    """The sort key of a campaign in the opening.  The lowest comes first, and False is lower than True."""

    runs_begun: int
    has_begun_on_any_backend: bool
    """So each claim has a run before any has two."""
    stored_runs: int
    """So a sweep continues where the last one into the same store has stopped."""
    has_faults: bool
    is_uncommon: bool
    """The campaigns that nearly every subject has come first, because they find the most bugs."""
    cost: float


def next_in_opening(campaigns: Sequence[CampaignProgress]) -> CampaignProgress | None:
    """Return the campaign of the opening that should run next, or None if none needs a run now."""
    waiting = [progress for progress in campaigns if needs_opening_run(progress)]
    if not waiting:
        return None
    begun = {progress.campaign.name for progress in campaigns if has_begun(progress)}

    def rank(progress: CampaignProgress) -> _Rank:
        return _Rank(
            runs_begun=progress.seeds_begun - len(progress.failed_starts),
            has_begun_on_any_backend=progress.campaign.name in begun,
            stored_runs=progress.stored_runs,
            has_faults=bool(progress.campaign.faults),
            is_uncommon=progress.campaign.name not in COMMON_RUNS,
            cost=estimated_cost(progress),
        )

    return min(waiting, key=rank)


def needs_opening_run(progress: CampaignProgress) -> bool:
    """Return whether the campaign is in the opening, and needs its first run or another attempt at its claim."""
    if not progress.in_opening:
        return False
    if not has_begun(progress):
        return True
    max_seeds = OPENING_SEEDS * max(1, progress.failover_nodes)
    return progress.lacks_evidence and not progress.batches_running and progress.seeds_begun < max_seeds


def has_begun(progress: CampaignProgress) -> bool:
    """Return whether a seed of the campaign is running or has run.  A seed whose nodes did not start does not count."""
    return progress.seeds_begun != len(progress.failed_starts)


def opening_has_ended(campaigns: Sequence[CampaignProgress]) -> bool:
    """Return whether no campaign of the opening is still in its first run, or waits for a run."""
    for progress in campaigns:
        if progress.in_opening and progress.is_in_first_run:
            return False
        if progress.seeds_left and needs_opening_run(progress):
            return False
    return True


def unfinished_opening(campaigns: Sequence[CampaignProgress]) -> dict[str, float]:
    """Return the campaigns of the opening for which the sweep had no time, each with the seconds that it would take."""
    can_run = [progress for progress in campaigns if progress.error is None and not progress.no_worker_can_run]
    opening = [progress for progress in can_run if progress.in_opening]
    not_begun = [progress for progress in opening if not has_begun(progress)]
    return {progress.campaign.name: round(_estimate_run_s(progress, opening), 1) for progress in not_begun}


def _estimate_run_s(progress: CampaignProgress, opening: Sequence[CampaignProgress]) -> float:
    """Estimate the wall time of a campaign's run from those runs of the `opening` that have ended."""
    backend = progress.where.backend
    ended = [other for other in opening if other.last_run is not None and other.where.backend == backend]
    if has_virtual_time(backend):
        return mean(other.max_wall_s for other in ended) if ended else 1.0
    load_s = estimated_cost(progress)
    if not ended:
        return load_s + START_AND_STOP_S
    start_and_stop_s = mean(max(0.0, other.first_run_work_s - estimated_cost(other)) for other in ended)
    return load_s + start_and_stop_s
