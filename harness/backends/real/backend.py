"""The backend for real nodes.  It has one event loop, and uses this machine's clock."""

from __future__ import annotations

import asyncio
import gc
import signal
import time
from collections import Counter
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, cast

from checkers import client_errors
from checkers.evidence.stops import STOPPED
from checkers.exposure.warm_up import WARM_UP
from checkers.service.downtime import RESTART_TOOK
from checkers.service.waits import STOOD_STILL
from faults.fault import Proof
from faults.kinds.join import Join
from faults.planned import At, PlannedFault, Trigger
from harness.backends.backend import Answer, Drift, FaultDone, NodeObserver, Op
from harness.backends.disk_watch import IDLE, UNUSED
from harness.backends.real.answers import NoAnswer
from harness.backends.real.clock_origins import monotonic_lead
from harness.backends.real.contract_control import ContractControl
from harness.backends.real.disk_faults import is_served, is_write
from harness.backends.real.event_poller import EventPoller, ReportedEvent
from harness.backends.real.faults import RealFaults
from harness.backends.real.handler import RunState
from harness.backends.real.handlers import HANDLERS, Handlers
from harness.backends.real.hosts import REQUEST_TIMEOUT_S, Hosts
from harness.backends.real.own_load import OwnLoad
from harness.backends.real.request_drain import RequestDrain
from harness.backends.real.starvation import CPU_POLL_INTERVAL_S, Starvation, read_cpu_times
from harness.backends.real.telemetry import TelemetryReceiver
from harness.backends.real.tick_reader import TICKS_TIMEOUT_S, TickReader
from harness.backends.real.tick_samples import TickSources
from harness.backends.real.timers import Timers
from harness.backends.real.twins import TWIN_EVENTS
from harness.backends.warm_up import WarmedUp, WarmUp
from harness.plan.bounds import Allowance
from harness.plan.plan import Plan
from harness.plan.workloads import WORKLOADS
from harness.subjects.adapter.adapter import RECOVER
from harness.subjects.subject import Subject
from harness.support.ending import ending_signals
from harness.support.errors import RunBroken

EVENTS_POLL_INTERVAL_S = 0.2
FINAL_FETCH_TIMEOUT_S = 1.0
CRASH_POLL_INTERVAL_S = 0.1
MEMORY_POLL_INTERVAL_S = 0.5
FAILPOINT_POLL_INTERVAL_S = 0.005
HEARTBEAT_NS = 2_000_000
STALL_NS_MIN = 2_000_000
"""The timers of an idle loop are up to a millisecond late."""
STALL_NS_MAX = 3_000_000_000
"""If the harness itself stood still for longer than this, it has observed too little to judge the mesh."""
IN_FLIGHT_MAX = 10_000
VIOLATIONS_MAX = 10
"""At most this many violations of the contract are recorded for each node."""
DRIFTS_MAX = 1_000_000


class RealBackend:
    """One cluster of real nodes for one run of `plan`.  `harness.backends.backend.Backend` documents the methods.

    `artifacts` is the directory for the nodes' logs and databases.  `handlers` is for nodes that have no relay.
    """

    allowance = Allowance(reconnect_ns=1_000_000_000, exchange_ns=50_000_000, timer_ns=250_000_000)
    """The extra time that real nodes get before checkers judge them as late.

    A node needs up to a second to find and dial a dead peer again.  Exchanges take longer than in the model, because
    all processes and disk syncs share the cores of one machine.
    """

    def __init__(
        self, plan: Plan, hosts: Hosts, subject: Subject, artifacts: Path | None, *, handlers: Handlers = HANDLERS
    ) -> None:
        self.name = hosts.machines.name
        self.network_name = hosts.control.network_name
        self._plan = plan
        self._hosts, self._machines, self._control = hosts, hosts.machines, hosts.control
        self._contract = cast(ContractControl, hosts.control)  # only for offers that no adapter can make
        self._subject = subject
        self._artifacts = artifacts
        self._loop = asyncio.new_event_loop()
        self._threads = ThreadPoolExecutor(thread_name_prefix="knhk")
        self._loop.set_default_executor(self._threads)
        self._begun = time.monotonic_ns()
        self._timers = Timers(self._loop, self._punctual)
        self._ended = 0
        self._drifts: list[int] = []
        self._tasks: set[asyncio.Task[None]] = set()
        self._handlers: dict[signal.Signals, Any] = {}  # what handled the signals before this run
        self._interrupted = False
        self._stopped = False
        self._up = False
        self._receiver: TelemetryReceiver | None = None
        self._observer: NodeObserver | None = None
        self._crashed: set[int] = set()
        self._restarting: set[int] = set()  # the nodes that have stopped under a skew
        self._broken_rules: dict[int, set[str]] = {}
        self._judges_ticks = subject.claims_ticks and any(check.name == "ticks" for check in plan.checks)
        self._has_ticks = self._judges_ticks or "ticks" in subject.offers
        ticks_of: Callable[[int], Awaitable[Any]] = partial(self._get, path="/ticks", timeout_s=TICKS_TIMEOUT_S)
        if self._judges_ticks and "ticks" not in subject.offers:
            ticks_of = TickSources(self._machines, subject.ticks or {}).report
            self._machines.collects_spans = subject.kind.contract
        self._looks = TickReader(
            plan.cluster.nodes, ticks_of=ticks_of, tell=self._tell, breaks_contract=self._breaks_contract
        )
        self._made_at = time.monotonic_ns()
        self._hearing = EventPoller(
            get=self._get,
            record=self._record,
            tell=self._tell,
            breaks_contract=self._breaks_contract,
            clock_lead=self._own_clock_lead,
        )
        self._last_requests = RequestDrain(plan, subject)
        self._triggers: list[tuple[Trigger, Callable[[], None]]] = []
        self._problem: BaseException | None = None
        bundled = [entry for entry in plan.objects if entry.type in WORKLOADS]
        samples = {(entry.name, ""): Op(entry.name, entry.type, "read") for entry in bundled}
        self._run = RunState(plan, subject, self._tell, samples, Counter(), Counter())
        self._faults = RealFaults(
            hosts,
            transport=plan.cluster.transport,
            before_kill=self._last_words,
            before_restart=self._starts,
            before_pause=self._hear_before_pause,
            after_restart=lambda node, took_ns: self._tell(node, RESTART_TOOK, {"for_ns": took_ns}),
            broke=lambda what: self._fail(RunBroken(what)),
            run=self._run,
            handlers=handlers,
        )
        for planned in plan.faults:
            if isinstance(planned.fault, Join):
                self._machines.present = [node for node in self._machines.present if node not in planned.fault.nodes]
                for node in planned.fault.nodes:
                    self._faults.states.hold_absent(planned.id, node)

    def agents(self) -> list[str]:
        return self._control.agents()

    def now(self) -> int:
        return (self._ended or time.monotonic_ns()) - self._begun

    def when(self, trigger: Trigger, call: Callable[[], None]) -> None:
        """Call `call` when the node stands at the trigger's failpoint.  Only possible before `start`."""
        self._triggers.append((trigger, call))

    def start(self, observer: NodeObserver) -> None:
        """Start every node, and return when all answer.

        Raises HostError and RunBroken, and KeyboardInterrupt for one of `ending_signals`.
        """
        early: list[Any] = []  # the run's clock begins when all nodes are up, and no event gets a time before that
        self._observer = lambda *event: early.append(event)
        for number in ending_signals():
            with suppress(ValueError, RuntimeError):  # only the main thread can handle signals
                former = signal.getsignal(number) or signal.SIG_DFL
                self._loop.add_signal_handler(number, self._interrupt)
                self._handlers[number] = former
        self._serve_until(self._loop.create_task(self._start()))
        self._observer = observer
        self._begun = time.monotonic_ns()
        for event in early:
            observer(*event)
        for node in range(self._plan.cluster.nodes):  # all events are recorded with this machine's monotonic clock
            self._tell(node, "clock", {})

    async def _start(self) -> None:
        for trigger, _ in self._triggers:
            self._contract.failpoints.setdefault(trigger.node, []).append(failpoint_of(trigger))
        if "telemetry" in self._plan.cluster.observe and "telemetry" in self._subject.offers:
            self._receiver = TelemetryReceiver(self._exported)
            self._contract.collector = await self._receiver.start()
        await self._hosts.start()
        await asyncio.to_thread(self._hosts.network.make_ordinary)
        self._up = True
        for node in range(self._plan.cluster.nodes):
            if not self._faults.states.is_dead(node):
                self._tell(node, "started", {})
        if self._judges_ticks:
            await self._look()
        self._spawn(self._watch())
        self._spawn(self._see_starvation())
        self._spawn(self._see_memory())
        if self._plan.punctual:
            self._spawn(self._see_standstills())
        self._spawn(self._faults.prepare(self._plan.faults))
        if self._has_ticks:
            self._spawn(self._looks.keep_measuring())
        if "events" in self._subject.offers:
            for node in range(self._plan.cluster.nodes):
                self._spawn(self._listen(node))
        if self._plan.warm_up_ns:
            await self._warm_up()

    async def _warm_up(self) -> None:
        result: asyncio.Future[WarmedUp] = self._loop.create_future()

        def done(warmed_up: WarmedUp) -> None:
            if not result.cancelled():  # by a signal
                result.set_result(warmed_up)

        WarmUp(self._plan, self, done, lambda: bool(self._crashed)).begin()
        self._tell(self._plan.core[0], WARM_UP, (await result)._asdict())

    def call_at(self, at: int, call: Callable[[], None]) -> None:
        """Call `call` at the time `at`, and record how late this was."""
        due = max(at, self.now())
        self._timers.at(self._begun + due, due, call)

    def _punctual(self, due: int, call: Callable[[], None]) -> None:
        if self._stopped:
            return
        self._note_late(due)
        try:
            call()
        except BaseException as error:
            self._fail(error)

    def _note_late(self, due: int) -> None:
        if len(self._drifts) < DRIFTS_MAX:
            self._drifts.append(max(0, self.now() - due))

    def _fail(self, error: BaseException) -> None:
        """End the run because of an error in a callback or a task.  `run` then raises this error."""
        self._problem = self._problem or error
        if not self._stopped:  # a stopped backend needs the loop to clean up
            self._loop.stop()

    def invoke(self, node: int, ask: Op, done: Callable[[Answer], None]) -> None:
        if len(self._tasks) > IN_FLIGHT_MAX:
            self._loop.call_soon(done, Answer("fail", error=client_errors.TOO_MANY_REQUESTS))
        elif node >= self._plan.cluster.nodes and node not in self._faults.states.twins:
            self._loop.call_soon(done, Answer("fail", error="the twin does not run"))
        elif node in self._last_requests.closed:
            self._loop.call_soon(done, Answer("fail", error=client_errors.NOT_RUNNING))
        else:
            self._last_requests.track(node, self._spawn(self._invoke(node, ask, done)))

    async def _invoke(self, node: int, ask: Op, done: Callable[[Answer], None]) -> None:
        if ask.object:
            self._run.samples.setdefault((ask.object, "" if ask.type in WORKLOADS else ask.action), ask)
        writes = is_write(ask, self._subject) and not self._faults.states.is_stopped(node)
        self._run.writes[node] += writes
        answer = await self._control.invoke(node, ask)
        self._run.outcomes[node, is_served(ask, answer)] += writes
        if ask.action == RECOVER and answer.value is not None:
            answer = Answer("ok", sorted({*answer.value} - await self._restart_ended()))
        if not self._stopped:
            if answer.breaks_contract:
                self._breaks_contract(node, str(answer.error))
            done(answer)

    def _starts(self, node: int) -> None:
        self._crashed.discard(node)
        self._last_requests.closed.discard(node)
        self._tell(node, "started", {})

    async def _restart_ended(self) -> set[int]:
        """Start the nodes that have ended by themselves, as an operator would.  Return them."""
        self._look_for_crashes()
        ended = set(self._crashed)
        for node in sorted(ended):
            await self._machines.kill(node, wipe=False)
            self._starts(node)
            await self._hosts.restart(node)
        return ended

    def inject(self, planned: PlannedFault, done: FaultDone) -> None:
        self._turn(planned, in_force=True)
        due = planned.start.at_ns if isinstance(planned.start, At) else self.now()

        def injected(evidence: Proof, problem: str | None) -> None:
            if problem is not None:
                self._turn(planned, in_force=False)
            done(evidence, problem)

        self._faults.inject(planned, self._guarded(due, injected))

    def lift(self, planned: PlannedFault, done: FaultDone) -> None:

        def lifted(evidence: Proof, problem: str | None) -> None:
            self._turn(planned, in_force=False)
            done(evidence, problem)

        self._faults.lift(planned, self._guarded(self.now(), lifted))

    def _guarded(self, due: int, done: FaultDone) -> FaultDone:
        """Return a callback that calls `done`.  If `done` raises an error, the run ends.

        The callback first records how much later than `due` the fault began or ended.
        """

        def told(evidence: Any, problem: str | None) -> None:
            if not self._stopped:
                if problem is None:
                    self._note_late(due)
                try:
                    done(evidence, problem)
                except BaseException as error:
                    self._fail(error)

        return told

    def run(self) -> None:
        """Run until `stop` is called.

        Raises an error that a callback has raised, KeyboardInterrupt for one of `ending_signals`, and RunBroken.
        """
        gc.freeze()  # each full collection would otherwise stop the load to look at the whole plan
        try:
            self._loop.run_forever()
        finally:
            gc.unfreeze()
        self._check()

    def _check(self) -> None:
        if self._interrupted:
            raise KeyboardInterrupt
        if self._problem is not None:
            raise self._problem

    def _serve_until(self, task: asyncio.Task[None]) -> None:
        task.add_done_callback(self._stop_loop)
        self._loop.run_forever()
        if not task.done():
            task.remove_done_callback(self._stop_loop)
            task.cancel()
            self._loop.run_until_complete(asyncio.wait([task]))
        self._check()  # a signal may have come just when the task ended
        task.result()

    def _stop_loop(self, _: asyncio.Task[None]) -> None:
        if not self._stopped:  # a stopped backend needs the loop to clean up
            self._loop.stop()

    def _interrupt(self) -> None:
        """End the run because one of `ending_signals` came.  The clean-up continues even if another signal comes."""
        self._interrupted = True
        if not self._stopped:
            self._loop.stop()

    def stop(self) -> None:
        """End `run`.  If it has already ended, end everything that was started.

        Raises RunBroken if a failure of the harness shows only now.
        """
        if self._loop.is_running():
            self._loop.stop()
        elif not self._loop.is_closed():
            self._stopped = True
            self._hearing.close()
            self._ended = time.monotonic_ns()
            try:
                self._loop.run_until_complete(self._stop())
            finally:
                self._loop.close()  # this sets the signals back to the system's defaults
                for number, former in self._handlers.items():
                    signal.signal(number, former)
            broken = self._hosts.broken() if self._up else None
            if broken is not None and not self._interrupted and self._problem is None:
                raise RunBroken(broken)

    async def _stop(self) -> None:
        try:
            await self._let_go()
        finally:
            try:
                for node, how in sorted((await self._hosts.stop(self._artifacts)).items()):
                    self._tell(node, "bad-exit", {"error": how})
                self._take_events()
                for event in self._hosts.network.counts:
                    self._tell(*event)
                for node in self._machines.unused_disks:
                    self._tell(node, UNUSED, {})
                for node in self._machines.idle_disks:
                    self._tell(node, IDLE, {})
            finally:
                if self._receiver is not None:
                    await self._receiver.stop()
                await self._loop.shutdown_default_executor()

    async def _let_go(self) -> None:
        """Look for crashed nodes a last time.  Then end all tasks and threads."""
        try:
            if self._up:
                self._look_for_crashes()
            await self._faults.close()
            for task in self._tasks:
                task.cancel()
            await asyncio.gather(*self._tasks, return_exceptions=True)
        finally:
            await self._end_threads()

    async def _end_threads(self) -> None:
        """Wait until all threads have ended.

        A thread continues after its task was cancelled, and may still make things that need clean-up.
        """
        former, self._threads = self._threads, ThreadPoolExecutor(thread_name_prefix="knhk-end")
        self._loop.set_default_executor(self._threads)
        await asyncio.to_thread(former.shutdown, wait=True, cancel_futures=True)

    def trace_hash(self) -> None:
        """Return None, because real runs do not repeat."""

    def drift(self) -> Drift:
        late = sorted(self._drifts) or [0]
        return Drift(late[len(late) // 2], late[int(len(late) * 0.99)], late[-1])

    def _spawn(self, work: Any) -> asyncio.Task[None]:
        task = self._loop.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._ended_task)
        return task

    def _ended_task(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        error = None if task.cancelled() else task.exception()
        if error is not None:
            self._fail(error)

    async def _get(self, node: int, path: str, timeout_s: float = REQUEST_TIMEOUT_S, **query: str) -> Any:
        return await self._contract.get(node, path, timeout_s, **query)

    def _tell(self, node: int, name: str, data: dict[str, Any]) -> None:
        """Record an event of `node` that the harness has observed, not the node itself."""
        is_twin, node = divmod(node, self._plan.cluster.nodes)
        if self._observer is not None and (not is_twin or name == "events-lost"):
            self._observer(node, name, time.monotonic_ns(), time.time_ns(), data)

    def _record(self, node: int, event: ReportedEvent) -> None:
        """Record an event that `node` has reported about itself."""
        is_twin, node = divmod(node, self._plan.cluster.nodes)
        if self._observer is not None and (not is_twin or event.name in TWIN_EVENTS):
            lead = self._control.clock_lead()
            self._observer(node, event.name, event.monotonic - lead.monotonic, event.wall - lead.wall, event.data)

    async def _own_clock_lead(self, node: int, event: ReportedEvent) -> int:
        """Return how far the node's monotonic clock is ahead of its machine's."""
        machine = self._control.clock_lead()
        status = partial(self._control.status, node)
        times = (event.monotonic, event.wall)
        return await monotonic_lead(status, times, machine=machine, begun_ns=self._made_at) - machine.monotonic

    def _exported(self, agent: str, monotonic: int, wall: int, data: dict[str, Any]) -> None:
        """Record the telemetry that the node with the id `agent` has sent.  Unknown ids are ignored."""
        agents = self._control.agents()
        if self._observer is not None and agent in agents:
            self._observer(agents.index(agent), "telemetry", monotonic, wall, data)

    async def _listen(self, node: int) -> None:
        """Fetch the node's events at intervals until the run ends, except while a fault holds the node dead."""
        while not self._hearing.closed:
            await asyncio.sleep(EVENTS_POLL_INTERVAL_S)
            if not self._faults.states.is_dead(node):
                await self._hearing.fetch(node)
            if (twin := self._plan.cluster.nodes + node) in self._faults.states.twins:
                await self._hearing.fetch(twin)

    def hear(self, done: Callable[[], None]) -> None:
        self._spawn(self._hear(done))

    async def _hear(self, done: Callable[[], None]) -> None:
        alive = [node for node in range(self._plan.cluster.nodes) if not self._faults.states.is_dead(node)]
        await self._control.observe_after_load()
        await asyncio.gather(*map(self._hear_work, alive))
        if "events" in self._subject.offers:
            await asyncio.gather(*map(self._hearing.fetch_all, alive))
        # A look keeps all nodes busy at once, and some then miss each other.  This is no part of the run.
        self._hearing.close()
        await self._look()
        if not self._stopped:
            done()

    async def _hear_before_pause(self, node: int) -> dict[str, int] | None:
        """A node may be killed during its pause, and cannot answer then."""
        counts = await self._work_of(node, FINAL_FETCH_TIMEOUT_S) if "work" in self._subject.offers else {}
        if "events" in self._subject.offers and not await self._hearing.fetch_all(node, FINAL_FETCH_TIMEOUT_S):
            return None
        return counts

    async def _last_words(self, node: int) -> None:
        """Fetch a node's last events and figures before the node is killed, because they are lost with its process."""
        if (counts := self._faults.states.work_at_pause.pop(node, None)) is not None:
            if "work" in self._subject.offers:
                self._tell(node, "work", {"counts": counts, "last": True})
            self._hearing.killed(node)
            return
        await self._last_requests.finish(node)
        await self._hear_work(node, FINAL_FETCH_TIMEOUT_S, last=True)
        if "events" in self._subject.offers and not await self._hearing.fetch_all(node, FINAL_FETCH_TIMEOUT_S):
            self._tell(node, "events-lost", {})
        if self._judges_ticks and node < self._plan.cluster.nodes:
            await self._looks.last_look(node)
        self._hearing.killed(node)

    async def _hear_work(self, node: int, timeout_s: float = REQUEST_TIMEOUT_S, *, last: bool = False) -> None:
        """Record how much work a node has done since it started.  With `last`, the node is about to be killed.

        If the node does not answer, the event has no counts.
        """
        if "work" in self._subject.offers:
            self._tell(node, "work", {"counts": await self._work_of(node, timeout_s), "last": last})

    async def _work_of(self, node: int, timeout_s: float) -> dict[str, int]:
        try:
            status = await self._control.status(node, timeout_s)
        except NoAnswer:
            status = {}
        return status.get("work", {}) if isinstance(status, dict) else {}

    def _breaks_contract(self, node: int, what: str) -> None:
        """Record a violation of the contract: each only once for a node, and at most BROKEN_RULES_MAX."""
        told = self._broken_rules.setdefault(node, set())
        if what not in told and len(told) < VIOLATIONS_MAX:
            told.add(what)
            self._tell(node, "broke-contract", {"error": what})

    async def _watch(self) -> None:
        """Look at intervals for crashed nodes, for nodes that stand at a failpoint, and for failures of the harness.

        Raises RunBroken for a failure of the harness.
        """
        while True:
            await asyncio.sleep(FAILPOINT_POLL_INTERVAL_S if self._triggers else CRASH_POLL_INTERVAL_S)
            self._look_for_crashes()
            if self._control.ends_run():
                self._loop.stop()
                return
            broken = self._hosts.broken()
            if broken is not None:
                raise RunBroken(broken)
            for node in sorted({trigger.node for trigger, _ in self._triggers}):
                reached = self._contract.failpoint(node)
                if reached is not None:
                    await self._reach(node, reached)

    async def _see_memory(self) -> None:
        """Record at intervals how much memory each node uses."""
        while True:
            for node, rss_bytes in (await asyncio.to_thread(self._machines.memory)).items():
                self._tell(node, "memory", {"rss_bytes": rss_bytes})
            await asyncio.sleep(MEMORY_POLL_INTERVAL_S)

    async def _see_standstills(self) -> None:
        """Record when this loop was late, so that no budget for latency blames the subject for it."""
        while True:
            due = time.monotonic_ns() + HEARTBEAT_NS
            await asyncio.sleep(HEARTBEAT_NS / 1e9)
            if (late_ns := time.monotonic_ns() - due) > STALL_NS_MIN:
                self._tell(0, STOOD_STILL, {"for_ns": late_ns})

    async def _see_starvation(self) -> None:
        """Record when no processor was idle, and whether the run itself caused that.  All nodes share one machine.

        Raises RunBroken if the harness itself stood still for too long.
        """
        looked = time.monotonic_ns()
        own_load = OwnLoad(looked, self._machines.containers(), self._machines.unseen_cpu_ns)
        processors = own_load.processors
        remote = self._machines.remote_cpu_reader()
        starvation = Starvation(looked, remote or (lambda: read_cpu_times(processors=processors)))
        while True:
            await asyncio.sleep(CPU_POLL_INTERVAL_S)
            before, looked = looked, time.monotonic_ns()
            if looked - before > STALL_NS_MAX:
                raise RunBroken(f"the harness itself stood still for {(looked - before) / 1e9:.1f} s")
            own_load.follow(self._machines.containers())
            span, own = starvation.poll(looked), own_load.fills_machine(looked)
            if span is not None and self._observer is not None:
                held_up = own_load.held_up or remote is not None  # a process that we cannot see may have waited
                data = {"for_ns": span.duration_ns, "own": own, "held_up": held_up}
                for node in range(self._plan.cluster.nodes):
                    self._observer(node, "starved", span.end, time.time_ns(), data)

    def _take_events(self) -> None:
        for node, name, at, data in (*self._control.take_events(), *self._machines.take_events()):
            self._record(node, ReportedEvent(name, at, time.time_ns() - time.monotonic_ns() + at, data))

    def _look_for_crashes(self) -> None:
        self._take_events()
        for node in range(self._plan.cluster.nodes):
            if node in self._crashed or node in self._restarting:
                continue
            reason = self._machines.ended(node)
            if reason is None or self._faults.states.is_excused(node, reason):
                continue
            if self._faults.states.skew_stops.may_stop(time.monotonic_ns()):
                self._restarting.add(node)
                self._tell(node, STOPPED, {"error": reason})
                self._spawn(self._restart_stopped(node))
            else:
                self._crashed.add(node)
                self._tell(node, "crashed", {"error": reason})

    async def _restart_stopped(self, node: int) -> None:
        await self._faults.states.restart_stopped(node)
        self._restarting.remove(node)

    async def _reach(self, node: int, reached: str) -> None:
        """Start the faults whose trigger is the failpoint at which the node stands.  Then let the node continue.

        The node stays stopped if a fault holds it dead or paused.
        """
        here = [one for one in self._triggers if one[0].node == node and failpoint_of(one[0]) == reached]
        self._triggers = [one for one in self._triggers if one not in here]
        for _, call in here:
            call()
        await self._faults.settled()
        if not self._faults.states.is_held(node):
            await self._machines.resume(node)

    async def _look(self) -> None:
        """Record how long the phases of work took (`ticks`) on each node that is not dead, paused or crashed."""
        nodes = range(self._plan.cluster.nodes)
        if self._has_ticks:
            await self._looks.look(
                node for node in nodes if not self._faults.states.is_held(node) and node not in self._crashed
            )

    def _turn(self, planned: PlannedFault, *, in_force: bool) -> None:
        if self._looks.is_turn(planned.id, in_force=in_force) and self._judges_ticks:
            self._spawn(self._look())


def failpoint_of(trigger: Trigger) -> str:
    """Return the name of the trigger's failpoint, such as "persist:17"."""
    return f"{trigger.after}:{trigger.count}"
