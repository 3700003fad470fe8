"""What the nodes' wall clocks may have shown, by the skews that the harness has injected.  No node is asked.

Times are on the harness's clock, so a right wall clock shows `t` at the time `t`.  A skew counts from its injection to
its lifting, and until the end of a pause in which it was lifted.  A step stays until the run ends.  A skew that is not
in the plan, because another fault has started it, may be of any size, and may stay.
"""

from __future__ import annotations

from typing import NamedTuple

from checkers.evidence.evidence import Evidence
from checkers.evidence.spans import FOREVER, Span


class _Skew(NamedTuple):
    node: int
    span: Span
    ahead_ns: int
    behind_ns: int


class WallClocks:
    def __init__(self, evidence: Evidence) -> None:
        self._skews: list[_Skew] = []
        entries = {entry.id: entry for entry in evidence.header.faults if entry.fault == "skew"}
        planned = {fault["id"]: fault["fault"] for fault in evidence.header.plan.get("faults", ())}
        lifted = {event.fault: event.t for _, event in evidence.faults if event.stage == "lifted"}
        for _, event in evidence.faults:
            if event.stage != "injected" or event.fault not in entries:
                continue
            ahead_ns = behind_ns = end = FOREVER
            if (skew := planned.get(event.fault)) is not None:
                offset_ns = int(skew["offset_ms"] * 1e6)
                ahead_ns, behind_ns = max(offset_ns, 0), max(-offset_ns, 0)
                if skew.get("mode") != "step":
                    end = lifted.get(event.fault, FOREVER)
            for node in entries[event.fault].nodes:
                span = Span(event.t, _when_running(evidence, node, end))
                self._skews.append(_Skew(node, span, ahead_ns, behind_ns))

    def earliest(self, node: int, during: Span) -> int:
        """Return the least time that the clock of `node` may have shown in this span."""
        return during.begin - sum(skew.behind_ns for skew in self._of(node, during))

    def latest(self, until: int) -> int:
        """Return the greatest time that the clock of any node may have shown up to the time `until`."""
        latest = until
        for skew in self._skews:
            if skew.span.begin <= until:
                end = min(skew.span.end, until)  # a clock is furthest ahead just before a skew ends
                latest = max(latest, end + sum(other.ahead_ns for other in self._of(skew.node, Span(end, end))))
        return latest

    def _of(self, node: int, during: Span) -> list[_Skew]:
        of_node = (skew for skew in self._skews if skew.node == node)
        return [skew for skew in of_node if skew.span.begin <= during.end and during.begin <= skew.span.end]


def _when_running(evidence: Evidence, node: int, t: int) -> int:
    """Return the first time from `t` on at which `node` surely runs.  Only then can a real node's clock be set."""
    for span in evidence.reach.still(node):
        if span.begin <= t < span.end:
            t = span.end
    return t
