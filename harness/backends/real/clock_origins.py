"""Measures the offset between a node's monotonic clock and the harness's.

Nodes put the time of their own monotonic clock on the events that they report.  That clock may have any origin, and a
new one after each restart.  Rust and Go, for example, only give a program the time since some moment of its own.  So
the backend calls `monotonic_lead` once after each start of a node, and subtracts the result from the times of the
node's events.
"""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable
from typing import Any

from harness.backends.real.answers import NoAnswer
from harness.backends.real.hosts import ClockLead

READINGS = 3
"""How often the clock is read.  The fastest response counts, because it bounds the time of the reading best."""
TOLERANCE_NS = 50_000_000
"""Clocks that differ by less than this count as equal.  The offset of another machine is not known more exactly."""


async def monotonic_lead(
    status: Callable[[], Awaitable[Any]], event: tuple[int, int], *, machine: ClockLead, begun_ns: int
) -> int:
    """Return how far the node's monotonic clock is ahead of the harness's (ns).

    `status` fetches the node's GET /status.  If that has no field "monotonic", the offset is estimated from `event`:
    the monotonic time and the wall time of any event since the node's latest start.

    `machine` is how far the clocks of the node's machine are ahead of the harness's.  `begun_ns` is a time before the
    start of all nodes, on the harness's clock.
    """
    fastest_ns: int | None = None
    lead_ns: int | None = None
    for _ in range(READINGS):
        sent_ns = time.monotonic_ns()
        try:
            reading = (await status())["monotonic"]
        except (NoAnswer, KeyError, TypeError):
            break
        received_ns = time.monotonic_ns()
        if type(reading) is not int:
            break
        if sent_ns - TOLERANCE_NS <= reading - machine.monotonic <= received_ns + TOLERANCE_NS:
            return machine.monotonic  # the node uses its machine's clock
        round_trip_ns = received_ns - sent_ns
        if fastest_ns is None or round_trip_ns < fastest_ns:
            fastest_ns = round_trip_ns
            lead_ns = reading - (sent_ns + received_ns) // 2
    if lead_ns is not None:
        return lead_ns

    event_monotonic, event_wall = event
    now = time.monotonic_ns()
    if begun_ns <= event_monotonic - machine.monotonic <= now + TOLERANCE_NS:
        return machine.monotonic  # on the machine's clock, the event lies within the run
    # The wall clock tells the event's age, and so its time on the harness's monotonic clock.
    age_ns = time.time_ns() - (event_wall - machine.wall)
    return event_monotonic - (now - age_ns)
