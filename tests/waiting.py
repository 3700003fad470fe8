"""Waits for a condition.  The limit only ends a test that hangs, so it is far above what a busy machine needs."""

import time
from collections.abc import Callable

PATIENCE_S = 120.0


def wait_for(condition: Callable[[], object]) -> None:
    until = time.monotonic() + PATIENCE_S
    while not condition():
        assert time.monotonic() < until, f"the condition did not hold within {PATIENCE_S:g} s"
        time.sleep(0.01)
