"""Estimates from a campaign's file how expensive its runs will be.

The scheduler uses this before it has measured a run: to start with cheap campaigns, and to tell the user how much
longer a sweep would have to be.
"""

from __future__ import annotations

from harness.backends.registry import has_virtual_time
from harness.fit.cluster.pace import expected_load_s, time_factor
from harness.search.work import CampaignProgress

IDLE_RATE = 10.0
"""What a simulated cluster costs without any clients, as an equivalent number of requests per second."""
START_AND_STOP_S = 10.0
"""The assumed time to start and stop real nodes, until a run has measured it."""


def estimated_cost(progress: CampaignProgress) -> float:
    """Return the relative cost of one run of the campaign.

    On real nodes, this is the duration of the load in seconds.  In the simulator it is nodes times requests, which has
    no unit, and is good only for comparing campaigns.
    """
    campaign = progress.campaign
    if has_virtual_time(progress.where.backend):
        operations_per_s = IDLE_RATE + sum(workload.rate for workload in campaign.workloads)
        return campaign.cluster.nodes * expected_load_s(campaign) * operations_per_s
    if not campaign.fit.enabled:
        return campaign.load_s
    # `harness.fit` stretches the times of this campaign to the speed of the subject.
    subject = progress.where.subject
    stretch = time_factor(campaign, subject.round_s or subject.kind.round_s)
    return expected_load_s(campaign) * stretch
