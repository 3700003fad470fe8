"""A budget for latency, and the arithmetic of its percentile."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from fractions import Fraction
from math import ceil, log, sqrt
from typing import Annotated, Literal

from msgspec import Meta

from checkers.checker import Budget, Options
from checkers.service.served import CHANCE as CHANCE
from checkers.service.waits import Wait

Seconds = Annotated[float, Meta(ge=0, le=3600)]


class LatencyBudget(Options, frozen=True, kw_only=True):
    """`percentile` percent of the requests are served within `max_ms`.  Without `action`, all actions count together.

    Requests that are due in the first `warm_up_s` of the load do not count.  With `recovers_within_s`, latency must be
    normal again so long after each fault, and this time counts as faulted.
    """

    max_ms: Budget
    percentile: Annotated[float, Meta(gt=0, le=100)] = 99.0
    action: str = ""
    window: Literal["calm", "faulted", "all"] = "calm"
    warm_up_s: Seconds = 0.0
    recovers_within_s: Seconds | None = None

    @property
    def name(self) -> str:
        return f"{self.measure} ({self.window})"

    @property
    def measure(self) -> str:
        return f"p{self.percentile:g} of {self.action or 'all actions'}"

    @property
    def max_ns(self) -> float:
        return self.max_ms * 1e6

    @property
    def tail(self) -> Fraction:
        """The share of the requests that may be slow."""
        return 1 - Fraction(str(self.percentile)) / 100

    @property
    def requests_needed(self) -> int:
        return ceil(1 / self.tail) if self.tail else 1

    def covers(self, wait: Wait) -> bool:
        return self.action in (wait.action, "") and wait.span.begin >= self.warm_up_s * 1e9

    def counts(self, wait: Wait) -> bool:
        """Whether the request has kept the budget, or may have missed it."""
        return wait.is_served or self.may_be_slow(wait)

    def is_slow(self, wait: Wait) -> bool:
        """A request that was not served is slower than any budget.  So no node keeps a budget by refusing."""
        return wait.is_unserved or wait.least_ns > self.max_ns

    def may_be_slow(self, wait: Wait) -> bool:
        return wait.is_unserved or wait.is_doubtful or wait.ns > self.max_ns

    def is_missed(self, slow: int, requests: int) -> bool:
        return slow > self.tail * max(self.requests_needed, requests)

    def is_clearly_missed(self, slow: int, requests: int) -> bool:
        """Whether chance cannot explain so many slow requests."""
        return self.is_missed(slow, requests) and is_beyond_chance(slow, requests, float(self.tail))

    def slow_beginning(self, waits: Sequence[Wait], is_slow: Callable[[Wait], bool]) -> Sequence[Wait]:
        """Return the waits, in their order, up to the one after which latency is normal.

        A few slow requests are normal, so the last slow one cannot mark that point.  It is a change point (Page,
        "Continuous inspection schemes", Biometrika 41, 1954): the end of the beginning in which the slow requests
        exceed a share by the most.  That share lies between the budget's and all, so it is 10 % for a p99.
        """
        share = sqrt(self.tail)
        excess = greatest = 0.0
        length = 0
        for number, wait in enumerate(waits, 1):
            excess += is_slow(wait) - share
            if excess > greatest:
                greatest, length = excess, number
        return waits[:length]


def is_beyond_chance(count: int, tries: int, usual_share: float) -> bool:
    """Whether so many of the tries are rarer than CHANCE, by the Chernoff bound for a binomial distribution."""
    if count <= usual_share * tries:
        return False
    if not usual_share:
        return True
    share = count / tries
    divergence = share * log(share / usual_share)
    if share < 1:
        divergence += (1 - share) * log((1 - share) / (1 - usual_share))
    return tries * divergence > -log(CHANCE)
