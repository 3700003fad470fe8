"""Hands out a plan's *spare operations* to the steps that send requests after the load.

After the heal, the harness sends each action of the load once more (`repeated_load`).  For a user's own action, such as
`book`, it cannot invent a valid argument.  So the plan has a limited supply of operations that the workload has
generated, but that the load does not send.

The supply of writes can run out.  A user's system may reject a value that it has seen, and a user's checker may report
it as a duplicate.  So a user's write that may have taken effect is never sent again.  Reads can be reused.  So can
`fenced-write`, the only spare write of the bundled workloads.  It writes under a lock, and is judged by the lock's
fencing token, so its value need not be unique.

The caller tests an action with a *series*: one request, with those that it needs before and after it.  A *round* sends
the series to each node until one serves it, and failed rounds are retried until a deadline.  Each request may use up an
operation.  `Stock` rations them, so that some are left for a last round at the deadline.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

from harness.plan.plan import Plan
from harness.plan.workloads.workload import Draft

RESERVE_SHARE = 0.125
"""The share of the operations that is reserved for retries.  No new series begins once only these are left."""
SPENDING_SHARE = 0.125
"""The share of the remaining operations that the retries of one request should use up by their deadline."""


class Stock:
    """The spare operations of one action.  `left` has the unused ones, and the next to send is `left[0]`."""

    def __init__(self, drafts: Sequence[Draft]) -> None:
        self.left = deque(drafts)
        self._reserve = RESERVE_SHARE * len(drafts)

    @property
    def allows_new_series(self) -> bool:
        """Whether more than the reserve is left, so that a new series may begin."""
        return len(self.left) > self._reserve

    def advance(self, *, may_repeat: bool) -> None:
        """Move on to the next operation.

        With `may_repeat`, the current one goes to the back, and is used again later.
        """
        used = self.left.popleft()
        if may_repeat:
            self.left.append(used)

    def pause_ns(self, used_in_round: int, time_left_ns: int) -> int:
        """Return how long to pause after a failed round that has used `used_in_round` operations.

        For example, with 80 operations left, retries may spend 10.  A round that has used 2 is followed by a pause of a
        fifth of the remaining time.
        """
        share_of_time = used_in_round / (SPENDING_SHARE * len(self.left))
        return int(min(share_of_time, 1) * time_left_ns)


Stocks = dict[str, dict[str, Stock]]
"""The stocks of a run, by the name of the workload and then by action."""


def stocks_of(plan: Plan) -> Stocks:
    """Return full stocks of the plan's spare operations."""
    if plan.recovery is None:
        return {}
    stocks: Stocks = {}
    for workload, drafts in plan.recovery.spare_operations.items():
        actions = dict.fromkeys(action for action, _, _ in drafts)
        stocks[workload] = {action: Stock([draft for draft in drafts if draft[0] == action]) for action in actions}
    return stocks
