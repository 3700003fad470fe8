"""Takes a run through its phases, and records what happens.  `Runner.phases` is the whole run from top to bottom.

    load      the clients send the plan's operations, while the nemesis starts and ends the faults
    heal      all remaining faults have been ended
    quiesce   the harness waits until the nodes agree, or until their deadline has passed
    final     the final reads, and then new writes that show whether the nodes serve again
    done      the nodes are stopped

The runner judges nothing.  The checkers read the history afterwards.  They check safety over the whole run, and
liveness only after the heal.  TigerBeetle's simulator splits a run in the same way.

`execute` runs a plan with `Runner.run`.  A test in Python calls `Runner.start`, and passes its own steps as the load.

A plan with a latency budget may have two parts of load.  The part after `enough_ns` is sent only if a budget is missed
so far, and chance could explain that.  The latency checker then counts the requests of both parts together, so the
subject does not get a second try.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from typing import Any, cast

from msgspec.structs import replace

from checkers.evidence.evidence import Evidence
from checkers.exposure.warm_up import WARM_UP
from checkers.history import Complete, History, Invoke, Outcome, Phase
from checkers.service import latency
from checkers.service.requests import MORE_LOAD
from checkers.values.decisions import DECIDED
from harness.backends.backend import Backend
from harness.backends.registry import has_virtual_time
from harness.backends.warm_up import Sent, WarmedUp
from harness.plan.limits import SECOND
from harness.plan.observation import observation_named
from harness.plan.plan import Plan, PlannedOperation
from harness.run.after_heal.final_command import run_final_command
from harness.run.after_heal.health import await_health
from harness.run.after_heal.last_entries import poll_last_entries
from harness.run.after_heal.long_wait import wait_for_lost_writes
from harness.run.after_heal.observer import Observer
from harness.run.after_heal.recovery import Recovery
from harness.run.after_heal.resends import resend_jobs
from harness.run.faults.leader import LeaderTracker
from harness.run.faults.nemesis import FaultObstacles, Faults
from harness.run.load.clients import Clients
from harness.run.load.decisions import Decisions
from harness.run.records.latencies import options_of
from harness.run.records.recorder import Recorder
from harness.run.tasks import Future, spawn
from harness.run.timetable import Timetable


class Runner:
    """Runs one plan on a backend.  Call `run` once.  Afterwards, `recorder` has the history.

    `progress` is called each second with the share of the load that is over.  `obstacles_to(fault)` returns the reasons
    why a fault is impossible here.  It is needed for faults that are not in the plan, such as those that a user's fault
    injects.
    """

    def __init__(
        self,
        plan: Plan,
        backend: Backend,
        recorder: Recorder,
        *,
        progress: Callable[[float], None] | None = None,
        obstacles_to: FaultObstacles = lambda fault: [],
    ) -> None:
        self.plan = plan
        self.backend = backend
        self.recorder = recorder
        # The plan's clock stops for slow restarts of real nodes.  But not if the load has a latency budget, and so must
        # be punctual: a stopped clock would hold back just the requests that a restart makes slow.
        self._timetable = Timetable(backend, may_wait=not has_virtual_time(backend.name) and not plan.punctual)
        leader_tracker = LeaderTracker(backend, plan.electable, plan.takers)
        self.clients = Clients(plan, backend, recorder, leader_tracker, self._timetable)
        self.faults = Faults(plan, backend, recorder, self.clients, obstacles_to)
        self._decisions = Decisions(plan, backend, recorder)
        self._progress = progress

    async def phases(self, load: Callable[[], Awaitable[None]]) -> None:
        """Run all phases in order, and record the start of each.

        `load` sends the plan's operations, or a test's steps.
        """
        self._begin_phase("load")
        self._decisions.start()
        await load()
        observer = self.observer()
        # Operations in flight finish while the faults are still active.  A user's test command is the exception: it may
        # rightly block until the heal, so the run waits for it after that.
        abandoned = self.clients.close()
        if self.plan.commands is None:
            await self.clients.finish(observer.poll_ns)

        self._decisions.at_heal()
        await self.faults.heal()
        healed_at = self.backend.now()
        self._begin_phase("heal", f"{abandoned} queued operations were never begun" if abandoned else "")

        self._begin_phase("quiesce")
        if self.plan.commands is not None:
            await self.clients.finish(observer.poll_ns)
        await resend_jobs(observer, self.backend)
        recovery = Recovery(observer, self.faults)
        note = ""
        if self.plan.quiet:  # the nodes must converge without requests, because even a read could repair them
            await observer.stay_quiet(self.plan.quiet)
        elif not await observer.converge(operator=recovery.operator):
            note = await observer.explain()

        self._begin_phase("final", note)
        await observer.final_reads()
        await run_final_command(observer, self.backend)
        await observer.final_members()
        await wait_for_lost_writes(observer, self.backend, healed_at=healed_at)
        await poll_last_entries(observer, self.backend)
        await recovery.write_again()
        await await_health(observer, self.backend, healed_at=healed_at)
        await self._decisions.finish(observer.deadline_ns)
        await self._collect_last_events()

        self._begin_phase("done")  # a history without this event is incomplete
        self.backend.stop()

    def run(self) -> None:
        """Start the nodes, and run the plan.  The backend is stopped in any case."""
        try:
            self.start(self._planned_load)
            self.backend.run()
        finally:
            self.backend.stop()

    def start(self, load: Callable[[], Awaitable[None]]) -> None:
        """Start the nodes and the coroutine of the phases.  The caller must then run the backend, which drives it."""
        self.backend.start(self._record_node_event)
        spawn(self.phases(load))

    def observer(self) -> Observer:
        """Create the client that the harness itself uses after the heal.

        Its class depends on the subject's adapter.
        """
        return observation_named(self.plan.adapter).observer()(
            self.plan, self.backend, self.recorder, self.clients.number
        )

    async def _planned_load(self) -> None:
        """Schedule the plan's faults and operations, and wait until the load is over."""
        self.faults.schedule()
        enough_ns = self.plan.enough_ns
        if enough_ns is None or enough_ns >= self.plan.load_ns:
            self._schedule(self.plan.operations)
            self._show_progress()
            self._timetable.call_at(self.plan.load_ns, self.faults.load_is_over.set)
        else:
            self._schedule([op for op in self.plan.operations if op.at_ns < enough_ns])
            self._show_progress()
            self._timetable.call_at(enough_ns, partial(self._end_or_extend_load, enough_ns))
        await self.faults.load_is_over

    def _schedule(self, operations: Iterable[PlannedOperation]) -> None:
        self.clients.schedule(operations, real_time=not has_virtual_time(self.backend.name))

    def _end_or_extend_load(self, enough_ns: int) -> None:
        """At `enough_ns`, end the load, or schedule the rest of it if the latency budgets need more requests."""
        now = self.backend.now()
        if not _needs_more_load(self.recorder.history, now):
            self.faults.load_is_over.set()
            return
        self.recorder.node(0, MORE_LOAD, now, now, 0, {})
        self._schedule([op for op in self.plan.operations if op.at_ns >= enough_ns])
        self._timetable.call_at(self.plan.load_ns, self.faults.load_is_over.set)

    def _collect_last_events(self) -> Future[None]:
        """Return a future that is done when the backend has delivered all pending events of the nodes."""
        recorded: Future[None] = Future()
        self.backend.hear(recorded.set)
        return recorded

    def _begin_phase(self, phase: str, note: str = "") -> None:
        self.recorder.phase(phase, self.backend.now(), note)

    def _show_progress(self) -> None:
        now, load_ns = self._timetable.now(), self.plan.load_ns
        if self._progress is not None and now <= load_ns:
            self._progress(now / load_ns)
            self._timetable.call_at(now + SECOND, self._show_progress)

    def _record_node_event(self, node: int, name: str, monotonic: int, wall: int, data: dict[str, Any]) -> None:
        """Record an event that the backend reports for a node.  `monotonic` and `wall` are the node's own clocks."""
        if name == DECIDED:  # a simulated class shows all its decisions when its process ends
            self._decisions.take(node, data)
            return
        if name == WARM_UP and self.plan.warm_up_ns:
            warmed_up = WarmedUp(**data)
            self._record_warm_up(warmed_up.sent)
            data = {"for_ns": warmed_up.for_ns, "waiting": warmed_up.waiting}
        self.recorder.node(node, name, self.backend.now(), monotonic, wall, data)

    def _record_warm_up(self, requests: Iterable[Sent]) -> None:
        """Record the requests of the warm-up, with which the backend has waited for the subject to work.

        They were sent one after the other before the run's clock started, so all get the current time.
        """
        for node, op, answer in requests:
            number, now, process = self.clients.number(), self.backend.now(), f"{op.client}{node}.{WARM_UP}"
            fields = {"object": op.object, "action": op.action, "value": op.value}
            self.recorder.record(Invoke(op=number, process=process, node=node, t=now, intended=now, **fields))
            outcome = cast(Outcome, answer.outcome)
            self.recorder.record(Complete(op=number, t=now, outcome=outcome, value=answer.value, error=answer.error))


def _needs_more_load(history: History, now: int) -> bool:
    """Return whether a latency budget is missed so far, but so narrowly that chance could explain it.

    The history is checked as if the load had ended at `now`.  If any budget is clearly missed, more requests would not
    change the verdict.
    """
    evidence = Evidence(replace(history, events=[*history.events, Phase(phase="heal", t=now)]))
    result = latency.check(evidence, options_of(evidence))
    if not all(anomaly.data.get(latency.BY_CHANCE) for anomaly in result.anomalies):
        return False
    return any(figures.get(latency.BY_CHANCE) for figures in result.figures["budgets"])
