"""Gives each expensive campaign a fixed share of a simulated sweep: large clusters, long runs, and heavy load.

The scheduler asks `expensive_campaign_due` before it considers the ordinary campaigns.  An expensive campaign is due
when its share of the sweep's time so far covers its past runs, and half of the next one.  For example, with a share of
6% and runs of 3 s, the first run starts after 25 s, and the second after 75 s.  So a cheap subject gets all of these
campaigns within seconds, and a short sweep of a slow server gets none.

These runs have campaigns of their own, and are not rare draws of an ordinary campaign.  That is because a sweep divides
its time among campaigns, and knows the cost of a seed only after the run.
"""

from __future__ import annotations

from collections.abc import Sequence
from statistics import median
from typing import NamedTuple

from harness.backends.registry import has_virtual_time
from harness.fit.draws import length, pressure, size
from harness.search.work import CampaignProgress


class TimeShare(NamedTuple):
    share: float
    """The campaign's share of the sweep's time."""
    relative_cost: float
    """The assumed cost of its first run, as a multiple of a typical run's."""


TIME_SHARES = {
    size.SWARM: TimeShare(share=0.06, relative_cost=3),
    length.SWARM: TimeShare(share=0.06, relative_cost=10),
    pressure.SWARM: TimeShare(share=0.04, relative_cost=4),
    "long-budget": TimeShare(share=0.1, relative_cost=10),
    "long-calm": TimeShare(share=0.03, relative_cost=8),  # no other campaign tests the claim `memory`
}
"""The expensive bundled campaigns, by name."""


def has_fixed_share(progress: CampaignProgress) -> bool:
    """Return whether TIME_SHARES applies to the campaign.  It does not on real nodes, or if the user has named it."""
    is_default = progress.campaign.is_bundled and not progress.named
    return is_default and progress.campaign.name in TIME_SHARES and has_virtual_time(progress.where.backend)


def expensive_campaign_due(campaigns: Sequence[CampaignProgress]) -> CampaignProgress | None:
    """Return the first campaign whose fixed share allows another run now, or None."""
    measured = [progress for progress in campaigns if progress.last_run is not None]
    if not measured:
        return None
    typical_run_s = median(progress.first_run_work_s for progress in measured)
    total_s = sum(progress.spent_s for progress in measured)
    for progress in filter(has_fixed_share, campaigns):
        share, relative_cost = TIME_SHARES[progress.campaign.name]
        next_run_s = progress.spent_s / progress.seeds_begun if progress.seeds_begun else relative_cost * typical_run_s
        if progress.spent_s + next_run_s / 2 <= share * total_s:
            return progress
    return None
