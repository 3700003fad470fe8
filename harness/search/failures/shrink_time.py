"""Limits the time that a timed sweep (`knhk sweep --for TIME`) spends on shrinking its failed runs.

Shrinks and new runs compete for the same workers.  Without a limit, a bug that fails often would fill the sweep with
shrinks, and other bugs would stay unfound.  So from the first failure on, shrinks get SHRINKS_SHARE of the workers'
time, and new runs get the rest.  For example, if 4 workers have 100 s left at the first failure, all shrinks together
get 132 s.

`triage` asks for a budget before each shrink.  It charges the shrink with its whole budget at the start, so that
concurrent shrinks cannot overdraw the share, and refunds the unused time at the end.
"""

from __future__ import annotations

import time
from dataclasses import dataclass

from harness.shrink.budget import Budget
from harness.shrink.shrink import BUDGET_S
from harness.shrink.smallest import AT_ONCE_S

SHRINKS_SHARE = 0.33
"""The share of the workers' time for all shrinks.  A shrink overruns by a few runs, so new runs get at least 60%."""
ONE_SHRINK_SHARE = 0.25
"""The maximum share of the sweep's remaining time for one shrink."""
SHRINK_S_MIN = 2.0
"""A shrink does not begin with a smaller budget than this."""
SHRINK_S_MAX = 300.0
"""The upper limit of `Budget.longest_s`."""
CLOSING_RUNS = 3
"""The number of runs that a shrink may need after its budget: for its last candidate, and to store its result."""


@dataclass
class ShrinkTime:
    """The account of the time that the shrinks of one sweep have used, and may still use."""

    ends_at: float
    """The monotonic time at which the sweep ends."""
    workers: float
    """The number of workers of the sweep."""
    charged_s: float = 0.0
    """The time used by finished shrinks, plus the whole budgets of the running ones."""
    first_failure_at: float | None = None

    def note_failure(self) -> None:
        """Note that a run has failed.  The share of the shrinks accrues from the first such call."""
        if self.first_failure_at is None:
            self.first_failure_at = time.monotonic()

    @property
    def is_over_share(self) -> bool:
        """Whether shrinks have had more than their share of the time so far."""
        return self.charged_s > self._share_until(time.monotonic())

    @property
    def left_s(self) -> float:
        """The time that further shrinks may use before the sweep ends."""
        return self._share_until(self.ends_at) - self.charged_s

    def _share_until(self, moment: float) -> float:
        """Return the seconds that shrinks are entitled to between the first failure and the monotonic `moment`."""
        if self.first_failure_at is None:
            return 0.0
        return SHRINKS_SHARE * self.workers * max(moment - self.first_failure_at, 0.001)

    def budget(self, *, run_s: float) -> Budget:
        """Return the budget of a shrink that begins now, while new runs go on.  One of its runs takes `run_s`."""
        uncapped = budget_until(self.ends_at)
        available_s = self.left_s - CLOSING_RUNS * run_s
        return Budget(min(uncapped.seconds, available_s), min(uncapped.longest_s, available_s))


def budget_until(until: float, *, idle_jobs: int = 0, run_s: float = 0.0) -> Budget:
    """Return the budget of one shrink in a sweep that ends at the monotonic time `until`, ignoring other shrinks.

    Pass `idle_jobs` if the sweep ends with this failure.  The shrink may then use that many workers and, if its runs
    are slow, all the remaining time.  `run_s` is the duration of one run.
    """
    left_s = until - time.monotonic()
    seconds = max(AT_ONCE_S, min(BUDGET_S, left_s * ONE_SHRINK_SHARE))
    longest_s = left_s - CLOSING_RUNS * run_s if idle_jobs else left_s * ONE_SHRINK_SHARE
    return Budget(seconds, max(0.0, min(SHRINK_S_MAX, longest_s)), idle_jobs or 1)
