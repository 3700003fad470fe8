"""The extra time that a run gets on real machines."""

from __future__ import annotations

import msgspec

from checkers.history import Deadline
from harness.plan.plan import Plan

EPOCH = 1


class Allowance(msgspec.Struct, frozen=True):
    """The extra time that real machines need beyond the models (ns).

    `reconnect_ns` is for finding dead peers again, `exchange_ns` for each gossip exchange, and `timer_ns` for late
    timers.
    """

    reconnect_ns: int = 0
    exchange_ns: int = 0
    timer_ns: int = 0


def deadline_on(plan: Plan, allowance: Allowance) -> Deadline:
    """Return the plan's deadline for convergence, made longer by `allowance`.

    The campaign's own `deadline_s` counts if it is longer.
    """
    planned = plan.deadline
    total_ns = planned.total_ns + allowance.reconnect_ns + (planned.rounds + 1) * allowance.exchange_ns
    return msgspec.structs.replace(
        planned,
        total_ns=max(total_ns, plan.cluster.deadline_ns),
        reconnect_ns=planned.reconnect_ns + allowance.reconnect_ns,
        exchange_ns=planned.exchange_ns + allowance.exchange_ns,
    )
