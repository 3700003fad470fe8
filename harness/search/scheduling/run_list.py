"""The runs of `sweep --runs N` in the simulator: one list, whatever the machine, its jobs and its shard.

The scheduler needs results: what a campaign's runs cost, and whether each claim has had its evidence.  But results come
in any order, and a shard does not see those of the others.  So the scheduler learns only from *samples*:

- The samples are the first runs of each campaign, and the runs of the opening that still owe evidence.  Any other run
  is charged with the median work of its campaign's samples.
- Each shard makes all samples.  Only the shard that owns a sample counts it.
- The scheduler sees a sample at a fixed place in the list, however early it has ended, and waits for it there.  That
  place is LAG turns later, so that several samples can run at once.  It is sooner if the next choice depends on the
  sample: at the end of the opening, and before a further run of the same campaign.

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
from harness.search.scheduling.feedback import Scheduler
from harness.search.scheduling.scheduler import awaits_opening_run, in_opening, takes_single_seeds
from harness.search.scheduling.shard import Shard
from harness.search.work import BATCH_MAX, BATCH_S, CampaignProgress

LAG = 8
SAMPLES_OF_DRAWN_PLANS = 3
"""The runs of a swarm differ much in their cost.  Any other campaign has one sample."""
GROWTH = 0.25
"""A turn adds at most this share to the seeds of its campaign, so that a short sweep keeps its shares, too."""
FIRST_ESTIMATE_S = 1.0


@dataclass(eq=False)
class Turn:
    """Seeds of one campaign that run together.  `runs` is None until they have ended, and is kept only for a sample."""

    progress: CampaignProgress
    where: RunTarget
    seeds: list[int]
    seems_deterministic: bool
    is_own: bool = True
    """It is false for a sample that another shard counts."""
    runs: list[SeedResult] | None = field(default=None, repr=False)


@dataclass
class _Sample:
    """A sample that the scheduler has not seen yet.  `campaign` is the scheduler's copy of the turn's."""

    turn: Turn
    campaign: CampaignProgress
    position: int
    estimate_s: float


class RunList:
    """The first `runs` seeds of the `campaigns`.  `ledger` has the claims that the opening must test."""

    def __init__(
        self, campaigns: Sequence[CampaignProgress], ledger: Ledger, *, runs: int, first_seed: int, shard: Shard
    ) -> None:
        self.runs_left = runs
        self._shard = shard
        # The loop's own figures include all runs, in the order of their ends.  So the scheduler gets copies.
        self._original = {_copy_of(campaign, first_seed): campaign for campaign in campaigns}
        own_ledger = Ledger(claims=ledger.claims, accepted=deepcopy(ledger.accepted))
        self._scheduler = Scheduler(list(self._original), own_ledger, counts_work=True)
        self._unseen: deque[_Sample] = deque()
        self._sampled_work: dict[CampaignProgress, list[float]] = defaultdict(list)
        self._position = 0
        self._agreements = 0

    def next_turn(self) -> Turn | None:
        """Return this shard's next turn.  Return None at the end of the list, and while it waits for a sample."""
        while self.runs_left:
            possible = self._possible_campaigns()
            chosen = self._scheduler.choose(possible) if possible else None
            if self._must_see_a_sample(chosen):
                if self._unseen[0].turn.runs is None:
                    return None
                self._see(self._unseen.popleft())
            elif chosen is None:
                self.runs_left = 0
            elif (turn := self._turn_of(chosen)).seeds:
                return turn
        return None

    def _possible_campaigns(self) -> list[CampaignProgress]:
        """A large campaign waits until the sweep has done the work of its margin, so that a short sweep stays short."""
        work_s = sum(campaign.spent_s for campaign in self._original)
        return [campaign for campaign in self._original if campaign.seeds_left and work_s >= campaign.min_budget_s]

    def _must_see_a_sample(self, chosen: CampaignProgress | None) -> bool:
        if not self._unseen:
            return False
        if chosen is None or self._position - self._unseen[0].position >= LAG:
            return True
        if not awaits_opening_run(chosen) and any(in_opening(sample.campaign) for sample in self._unseen):
            return True
        return chosen.batches_running > 0 and not _is_sample_next(chosen)

    def _turn_of(self, campaign: CampaignProgress) -> Turn:
        is_sample = _is_sample_next(campaign)
        estimate_s = self._estimate_s(campaign)
        size = 1
        if not is_sample and not takes_single_seeds(campaign):
            size = max(1, int(min(BATCH_MAX, BATCH_S / estimate_s, GROWTH * campaign.seeds_begun)))
        seeds = campaign.take_seeds(min(size, self.runs_left), estimate_s)
        self.runs_left -= len(seeds)
        own_seeds = [seed for seed in seeds if self._shard.owns_run(campaign.campaign.name, seed)]
        turn = Turn(self._original[campaign], campaign.where, own_seeds, self._agreements >= MATCHING_RERUNS_MIN)
        if is_sample:
            turn.seeds, turn.is_own = seeds, bool(own_seeds)
            campaign.batches_running += 1
            self._unseen.append(_Sample(turn, campaign, self._position, estimate_s))
        self._position += 1
        return turn

    def _estimate_s(self, campaign: CampaignProgress) -> float:
        if campaign in self._sampled_work:
            return median(self._sampled_work[campaign])
        of_others = [work[0] for work in self._sampled_work.values()]
        return mean(of_others) if of_others else FIRST_ESTIMATE_S

    def _see(self, sample: _Sample) -> None:
        campaign = sample.campaign
        campaign.batches_running -= 1
        if not sample.turn.runs:  # it could not run, and the sweep is unknown
            campaign.seeds_left = 0
            return
        (run,) = sample.turn.runs
        campaign.note_run(run, sample.estimate_s)
        self._scheduler.ledger.add(outcome_of(campaign.name, run))
        self._scheduler.learn(campaign, run)
        self._agreements += run.was_repeated
        if run.work_s:
            self._sampled_work[campaign].append(run.work_s)
        if run.ends_campaign:
            campaign.seeds_left = 0


def _copy_of(campaign: CampaignProgress, first_seed: int) -> CampaignProgress:
    walk = campaign.partial_fault_seeds and campaign.partial_fault_seeds.anew()
    return replace(
        campaign, seeds=walk.seeds() if walk else count(first_seed), failed_starts=[], partial_fault_seeds=walk
    )


def _is_sample_next(campaign: CampaignProgress) -> bool:
    samples = SAMPLES_OF_DRAWN_PLANS if campaign.draws_plans else 1
    return campaign.seeds_begun < samples or awaits_opening_run(campaign)
