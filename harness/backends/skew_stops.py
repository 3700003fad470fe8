"""Decides when a node may stop because of a skew, in the simulator and on real nodes alike.

A system that relies on bounded clocks is right to stop when it sees a wrong one.  Only a plan with
`may_stop_under_skew` allows that.  Any node may then stop, because a node with the right time may be the one that
differs from its peers.  It may also stop for a while after the skew, because the jump back is a jump, too.

The harness then does what an operator would.  It starts the node again after RESTART_NS.  Before that, it corrects the
clocks that a lifted step has left wrong, since the node could otherwise never run again.

All times are nanoseconds on one monotonic clock.
"""

from __future__ import annotations

from faults.kinds.skew import Skew
from harness.plan.plan import Plan

RESTART_NS = 500_000_000


class SkewStops:
    """Without a plan, no node may stop."""

    def __init__(self, plan: Plan | None) -> None:
        self._is_allowed = plan is not None and plan.may_stop_under_skew
        self._notice_ns = plan.deadline.total_ns // 2 if plan else 0  # the other half is for the recovery
        self._in_force: set[str] = set()
        self._lifted_steps: dict[str, Skew] = {}
        self._noticed_by: int | None = None  # a node has seen the last jump by this time
        self._paused_under_skew: set[int] = set()
        self._paused: set[int] = set()
        self._stopped_under: dict[str, set[int]] = {}

    def may_stop(self, now: int) -> bool:
        if not self._is_allowed:
            return False
        if self._in_force or self._lifted_steps:
            return True
        return self._noticed_by is not None and now <= self._noticed_by

    def begin(self, fault: str) -> None:
        self._in_force.add(fault)
        self._paused_under_skew |= self._paused

    def end(self, fault: str, skew: Skew, now: int) -> None:
        self._in_force.discard(fault)
        self._noticed_by = now + self._notice_ns
        if skew.mode == "step":
            self._lifted_steps[fault] = skew

    def pause(self, node: int, now: int) -> None:
        self._paused.add(node)
        if self.may_stop(now):
            self._paused_under_skew.add(node)

    def resume(self, node: int, now: int) -> None:
        """A paused node sees a jump only when it continues."""
        self._paused.discard(node)
        if node in self._paused_under_skew:
            self._paused_under_skew.remove(node)
            self._noticed_by = now + self._notice_ns

    def note_stop(self, node: int) -> None:
        for fault in self._in_force:
            self._stopped_under.setdefault(fault, set()).add(node)

    def has_stopped(self, fault: str, node: int) -> bool:
        """Return whether the node has stopped while this skew was in force."""
        return node in self._stopped_under.get(fault, ())

    def take_steps(self, now: int) -> dict[str, Skew]:
        """Return the lifted steps by their ids.  The caller must correct their clocks."""
        steps, self._lifted_steps = self._lifted_steps, {}
        if steps:
            self._noticed_by = now + self._notice_ns
        return steps
