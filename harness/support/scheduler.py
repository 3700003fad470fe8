"""Reads how long a thread ran, and how long it waited for a processor.  psutil does not report the waiting."""

from __future__ import annotations

import os
from typing import NamedTuple


class ThreadTimes(NamedTuple):
    """Times since the start of a thread.  In the rest of its time the thread slept."""

    ran_ns: int
    waited_ns: int


def thread_times(pid: int, thread: int) -> ThreadTimes:
    """Return Linux's scheduler statistics for the thread with this native id; zeros if there are none."""
    try:
        file = os.open(f"/proc/{pid}/task/{thread}/schedstat", os.O_RDONLY)  # a run reads hundreds per second
        try:
            ran, waited, *_ = os.read(file, 256).split()
        finally:
            os.close(file)
        return ThreadTimes(int(ran), int(waited))
    except (OSError, ValueError):
        return ThreadTimes(0, 0)
