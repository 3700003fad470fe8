"""Generates the runs of `sweep --runs N` in the simulator: the same list on any machine, with any jobs and shards.

`ListedLoop` takes its batches from this list.  The difficulty is that the scheduler needs feedback: what a campaign's
runs cost, and whether each claim of the subject has been tested.  But results arrive in any order, and a shard never
sees the results of other shards.  So the scheduler learns only from a few runs, the *samples*:

- The samples are the first runs of each campaign, and further runs of the opening, which is the sweep's first test of
  each claim.  Any other run is assumed to cost the median of its campaign's samples.
- Each shard runs all samples.  Only the shard that owns a sample counts it in its results.
- The scheduler learns a sample's result at a fixed position in the list, however early it has arrived, and the list
  waits there if it has not.  That position is FEEDBACK_DELAY batches later, so that several samples can run at once.
  It is sooner if the next choice depends on the sample: at the end of the opening, and before an ordinary batch of the
  same campaign.

So the list depends only on the samples' results, which are the same everywhere.  It does not depend on N either: a
longer sweep begins with the runs of a shorter one.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Sequence
from copy import deepcopy
from dataclasses import dataclass, field, replace
from itertools import count
from statistics import mean, median

from harness.fit.fit import RunTarget
from harness.outcome.ledger import Ledger
from harness.outcome.outcome import outcome_of
from harness.outcome.seed_result import SeedResult
from harness.run.extra_runs.determinism import MATCHING_RERUNS_MIN
from harness.search.scheduling.feedback import FeedbackScheduler
from harness.search.scheduling.opening import needs_opening_run
from harness.search.scheduling.scheduler import takes_single_seeds
from harness.search.scheduling.shard import Shard
from harness.search.work import BATCH_MAX, BATCH_S, CampaignProgress

FEEDBACK_DELAY = 8
"""The maximum number of batches between a sample and the point at which the scheduler learns its result."""
SAMPLES_OF_DRAWN_PLANS = 3
"""The number of samples of a campaign whose seeds differ much in cost, such as a swarm.  Other campaigns have one."""
MAX_GROWTH = 0.25
"""A batch adds at most this share to the seeds of its campaign, so that campaigns alternate even in a short sweep."""
DEFAULT_ESTIMATE_S = 1.0
"""The assumed work of a run until the first sample is known."""


@dataclass(eq=False)
class ListedBatch:
    """An entry of the list: seeds of one campaign, which one worker runs together."""

    progress: CampaignProgress
    where: RunTarget
    """The campaign's target, with what the samples so far have measured."""
    seeds: list[int]
    seems_deterministic: bool
    """Whether enough samples were run twice with equal traces, so that this check is needed less often."""
    is_own: bool = True
    """False for a sample that another shard counts."""
    runs: list[SeedResult] | None = field(default=None, repr=False)
    """The results, which the loop fills in.  None until then, and empty if the batch could not run."""


@dataclass
class _Sample:
    """A sample whose result the scheduler has not learned yet."""

    batch: ListedBatch
    campaign: CampaignProgress
    """The scheduler's copy of `batch.progress`."""
    position: int
    """The index of the batch in the list."""
    estimate_s: float


class RunList:
    """Generates the batches for the first `runs` seeds of the `campaigns`.  `ledger` has the claims to test."""

    def __init__(
        self, campaigns: Sequence[CampaignProgress], ledger: Ledger, *, runs: int, first_seed: int, shard: Shard
    ) -> None:
        self.runs_left = runs
        self._shard = shard
        # The loop updates the campaigns and the ledger after each of this shard's runs.  So the scheduler gets copies.
        self._original_by_copy = {_copy_of(campaign, first_seed): campaign for campaign in campaigns}
        self._copies = list(self._original_by_copy)
        own_ledger = Ledger(claims=ledger.claims if ledger.must_test_claims else {}, accepted=deepcopy(ledger.accepted))
        self._scheduler = FeedbackScheduler(self._copies, own_ledger, counts_work=True)
        self._pending_samples: deque[_Sample] = deque()
        self._sampled_work: dict[CampaignProgress, list[float]] = defaultdict(list)
        self._position = 0
        self._identical_reruns = 0

    def next_batch(self) -> ListedBatch | None:
        """Return this shard's next batch.  Return None at the end of the list, and while it waits for a sample."""
        while self.runs_left:
            eligible = self._eligible_campaigns()
            chosen = self._scheduler.choose(eligible) if eligible else None
            if self._must_learn_first(chosen):
                if self._pending_samples[0].batch.runs is None:
                    return None
                self._learn_from(self._pending_samples.popleft())
            elif chosen is None:
                self.runs_left = 0
            else:
                batch = self._take_batch_from(chosen)
                if batch.seeds:  # otherwise all its seeds belong to other shards
                    return batch
        return None

    def _eligible_campaigns(self) -> list[CampaignProgress]:
        """Return the campaigns that may run now.  A large one waits until the sweep has done `min_budget_s`."""
        work_s = sum(campaign.spent_s for campaign in self._copies)
        return [campaign for campaign in self._copies if campaign.seeds_left and work_s >= campaign.min_budget_s]

    def _must_learn_first(self, chosen: CampaignProgress | None) -> bool:
        """Return whether the scheduler must learn the oldest pending sample, and then choose again."""
        pending = self._pending_samples
        if not pending:
            return False
        if chosen is None or self._position - pending[0].position >= FEEDBACK_DELAY:
            return True
        would_leave_opening = not needs_opening_run(chosen)
        if would_leave_opening and any(sample.campaign.in_opening for sample in pending):
            return True
        has_pending_sample = chosen.batches_running > 0
        return has_pending_sample and not _next_run_is_sample(chosen)

    def _take_batch_from(self, campaign: CampaignProgress) -> ListedBatch:
        """Advance the list by the campaign's next seeds, and return those that this shard must run."""
        is_sample = _next_run_is_sample(campaign)
        estimate_s = self._estimate_work_s(campaign)
        size = 1
        if not is_sample and not takes_single_seeds(campaign):
            size = max(1, int(min(BATCH_MAX, BATCH_S / estimate_s, MAX_GROWTH * campaign.seeds_begun)))
        seeds = campaign.take_seeds(min(size, self.runs_left), estimate_s)
        self.runs_left -= len(seeds)
        own_seeds = [seed for seed in seeds if self._shard.owns_run(campaign.campaign.name, seed)]
        seems_deterministic = self._identical_reruns >= MATCHING_RERUNS_MIN
        batch = ListedBatch(self._original_by_copy[campaign], campaign.where, own_seeds, seems_deterministic)
        if is_sample:
            batch.seeds = seeds
            batch.is_own = bool(own_seeds)
            campaign.batches_running += 1
            self._pending_samples.append(_Sample(batch, campaign, self._position, estimate_s))
        self._position += 1
        return batch

    def _estimate_work_s(self, campaign: CampaignProgress) -> float:
        """Return the expected work of one run: from the campaign's samples, or else from those of other campaigns."""
        if campaign in self._sampled_work:
            return median(self._sampled_work[campaign])
        first_samples = [work[0] for work in self._sampled_work.values()]
        return mean(first_samples) if first_samples else DEFAULT_ESTIMATE_S

    def _learn_from(self, sample: _Sample) -> None:
        campaign = sample.campaign
        campaign.batches_running -= 1
        if not sample.batch.runs:  # it could not run, and the loop reports the sweep as unknown
            campaign.seeds_left = 0
            return
        (run,) = sample.batch.runs
        campaign.note_run(run, sample.estimate_s)
        self._scheduler.ledger.add(outcome_of(campaign.name, run))
        self._scheduler.learn(campaign, run)
        self._identical_reruns += run.was_repeated
        if run.work_s:
            self._sampled_work[campaign].append(run.work_s)
        if run.ends_campaign:
            campaign.seeds_left = 0


def _copy_of(campaign: CampaignProgress, first_seed: int) -> CampaignProgress:
    """Return a copy of the campaign's state that has the seeds of all shards."""
    if campaign.partial_fault_seeds is None:
        return replace(campaign, seeds=count(first_seed), failed_starts=[])
    source = campaign.partial_fault_seeds.fresh_copy()
    return replace(campaign, seeds=source.seeds(), failed_starts=[], partial_fault_seeds=source)


def _next_run_is_sample(campaign: CampaignProgress) -> bool:
    samples = SAMPLES_OF_DRAWN_PLANS if campaign.draws_plans else 1
    return campaign.seeds_begun < samples or needs_opening_run(campaign)
