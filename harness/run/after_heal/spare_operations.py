"""Hands out a plan's spare operations to the repeated load.

A user's system may reject a value that it has seen, and a user's checker may call that value a duplicate.  So a user's
write that may have taken effect is never sent again, and such writes can run out.  Reads may repeat.  So may the only
spare write of our own workloads, `fenced-write`, which is judged by its token.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

from harness.plan.plan import Plan
from harness.plan.workloads.workload import Draft

RESERVE_SHARE = 0.125
"""This share is kept for further tries of the series that has begun."""
SPENDING_SHARE = 0.125
"""A failing series tries at the pace at which this share of what is left would last until its deadline."""


class Stock:
    """The spare operations of one action."""

    def __init__(self, drafts: Sequence[Draft]) -> None:
        self.left = deque(drafts)
        self._reserve = RESERVE_SHARE * len(drafts)

    @property
    def allows_new_series(self) -> bool:
        return len(self.left) > self._reserve

    def advance(self, *, may_repeat: bool) -> None:
        used = self.left.popleft()
        if may_repeat:
            self.left.append(used)

    def pause_ns(self, used_in_round: int, time_left_ns: int) -> int:
        """Return the pause between rounds of tries that leaves operations for a try at the deadline."""
        share_of_time = used_in_round / (SPENDING_SHARE * len(self.left))
        return int(min(share_of_time, 1) * time_left_ns)


Stocks = dict[str, dict[str, Stock]]
"""By workload and action."""


def stocks_of(plan: Plan) -> Stocks:
    stocks: Stocks = {}
    for name, drafts in plan.recovery.spare_operations.items() if plan.recovery else ():
        actions = dict.fromkeys(action for action, _, _ in drafts)
        stocks[name] = {action: Stock([draft for draft in drafts if draft[0] == action]) for action in actions}
    return stocks
