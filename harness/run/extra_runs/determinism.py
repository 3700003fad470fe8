"""Reruns a simulated program with the same plan, and compares the traces of the two runs.

Equal plans must give equal traces, or a failure cannot be reproduced.  But native code can read the real clock or real
randomness without the simulator noticing.  So `execute` reruns each failure, and a sample of the passing runs.

A rerun also tests the *spares*. These are a cache: modules that were imported ahead of time for the nodes of an asyncio
program (`harness.backends.simulator.aio.spares`).  They must not change the trace, because a replay runs without them.
So the first run with spares, and each failure, is rerun without them.  If the traces differ, the spares are switched
off for this subject, and `execute` starts over.
"""

from __future__ import annotations

from checkers.history import Header
from harness.backends.simulator.aio.launcher import give_up_spares
from harness.backends.simulator.aio.proxy import AsyncioBackend
from harness.backends.simulator.forked.proxy import ForkedBackend
from harness.run.faults.nemesis import FaultObstacles
from harness.run.forked import run_plan
from harness.run.records.recorder import Recorder
from harness.support.errors import HostError, RunBroken

PROGRESS_TITLE = "a second run, to check determinism: "
RERUN_EVERY = 10
"""A passing run is rerun if its seed is a multiple of this number."""
MATCHING_RERUNS_MIN = 2
"""After this many reruns with equal traces, a timed sweep takes the subject to be deterministic."""
RARE_RERUN_EVERY = 50
"""From then on, the sweep reruns only one passing run in this many."""


class SparesDiffer(Exception):
    """The spares may have changed the run.  They are now switched off, and the caller must make the run again."""


def check_spares(first: ForkedBackend, header: Header, obstacles_to: FaultObstacles, *, failed: bool) -> bool:
    """Rerun `first` without spares, if it had spares and either has `failed` or is the first run to use them.

    Return True if the rerun had the same trace, and False if none was needed.  Raises SparesDiffer if the traces
    differ.
    """
    if not isinstance(first, AsyncioBackend):
        return False
    launcher = first.spares_from
    if launcher is None or (launcher.spares_are_checked and not failed):
        return False
    if difference_of_second_run(first, first.second_run(with_spares=False), header, obstacles_to):
        give_up_spares(launcher)
        raise SparesDiffer
    launcher.spares_are_checked = True
    return True


def blame_spares(first: object) -> None:
    """If the run `first` had spares, switch them off and raise SparesDiffer.  Otherwise do nothing.

    Call this when a run has broken off, or when its rerun differs.  The spares must be ruled out as the cause before
    the subject is blamed.
    """
    if isinstance(first, AsyncioBackend) and first.spares_from is not None:
        give_up_spares(first.spares_from)
        raise SparesDiffer


def difference_of_second_run(
    first: ForkedBackend, second: ForkedBackend, header: Header, obstacles_to: FaultObstacles
) -> str:
    """Run the plan of `first` on the new backend `second`.  Return where the traces differ, or "" if they are equal."""
    try:
        run_plan(first.plan, second, Recorder(header), obstacles_to=obstacles_to, title=PROGRESS_TITLE)
    except (HostError, RunBroken) as error:
        return f"at its end: {error}"
    return "" if first.trace_hash() == second.trace_hash() else first.difference_to(second)
