"""Converts the times in a node's events to the machine's monotonic clock.

A node's monotonic clock may have any origin, and another one after each restart.  Rust and Go, for example, give a
program only the time since some moment of its own.  So the harness compares the clocks once in each life of a node.
"""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable
from typing import Any

from harness.backends.real.answers import NoAnswer
from harness.backends.real.hosts import ClockLead

READINGS = 3
"""The quickest answer counts, because the node has read its clock at some time during the request."""
TOLERANCE_NS = 50_000_000
"""The lead of another machine's clock is known only so well."""


async def monotonic_lead(
    status: Callable[[], Awaitable[Any]], event: tuple[int, int], *, machine: ClockLead, begun_ns: int
) -> int:
    """Return how far the node's monotonic clock is ahead of the harness's (ns).

    `event` has the monotonic clock and the wall clock of an event of this life.  It serves if GET /status has no
    `monotonic`.  No node has run before `begun_ns`.
    """
    quickest: tuple[int, int] | None = None
    for _ in range(READINGS):
        asked = time.monotonic_ns()
        try:
            reading = (await status())["monotonic"]
        except (NoAnswer, KeyError, TypeError):
            break
        answered = time.monotonic_ns()
        if type(reading) is not int:
            break
        if asked - TOLERANCE_NS <= reading - machine.monotonic <= answered + TOLERANCE_NS:
            return machine.monotonic
        if quickest is None or answered - asked < quickest[0]:
            quickest = (answered - asked, reading - (asked + answered) // 2)
    if quickest is not None:
        return quickest[1]
    monotonic, wall = event
    now = time.monotonic_ns()
    if begun_ns <= monotonic - machine.monotonic <= now + TOLERANCE_NS:
        return machine.monotonic
    age_ns = time.time_ns() - (wall - machine.wall)
    return monotonic - (now - age_ns)
