"""How the simulator schedules the threads of an unmodified program, and what a seed draws of that."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated

import msgspec

from faults.planned import PlannedFault, capabilities_needed
from faults.streams import stream
from harness.plan.limits import MILLISECOND

STALL_NS_MIN, STALL_NS_MAX = MILLISECOND // 100, 10 * MILLISECOND
STALL_SHARES = (0.0, 0.003, 0.03)
CLOCK_STALL_NS_MIN, CLOCK_STALL_NS_MAX = MILLISECOND // 10, 5 * MILLISECOND
CLOCK_STALL_SHARES = (0.0, 0.005, 0.05)
GO_PROCESSORS = 4
"""In a run whose threads stand still at the clock.  With one, such a goroutine would stop all others."""


class Scheduling(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """It holds from the beginning of the load."""

    stall_share: Annotated[float, msgspec.Meta(ge=0, le=0.5)] = 0.0
    """A thread stands still before this share of its held calls, until the load ends."""
    clock_stall_share: Annotated[float, msgspec.Meta(ge=0, le=0.5)] = 0.0
    """A thread stands still at this share of its readings of the clock, until the load ends."""
    go_processors: Annotated[int, msgspec.Meta(ge=1, le=64)] = 1
    """So many goroutines can be under way at once.  This holds from the start of each program."""
    follows_disks: bool = False
    """Whether a server's calls on files are held although no fault needs that.  A frozen plan keeps its run so."""
    in_images: bool = False
    """Whether an adapter's server runs in the subject's image, and not from this machine's programs."""
    starts_warm: bool = False
    """Whether a compose project begins with the files of an earlier start."""

    def suited_to(self, faults: Iterable[PlannedFault]) -> Scheduling:
        if any("pause-thread" in capabilities_needed(planned) for planned in faults):
            return msgspec.structs.replace(self, go_processors=GO_PROCESSORS)
        return self

    def without_stalls(self) -> Scheduling:
        return msgspec.structs.replace(self, stall_share=0.0, clock_stall_share=0.0)


def drawn_scheduling(seed: int, campaign: str = "", *, has_races: bool, judges_latency: bool) -> Scheduling:
    """A load whose clients race gets the most stalls before calls.  A budget for latency gets no stalls.

    The campaign's name counts, because a sweep begins each campaign with the same seed.
    """
    if judges_latency:
        return Scheduling()
    if has_races:
        share = max(STALL_SHARES)
    else:
        share = stream(seed, "stalls", campaign).choice(STALL_SHARES)
    clock_share = stream(seed, "clock stalls", campaign).choice(CLOCK_STALL_SHARES)
    return Scheduling(
        stall_share=share,
        clock_stall_share=clock_share,
        go_processors=GO_PROCESSORS if clock_share else 1,
    )
