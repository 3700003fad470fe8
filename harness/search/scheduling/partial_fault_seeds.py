"""Chooses the seeds of the campaign `partial-faults` in a timed sweep.

That campaign does not draw its faults.  It has a list of cases, such as "the link between two nodes fails in one
direction", with the single faults first and their combinations later.  The seed is an index into the list: if the list
takes 50 runs, seeds 0 to 49 are the first *pass*, and seeds 50 to 99 the second (`faults.partial.runs`).

Other campaigns can begin at any seed.  This one must begin at the start of a pass, and leave no gaps.  It skips only
the seeds whose faults would hit nothing, because they lie between roles that never talk to each other.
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
    """Generates the seeds of `partial-faults` for one sweep."""

    campaign: str
    cases: CaseList
    first_seed: int
    talking: frozenset[RolePair] | None = None
    """The pairs of roles that have exchanged messages in any run of the sweep.  None until a run has shown a pair."""
    latest_seed: int = 0

    @classmethod
    def of(
        cls, campaign: Campaign, where: RunTarget, first_seed: int, *, resumed_at: int | None = None
    ) -> PartialFaultSeeds | None:
        """Return the generator for `campaign`, or None if it is not `partial-faults`.

        It begins at `resumed_at` if that is given, and otherwise with the first pass at or after `first_seed`.
        """
        if not campaign.walks_list:
            return None
        listed = plan_for(campaign, 0, where, source=campaign.name, outline=True).listed
        if listed is None:
            return None
        cases = list_of(listed.cluster)
        seeds_to_next_pass = -first_seed % cases.length
        start = first_seed + seeds_to_next_pass if resumed_at is None else resumed_at
        return cls(campaign.name, cases, start, latest_seed=start)

    def fresh_copy(self) -> PartialFaultSeeds:
        """Return a copy that is at the first seed, and has learned nothing."""
        return replace(self, talking=None, latest_seed=self.first_seed)

    @property
    def completed_passes(self) -> int:
        return (self.latest_seed - self.first_seed) // self.cases.length

    def learn(self, talking: Collection[RolePair] | None) -> None:
        """Add the pairs of roles that have exchanged messages in a run."""
        if talking:  # ignore a run without any, because an empty set would rule out every seed
            self.talking = frozenset(talking).union(self.talking or ())

    def seeds(self, shard: Shard = UNSHARDED, without: Collection[int] = ()) -> Iterator[int]:
        """Yield the seeds of `shard` whose faults have something to hit, except for those in `without`.

        Shards take single seeds in turn, and not blocks, so that together they cover the start of the list.
        """
        skipped_in_a_row = 0
        for seed in count(self.first_seed):
            if seed in without or not shard.owns_run(self.campaign, seed):
                continue
            can_hit = are_met(self.cases.run_of(seed).needs, self.talking)
            # If a whole pass has nothing to hit, yield a seed anyway.  Otherwise this loop would never return.
            if can_hit or skipped_in_a_row >= self.cases.length:
                self.latest_seed = seed
                skipped_in_a_row = 0
                yield seed
            else:
                skipped_in_a_row += 1
