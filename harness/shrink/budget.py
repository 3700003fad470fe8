"""How long a search for the smallest schedule goes on.

By default, the limit is in work seconds (`harness.run.records.counted_work`), so each machine finds the same schedule.
Where the user has named a time, the limit is CPU time.  If it allows fewer than RUNS_WANTED runs, the search goes on up
to a second limit:

    run, campaigns, pytest    10 work seconds, then up to 60
    sweep --runs              30 work seconds, then up to 180
    shrink                    60 work seconds, then up to 360
    shrink --for TIME         TIME on each processor, and no longer
    sweep --for               a quarter of the sweep's remaining time, but 10 to 60 s.  Then up to that quarter, or with
                              --until-caught all the remaining time, but at most 5 minutes (`search.shrink_time`)
"""

from __future__ import annotations

from math import inf
from typing import NamedTuple

RUNS_WANTED = 40
"""So many runs get the plan of a slow server through the large cuts."""
GUARD_FACTOR = 10
"""A search that counts work also ends after so many times its limit in real time, in case its runs nearly hang."""


class Budget(NamedTuple):
    """A search has `seconds` of CPU time on each of `jobs` processors.

    If that gives it fewer than RUNS_WANTED runs, it goes on for them, until it has taken `longest_s` of real time.
    If it `counts_work`, both limits are work seconds, and more `jobs` only make it end sooner.
    """

    seconds: float
    longest_s: float = 0.0
    jobs: int = 1
    counts_work: bool = False

    def share_used(self, *, used_s: float, real_s: float, runs: int) -> float:
        """Return how much of the search is over.  That may be more than 1."""
        if self.counts_work and real_s > GUARD_FACTOR * max(self.seconds, self.longest_s):
            return inf
        of_seconds = used_s / self.seconds if self.seconds else inf
        elapsed_s = used_s if self.counts_work else real_s
        of_longest = elapsed_s / self.longest_s if self.longest_s else inf
        return min(of_seconds, max(runs / RUNS_WANTED, of_longest))
