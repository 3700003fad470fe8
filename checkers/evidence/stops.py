"""Stops: a subject that claims nothing about wrong clocks may end a node under a skew, and the harness restarts it.

The history has the event "stopped" for that.  To a checker, the time until the node's next start is like a kill: the
node answers nothing, and loses its memory.  So the evidence has a kill for each stop, and no checker needs a rule.
"""

from __future__ import annotations

from checkers.history import FaultEntry, FaultEvent, NodeEvent

STOPPED = "stopped"
_ID_PREFIX = "stopped-at-"


def is_stop(entry: FaultEntry) -> bool:
    """Whether this kill stands for a stop, and is no fault of the harness."""
    return entry.id.startswith(_ID_PREFIX)


class Stops:
    def __init__(self) -> None:
        self._down: dict[int, FaultEntry] = {}

    def as_fault(self, number: int, event: NodeEvent) -> FaultEvent | None:
        """Return the beginning or the end of a kill, if the event with this number is a stop or the start after one."""
        if event.name == STOPPED:
            what = f"node {event.node} stops itself under a skew"
            entry = FaultEntry(f"{_ID_PREFIX}{number}", "kill", required=False, what=what, nodes=(event.node,))
            self._down[event.node] = entry
            return FaultEvent(fault=entry.id, stage="injected", t=event.t, note=what, entry=entry)
        if event.name == "started" and event.node in self._down:
            entry = self._down.pop(event.node)
            return FaultEvent(fault=entry.id, stage="lifted", t=event.t, begun=event.t)
        return None
