"""The backend in the harness's process, for a simulator that is in another one: `remote`.

`carry_out` sends a whole job to that process, such as a runner with its plan.  A script and a user's workload or fault
must stay in this process, where their code and data are.  For them, the methods of a backend send each call there.

The two processes take turns, so the run stays deterministic.  This side collects its calls as commands, and sends them
in a batch.  It then serves the other side's messages until the simulator stops:

    question    a callback is due, or a job asks.  The answer to a callback is the commands that it has made
    again       an asyncio program needs threads.  A new process gets all messages so far, and comes as far
    view        the nodes at the time of `look_at`.  The answer lets the run go on
    used        the processor time so far.  It comes before an error
    error       the run is broken, or the input is bad
    stopped     the simulator waits for commands, or the run is over
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Collection, Sequence
from functools import partial
from itertools import count
from typing import TYPE_CHECKING, Any, NamedTuple

from faults.planned import Action, PlannedFault, Trigger
from harness.backends.backend import Answer, FaultDone, NodeObserver, Op
from harness.backends.simulator.forked.channel import HarnessEnd, Last
from harness.backends.simulator.forked.trace import Trace, first_difference
from harness.backends.simulator.loop import WorkDone
from harness.backends.simulator.messages import Messages
from harness.backends.simulator.view import Look, Seen
from harness.backends.steps import Listener
from harness.plan.bounds import Allowance
from harness.plan.plan import Plan
from harness.subjects.adapter.adapter import name_of
from harness.subjects.subject import Subject
from harness.support.errors import RunBroken

if TYPE_CHECKING:
    from harness.backends.simulator.forked.remote import Remote

Job = Callable[["Remote"], None]
"""Runs in the simulator's process, to which pickle brings it."""
_remote_s = 0.0


class _Command(NamedTuple):
    """A call of a method of `Remote`.  `callback` is the number of the function to call when it is done."""

    method: str
    arguments: tuple[object, ...] = ()
    callback: int | None = None


def processor_time() -> float:
    """Return the processor time of this process, and of the processes that have simulated runs for it."""
    return time.process_time() + _remote_s


class ForkedBackend:
    """`harness.backends.backend.Backend` documents the methods.  `processor_s` is what the other process has used."""

    name = "sim"
    network_name = "cluster"
    allowance = Allowance()
    must_repeat = False
    """Whether a run is unknown if a second run differs.  Otherwise that only says that a replay may differ, too."""

    def __init__(self, plan: Plan, subject: Subject) -> None:
        self.trace = Trace([], 0)
        self.processor_s = 0.0
        self.spin_s: float | None = None
        self.plan = plan
        self.subject = subject
        self._channel: HarnessEnd | None = None
        self._commands: list[_Command] = []
        self._callbacks: dict[int, Callable[..., None]] = {}
        self._listeners: set[int] = set()  # the callbacks that are called more than once
        self._numbers = count()
        self._messages: Messages | None = None
        self._look: Look | None = None
        self._seen: Seen = lambda view: None
        self._now = 0
        self._hash = ""
        self._work_done = WorkDone()
        self._running = self._finished = False

    def _new_run(self, imports: Sequence[str]) -> HarnessEnd:
        """Fork a process that has imported these modules of ours, and that calls `remote.serve`.  Raises OSError."""
        raise NotImplementedError

    def second_run(self) -> ForkedBackend:
        """Return a backend for the same run."""
        raise NotImplementedError

    def difference_to(self, second: ForkedBackend) -> str:
        """Return one line about the first place at which the traces of two finished runs differ."""
        return first_difference(self.trace, second.trace)

    def _note_finished(self) -> None:
        self._finished = True

    def agents(self) -> list[str]:
        return list(map(name_of, range(self.plan.cluster.nodes)))

    def now(self) -> int:
        return self._now

    def trace_hash(self) -> str:
        return self._hash

    def work_done(self) -> WorkDone:
        return self._work_done

    def drift(self) -> None:
        """Return None, because nothing is late in virtual time."""

    def record_messages(self) -> Messages:
        self._messages = Messages()
        return self._messages

    def look_at(self, look: Look, seen: Seen) -> None:
        """Call this before the run."""
        self._look, self._seen = look, seen

    def carry_out(
        self, job: Job, *, imports: Sequence[str], take: Callable[[Any], int], answer: Callable[..., object]
    ) -> None:
        """Do a whole run in the simulator's process.  All runs share one import of the modules `imports`.

        `take` gets what the job gives to `Remote.append`, and returns its time.  `answer` serves `Remote.ask`.
        """
        self._launch(job, imports)
        self._finished = True
        self._serve(take, answer)

    def try_start(self) -> list[str] | None:
        """In place of a run, only start the nodes.  Return their `Remote.absent_calls`, or None if a node has crashed.

        Raises what `start` raises.
        """
        reports: list[list[str]] = []

        def take(absent_calls: list[str]) -> int:
            reports.append(absent_calls)
            return 0

        self.carry_out(_only_start, imports=[__name__], take=take, answer=lambda *_: None)
        return reports[0] if reports else None

    def _launch(self, job: Job, imports: Sequence[str]) -> None:
        self._imports = imports
        self._fork().send((self.plan, self._messages is not None, self.spin_s, self._look, job))

    def _fork(self) -> HarnessEnd:
        try:
            self._channel = self._new_run(self._imports)
        except OSError as error:
            raise RunBroken(f"the simulator's process does not start: {error}") from None
        return self._channel

    def _serve(self, take: Callable[[Any], int], answer: Callable[..., object]) -> None:
        """Take the events and answer the questions, until the simulator stops."""
        self._running = True
        try:
            while self._channel is not None and self._take_turn(self._channel, take, answer):
                pass
        except BaseException:
            self._finished = True
            raise
        finally:
            self._running = False
            if self._finished:
                self.stop()

    def _take_turn(self, channel: HarnessEnd, take: Callable[[Any], int], answer: Callable[..., object]) -> bool:
        """Serve one message, if one comes soon.  Return whether the simulator still runs."""
        try:
            message = channel.receive()
        finally:  # also after a crash, and after Ctrl-C
            for event in channel.new_events():
                self._now = take(event)
        if message is None:
            return True
        now, kind, content = message
        if kind == "again":  # see `aio.threads` and `lockstep.remote`
            channel.close()
            self._fork().catch_up(channel)
            return True
        self._now = now
        if kind == "question":
            channel.send(answer(*content))
            return True
        if kind == "view":
            self._seen(content)
            channel.send(None)
            return True
        if kind == "used":
            self._note_used(content)
            return True
        if kind == "error":
            raise content
        self._note_stop(*content)
        return False

    def _note_used(self, processor_s: float) -> None:
        global _remote_s
        _remote_s += processor_s - self.processor_s
        self.processor_s = processor_s

    def _note_stop(self, trace_hash: str, work: WorkDone, processor_s: float, last: Last | None) -> None:
        self._hash = trace_hash
        self._work_done = work
        self._note_used(processor_s)
        if last is None:
            return
        self._note_finished()
        self.trace = last.trace
        if self._messages is not None:  # the caller of `record_messages` holds this object
            self._messages.messages = last.messages.messages
            self._messages.full_at = last.messages.full_at
            self._messages.services = last.messages.services

    def _ask(self, method: str, *arguments: object, then: Callable[..., None]) -> int:
        number = next(self._numbers)
        self._callbacks[number] = then
        self._commands.append(_Command(method, arguments, number))
        return number

    def call_at(self, at: int, call: Callable[[], None]) -> None:
        self._ask("call_at", at, then=call)

    def when(self, trigger: Trigger, call: Callable[[], None]) -> None:
        self._ask("when", trigger, then=call)

    def listen(self, actions: Collection[Action], listener: Listener) -> None:
        self._listeners.add(self._ask("listen", actions, then=listener))

    def end_load(self) -> None:
        self._commands.append(_Command("end_load"))

    def count_work(self, done: Callable[[int], None]) -> None:
        self._ask("count_work", then=done)

    def invoke(self, node: int, ask: Op, done: Callable[[Answer], None]) -> None:
        self._ask("invoke", node, ask, then=done)

    def inject(self, planned: PlannedFault, done: FaultDone) -> None:
        self._ask("inject", planned, then=done)

    def lift(self, planned: PlannedFault, done: FaultDone) -> None:
        self._ask("lift", planned, then=done)

    def hear(self, done: Callable[[], None]) -> None:
        self._ask("hear", then=done)

    def start(self, observer: NodeObserver) -> None:
        self._observer = observer
        self._launch(_obey, [__name__])
        self._command("start")

    def run(self) -> None:
        self._command("run")

    def stop(self) -> None:
        if self._running:
            self._commands.append(_Command("stop"))
        elif self._channel is not None:
            self._channel.close()
            self._channel = None
            self._callbacks.clear()

    def _command(self, method: str) -> None:
        if self._channel is not None:
            self._commands.append(_Command(method))
            self._channel.send(self._new_commands())
            self._serve(self._observe, self._call_back)

    def _new_commands(self) -> list[_Command]:
        commands, self._commands = self._commands, []
        return commands

    def _observe(self, event: tuple[Any, ...]) -> int:
        self._now, *arguments = event
        self._observer(*arguments)
        return self._now

    def _call_back(self, number: int, arguments: tuple[Any, ...]) -> list[_Command]:
        callback = self._callbacks[number] if number in self._listeners else self._callbacks.pop(number)
        callback(*arguments)
        return self._new_commands()


def _only_start(remote: Remote) -> None:
    events: set[str] = set()
    remote.start(lambda node, name, *_: events.add(name))
    if "crashed" not in events:
        remote.append(remote.absent_calls())


def _obey(remote: Remote) -> None:
    """The job that carries out the proxy's commands."""
    waiting: deque[_Command] = deque()

    def obey(commands: list[_Command]) -> None:
        waiting.extend(commands)
        while waiting:
            method, arguments, number = waiting.popleft()
            if method == "start":
                remote.start(lambda *event: remote.append((remote.now(), *event)))
            elif number is None:
                getattr(remote, method)(*arguments)
            else:
                getattr(remote, method)(*arguments, partial(call_back, number))

    def call_back(number: int, *arguments: object) -> None:
        obey(remote.ask(number, arguments))

    while True:
        obey(remote.channel.receive())
        remote.report()
