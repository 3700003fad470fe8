"""The clock by which a plan's operations and faults begin.  It stands still while a real node is late with its restart.

A plan says that a killed node is back after `duration_ns`.  A real node needs longer, and the machine decides by how
much.  On a slow machine, the next fault would meet nodes that are still down, and the load could end before they are
back.  So each restart has a checkpoint: LEAD_NS before the next fault or the end of the load, but not before the
planned restart.  If the nodes are not back at the checkpoint, the plan's time stops until they are.

    planned   kill====|..........fault
    real      kill====|....(wait)......fault
                      restart    back

Before the checkpoint the load goes on, so requests still meet nodes that are starting.  After it, the next fault gets
its planned lead of requests.  Faults in force last through a wait, so planned overlaps stay.
The start of a twin gets a checkpoint at once, because its fault only begins then.  The history has each wait.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator
from functools import partial
from operator import itemgetter
from typing import Literal, NamedTuple

from checkers.service.requests import LoadWait, delayed_by
from faults.kinds.twins import Twins
from faults.kinds.wrong_key import WrongKey
from faults.planned import At, PlannedFault
from harness.backends.backend import Connection
from harness.plan.limits import SECOND
from harness.plan.plan import Plan
from harness.run.records.recorder import fault_entry

LEAD_NS = 2 * SECOND
"""Enough for restarted nodes to find their peers and to serve some requests."""


class Checkpoint(NamedTuple):
    """The plan's time does not pass `at_ns` before the fault with this id has reached the `stage`."""

    fault: str
    at_ns: int
    stage: Literal["started", "ended"]


class Timetable:
    """Until the first `wait_for`, the plan's time is the backend's time.  Only one that `may_wait` has such waits."""

    def __init__(self, backend: Connection, *, may_wait: bool = False) -> None:
        self.may_wait = may_wait
        self._backend = backend
        self._waits: list[LoadWait] = []
        self._delay_ns = 0
        self._stopped_at: int | None = None
        self._postponed: list[tuple[int, Callable[[], None]]] = []

    def now(self) -> int:
        """Return the plan's time.  During a wait, that is the moment before the checkpoint."""
        if self._stopped_at is not None:
            return self._stopped_at - 1
        return self._backend.now() - self._delay_ns

    def became_due(self, at_ns: int) -> int:
        """Return the backend's time at which an operation became due.  One that is not in the plan is due now."""
        if not self._waits:
            return at_ns
        return min(delayed_by(self._waits, at_ns), self._backend.now())

    def call_at(self, at_ns: int, call: Callable[[], None]) -> None:
        """Call `call` when the plan's time has reached `at_ns`."""
        if self.may_wait:
            call = partial(self._call_if_due, at_ns, call)
        self._backend.call_at(at_ns + self._delay_ns, call)

    def _call_if_due(self, at_ns: int, call: Callable[[], None]) -> None:
        if at_ns <= self.now():
            call()
        elif self._stopped_at is not None:
            self._postponed.append((at_ns, call))
        else:  # a whole wait has passed since the timer was set
            self.call_at(at_ns, call)

    async def wait_for(self, restart: Awaitable[object], *, at_ns: int) -> LoadWait:
        """Stop the plan's time at the checkpoint `at_ns`, until `restart` is done."""
        self._stopped_at = at_ns
        await restart
        self._stopped_at = None
        wait = LoadWait(at_ns=at_ns, for_ns=self.now() - at_ns)
        self._waits.append(wait)
        self._delay_ns += wait.for_ns
        postponed, self._postponed = self._postponed, []
        for due_ns, call in sorted(postponed, key=itemgetter(0)):
            self.call_at(due_ns, call)
        return wait


def planned_end(planned: PlannedFault) -> int | None:
    """Return the plan's time at which a fault ends.  None if that depends on the run, as on the search for a leader."""
    if not isinstance(planned.start, At) or planned.duration_ns is None or planned.leader:
        return None
    return planned.start.at_ns + planned.duration_ns


def checkpoints(plan: Plan) -> Iterator[Checkpoint]:
    """Yield a checkpoint for each start of processes during the load."""
    starts = {planned.id: planned.start.at_ns for planned in plan.faults if isinstance(planned.start, At)}
    for planned in plan.faults:
        has_twins = isinstance(planned.fault, Twins)  # twins start with their fault, and the originals restart after it
        starts_a_process = has_twins or isinstance(planned.fault, WrongKey)
        if starts_a_process and planned.id in starts and not planned.leader:
            yield Checkpoint(planned.id, starts[planned.id] + 1, "started")
        end_ns = planned_end(planned)
        if end_ns is not None and end_ns < plan.load_ns and (has_twins or fault_entry(planned).effects.kills):
            next_ns = min(at_ns for at_ns in (*starts.values(), plan.load_ns) if at_ns >= end_ns)
            yield Checkpoint(planned.id, max(end_ns, next_ns - LEAD_NS), "ended")
