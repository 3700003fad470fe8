"""The time that all shrinks of a timed sweep share.

From the first failure on, shrinks get SHARE of the workers' time, and new runs the rest.  A shrink is charged with all
the time that it may take when it begins, and gets back what it has not used.
"""

from __future__ import annotations

import time
from dataclasses import dataclass

from harness.shrink.budget import Budget
from harness.shrink.shrink import BUDGET_S
from harness.shrink.smallest import AT_ONCE_S

SHARE = 0.33
"""A shrink ends a few runs after its time.  With this share, new runs still get 60%."""
ONE_SHRINK_SHARE = 0.25
"""One shrink may take this share of the sweep's remaining time."""
LONGEST_S = 300.0
USEFUL_S = 2.0
"""A shrink that would have less time does not begin."""
CLOSING_RUNS = 3
"""A shrink leaves the time for so many runs: its last candidate, and the stored run of its result."""


@dataclass
class ShrinkTime:
    """The sweep has `workers`, and ends at the monotonic time `ends_at`."""

    ends_at: float
    workers: float
    charged_s: float = 0.0
    first_failure_at: float | None = None

    def note_failure(self) -> None:
        if self.first_failure_at is None:
            self.first_failure_at = time.monotonic()

    @property
    def is_ahead(self) -> bool:
        """Whether shrinks have had more than their share of the time so far."""
        return self.charged_s > self._share_until(time.monotonic())

    @property
    def left_s(self) -> float:
        return self._share_until(self.ends_at) - self.charged_s

    def _share_until(self, moment: float) -> float:
        if self.first_failure_at is None:
            return 0.0
        return SHARE * self.workers * max(moment - self.first_failure_at, 0.001)

    def budget(self, *, run_s: float) -> Budget:
        """Return the budget of a shrink that begins now, beside new runs.  One of its runs takes `run_s`."""
        alone, left_s = budget_until(self.ends_at), self.left_s - CLOSING_RUNS * run_s
        return Budget(min(alone.seconds, left_s), min(alone.longest_s, left_s))


def budget_until(until: float, *, idle_jobs: int = 0, run_s: float = 0.0) -> Budget:
    """Return the budget of one shrink in a sweep that ends at the monotonic time `until`.

    If the sweep ends with this failure, slow runs of `run_s` get its `idle_jobs`, and all its time.
    """
    left_s = until - time.monotonic()
    seconds = max(AT_ONCE_S, min(BUDGET_S, left_s * ONE_SHRINK_SHARE))
    longest_s = left_s - CLOSING_RUNS * run_s if idle_jobs else left_s * ONE_SHRINK_SHARE
    return Budget(seconds, max(0.0, min(LONGEST_S, longest_s)), idle_jobs or 1)
