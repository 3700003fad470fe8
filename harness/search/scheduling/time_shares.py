"""Gives each class of costly runs a fixed share of a timed sweep: large clusters, long runs, and runs under pressure.

A class is due when its share of the time so far pays for its past runs and for half of the next one.  So a subject
whose runs are cheap gets all classes within seconds, and a short sweep of a costly server has only short runs.
"""

from __future__ import annotations

from collections.abc import Sequence
from statistics import median
from typing import NamedTuple

from harness.backends.registry import has_virtual_time
from harness.fit.draws import length, pressure, size
from harness.search.work import CampaignProgress


class CostClass(NamedTuple):
    """Its first run is expected to cost as much as so many `short_runs`."""

    share: float
    short_runs: float


CLASSES = {
    size.SWARM: CostClass(share=0.06, short_runs=3),
    length.SWARM: CostClass(share=0.06, short_runs=10),
    pressure.SWARM: CostClass(share=0.04, short_runs=4),
    "long-budget": CostClass(share=0.1, short_runs=10),
}


def has_fixed_share(progress: CampaignProgress) -> bool:
    is_ours = progress.campaign.is_bundled and not progress.named
    return is_ours and progress.campaign.name in CLASSES and has_virtual_time(progress.where.backend)


def due_class(campaigns: Sequence[CampaignProgress]) -> CampaignProgress | None:
    ended = [progress for progress in campaigns if progress.last_run is not None]
    if not ended:
        return None
    short_run_s = median(progress.first_run_work_s for progress in ended)
    all_s = sum(progress.spent_s for progress in ended)
    for progress in filter(has_fixed_share, campaigns):
        share, short_runs = CLASSES[progress.campaign.name]
        next_s = progress.spent_s / progress.seeds_begun if progress.seeds_begun else short_runs * short_run_s
        if progress.spent_s + next_s / 2 <= share * all_s:
            return progress
    return None
