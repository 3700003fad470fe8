"""Knows when faults may next begin or end, for a program that could otherwise miss such a change.

Handlers act at the simulator's time, but two things are settled before the simulator gets there: the length of a sync,
and all that an asyncio program does while it runs ahead in a blocking callback (`aio.node`).  Both ask here.

Each fault is pending until it begins, and again until it ends.  A pending change has an earliest time, and may come at
any time from then on.  So the rule also holds for a trigger, for a fault that first looks for the leader, and for one
that acts through other faults.  Nothing here lists the kinds of fault: a new kind concerns every node until it is known
to concern fewer.
"""

from __future__ import annotations

from collections.abc import Collection
from math import inf
from typing import NamedTuple

from faults.kinds.kind import LinksFault, NodesFault
from faults.kinds.new_address import NewAddress
from faults.kinds.reactive import ReactiveFault
from faults.kinds.skew import Skew
from faults.planned import At, PlannedFault
from harness.backends.simulator.loop import Loop
from harness.plan.limits import MILLISECOND
from harness.plan.plan import SCRIPT_SHOWS, Plan

SLACK_NS_MIN = 10 * MILLISECOND
SLACK_SYNCS = 4
"""A program may pass a change by that time, or by so many ordinary syncs.  Each stop for a change needs a real thread,
which would slow down all runs of a program that only syncs its writes.  A real fault is not more punctual."""


class Change(NamedTuple):
    """The beginning or the end of a fault, on the simulator's clock."""

    earliest: int
    nodes: Collection[int]


class FaultTimes:
    """A script begins and ends its faults at times that nobody knows in advance.  So does its replay, to be equal."""

    def __init__(self, plan: Plan, loop: Loop) -> None:
        self._plan, self._loop = plan, loop
        self._is_script = plan.shows == SCRIPT_SHOWS
        self._slack_ns = max(SLACK_NS_MIN, SLACK_SYNCS * plan.cluster.disk_sync_ns_max)
        self._origin = 0
        self._is_in_set_up = True
        self._pending = self._starts()  # by the fault's id
        self._ends: dict[str, float] = {}  # the latest end of each fault in force

    def begin_load(self) -> None:
        """Call this at the plan's time 0, if the simulator's clock has begun earlier."""
        self._origin, self._is_in_set_up = self._loop.now, False
        self._pending = self._starts()

    def _starts(self) -> dict[str, Change]:
        if self._is_script:
            return {"": Change(self._origin, range(self._plan.cluster.nodes))}
        starts = {}
        for planned in self._plan.faults:
            start_ns = planned.start.at_ns if isinstance(planned.start, At) else 0
            starts[planned.id] = Change(self._origin + start_ns, self._nodes_of(planned))
        return starts

    def has_begun(self, planned: PlannedFault) -> None:
        if self._is_script:
            return
        now, plan = self._loop.now, self._plan
        end = now + (planned.duration_ns or inf)
        self._ends[planned.id] = min(end, self._latest_heal) if now <= self._latest_heal else end
        earliest_heal = self._origin + min(plan.load_ns, plan.enough_ns or plan.load_ns)
        flips = isinstance(planned.fault, Skew) and planned.fault.mode == "strobe"
        earliest = now if flips else int(min(end, earliest_heal))
        self._pending[planned.id] = Change(earliest, self._nodes_of(planned))

    def has_ended(self, planned: PlannedFault) -> None:
        self._pending.pop(planned.id, None)
        self._ends.pop(planned.id, None)

    def latest_end(self, fault: str) -> float:
        """Return the time by which a fault in force has surely ended; infinity if that is not known."""
        return self._ends.get(fault, inf)

    def would_miss_change(self, node: int, until: int) -> bool:
        """Return whether a program that ran on to the time `until` could pass a change of its faults."""
        now, passed = self._loop.now, until - self._slack_ns
        if passed <= now:
            return False
        if self._is_in_set_up:  # the load may begin at once, and the pending times count from there
            now, passed = 0, passed - now
        is_healed = not self._is_script and now > self._latest_heal  # a fault that has not begun never will
        pending = (change for id, change in self._pending.items() if not is_healed or id in self._ends)
        return any(change.earliest < passed and node in change.nodes for change in pending)

    @property
    def _latest_heal(self) -> int:
        """The heal waits for the requests that are in flight at the end of the load."""
        return self._origin + self._plan.load_ns + self._plan.operation_timeout_ns

    def _nodes_of(self, planned: PlannedFault) -> Collection[int]:
        """Return the nodes whose programs could see the fault other than by their frames, which always wait."""
        fault, everyone = planned.fault, range(self._plan.cluster.nodes)
        if isinstance(fault, ReactiveFault | NewAddress):  # a new address changes the lookups of all other nodes
            return everyone
        if isinstance(fault, LinksFault):
            return ()
        return fault.nodes if isinstance(fault, NodesFault) and not planned.leader else everyone
