"""Estimates the cost of a simulated run by counting, so that the result is the same on every machine.

Searches and the shrinker have budgets, and share them among campaigns.  If they measured time, a busy machine would
test less, and would choose other runs.  So they use *work seconds*: a weighted sum of the simulator's events, the
system calls of supervised programs, and the events that the checkers read.  The weights are fitted to the CPU time of
the examples on a current server core.  There, most runs take between half and three times their work seconds.

`execute` adds each run to a total for the process, with `work_of` and `charged_run`.  A caller reads it with a meter:

    meter = WorkMeter()
    execute(plan)
    print(meter.work_s)

What a subject computes between two events is not counted.  So a slow signature costs as much as a fast one.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from checkers.history import History, NodeEvent
from checkers.verdict import Verdict
from harness.backends.simulator.loop import WorkDone

START_S = 0.01
"""The fixed cost of a run.  The next three are the costs of one simulator event, system call and history event."""
EVENT_S = 12e-6
SYSTEM_CALL_S = 30e-6
HISTORY_EVENT_S = 40e-6
HANG_S = 5.0
"""The cost of a hang.  A program that spins makes no events, but uses CPU time until the watchdog ends the run."""

_total_s = 0.0
"""The work of all runs of this process so far."""


def work_of(done: WorkDone, history: History, verdict: Verdict, *, spin_s: float | None = None) -> float:
    """Return the work seconds of a simulated run.

    `spin_s` is the watchdog's timeout, if the caller has shortened it.
    """
    work_s = START_S + done.events * EVENT_S + done.system_calls * SYSTEM_CALL_S
    # The event "repeated" records a determinism check.  Skip it, because earlier runs decide whether there is one.
    recorded = sum(type(event) is not NodeEvent or event.name != "repeated" for event in history.events)
    work_s += recorded * HISTORY_EVENT_S
    if any(anomaly.data.get("hangs") for result in verdict.results for anomaly in result.anomalies):
        work_s += spin_s or HANG_S
    return work_s


@dataclass
class Charge:
    """The work that `charged_run` adds when its block ends."""

    work_s: float = START_S


@contextmanager
def charged_run() -> Iterator[Charge]:
    """Add one run to this process's total.

    The block sets `work_s` of the yielded charge.  If it raises first, START_S counts.

    Extra runs inside the block do not count.  A process makes some of them only once, so their cost would depend on the
    order of the runs.
    """
    global _total_s
    before_s, charge = _total_s, Charge()
    try:
        yield charge
    finally:
        _total_s = before_s + charge.work_s


class WorkMeter:
    """Counts the work of the runs that this process makes from now on."""

    def __init__(self) -> None:
        self._begun_s = _total_s

    @property
    def work_s(self) -> float:
        return round(_total_s - self._begun_s, 6)  # rounding errors depend on the earlier runs
