"""How long a search for the smallest schedule goes on.

A search has a processor time.  If that allows fewer than RUNS_WANTED runs, the search goes on up to a second limit:

    shrink --for TIME         TIME on each processor, and no longer
    shrink                    60 s, then up to 6 minutes
    run, campaigns, pytest    10 s, then up to 1 minute
    sweep --for               a quarter of the sweep's remaining time, but 10 to 60 s.  Then up to that quarter, or with
                              --until-caught all the remaining time, but at most 5 minutes (`search.shrink_time`)
"""

from __future__ import annotations

from math import inf
from typing import NamedTuple

RUNS_WANTED = 40
"""So many runs get the plan of a slow server through the large cuts."""


class Budget(NamedTuple):
    """A search has `seconds` on each of `jobs` processors.

    If that gives it fewer than RUNS_WANTED runs, it goes on for them, until it has taken `longest_s` of real time.
    """

    seconds: float
    longest_s: float = 0.0
    jobs: int = 1

    def share_used(self, *, used_s: float, real_s: float, runs: int) -> float:
        """Return how much of the search is over.  That may be more than 1."""
        of_seconds = used_s / self.seconds if self.seconds else inf
        of_longest = real_s / self.longest_s if self.longest_s else inf
        return min(of_seconds, max(runs / RUNS_WANTED, of_longest))
