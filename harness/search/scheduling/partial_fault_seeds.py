"""Chooses the seeds of the campaign `partial-faults` in a sweep.  `faults.partial.runs` says what each seed has.

Other campaigns may take any seeds.  This one must begin with the single faults, and leave no gaps.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from itertools import count

from faults.partial.cases import RolePair
from faults.partial.runs import CaseList, are_met, list_of
from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import Campaign
from harness.search.scheduling.shard import UNSHARDED, Shard


@dataclass
class PartialFaultSeeds:
    """`talking` has the pairs of roles that the runs so far have seen talking, from the calm first run on."""

    campaign: str
    cases: CaseList
    first_seed: int
    talking: frozenset[RolePair] | None = None
    seed: int = 0
    """The latest seed that was given out."""

    @classmethod
    def of(
        cls, campaign: Campaign, where: RunTarget, first_seed: int, *, resumed_at: int | None = None
    ) -> PartialFaultSeeds | None:
        """Begin with the first pass from `first_seed` on, or else at `resumed_at`.  Other campaigns get None."""
        if not campaign.walks_list:
            return None
        listed = plan_for(campaign, 0, where, source=campaign.name, outline=True).listed
        if listed is None:
            return None
        cases = list_of(listed.cluster)
        seed = first_seed + -first_seed % cases.length if resumed_at is None else resumed_at
        return cls(campaign.name, cases, seed, seed=seed)

    def anew(self) -> PartialFaultSeeds:
        return replace(self, talking=None, seed=self.first_seed)

    @property
    def completed_passes(self) -> int:
        return (self.seed - self.first_seed) // self.cases.length

    def learn(self, talking: Collection[RolePair] | None) -> None:
        if talking:  # if no roles talk at all, no seed would be left
            self.talking = frozenset(talking).union(self.talking or ())

    def seeds(self, shard: Shard = UNSHARDED, without: Collection[int] = ()) -> Iterator[int]:
        """Yield the seeds whose faults have something to hit.  Shards take them in turn, and not in blocks."""
        passed_over = 0
        for seed in count(self.first_seed):
            if seed in without or not shard.owns_run(self.campaign, seed):
                continue
            if are_met(self.cases.run_of(seed).needs, self.talking) or passed_over >= self.cases.length:
                self.seed, passed_over = seed, 0
                yield seed
            else:
                passed_over += 1
