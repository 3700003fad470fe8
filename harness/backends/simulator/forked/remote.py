"""The simulator of one run, as a backend in its own process.  A job from `proxy` drives it, usually a runner.

A run begins with a set-up, in which all nodes start and become ready, and which may end with a warm-up.  The job's
clock shows 0 at the end of that, `_origin` on the simulator's clock.  So each time that passes between the two is
shifted.

The process never returns or unwinds, because an asyncio program could catch an exception, and its `finally` would run.
Each way out sends a last message, and exits at once: `_end` and `_fail`.
"""

from __future__ import annotations

import pickle
import traceback
from collections.abc import Callable, Collection
from contextlib import suppress
from functools import partial
from os import _exit
from time import process_time
from typing import Any, NamedTuple, NoReturn, cast

from msgspec.structs import replace

from checkers.exposure.warm_up import WARM_UP
from faults.planned import Action, PlannedFault, Trigger
from harness.backends.backend import Answer, Connection, FaultDone, NodeObserver, Op
from harness.backends.simulator.backend import SimulatorBackend
from harness.backends.simulator.forked.channel import Last, RunEnd
from harness.backends.simulator.forked.trace import KeepingLoop, Trace
from harness.backends.simulator.host import Mesh
from harness.backends.simulator.loop import do_nothing
from harness.backends.simulator.messages import Messages
from harness.backends.simulator.view import Look, View
from harness.backends.steps import Listener
from harness.backends.warm_up import WarmedUp, WarmUp
from harness.plan.bounds import Allowance
from harness.plan.plan import Plan
from harness.support.errors import BadInput, NotReady, RunBroken

READY_EVERY_NS = 10_000_000


class _Event(NamedTuple):
    """The arguments for a `NodeObserver`, and the simulator's time when they came."""

    noted_at: int
    node: int
    name: str
    at: int
    wall: int
    data: dict[str, Any]


class _SetUpClock(NamedTuple):
    """A `Connection` on the simulator's own clock.  Its callbacks pass on no events, which have no time yet."""

    now: Callable[[], int]
    call_at: Callable[[int, Callable[[], None]], None]
    invoke: Callable[[int, Op, Callable[[Answer], None]], None]


class Remote:
    """`harness.backends.backend.Backend` documents the methods.  Its clock begins when all nodes are ready."""

    name = "sim"
    network_name = "cluster"
    allowance = Allowance()

    def __init__(
        self, channel: RunEnd, plan: Plan, mesh: Mesh, loop: KeepingLoop, label: Callable[[bytes], str]
    ) -> None:
        self.channel = channel
        self.append = channel.append
        self.plan = plan
        self._agents = mesh.agents
        self._backend = SimulatorBackend(plan, mesh, loop=loop, label=label)
        self._loop = loop
        self._events: list[_Event] = []
        self._event_at: int | None = None
        self._triggers: list[tuple[Trigger, Callable[[], None]]] = []
        self._origin: int | None = None
        self._messages = Messages()
        self._records_messages = False
        self.spin_s: float | None = None
        """Once the nodes are ready, a program is taken to hang after so much processor time without a wait."""
        self.look: Look | None = None
        self._last: Last | None = None

    def _set_up(self) -> None:
        """Start the nodes with `_start_nodes`, and run until all are ready."""
        raise NotImplementedError

    def _begin_load(self) -> None:
        """Begin what the nodes meet only from the start of the load."""
        raise NotImplementedError

    def _close_logs(self) -> None:
        """Record the last lines of each node's log."""
        raise NotImplementedError

    def absent_calls(self) -> list[str]:
        """Return the system calls that the running nodes have made, and that the simulator lacks."""
        return []

    def _processor_time(self) -> float:
        return process_time()

    def carry_out(self, job: Callable[[Remote], None]) -> NoReturn:
        try:
            job(self)
        except Exception as error:
            self._fail(error)
        self._end(self._last)

    def ask(self, *question: object) -> Any:
        """Return the harness's answer."""
        self._send("question", question)
        return self.channel.receive()

    def report(self) -> None:
        """Tell the harness that the simulator has stopped."""
        self._send("stopped", (self.trace_hash(), self._loop.work_done(), self._processor_time(), self._last))

    def _send(self, kind: str, content: object) -> None:
        self._pass_on_events()
        self.channel.send(self.now(), kind, content)

    def _end(self, last: Last | None) -> NoReturn:
        self._last = last or Last(Trace([], 0), Messages())
        self.report()
        _exit(0)

    def _end_early(self) -> NoReturn:
        self._end(Last(Trace([], 0), self._messages_of_the_run()))

    def _fail(self, error: Exception) -> NoReturn:
        if not isinstance(error, BadInput | NotReady | RunBroken):
            error = RuntimeError(f"the simulator's process has failed:\n{traceback.format_exc()}")
        with suppress(RunBroken):
            self._pass_on_events()
        self.channel.send(self.now(), "used", self._processor_time())
        self.channel.send(self.now(), "error", error)
        _exit(0)

    def _pass_on_events(self) -> None:
        """The observer gets the nodes' events between their steps, each at its own time."""
        origin = self._loop.now if self._origin is None else self._origin
        events, self._events = self._events, []
        for event in events:
            self._event_at = max(0, event.noted_at - origin)
            self._observer(event.node, event.name, event.at - origin, event.wall, event.data)
        self._event_at = None

    def _call_back(self, call: Callable[..., None], *arguments: object) -> None:
        try:
            if self._events:
                self._pass_on_events()
            call(*arguments)
        except Exception as error:  # the program must not catch it
            self._fail(error)

    def run(self, until: int | None = None) -> None:
        self._backend.run(until)
        if self._backend.ended:
            self._close_logs()
            self._end_early()

    def start(self, observer: NodeObserver) -> None:
        """Start the nodes, and run until all are ready."""
        self._observer = observer
        self._backend.set_quick_disks(self.plan.quick_set_up)  # a first election may never end on slow disks
        if self.look is not None and self.look.at_ns < 0:
            self._backend.look_at(self.look, self._show, origin=self.look.set_up_ns)
        self._set_up()
        if self.plan.warm_up_ns:
            self._warm_up()
        self._begin_load()
        self._backend.set_quick_disks(False)
        self._origin = self._loop.now
        if self.look is not None and self.look.at_ns >= 0:
            self._backend.look_at(self.look, self._show, origin=self._origin)
        if self.plan.quick_set_up and not self.plan.is_open:  # so may an election after the heal
            self._loop.at(self._origin + self.plan.load_ns, self._backend.set_quick_disks, True)
        if self._records_messages:
            self._messages = self._backend.record_messages()
        self._backend.begin_load()
        for trigger, call in self._triggers:
            self._backend.when(trigger, partial(self._call_back, call))
        self._pass_on_events()

    def _warm_up(self) -> None:
        def has_crashed() -> bool:
            return any(not host.is_alive and not host.killed for host in self._backend.hosts)

        results: list[WarmedUp] = []
        clock = _SetUpClock(self._backend.now, self._backend.call_at, self._invoke)
        WarmUp(self.plan, cast(Connection, clock), results.append, has_crashed).begin()
        while not results:
            self._wait_a_little()
        self._backend.hosts[self.plan.core[0]].tell(WARM_UP, results[0]._asdict())

    def _show(self, view: View) -> None:
        """If the run is to stop here, the harness closes the channel, which ends this process."""
        self._send("view", view)
        self.channel.receive()

    def _start_nodes(self) -> None:
        self._backend.start(lambda *event: self._events.append(_Event(self._loop.now, *event)))

    def _wait_a_little(self) -> None:
        """Let the set-up go on until the next look at whether the nodes are ready."""
        next_look = self._loop.now + READY_EVERY_NS
        self._loop.at(next_look, do_nothing)  # without any event, the clock would stand still
        self.run(next_look)

    def _log_of_set_up(self, node: int) -> list[str]:
        log = []
        for event in self._events:
            if event.node != node:
                continue
            if event.data.get("text"):
                log.append(event.data["text"])
            elif "error" in event.data:
                log.append(event.data["error"])
        return log

    def agents(self) -> list[str]:
        return [agent.decode() for agent in self._agents]

    def now(self) -> int:
        if self._event_at is not None:
            return self._event_at
        return 0 if self._origin is None else self._loop.now - self._origin

    def trace_hash(self) -> str:
        return self._loop.trace_hash()

    def drift(self) -> None:
        """Return None, because nothing is late in virtual time."""

    def record_messages(self) -> None:
        """The record begins with the load, because the set-up could fill it."""
        self._records_messages = True

    def when(self, trigger: Trigger, call: Callable[[], None]) -> None:
        self._triggers.append((trigger, call))

    def listen(self, actions: Collection[Action], listener: Listener) -> None:
        self._backend.listen(actions, partial(self._call_back, listener))

    def end_load(self) -> None:
        self._backend.set_quick_disks(self.plan.quick_set_up)

    def count_work(self, done: Callable[[int], None]) -> None:
        self._loop.at(0, self._call_back, done, self._loop.events + self._loop.held_calls)

    def call_at(self, at: int, call: Callable[[], None]) -> None:
        self._loop.schedule(at + (self._origin or 0), partial(self._call_back, call))

    def invoke(self, node: int, ask: Op, done: Callable[[Answer], None]) -> None:
        self._invoke(node, ask, partial(self._call_back, done))

    def _invoke(self, node: int, ask: Op, done: Callable[[Answer], None]) -> None:
        """The program gets a copy, because it may change the value that the history has."""
        name, value = pickle.loads(pickle.dumps((ask.object, ask.value)))
        self._backend.invoke(node, replace(ask, object=name, value=value), done)

    def inject(self, planned: PlannedFault, done: FaultDone) -> None:
        self._backend.inject(planned, partial(self._loop.at, 0, self._call_back, done))

    def lift(self, planned: PlannedFault, done: FaultDone) -> None:
        self._backend.lift(planned, partial(self._loop.at, 0, self._call_back, done))

    def hear(self, done: Callable[[], None]) -> None:
        self._close_logs()
        self._loop.trace_hash()  # this moves the last notes into `entries`
        self._last = Last(Trace(self._loop.entries, self._origin or 0), self._messages_of_the_run())
        self._backend.hear(partial(self._call_back, done))

    def _messages_of_the_run(self) -> Messages:
        origin = self._origin or 0
        record = self._messages
        messages = [
            replace(message, sent=message.sent - origin, arrived=message.arrived and message.arrived - origin)
            for message in record.messages
        ]
        return replace(record, messages=messages, full_at=record.full_at and max(0, record.full_at - origin))

    def stop(self) -> None:
        self._loop.stopped = True


def serve(channel: RunEnd, make_remote: Callable[[Plan], Remote]) -> NoReturn:
    """Be the process of one run.  The first message of the harness has the plan and the job."""
    try:
        plan, record_messages, spin_s, look, job = channel.receive()
        remote = make_remote(plan)
        remote.spin_s = spin_s
        remote.look = look
        if record_messages:
            remote.record_messages()
        remote.carry_out(job)
    except BaseException:
        channel.send(0, "error", RuntimeError(f"the simulator's process has failed:\n{traceback.format_exc()}"))
    finally:
        _exit(1)
