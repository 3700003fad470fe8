"""A supervised program that is joined to its machine: to the network stack, the disk and the log."""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from random import Random
from typing import NamedTuple

from harness.backends.simulator.listing_order import ListingOrder
from harness.backends.simulator.lockstep.environment import environment_in
from harness.backends.simulator.lockstep.kernel.machine.facts import Facts
from harness.backends.simulator.lockstep.kernel.machine.file_facts import FileFacts, FileTimes
from harness.backends.simulator.lockstep.kernel.machine.file_steps import Report, report_nothing
from harness.backends.simulator.lockstep.kernel.machine.files import with_disk
from harness.backends.simulator.lockstep.kernel.machine.listings import Listings
from harness.backends.simulator.lockstep.kernel.machine.sockets import Sockets
from harness.backends.simulator.lockstep.kernel.machine.wires import Wires
from harness.backends.simulator.lockstep.kernel.program import Launch, Program
from harness.backends.simulator.lockstep.network import Interface
from harness.backends.simulator.lockstep.servers.disk import Directory
from harness.backends.simulator.loop import Loop
from harness.subjects.adapter.adapter import Host
from harness.subjects.adapter.log import PRINT, Log
from harness.support.last_words import Output

CHUNK_BYTES = 1 << 16


class Machine(NamedTuple):
    """`random` seeds each program.  `report` gets the server's steps on its files, and `on_absent` its absent calls."""

    loop: Loop
    place: Host
    network: Interface
    disk: Directory
    file_times: FileTimes
    log: Log
    random: Random
    report: Report = report_nothing
    listing_order: ListingOrder | None = None
    on_absent: Callable[[str], None] | None = None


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
    ) -> None:
        self.wires = Wires()
        self._printed = Output()
        self._machine = machine
        self._is_dead = False
        self._sockets = Sockets(machine.network.pairs, self.wires, of_server=channel is None)
        facts = Facts(machine.place.name).calls
        report: Report = report_nothing
        if channel is None:  # clients keep no files, and Python's imports would make thousands of these calls
            facts |= FileFacts(machine.file_times, ids).calls
            report = machine.report
        if machine.listing_order is not None:
            facts |= Listings(machine.file_times.device, machine.listing_order.place_of).calls
        self._output, their_output = os.pipe()
        os.set_blocking(self._output, False)
        self.wires.watch(self._output, self._log_output)
        nothing = os.open(os.devnull, os.O_RDONLY)
        launch = Launch(
            command,
            environment_in(machine.place.data.parent) | environment,
            directory,
            (nothing, their_output, their_output),
            () if channel is None else (channel,),
            ids,
        )
        try:
            self.supervised = Program(
                machine.loop,
                launch,
                Random(machine.random.getrandbits(64)),
                on_idle=self._collect,
                on_exit=on_exit,
                calls=self._sockets.calls(with_disk(facts, machine.disk, self._after, report)),
                on_absent=machine.on_absent,
            )
        finally:
            os.close(nothing)
            os.close(their_output)
        machine.network.programs.append(self)

    @property
    def last_words(self) -> str:
        return self._printed.last_words()

    def _collect(self) -> None:
        self._sockets.flush()
        self.wires.collect()
        self.wires.has_news = False  # the supervisor looks at all waiting threads after this call
        self._machine.network.after_turn_of(self)

    def _log_output(self, events: int) -> None:
        with suppress(BlockingIOError):
            while data := os.read(self._output, CHUNK_BYTES):
                text = data.decode(errors="replace")
                self._machine.log.write(PRINT, text, self._machine.loop.now)
                self.supervised.note_log(text)
                self._printed.add(text)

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
