"""A node's monotonic clock may have any origin."""

import asyncio
import time

import pytest

from harness.backends.real.clock_origins import monotonic_lead
from harness.backends.real.hosts import ClockLead

SECOND = 1_000_000_000
ORIGINS = [-1000 * SECOND, 3600 * SECOND]


@pytest.fixture(autouse=True)
def still_clocks(monkeypatch):
    monkeypatch.setattr(time, "monotonic_ns", lambda: 2000 * SECOND)
    monkeypatch.setattr(time, "time_ns", lambda: 1_800_000_000 * SECOND)


def lead_of(origin, *, status):
    """The node's event is two seconds old."""

    async def answer():
        return status

    event = (time.monotonic_ns() - 2 * SECOND + origin, time.time_ns() - 2 * SECOND)
    begun_ns = time.monotonic_ns() - 10 * SECOND
    return asyncio.run(monotonic_lead(answer, event, machine=ClockLead(0, 0), begun_ns=begun_ns))


@pytest.mark.parametrize("origin", [0, *ORIGINS])
def test_the_lead_comes_from_the_status(origin):
    assert lead_of(origin, status={"monotonic": time.monotonic_ns() + origin}) == origin


@pytest.mark.parametrize("origin", [0, *ORIGINS])
@pytest.mark.parametrize("status", [{}, {"monotonic": "now"}, None])
def test_without_a_reading_it_comes_from_the_wall_clock_of_an_event(origin, status):
    assert lead_of(origin, status=status) == origin
