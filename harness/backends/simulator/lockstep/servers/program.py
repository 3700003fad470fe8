"""A supervised program that is joined to its machine: to the network stack, the disk and the log."""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from random import Random
from typing import NamedTuple

from harness.backends.simulator.listing_order import ListingOrder
from harness.backends.simulator.lockstep.environment import environment_in
from harness.backends.simulator.lockstep.kernel.calls import HANDLERS
from harness.backends.simulator.lockstep.kernel.container import Container
from harness.backends.simulator.lockstep.kernel.machine import users
from harness.backends.simulator.lockstep.kernel.machine.facts import Facts
from harness.backends.simulator.lockstep.kernel.machine.fence import Fence
from harness.backends.simulator.lockstep.kernel.machine.file_attributes import FileAttributes
from harness.backends.simulator.lockstep.kernel.machine.file_changes import FileChanges
from harness.backends.simulator.lockstep.kernel.machine.file_facts import FileFacts, FileTimes
from harness.backends.simulator.lockstep.kernel.machine.file_identities import FileIdentities
from harness.backends.simulator.lockstep.kernel.machine.file_steps import Report, report_nothing
from harness.backends.simulator.lockstep.kernel.machine.files import with_disk
from harness.backends.simulator.lockstep.kernel.machine.listings import Listings
from harness.backends.simulator.lockstep.kernel.machine.named_pipes import NamedPipes
from harness.backends.simulator.lockstep.kernel.machine.sockets import Sockets
from harness.backends.simulator.lockstep.kernel.machine.wires import Wires
from harness.backends.simulator.lockstep.kernel.own_folders import OwnFolders
from harness.backends.simulator.lockstep.kernel.program import Handler, Launch, Program
from harness.backends.simulator.lockstep.network import Interface
from harness.backends.simulator.lockstep.servers.disk import Directory
from harness.backends.simulator.loop import Loop
from harness.subjects.adapter.adapter import Host
from harness.subjects.adapter.log import PRINT, Log
from harness.support.last_words import Output

CHUNK_BYTES = 1 << 16


class Machine(NamedTuple):
    """`random` seeds each program.  `report` gets the server's steps on its files, and `on_absent` its absent calls.

    A machine has `folders` and a `fence` unless its server runs in a container.  `clock_ahead_ns` says how much
    later its wall clock starts than at WALL_START_NS.
    """

    loop: Loop
    place: Host
    network: Interface
    disk: Directory
    file_identities: FileIdentities
    file_times: FileTimes
    file_attributes: FileAttributes
    named_pipes: NamedPipes
    log: Log
    random: Random
    listing_order: ListingOrder
    report: Report = report_nothing
    on_absent: Callable[[str], None] | None = None
    folders: OwnFolders | None = None
    fence: Fence | None = None
    clock_ahead_ns: Callable[[], int] = lambda: 0


class InContainer(NamedTuple):
    """Where a program runs.  A visitor's output is not logged, and what it starts in the background outlives it."""

    container: Container
    executable: str
    is_visitor: bool = False
    has_open_input: bool = False


class NodeProgram:
    """`channel` is the descriptor that a process of clients inherits.  `ids` are its user and group."""

    def __init__(
        self,
        machine: Machine,
        command: list[str],
        environment: dict[str, str],
        directory: Path,
        *,
        on_exit: Callable[[str], None],
        channel: int | None = None,
        ids: tuple[int, int] | None = None,
        inside: InContainer | None = None,
    ) -> None:
        self.wires = Wires()
        self.printed = Output()
        self._machine = machine
        self._is_dead = False
        self._is_logged = inside is None or not inside.is_visitor
        self._sockets = Sockets(machine.network.pairs, self.wires, of_server=channel is None)
        calls = _client_calls(machine) if channel is not None else _server_calls(machine, ids, inside)
        report = machine.report if channel is None else report_nothing
        changes = FileChanges(machine.file_identities, machine.file_times)
        calls = with_disk(calls, machine.disk, changes, self._after, report)
        scheduled = {*HANDLERS, *self._sockets.calls(calls)}
        calls = changes.calls(calls) | machine.file_attributes.calls(machine.file_identities.disk_device)
        if machine.fence is not None and channel is None:
            calls = machine.fence.calls_of_server(calls)
        self._output, their_output = os.pipe()
        os.set_blocking(self._output, False)
        self.wires.watch(self._output, self._log_output)
        their_input = _open_input() if inside and inside.has_open_input else os.open(os.devnull, os.O_RDONLY)
        launch = Launch(
            command,
            environment,
            directory,
            (their_input, their_output, their_output),
            () if channel is None else (channel,),
            ids,
            network=machine.network.namespace,
        )
        try:
            self.supervised = Program(
                machine.loop,
                _on_machine(launch, machine) if inside is None else _in_container(launch, inside),
                Random(machine.random.getrandbits(64)),
                on_idle=self._collect,
                on_exit=on_exit,
                calls=self._sockets.calls(calls),
                unscheduled=calls.keys() - scheduled,
                on_absent=machine.on_absent,
                wake_soon=partial(machine.network.wake_soon, self),
            )
        finally:
            os.close(their_input)
            os.close(their_output)
        machine.network.programs.append(self)
        self.set_wall_offset(0)

    @property
    def last_words(self) -> str:
        return self.printed.last_words()

    def set_wall_offset(self, offset_ns: int) -> None:
        self._wall_offset_ns = offset_ns
        self.follow_wall_start()

    def follow_wall_start(self) -> None:
        self.supervised.set_wall_offset(self._machine.clock_ahead_ns() + self._wall_offset_ns)

    def _collect(self) -> None:
        self._sockets.flush()
        self.wires.collect()
        self.wires.has_news = False  # the supervisor looks at all waiting threads after this call
        self._machine.network.after_turn_of(self)

    def _log_output(self, events: int) -> None:
        with suppress(BlockingIOError):
            while data := os.read(self._output, CHUNK_BYTES):
                text = data.decode(errors="replace")
                if self._is_logged:
                    self._machine.log.write(PRINT, text, self._machine.loop.now)
                self.supervised.note_log(text)
                self.printed.add(text)

    def has_input(self) -> bool:
        return self.supervised.has_input

    def catch_up(self) -> None:
        """Let the program run if one of its sockets has changed."""
        if self.wires.has_news:
            self.supervised.settle()

    def _after(self, span_ns: int, call: Callable[[], None]) -> None:
        def call_if_alive() -> None:
            if not self._is_dead:
                call()
                self.supervised.settle()

        loop = self._machine.loop
        loop.at(loop.now + span_ns, call_if_alive)

    def kill(self) -> None:
        """Its connections close as the kernel would close them."""
        if self._is_dead:
            return
        self._is_dead = True
        self.supervised.kill()
        self.wires.collect()
        self._sockets.flush()
        self._machine.network.remove(self)
        self.wires.close()
        os.close(self._output)


def _client_calls(machine: Machine) -> dict[int, Handler]:
    """Clients keep no files, and Python's imports would make thousands of calls of `stat`."""
    calls = Facts(machine.place.name, machine.network.pairs).calls
    if machine.folders is not None:
        calls |= Listings(machine.file_identities, machine.listing_order.place_of).calls
    return calls


def _server_calls(machine: Machine, ids: tuple[int, int] | None, inside: InContainer | None) -> dict[int, Handler]:
    hostname = machine.place.name if inside is None else inside.container.hostname
    calls = machine.named_pipes.calls(Facts(hostname, machine.network.pairs).calls)
    calls |= FileFacts(machine.file_identities, machine.file_times, ids).calls
    calls |= Listings(machine.file_identities, machine.listing_order.place_of).calls
    if inside is not None:
        calls |= users.CALLS
    return calls


def _on_machine(launch: Launch, machine: Machine) -> Launch:
    environment = environment_in(machine.place.data.parent, machine.folders) | launch.environment
    return launch._replace(environment=environment, folders=machine.folders)


def _in_container(launch: Launch, inside: InContainer) -> Launch:
    return launch._replace(container=inside.container, executable=inside.executable, outlives_first=inside.is_visitor)


def _open_input() -> int:
    """Return a pipe that never has data, and never ends, because its reader is its writer too."""
    reader, writer = os.pipe()
    try:
        return os.open(f"/proc/self/fd/{reader}", os.O_RDWR)
    finally:
        os.close(reader)
        os.close(writer)
