"""Runs a program a second time, because native code can read the real clock or real randomness unnoticed.

A second run also checks the `spares`, which are modules that were imported before the fork.  The first run with spares,
and each failure, is repeated without them, as a replay would run.  If the traces differ, the subject gets no more
spares.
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

SECOND_RUN = "a second run, to see whether it repeats: "
RERUN_EVERY = 10
"""Of the valid runs, those with a seed that is a multiple of this are repeated."""
MATCHING_RERUNS_MIN, RARE_RERUN_EVERY = 2, 50
"""When so many second runs have agreed, a timed sweep repeats only one valid run in RARE_RERUN_EVERY."""


class SparesDiffer(Exception):
    """The run may have gone otherwise without spares.  It must be made again, and will then have none."""


def check_spares(first: ForkedBackend, header: Header, obstacles_to: FaultObstacles, *, failed: bool) -> bool:
    """Return whether a second run was made, which has then had the same trace.  Raises SparesDiffer."""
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
    """Call this if a run has not come to its end, or does not repeat.  Raises SparesDiffer if it had spares."""
    if isinstance(first, AsyncioBackend) and first.spares_from is not None:
        give_up_spares(first.spares_from)
        raise SparesDiffer


def difference_of_second_run(
    first: ForkedBackend, second: ForkedBackend, header: Header, obstacles_to: FaultObstacles
) -> str:
    """Return where a second run differs from the first, or "" if their traces are equal."""
    try:
        run_plan(first.plan, second, Recorder(header), obstacles_to=obstacles_to, title=SECOND_RUN)
    except (HostError, RunBroken) as error:
        return f"at its end: {error}"
    return "" if first.trace_hash() == second.trace_hash() else first.difference_to(second)
