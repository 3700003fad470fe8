"""Keeps the harness on the real clocks while a user's test has frozen time with freezegun.

freezegun replaces the functions of `time` for the whole process, also the monotonic clock.  A run on real nodes would
then wait for ever.  freezegun's list of ignored packages is not enough: it looks only five frames up, so asyncio and
aiohttp would get the real time in some of our calls and the frozen time in others.  So we extend its decision to
everything that the harness calls.  The test's own code stays frozen.
"""

from __future__ import annotations

import sys
from traceback import walk_stack
from typing import Any

OUR_PACKAGES = ("harness.", "faults.", "checkers.")


def keep_real_time() -> None:
    """Call this where a user's test enters the harness.  It does nothing if freezegun is not imported."""
    freezegun: Any = sys.modules.get("freezegun.api")
    its_decision = getattr(freezegun, "_should_use_real_time", None)
    if its_decision is None or its_decision.__module__ == __name__:
        return

    def should_use_real_time() -> bool:
        callers = (frame.f_globals.get("__name__") or "" for frame, _ in walk_stack(sys._getframe(1)))
        return any(module.startswith(OUR_PACKAGES) for module in callers) or bool(its_decision())

    freezegun._should_use_real_time = should_use_real_time
    if freezegun.call_stack_inspection_limit:
        freezegun.call_stack_inspection_limit += 1  # for the frame of our function
