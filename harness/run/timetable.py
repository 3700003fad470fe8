"""The plan's clock, which starts operations and faults.  It stops while a real node is late with its restart.

A plan says that a killed node is back after `duration_ns`.  A real node then needs some time to start, and how much
depends on the machine.  On a slow machine, the next fault would hit while the node is still down, or the load would end
before the node is back.  The run would not test what was planned.

So each restart has a *checkpoint*: a time of the plan by which the node must be back.  It lies LEAD_NS before the next
fault or the end of the load, but not before the planned restart.  If the node is not back by then, the nemesis calls
`Timetable.wait_for`, and the plan's clock stops until the node is back.  All later operations and faults move by the
length of that wait.

    planned   kill====|..........fault
    real      kill====|....(wait)......fault
                      restart    back

Until the checkpoint the load continues, so requests still meet nodes that are starting.  After the wait, the next fault
is preceded by its planned share of requests.  Active faults stay active during a wait, so planned overlaps remain.  The
history records each wait.

Some faults begin by starting a process, such as a twin, which is a second copy of a node.  They get a checkpoint right
after their start, because they have no effect until that process runs.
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
"""How long before the next fault restarted nodes must be back: enough to find peers and serve some requests."""


class Checkpoint(NamedTuple):
    """The plan's clock must not pass `at_ns` until the fault with the id `fault` has reached `stage`."""

    fault: str
    at_ns: int
    stage: Literal["started", "ended"]


class Timetable:
    """Schedules calls in the plan's time, which is the backend's time minus the length of all waits so far.

    `wait_for` may only be used if `may_wait` is true.  Without waits, the two times are equal.
    """

    def __init__(self, backend: Connection, *, may_wait: bool = False) -> None:
        self.may_wait = may_wait
        self._backend = backend
        self._waits: list[LoadWait] = []
        self._delay_ns = 0
        self._stopped_at: int | None = None
        self._postponed: list[tuple[int, Callable[[], None]]] = []

    def now(self) -> int:
        """Return the plan's time.  During a wait, it stays at one nanosecond before the checkpoint."""
        if self._stopped_at is not None:
            return self._stopped_at - 1
        return self._backend.now() - self._delay_ns

    def became_due(self, at_ns: int) -> int:
        """Return the backend's time at which an operation that was planned for `at_ns` became due.

        The result is never in the future.  So an operation that was not planned, and has the backend's time as `at_ns`,
        is due now.
        """
        if not self._waits:
            return at_ns
        return min(delayed_by(self._waits, at_ns), self._backend.now())

    def call_at(self, at_ns: int, call: Callable[[], None]) -> None:
        """Call `call` when the plan's time has reached `at_ns`."""
        if self.may_wait:
            call = partial(self._call_if_due, at_ns, call)
        self._backend.call_at(at_ns + self._delay_ns, call)

    def _call_if_due(self, at_ns: int, call: Callable[[], None]) -> None:
        """Handle a timer of the backend.  A wait may have begun since it was set, and `call` is then not yet due."""
        if at_ns <= self.now():
            call()
        elif self._stopped_at is not None:
            self._postponed.append((at_ns, call))
        else:  # a whole wait has passed since the timer was set
            self.call_at(at_ns, call)

    async def wait_for(self, restart: Awaitable[object], *, at_ns: int) -> LoadWait:
        """Stop the plan's clock at the checkpoint `at_ns` until `restart` is done.

        Return the wait, for the history.
        """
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
    """Return the plan's time at which a fault ends, or None if only the run decides that.

    For example, a fault that targets the leader must first find it.
    """
    if not isinstance(planned.start, At) or planned.duration_ns is None or planned.leader:
        return None
    return planned.start.at_ns + planned.duration_ns


def checkpoints(plan: Plan) -> Iterator[Checkpoint]:
    """Yield a checkpoint for each planned start or restart of node processes during the load."""
    starts = {planned.id: planned.start.at_ns for planned in plan.faults if isinstance(planned.start, At)}
    for planned in plan.faults:
        has_twins = isinstance(planned.fault, Twins)  # twins start with their fault, and the originals restart after it
        starts_a_process = has_twins or isinstance(planned.fault, WrongKey)
        if starts_a_process and planned.id in starts and not planned.leader:
            yield Checkpoint(planned.id, starts[planned.id] + 1, "started")
        end_ns = planned_end(planned)
        if end_ns is None or end_ns >= plan.load_ns:
            continue
        if has_twins or fault_entry(planned).effects.kills:  # the fault ends with a restart
            next_ns = min(at_ns for at_ns in (*starts.values(), plan.load_ns) if at_ns >= end_ns)
            yield Checkpoint(planned.id, max(end_ns, next_ns - LEAD_NS), "ended")
