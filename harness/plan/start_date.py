"""The date on which a simulated run begins.  The nodes' wall clocks start at its midnight, in UTC.

A system can be right on one date and wrong on all others, for example if it counts from a fixed day.  So seeds draw the
date.  No date is before FIRST_DATE, because a correct system may count from the day on which it was written.  None is
near January 2038, when 32 bits no longer hold the Unix time.

The plan of a native server has FIRST_DATE, and its run starts later if its images or certificates need that.
"""

from __future__ import annotations

from datetime import date, timedelta

from faults.streams import stream
from harness.plan.limits import SECOND

FIRST_DATE = date(2026, 1, 1)
"""Also the date of a plan that names none."""
LAST_DATE = date(2036, 12, 31)
UNIX_EPOCH = date(1970, 1, 1)
DAY_NS = 86_400 * SECOND
EDITED_DATE_MAX = date(2200, 1, 1)
"""The limit for a plan that a person has edited.  The nanoseconds of the Unix time still fit into 63 bits."""


def drawn_start_date(seed: int, campaign: str) -> date:
    """The campaign's name counts, because a sweep begins each campaign with the same seed."""
    days = stream(seed, "start date", campaign).randint(0, (LAST_DATE - FIRST_DATE).days)
    return FIRST_DATE + timedelta(days=days)


def midnight_ns(day: date) -> int:
    """Return the Unix time at which `day` begins."""
    return (day - UNIX_EPOCH).days * DAY_NS
