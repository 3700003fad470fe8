"""Measures how long real nodes take to serve again after a kill.  A timed sweep paces its swarms by that time."""

from __future__ import annotations

from checkers.evidence.evidence import Evidence
from harness.plan.limits import SECOND


def restart_time(evidence: Evidence) -> float | None:
    """Return the seconds from the end of the run's last fault until one of the nodes that it killed served again.

    Return None if that fault is no kill, or if no such node served.  After an earlier kill, other faults may be what
    kept the node from serving.
    """
    lifted = [event for _, event in evidence.faults if event.stage == "lifted"]
    if not lifted:
        return None
    last = lifted[-1]
    entry = next((entry for entry in evidence.header.faults if entry.id == last.fault), None)
    if entry is None or entry.fault != "kill":
        return None
    restarted_ns = last.begun or last.t
    answers = (op for op in evidence.operations if op.ok and op.node in entry.nodes and op.start_ns >= restarted_ns)
    served_ns = min((op.end_ns for op in answers), default=None)
    return None if served_ns is None else (served_ns - restarted_ns) / SECOND
