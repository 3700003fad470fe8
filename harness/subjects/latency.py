"""The table `[latency]` of a subject's file: the budgets that it claims to keep, and the load at which it does."""

from __future__ import annotations

from typing import Annotated, Literal

import msgspec
from msgspec import Meta

from checkers.service.latency_budget import LatencyBudget
from harness.plan import limits
from harness.support.errors import require

RARE_ACTION_SHARE = 0.1
"""A budget for one action may get only this share of its type's requests."""
MEASURED_S_MAX = 600.0
TIMEOUT_FACTOR = 4
"""A client waits for at least so many times the largest budget."""


class LatencyClaim(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """`rate` is the number of requests per second, of all clients and types together.

    With `route`, the clients send to the leader, because the other nodes refuse.
    """

    budgets: Annotated[tuple[LatencyBudget, ...], Meta(min_length=1)]
    rate: Annotated[float, Meta(ge=1, le=10_000)] = 100.0
    route: Literal["leader"] | None = None

    def seconds_for_percentiles(self, types: int) -> float:
        """Return how long the load must last, so that each percentile has the least number of requests."""
        return max(self._seconds_for(budget, types) for budget in self.budgets)

    def _seconds_for(self, budget: LatencyBudget, types: int) -> float:
        share = RARE_ACTION_SHARE / types if budget.action else 1
        return budget.requests_needed / share / self.rate

    def check(self, source: str, types: int, *, offers_leader: bool = True) -> None:
        """Raises BadInput."""
        require(types > 0, source, "latency", "needs types, whose requests it is about")
        require(offers_leader or not self.route, source, "latency.route", 'needs "leader" in offers')
        longest_ms = (limits.OPERATION_TIMEOUT_MS.le or 0) / TIMEOUT_FACTOR
        for index, budget in enumerate(self.budgets):
            place = f"latency.budgets[{index}]"
            problem = "a budget under faults depends on which faults these are, so it belongs into a campaign"
            require(budget.window == "calm", source, f"{place}.window", problem)
            require(0 < budget.max_ms <= longest_ms, source, f"{place}.max_ms", f"is not in 0 .. {longest_ms:g}")
            seconds = self._seconds_for(budget, types)
            problem = f"needs {seconds:,.0f} s of load at this rate, and a run has at most {MEASURED_S_MAX:g} s for it"
            require(seconds <= MEASURED_S_MAX, source, f"{place}.percentile", problem)

    @property
    def words(self) -> str:
        limits_in_words = (f"{budget.measure} is at most {budget.max_ms:g} ms" for budget in self.budgets)
        return f"at {self.rate:g} requests per second, {' and '.join(limits_in_words)}"
