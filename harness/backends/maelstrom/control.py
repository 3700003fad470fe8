"""Starts the programs, and carries out the effects of their shells."""

from __future__ import annotations

import asyncio
import secrets
import time
from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from typing import Any

from checkers import client_errors
from faults.streams import stream
from harness.backends.backend import Answer, Op
from harness.backends.local.assertions import Event
from harness.backends.local.machines import LOG, LocalMachines
from harness.backends.maelstrom.network import SERVICES, LineNetwork
from harness.backends.maelstrom.pipes import PipedProgram
from harness.backends.maelstrom.storm import StormWatch
from harness.backends.real.answers import NoAnswer
from harness.backends.real.configuration import DATA
from harness.backends.real.hosts import REQUEST_TIMEOUT_S, NodeControl
from harness.plan.limits import SECOND
from harness.subjects.adapter.log import PRINT, Log
from harness.subjects.maelstrom.failures import why_not_started
from harness.subjects.maelstrom.lines import Lines
from harness.subjects.maelstrom.services import Services
from harness.subjects.maelstrom.shell import (
    COUNTS,
    Effect,
    ProtocolBroken,
    Reply,
    Shell,
    ToClient,
    ToPeer,
    ToProgram,
    ToService,
    address_of,
)
from harness.subjects.subject import Subject
from harness.support.errors import CannotFollow, HostError, NotReady, RunBroken

READY_EVERY_S = 0.01
STUCK_SECONDS = 5.0
HOLD_SECONDS = 2.0
"""Lines from peers wait at most so long for a start, because a program may ask its peers before it answers `init`."""
WAITING_BYTES_MAX = 256 << 20
"""Of the lines on their way, and of those that one program has not read."""


@dataclass
class _Life:
    """Lines from peers are `held` while the program starts, as in the simulator.

    Many programs handle each line in a thread of its own.  A line right behind `init` could overtake it, which it
    hardly ever does under Maelstrom.
    """

    program: PipedProgram
    shell: Shell
    lines: Lines = field(default_factory=Lines)
    held: list[bytes] | None = field(default_factory=list)

    def give_from_peer(self, line: bytes) -> None:
        if self.held is None:
            self.program.write(line)
        else:
            self.held.append(line)

    def stop_holding(self) -> None:
        held, self.held = self.held, None
        for line in held or ():
            self.program.write(line)


class MaelstromControl(NodeControl):
    def __init__(self, machines: LocalMachines, network: LineNetwork, subject: Subject) -> None:
        self.network_name = f"run-{secrets.token_hex(8)}"
        self._machines = machines
        self._network = network
        self._subject = subject
        self._plan = machines.plan
        self._nodes = machines.plan.cluster.nodes
        self._services = Services(stream(self._plan.seed, "services"))
        self._storm = StormWatch()
        self._lives: dict[int, _Life] = {}
        self._starts: Counter[int] = Counter()
        self._logs = [Log(partial(self._note, node)) for node in range(self._nodes)]
        self._events: list[Event] = []
        self._requests = count()
        self._waiting: dict[int, asyncio.Future[Answer]] = {}
        self._breaches: dict[int, str] = {}  # node -> how it has broken the protocol
        self._problem: str | None = None
        network.receive = self._arrive

    def agents(self) -> list[str]:
        return [address_of(node) for node in range(self._nodes)]

    async def install(self, instance: int) -> None:
        self._machines.home(instance).mkdir(exist_ok=True)

    async def start(self) -> None:
        """No line is read before all programs run, so none is lost.  Raises NotReady and RunBroken."""
        for node in self._machines.present:
            await self.install(node)
            self._begin_life(node)
        until = time.monotonic() + self._subject.start_s
        while late := [node for node, life in self._lives.items() if not life.shell.ready]:
            if time.monotonic() > until:
                life = self._lives[late[0]]
                raise self._not_ready(late[0], why_not_started(life.shell, life.lines, self._subject.start_s))
            await asyncio.sleep(READY_EVERY_S)
            self._check_start()

    def _check_start(self) -> None:
        self._check_capacity()
        if problem := self.broken():
            raise RunBroken(problem)
        for node, life in self._lives.items():
            life.program.process.trim_log()
            if node in self._breaches:
                raise self._not_ready(node, self._breaches[node])
            if (code := life.program.process.exit_code()) is not None:
                raise self._not_ready(node, f"ended while starting (exit {code})")

    def _not_ready(self, node: int, what: str) -> NotReady:
        return NotReady(f"node {node} {what}", self._lives[node].program.process.log_tail())

    async def restart(self, instance: int) -> None:
        """Operations wait in the shell until the program is ready."""
        await asyncio.to_thread(self._machines.empty_disk, instance)  # it has none
        self._begin_life(instance)

    def _begin_life(self, node: int) -> None:
        self._end_life(node)
        command, home = self._subject.maelstrom_command, self._machines.home(node)
        try:
            (home / DATA).mkdir(exist_ok=True)
            words = self._machines.confine(node).command(command, home / DATA)
            program = PipedProgram(words, directory=home / DATA, log=home / LOG, printed=partial(self._printed, node))
        except OSError as error:
            self._machines.shortage.note_error(error)
            raise HostError(f"{command[0]} cannot be started: {error.strerror}") from None
        workload = self._subject.maelstrom_workload
        plan, earlier_lives = self._plan, self._starts[node]
        shell = Shell(workload, node, self._nodes, earlier_lives, plan.log_groups)
        self._starts[node] += 1
        life = self._lives[node] = _Life(program, shell)
        asyncio.get_running_loop().call_later(HOLD_SECONDS, life.stop_holding)
        self._machines.run(node, program.process)
        self._carry_out(node, shell.start())

    def _end_life(self, node: int) -> None:
        if node in self._lives:
            self._read_log(node)
            life = self._lives.pop(node)
            life.program.close()
            self._note(node, COUNTS, time.monotonic_ns(), life.shell.take_counts())

    async def invoke(self, instance: int, op: Op) -> Answer:
        if instance not in self._lives or not self._machines.runs(instance):
            return Answer("fail", error="connection refused")
        request = next(self._requests)
        answered = self._waiting[request] = asyncio.Future[Answer]()
        try:
            self._carry_out(instance, self._lives[instance].shell.submit(request, op))
            async with asyncio.timeout(self._plan.operation_timeout_ns / SECOND):
                return await answered
        except TimeoutError:
            return Answer("info", error=client_errors.TIME_OUT)
        finally:
            del self._waiting[request]

    def _printed(self, node: int, piece: bytes) -> None:
        self._read_log(node)  # now, so that what the program says about a message has about the message's time
        self._guarded(node, partial(self._take_output, node, piece))

    def _take_output(self, node: int, piece: bytes) -> None:
        life = self._lives[node]
        for line in life.lines.take(piece):
            self._carry_out(node, life.shell.from_program(line))
        if life.shell.ready:
            life.stop_holding()

    def _arrive(self, source: int, target: int, line: bytes) -> None:
        if source == SERVICES:
            self._receive(target, line)
        elif life := self._lives.get(target):
            life.give_from_peer(line)

    def _receive(self, node: int, line: bytes) -> None:
        """Take a line from a service, or one for a client."""
        if life := self._lives.get(node):
            self._guarded(node, lambda: self._carry_out(node, life.shell.receive(line)))

    def _guarded(self, node: int, work: Callable[[], None]) -> None:
        """Do `work` for a callback of the event loop, which would only log an exception."""
        if self._breaches or self._problem or self._storm.found:  # the run is about to end
            self._lives[node].program.stop_reading()
            return
        try:
            work()
        except ProtocolBroken as error:
            self._breaches[node] = str(error)
            self._note(node, "crashed", time.monotonic_ns(), {"error": str(error)})
        except Exception as error:
            self._problem = f"a line of node {node}: {type(error).__name__}: {error}"

    def _carry_out(self, node: int, effects: Iterable[Effect]) -> None:
        for effect in effects:
            match effect:
                case ToProgram(line):
                    self._lives[node].program.write(line)
                case ToPeer(peer, line):
                    self._storm.count(time.monotonic_ns(), address_of(node), address_of(peer), line)
                    self._network.send(node, peer, line)
                case ToService(service, line):
                    self._ask_service(node, service, line)
                case ToClient(home, line):
                    self._receive(home, line)
                case Reply():
                    self._answer(effect)

    def _ask_service(self, node: int, service: str, line: bytes) -> None:
        now = time.monotonic_ns()
        self._storm.count(now, address_of(node), service, line)
        if (answer := self._services.reply(service, line)) is not None:
            self._storm.count(now, service, address_of(node), answer)
            self._network.send_from_service(node, answer)

    def _answer(self, reply: Reply) -> None:
        answered = self._waiting.get(reply.request)
        if answered is not None and not answered.done():
            answered.set_result(Answer(reply.outcome, reply.value, reply.error, breaks_contract=reply.malformed))

    async def status(self, instance: int, timeout_s: float = REQUEST_TIMEOUT_S) -> Any:
        """Return the status as the kernel knows it.  The protocol has no such question."""
        if not self._machines.runs(instance) or self._machines.paused(instance):
            raise NoAnswer(f"node {instance} does not run")
        return {"state": "serving", "wall": None}

    async def leave(self, node: int) -> None:
        raise NoAnswer("Maelstrom's protocol has no notice of leave")

    async def set_clock(self, node: int, offset_ns: int) -> None:
        raise NoAnswer(f"the clock of node {node} cannot be skewed")

    preset_clock = set_clock

    def _note(self, node: int, name: str, at: int, data: dict[str, Any]) -> None:
        self._events.append((node, name, at, data))

    def _read_log(self, node: int) -> None:
        if text := self._lives[node].program.errors.new_text():
            self._logs[node].write(PRINT, text, time.monotonic_ns())

    def take_events(self) -> list[Event]:
        for node in self._lives:
            self._read_log(node)
        events, self._events = self._events, []
        return events

    async def observe_after_load(self) -> None:
        """Raises CannotFollow if a program is stuck.  A workload without final reads would not show that."""
        for node, life in list(self._lives.items()):
            if not await life.program.still_reads(STUCK_SECONDS) and self._machines.runs(node):
                raise CannotFollow(f"node {node} has stopped reading its input; it may spin, or wait for ever")

    def _check_capacity(self) -> None:
        if too_much := self._storm.found or self._backlog():
            raise CannotFollow(too_much)

    def ends_run(self) -> bool:
        self._check_capacity()
        return bool(self._breaches) or any(map(self._machines.ended, self._lives))

    def broken(self) -> str | None:
        """A storm stops all lines at once, so it counts even if the run ends before the next `ends_run`."""
        return self._problem or self._storm.found

    def _backlog(self) -> str | None:
        limit = f"more than {WAITING_BYTES_MAX >> 20} MiB of messages"
        if self._network.bytes_on_the_way > WAITING_BYTES_MAX:
            return f"{limit} are on their way"
        for node, life in self._lives.items():
            if life.program.unread_bytes > WAITING_BYTES_MAX:
                return f"{limit} wait for node {node}, which does not read them"
        return None

    async def stop(self) -> None:
        """Kill the programs, as Maelstrom does."""
        for life in self._lives.values():
            life.program.stop_reading()
        kills = [self._machines.kill(node, wipe=False) for node in self._lives]
        await asyncio.gather(*kills, return_exceptions=True)  # `Machines.stop` reports a process that stays
        for node in list(self._lives):
            self._end_life(node)
        for log in self._logs:
            log.close()
