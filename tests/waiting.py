"""Waits for a condition.  The limit only ends a test that hangs, so it is far above what a busy machine needs."""

import time
from collections.abc import Callable

PATIENCE_S = 120.0
PAUSE_S_MAX = 0.1
"""A question to a node or to the Docker engine takes processor time from what the test waits for."""


def wait_for(condition: Callable[[], object]) -> None:
    until = time.monotonic() + PATIENCE_S
    pause_s = 0.01
    while not condition():
        assert time.monotonic() < until, f"the condition did not hold within {PATIENCE_S:g} s"
        time.sleep(pause_s)
        pause_s = min(2 * pause_s, PAUSE_S_MAX)
