"""The work of a simulated run, counted so that it is the same on any machine.

Limits and shares that follow a clock make a busy machine test less, and choose other runs.  So searches count the
simulator's events, the system calls of supervised programs, and the events that the checkers read.

The unit is the *work second*.  The weights are fitted to the CPU time of the examples on a current server core, where
most runs take between half and three times their work.

Cannot see: what a subject computes between two events.  A slow signature costs as much as a quick one.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from checkers.history import History, NodeEvent
from checkers.verdict import Verdict
from harness.backends.simulator.loop import WorkDone

START_S = 0.01
EVENT_S = 12e-6
SYSTEM_CALL_S = 30e-6
HISTORY_EVENT_S = 40e-6
HANG_S = 5.0
"""A program that spins makes no events, but takes CPU time until the watchdog ends the run."""

_total_s = 0.0


def work_of(done: WorkDone, history: History, verdict: Verdict, *, spin_s: float | None = None) -> float:
    """Return the work seconds of a simulated run.  With `spin_s`, the watchdog was told to wait only so long."""
    work_s = START_S + done.events * EVENT_S + done.system_calls * SYSTEM_CALL_S
    # Whether a run is made a second time depends on the runs before it.
    recorded = sum(type(event) is not NodeEvent or event.name != "repeated" for event in history.events)
    work_s += recorded * HISTORY_EVENT_S
    if any(anomaly.data.get("hangs") for result in verdict.results for anomaly in result.anomalies):
        work_s += spin_s or HANG_S
    return work_s


@dataclass
class Charge:
    work_s: float = START_S


@contextmanager
def charged_run() -> Iterator[Charge]:
    """Add one run to each `WorkMeter` of this process.  The caller sets its work, unless the run raises an exception.

    Runs within that run do not count, because a process makes some of them only once.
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
        return round(_total_s - self._begun_s, 6)  # the last digits depend on the earlier runs
