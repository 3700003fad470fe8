"""How the simulator schedules the threads of an unmodified program, and what a seed draws of that."""

from __future__ import annotations

from typing import Annotated

import msgspec

from faults.streams import stream
from harness.plan.limits import MILLISECOND

STALL_NS_MIN, STALL_NS_MAX = MILLISECOND // 100, 10 * MILLISECOND
STALL_SHARES = (0.0, 0.003, 0.03)


class Scheduling(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """It holds from the beginning of the load.  The defaults are those of a plan without this field."""

    stall_share: Annotated[float, msgspec.Meta(ge=0, le=0.5)] = 0.0
    """A thread stands still before this share of its held calls, until the load ends."""
    rests_idle_loops: bool = False
    """Whether a loop that polls and finds nothing must rest, longer and longer.  So must the monitor of Go."""


def drawn_scheduling(seed: int, *, has_races: bool, judges_latency: bool) -> Scheduling:
    """A load whose clients race gets the most stalls.  A budget for latency gets none."""
    if judges_latency:
        share = 0.0
    elif has_races:
        share = max(STALL_SHARES)
    else:
        share = stream(seed, "stalls").choice(STALL_SHARES)
    return Scheduling(stall_share=share, rests_idle_loops=True)
