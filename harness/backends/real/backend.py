"""The backend that runs a plan on real nodes, with one asyncio event loop and this machine's clock.

The runner (`harness.run`) drives it through the `Backend` protocol, in the same way as the simulator:

1. `start` starts the nodes and the background tasks, and returns when all nodes answer.
2. `run` runs the event loop.  The runner's callbacks send requests with `invoke`, and start and end faults with
   `inject` and `lift`.
3. `hear` collects the nodes' final state, after the last operation.
4. `stop` ends the loop.  Called outside the loop, it also stops the nodes and cleans up.

Meanwhile, background tasks poll for crashes, for the nodes' events and memory use, and for a lack of CPU.  All that
they find goes to the runner's observer as events.  A killed node loses what it has not reported, so its events and
counters are fetched just before each kill or pause.

Terms:

    plan        all operations and faults of one run, with their times
    load        the operations that clients send
    contract    the HTTP API that a node offers to the harness (docs/reference/node-contract.md)
    offers      the optional parts of that API that the subject (the system under test) has, such as "events"
    ticks       histograms of how long each phase of a node's work took
    work        a node's counters of the work that it has done
    failpoint   a place at which a node stops itself, so that a fault can hit exactly there
    twin        a second process with a node's identity.  Of N nodes, the twin of node n has the number N + n
"""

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
"""The timeout of each request for events or counters just before a node is killed or paused."""
CRASH_POLL_INTERVAL_S = 0.1
MEMORY_POLL_INTERVAL_S = 0.5
FAILPOINT_POLL_INTERVAL_S = 0.005
HEARTBEAT_NS = 2_000_000
"""How often the event loop checks whether it is running late."""
STALL_NS_MIN = 2_000_000
"""A shorter delay is not recorded as a stall, because even an idle loop's timers are up to a millisecond late."""
STALL_NS_MAX = 3_000_000_000
"""A longer stall of the harness aborts the run, because it has then observed too little to judge the nodes."""
IN_FLIGHT_MAX = 10_000
"""The maximum number of requests in flight, counted with the background tasks.  Further requests fail at once."""
VIOLATIONS_MAX = 10
"""The maximum number of contract violations that are recorded for each node."""
DRIFTS_MAX = 1_000_000
"""The maximum number of recorded *drifts*: the times by which callbacks and faults came later than planned."""


class RealBackend:
    """One cluster of real nodes for one run of `plan`.  `harness.backends.backend.Backend` documents the methods.

    `artifacts` is the directory that keeps the nodes' logs and databases after the run.  `handlers` maps each kind of
    fault to its handler.  The default suits nodes whose links go through a relay (a proxy that injects link faults).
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
        self._contract = cast(ContractControl, hosts.control)  # only used for offers that imply the contract
        self._subject = subject
        self._artifacts = artifacts
        self._loop = asyncio.new_event_loop()
        self._threads = ThreadPoolExecutor(thread_name_prefix="knhk")
        self._loop.set_default_executor(self._threads)
        self._start_ns = time.monotonic_ns()
        self._timers = Timers(self._loop, self._run_timed_call)
        self._end_ns = 0
        self._drifts: list[int] = []
        self._tasks: set[asyncio.Task[None]] = set()
        self._previous_signal_handlers: dict[signal.Signals, Any] = {}
        self._interrupted = False
        self._stopped = False
        self._has_started = False
        self._receiver: TelemetryReceiver | None = None
        self._observer: NodeObserver | None = None
        self._crashed: set[int] = set()
        self._restarting: set[int] = set()  # nodes that exited because of a clock skew, which the plan allows
        self._violations: dict[int, set[str]] = {}
        self._checks_ticks = subject.claims_ticks and any(check.name == "ticks" for check in plan.checks)
        self._has_ticks = self._checks_ticks or "ticks" in subject.offers
        fetch_ticks: Callable[[int], Awaitable[Any]] = partial(self._get, path="/ticks", timeout_s=TICKS_TIMEOUT_S)
        if self._checks_ticks and "ticks" not in subject.offers:
            fetch_ticks = TickSources(self._machines, subject.ticks or {}).report
            self._machines.collects_spans = subject.kind.contract
        self._tick_reader = TickReader(
            plan.cluster.nodes,
            fetch_ticks=fetch_ticks,
            record_event=self._record_event,
            record_violation=self._record_violation,
        )
        self._created_ns = time.monotonic_ns()
        self._event_poller = EventPoller(
            get=self._get,
            record_reported=self._record_reported,
            record_event=self._record_event,
            record_violation=self._record_violation,
            clock_lead=self._own_clock_lead,
        )
        self._request_drain = RequestDrain(plan, subject)
        self._triggers: list[tuple[Trigger, Callable[[], None]]] = []
        self._error: BaseException | None = None
        bundled = [entry for entry in plan.objects if entry.type in WORKLOADS]
        samples = {(entry.name, ""): Op(entry.name, entry.type, "read") for entry in bundled}
        self._run = RunState(plan, subject, self._record_event, samples, Counter(), Counter())
        self._faults = RealFaults(
            hosts,
            transport=plan.cluster.transport,
            before_kill=self._before_kill,
            before_restart=self._before_restart,
            before_pause=self._before_pause,
            after_restart=lambda node, took_ns: self._record_event(node, RESTART_TOOK, {"for_ns": took_ns}),
            abort=lambda reason: self._fail(RunBroken(reason)),
            run=self._run,
            handlers=handlers,
        )
        for planned in plan.faults:
            if isinstance(planned.fault, Join):  # these nodes start only when their fault ends
                self._machines.present = [node for node in self._machines.present if node not in planned.fault.nodes]
                for node in planned.fault.nodes:
                    self._faults.states.hold_absent(planned.id, node)

    def agents(self) -> list[str]:
        return self._control.agents()

    def now(self) -> int:
        return (self._end_ns or time.monotonic_ns()) - self._start_ns

    def when(self, trigger: Trigger, call: Callable[[], None]) -> None:
        """Call `call` when the node stops at the trigger's failpoint.  Only possible before `start`."""
        self._triggers.append((trigger, call))

    def start(self, observer: NodeObserver) -> None:
        """Start every node, and return when all answer.

        Raises HostError or RunBroken, and KeyboardInterrupt if a signal such as SIGINT or SIGTERM arrives.
        """
        # The run's clock starts when all nodes are up.  Buffer the events until then, so that none is earlier.
        early_events: list[Any] = []
        self._observer = lambda *event: early_events.append(event)
        for number in ending_signals():
            with suppress(ValueError, RuntimeError):  # only the main thread can handle signals
                previous = signal.getsignal(number) or signal.SIG_DFL
                self._loop.add_signal_handler(number, self._interrupt)
                self._previous_signal_handlers[number] = previous
        self._run_until_done(self._loop.create_task(self._start()))
        self._observer = observer
        self._start_ns = time.monotonic_ns()
        for event in early_events:
            observer(*event)
        for node in range(self._plan.cluster.nodes):  # all events are recorded with this machine's monotonic clock
            self._record_event(node, "clock", {})

    async def _start(self) -> None:
        """Start the nodes, and then the background tasks that observe them."""
        for trigger, _ in self._triggers:
            self._contract.failpoints.setdefault(trigger.node, []).append(failpoint_of(trigger))
        if "telemetry" in self._plan.cluster.observe and "telemetry" in self._subject.offers:
            self._receiver = TelemetryReceiver(self._record_telemetry)
            self._contract.collector = await self._receiver.start()
        await self._hosts.start()
        await asyncio.to_thread(self._hosts.network.make_ordinary)
        self._has_started = True
        for node in range(self._plan.cluster.nodes):
            if not self._faults.states.is_dead(node):
                self._record_event(node, "started", {})
        if self._checks_ticks:
            await self._read_ticks()
        self._spawn(self._poll_nodes())
        self._spawn(self._detect_starvation())
        self._spawn(self._poll_memory())
        if self._plan.punctual:  # the run measures latency
            self._spawn(self._detect_stalls())
        self._spawn(self._faults.prepare(self._plan.faults))
        if self._has_ticks:
            self._spawn(self._tick_reader.keep_measuring())
        if "events" in self._subject.offers:
            for node in range(self._plan.cluster.nodes):
                self._spawn(self._poll_events(node))
        if self._plan.warm_up_ns:
            await self._warm_up()

    async def _warm_up(self) -> None:
        """Wait until the system serves a first write, and record the result."""
        result: asyncio.Future[WarmedUp] = self._loop.create_future()

        def done(warmed_up: WarmedUp) -> None:
            if not result.cancelled():  # by a signal
                result.set_result(warmed_up)

        WarmUp(self._plan, self, done, lambda: bool(self._crashed)).begin()
        self._record_event(self._plan.core[0], WARM_UP, (await result)._asdict())

    def call_at(self, at: int, call: Callable[[], None]) -> None:
        """Call `call` at the time `at`, and record how late this was."""
        due = max(at, self.now())
        self._timers.at(self._start_ns + due, due, call)

    def _run_timed_call(self, due: int, call: Callable[[], None]) -> None:
        """Run a callback of `call_at`.  An exception in it ends the run."""
        if self._stopped:
            return
        self._record_drift(due)
        try:
            call()
        except BaseException as error:
            self._fail(error)

    def _record_drift(self, due: int) -> None:
        """Record how long after `due` something has happened."""
        if len(self._drifts) < DRIFTS_MAX:
            self._drifts.append(max(0, self.now() - due))

    def _fail(self, error: BaseException) -> None:
        """End the run because of an error in a callback or a task.  `run` then raises this error."""
        self._error = self._error or error
        if not self._stopped:  # a stopped backend needs the loop to clean up
            self._loop.stop()

    def invoke(self, node: int, ask: Op, done: Callable[[Answer], None]) -> None:
        if len(self._tasks) > IN_FLIGHT_MAX:
            self._loop.call_soon(done, Answer("fail", error=client_errors.TOO_MANY_REQUESTS))
        elif node >= self._plan.cluster.nodes and node not in self._faults.states.twins:
            self._loop.call_soon(done, Answer("fail", error="the twin does not run"))
        elif node in self._request_drain.closed:
            self._loop.call_soon(done, Answer("fail", error=client_errors.NOT_RUNNING))
        else:
            self._request_drain.track(node, self._spawn(self._invoke(node, ask, done)))

    async def _invoke(self, node: int, ask: Op, done: Callable[[Answer], None]) -> None:
        """Send one request, update the statistics that fault handlers read, and pass the answer to `done`."""
        if ask.object:
            self._run.samples.setdefault((ask.object, "" if ask.type in WORKLOADS else ask.action), ask)
        write_count = int(is_write(ask, self._subject) and not self._faults.states.is_stopped(node))
        self._run.writes[node] += write_count
        answer = await self._control.invoke(node, ask)
        self._run.outcomes[node, is_served(ask, answer)] += write_count
        if ask.action == RECOVER and answer.value is not None:
            # The answer is a list of nodes.  Restart the crashed nodes, and remove them from that list.
            answer = Answer("ok", sorted({*answer.value} - await self._restart_crashed()))
        if not self._stopped:
            if answer.breaks_contract:
                self._record_violation(node, str(answer.error))
            done(answer)

    def _before_restart(self, node: int) -> None:
        self._crashed.discard(node)
        self._request_drain.closed.discard(node)
        self._record_event(node, "started", {})

    async def _restart_crashed(self) -> set[int]:
        """Restart the nodes that have exited by themselves, as an operator would.  Return these nodes."""
        self._detect_crashes()
        ended = set(self._crashed)
        for node in sorted(ended):
            await self._machines.kill(node, wipe=False)
            self._before_restart(node)
            await self._hosts.restart(node)
        return ended

    def inject(self, planned: PlannedFault, done: FaultDone) -> None:
        self._note_fault_state(planned, in_force=True)
        due = planned.start.at_ns if isinstance(planned.start, At) else self.now()

        def injected(evidence: Proof, problem: str | None) -> None:
            if problem is not None:
                self._note_fault_state(planned, in_force=False)
            done(evidence, problem)

        self._faults.inject(planned, self._guarded(due, injected))

    def lift(self, planned: PlannedFault, done: FaultDone) -> None:

        def lifted(evidence: Proof, problem: str | None) -> None:
            self._note_fault_state(planned, in_force=False)
            done(evidence, problem)

        self._faults.lift(planned, self._guarded(self.now(), lifted))

    def _guarded(self, due: int, done: FaultDone) -> FaultDone:
        """Wrap the callback of a fault, so that an exception in it ends the run.

        The wrapper also records how long after `due` the fault started or ended.
        """

        def guarded(evidence: Any, problem: str | None) -> None:
            if not self._stopped:
                if problem is None:
                    self._record_drift(due)
                try:
                    done(evidence, problem)
                except BaseException as error:
                    self._fail(error)

        return guarded

    def run(self) -> None:
        """Run the event loop until `stop` is called.

        Raises any error of a callback, RunBroken, and KeyboardInterrupt if a signal has ended the run.
        """
        gc.freeze()  # otherwise each full garbage collection would scan the whole plan, and stall the load
        try:
            self._loop.run_forever()
        finally:
            gc.unfreeze()
        self._raise_if_failed()

    def _raise_if_failed(self) -> None:
        if self._interrupted:
            raise KeyboardInterrupt
        if self._error is not None:
            raise self._error

    def _run_until_done(self, task: asyncio.Task[None]) -> None:
        """Run the event loop until `task` is done.  If a signal or an error stops the loop first, cancel the task."""
        task.add_done_callback(self._stop_loop)
        self._loop.run_forever()
        if not task.done():
            task.remove_done_callback(self._stop_loop)
            task.cancel()
            self._loop.run_until_complete(asyncio.wait([task]))
        self._raise_if_failed()  # a signal may have come just when the task ended
        task.result()

    def _stop_loop(self, _: asyncio.Task[None]) -> None:
        if not self._stopped:  # a stopped backend needs the loop to clean up
            self._loop.stop()

    def _interrupt(self) -> None:
        """Handle a signal by ending the run.  A further signal does not interrupt the cleanup."""
        self._interrupted = True
        if not self._stopped:
            self._loop.stop()

    def stop(self) -> None:
        """Make `run` return.  If the loop is not running, stop the nodes and clean up.

        Raises RunBroken if a failure of the harness shows only now.
        """
        if self._loop.is_running():
            self._loop.stop()
        elif not self._loop.is_closed():
            self._stopped = True
            self._event_poller.close()
            self._end_ns = time.monotonic_ns()
            try:
                self._loop.run_until_complete(self._stop())
            finally:
                self._loop.close()  # this sets the signals back to the system's defaults
                for number, previous in self._previous_signal_handlers.items():
                    signal.signal(number, previous)
            broken = self._hosts.broken() if self._has_started else None
            if broken is not None and not self._interrupted and self._error is None:
                raise RunBroken(broken)

    async def _stop(self) -> None:
        """Stop the tasks and the nodes, and record the events that are only known after that."""
        try:
            await self._cancel_tasks()
        finally:
            try:
                for node, how in sorted((await self._hosts.stop(self._artifacts)).items()):
                    self._record_event(node, "bad-exit", {"error": how})
                self._record_queued_events()
                for event in self._hosts.network.counts:
                    self._record_event(*event)
                for node in self._machines.unused_disks:
                    self._record_event(node, UNUSED, {})
                for node in self._machines.idle_disks:
                    self._record_event(node, IDLE, {})
            finally:
                if self._receiver is not None:
                    await self._receiver.stop()
                await self._loop.shutdown_default_executor()

    async def _cancel_tasks(self) -> None:
        """Check for crashed nodes a last time, and then end all tasks and threads."""
        try:
            if self._has_started:
                self._detect_crashes()
            await self._faults.close()
            for task in self._tasks:
                task.cancel()
            await asyncio.gather(*self._tasks, return_exceptions=True)
        finally:
            await self._join_threads()

    async def _join_threads(self) -> None:
        """Wait until all worker threads have ended, and start a new pool for the cleanup.

        A thread continues after its task was cancelled, and may still create things that must be cleaned up.
        """
        previous, self._threads = self._threads, ThreadPoolExecutor(thread_name_prefix="knhk-end")
        self._loop.set_default_executor(self._threads)
        await asyncio.to_thread(previous.shutdown, wait=True, cancel_futures=True)

    def trace_hash(self) -> None:
        """Return None, because real runs are not deterministic."""

    def drift(self) -> Drift:
        delays = sorted(self._drifts) or [0]
        return Drift(delays[len(delays) // 2], delays[int(len(delays) * 0.99)], delays[-1])

    def _spawn(self, coroutine: Any) -> asyncio.Task[None]:
        """Run a coroutine as a background task.  An exception in it ends the run."""
        task = self._loop.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._on_task_done)
        return task

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        error = None if task.cancelled() else task.exception()
        if error is not None:
            self._fail(error)

    async def _get(self, node: int, path: str, timeout_s: float = REQUEST_TIMEOUT_S, **query: str) -> Any:
        return await self._contract.get(node, path, timeout_s, **query)

    def _record_event(self, node: int, name: str, data: dict[str, Any]) -> None:
        """Record an event that the harness has observed about `node`.  Of a twin, only "events-lost" is recorded."""
        is_twin, node = divmod(node, self._plan.cluster.nodes)
        if self._observer is not None and (not is_twin or name == "events-lost"):
            self._observer(node, name, time.monotonic_ns(), time.time_ns(), data)

    def _record_reported(self, node: int, event: ReportedEvent) -> None:
        """Record an event that `node` has reported about itself, with its times converted to the harness's clocks."""
        is_twin, node = divmod(node, self._plan.cluster.nodes)
        if self._observer is not None and (not is_twin or event.name in TWIN_EVENTS):
            lead = self._control.clock_lead()
            self._observer(node, event.name, event.monotonic - lead.monotonic, event.wall - lead.wall, event.data)

    async def _own_clock_lead(self, node: int, event: ReportedEvent) -> int:
        """Return how far the node's monotonic clock is ahead of its machine's."""
        machine = self._control.clock_lead()
        status = partial(self._control.status, node)
        times = (event.monotonic, event.wall)
        return await monotonic_lead(status, times, machine=machine, begun_ns=self._created_ns) - machine.monotonic

    def _record_telemetry(self, agent: str, monotonic: int, wall: int, data: dict[str, Any]) -> None:
        """Record the telemetry that the node with the id `agent` has sent.  Unknown ids are ignored."""
        agents = self._control.agents()
        if self._observer is not None and agent in agents:
            self._observer(agents.index(agent), "telemetry", monotonic, wall, data)

    async def _poll_events(self, node: int) -> None:
        """Fetch the events of the node and its twin until the run ends.  Skip the node while a fault keeps it dead."""
        while not self._event_poller.closed:
            await asyncio.sleep(EVENTS_POLL_INTERVAL_S)
            if not self._faults.states.is_dead(node):
                await self._event_poller.fetch(node)
            if (twin := self._plan.cluster.nodes + node) in self._faults.states.twins:
                await self._event_poller.fetch(twin)

    def hear(self, done: Callable[[], None]) -> None:
        self._spawn(self._collect_final_state(done))

    async def _collect_final_state(self, done: Callable[[], None]) -> None:
        """Record the final counters, events and ticks of the nodes that are alive.  Then call `done`."""
        alive = [node for node in range(self._plan.cluster.nodes) if not self._faults.states.is_dead(node)]
        await self._control.observe_after_load()
        await asyncio.gather(*map(self._record_work, alive))
        if "events" in self._subject.offers:
            await asyncio.gather(*map(self._event_poller.fetch_all, alive))
        # Reading the ticks keeps all nodes busy at once, so some may lose contact with their peers.  That is caused
        # by the harness and not by the plan, so stop recording events first.
        self._event_poller.close()
        await self._read_ticks()
        if not self._stopped:
            done()

    async def _before_pause(self, node: int) -> dict[str, int] | None:
        """Fetch the node's events, and return its work counters.  Return None if the events could not be fetched.

        The node may be killed while it is paused, and cannot answer then.
        """
        counts = await self._fetch_work(node, FINAL_FETCH_TIMEOUT_S) if "work" in self._subject.offers else {}
        if "events" in self._subject.offers and not await self._event_poller.fetch_all(node, FINAL_FETCH_TIMEOUT_S):
            return None
        return counts

    async def _before_kill(self, node: int) -> None:
        """Record the node's last events, counters and ticks, which would be lost with its process."""
        counts = self._faults.states.work_at_pause.pop(node, None)
        if counts is not None:  # the node is paused, and `_before_pause` has already fetched its events
            if "work" in self._subject.offers:
                self._record_event(node, "work", {"counts": counts, "last": True})
            self._event_poller.note_kill(node)
            return
        await self._request_drain.drain(node)
        await self._record_work(node, FINAL_FETCH_TIMEOUT_S, last=True)
        if "events" in self._subject.offers and not await self._event_poller.fetch_all(node, FINAL_FETCH_TIMEOUT_S):
            self._record_event(node, "events-lost", {})
        if self._checks_ticks and node < self._plan.cluster.nodes:
            await self._tick_reader.read_before_kill(node)
        self._event_poller.note_kill(node)

    async def _record_work(self, node: int, timeout_s: float = REQUEST_TIMEOUT_S, *, last: bool = False) -> None:
        """Record how much work a node has done since it started.  With `last`, the node is about to be killed.

        If the node does not answer, the event has no counts.
        """
        if "work" in self._subject.offers:
            self._record_event(node, "work", {"counts": await self._fetch_work(node, timeout_s), "last": last})

    async def _fetch_work(self, node: int, timeout_s: float) -> dict[str, int]:
        try:
            status = await self._control.status(node, timeout_s)
        except NoAnswer:
            status = {}
        return status.get("work", {}) if isinstance(status, dict) else {}

    def _record_violation(self, node: int, violation: str) -> None:
        """Record a violation of the contract, unless it is a duplicate or the node already has VIOLATIONS_MAX."""
        recorded = self._violations.setdefault(node, set())
        if violation not in recorded and len(recorded) < VIOLATIONS_MAX:
            recorded.add(violation)
            self._record_event(node, "broke-contract", {"error": violation})

    async def _poll_nodes(self) -> None:
        """Poll for crashed nodes, for nodes that have stopped at a failpoint, and for failures of the harness.

        Raises RunBroken for a failure of the harness.
        """
        while True:
            await asyncio.sleep(FAILPOINT_POLL_INTERVAL_S if self._triggers else CRASH_POLL_INTERVAL_S)
            self._detect_crashes()
            if self._control.ends_run():
                self._loop.stop()
                return
            broken = self._hosts.broken()
            if broken is not None:
                raise RunBroken(broken)
            for node in sorted({trigger.node for trigger, _ in self._triggers}):
                reached = self._contract.failpoint(node)
                if reached is not None:
                    await self._on_failpoint(node, reached)

    async def _poll_memory(self) -> None:
        """Record at intervals how much memory each node uses."""
        while True:
            for node, rss_bytes in (await asyncio.to_thread(self._machines.memory)).items():
                self._record_event(node, "memory", {"rss_bytes": rss_bytes})
            await asyncio.sleep(MEMORY_POLL_INTERVAL_S)

    async def _detect_stalls(self) -> None:
        """Record each stall of this event loop, so that the latency checks do not blame the subject for it."""
        while True:
            due = time.monotonic_ns() + HEARTBEAT_NS
            await asyncio.sleep(HEARTBEAT_NS / 1e9)
            if (late_ns := time.monotonic_ns() - due) > STALL_NS_MIN:
                self._record_event(0, STOOD_STILL, {"for_ns": late_ns})

    async def _detect_starvation(self) -> None:
        """Record the periods in which no CPU was idle, and whether the run itself caused them.

        All nodes share one machine, so each node gets the event.  Raises RunBroken if the harness stalled for too long.
        """
        polled_ns = time.monotonic_ns()
        own_load = OwnLoad(polled_ns, self._machines.containers(), self._machines.unseen_cpu_ns)
        processors = own_load.processors
        remote = self._machines.remote_cpu_reader()
        starvation = Starvation(polled_ns, remote or (lambda: read_cpu_times(processors=processors)))
        while True:
            await asyncio.sleep(CPU_POLL_INTERVAL_S)
            previous_ns, polled_ns = polled_ns, time.monotonic_ns()
            if polled_ns - previous_ns > STALL_NS_MAX:
                raise RunBroken(f"the harness itself stood still for {(polled_ns - previous_ns) / 1e9:.1f} s")
            own_load.follow(self._machines.containers())
            period = starvation.poll(polled_ns)
            is_own_load = own_load.fills_machine(polled_ns)
            if period is not None and self._observer is not None:
                data = {"for_ns": period.duration_ns, "own": is_own_load}
                for node in range(self._plan.cluster.nodes):
                    self._observer(node, "starved", period.end, time.time_ns(), data)

    def _record_queued_events(self) -> None:
        """Record the events that the control and the machines have collected without polling the nodes."""
        for node, name, at, data in (*self._control.take_events(), *self._machines.take_events()):
            self._record_reported(node, ReportedEvent(name, at, time.time_ns() - time.monotonic_ns() + at, data))

    def _detect_crashes(self) -> None:
        """Record each node that has exited by itself, unless a failing disk explains the exit.

        If the plan lets nodes exit because of a clock skew, such an exit is not a crash, and the node is restarted.
        """
        self._record_queued_events()
        for node in range(self._plan.cluster.nodes):
            if node in self._crashed or node in self._restarting:
                continue
            reason = self._machines.ended(node)
            if reason is None or self._faults.states.is_excused(node, reason):
                continue
            if self._faults.states.skew_stops.may_stop(time.monotonic_ns()):
                self._restarting.add(node)
                self._record_event(node, STOPPED, {"error": reason})
                self._spawn(self._restart_stopped(node))
            else:
                self._crashed.add(node)
                self._record_event(node, "crashed", {"error": reason})

    async def _restart_stopped(self, node: int) -> None:
        await self._faults.states.restart_stopped(node)
        self._restarting.remove(node)

    async def _on_failpoint(self, node: int, reached: str) -> None:
        """Start the faults that wait for the failpoint `reached` on this node.  Then let the node continue.

        The node stays stopped if a fault now keeps it dead or paused.
        """
        triggered = [entry for entry in self._triggers if entry[0].node == node and failpoint_of(entry[0]) == reached]
        self._triggers = [entry for entry in self._triggers if entry not in triggered]
        for _, call in triggered:
            call()
        await self._faults.wait_until_settled()
        if not self._faults.states.is_held(node):
            await self._machines.resume(node)

    async def _read_ticks(self) -> None:
        """Record the ticks of each node that is not dead, paused or crashed."""
        nodes = range(self._plan.cluster.nodes)
        if self._has_ticks:
            await self._tick_reader.read(
                node for node in nodes if not self._faults.states.is_held(node) and node not in self._crashed
            )

    def _note_fault_state(self, planned: PlannedFault, *, in_force: bool) -> None:
        """Note that a fault has started or ended.  Read the ticks if it is the first to start, or the last to end."""
        is_new_period = self._tick_reader.note_fault_state(planned.id, in_force=in_force)
        if is_new_period and self._checks_ticks:
            self._spawn(self._read_ticks())


def failpoint_of(trigger: Trigger) -> str:
    """Return the name of the trigger's failpoint, such as "persist:17"."""
    return f"{trigger.after}:{trigger.count}"
