"""A simulated machine that runs a Maelstrom program, and the mesh that makes such machines.

Each boot makes a `Life`, which joins the program's pipes to a `Shell` and carries out the shell's effects.  A life has
an empty directory, and begins with `init`.  Its program starts after a drawn delay, because programs that take their
seeds from the clock would otherwise all draw the same numbers.

Lines from peers wait while the program starts.  Many programs handle each line in a thread of its own, so such a line
could overtake `init`, which it hardly ever does under Maelstrom.  But they wait only for HOLD_NS, since a program may
ask its peers before it answers `init`.

A twin is a further life of its node, beside the original.  A client takes no reply from another node that is Byzantine.
"""

from __future__ import annotations

import shutil
from collections import Counter
from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path
from random import Random
from typing import Any, cast

from faults.kinds.twins import Twins
from harness.backends.backend import Answer, Op
from harness.backends.simulator.backend import SimulatorBackend
from harness.backends.simulator.disk import Lost
from harness.backends.simulator.host import Host, MakeNode
from harness.backends.simulator.lockstep.host import LockstepHost, LockstepMesh
from harness.backends.simulator.lockstep.kernel.isolation import why_not_isolated
from harness.backends.simulator.lockstep.kernel.machine.fence import Fence
from harness.backends.simulator.lockstep.kernel.own_folders import OwnFolders
from harness.backends.simulator.lockstep.maelstrom import labels
from harness.backends.simulator.lockstep.maelstrom.pipes import PipedProgram
from harness.backends.simulator.lockstep.maelstrom.services import ServiceLinks
from harness.backends.simulator.lockstep.maelstrom.voice import MaelstromVoice
from harness.backends.simulator.storm import Work
from harness.backends.simulator.view import DiskView
from harness.backends.simulator.voices import Tap, Voice
from harness.plan.limits import MILLISECOND, SECOND
from harness.plan.plan import byzantine_seats, nodes_under
from harness.subjects.adapter.log import PRINT
from harness.subjects.maelstrom.failures import why_not_started
from harness.subjects.maelstrom.shell import (
    COUNTS,
    Effect,
    Reply,
    Shell,
    ToClient,
    ToPeer,
    ToProgram,
    ToService,
    address_of,
)
from harness.support.last_words import Output

START_DELAY_NS_MAX = 100 * MILLISECOND
HOLD_NS = 200 * MILLISECOND
INIT_NS = 10 * SECOND
"""Maelstrom gives a program so much time to answer `init`."""
UNREAD_BYTES_MAX = 64 << 20
"""If a program is so far behind with its input, further lines from peers are dropped."""


class Life:
    """The node of a host, from a boot until its end.  The base class calls `start`, `receive` and `submit`.

    These return no effects to the host, because a program also acts between such calls.
    """

    def __init__(self, host: MaelstromHost, mesh: MaelstromMesh, random: Random, earlier_lives: int) -> None:
        workload = mesh.subject.maelstrom_workload
        self.shell = Shell(
            workload,
            host.number,
            len(mesh.agents),
            earlier_lives,
            mesh.plan.log_groups,
            has_twin=host.number in nodes_under(Twins, mesh.plan.faults),
        )
        self.pipes = PipedProgram(mesh.backend.loop, self)
        self._host = host
        self._mesh = mesh
        self._loop = mesh.backend.loop
        self._random = random
        self._held: list[bytes] | None = []
        self._printed = Output()

    def start(self, now: object) -> tuple[()]:
        self._host.tell("started", {})
        self.carry_out(self.shell.start())
        self._after(self._random.randrange(START_DELAY_NS_MAX), self._start_program)
        return ()

    def _after(self, delay_ns: int, call: Callable[[], None]) -> None:
        self._loop.at(self._loop.now + delay_ns, self._if_alive, delay_ns, call)

    def _if_alive(self, delay_ns: int, call: Callable[[], None]) -> None:
        """A paused program gets its whole time again after the pause."""
        if self._host.life is not self:
            return
        if self._host.paused:
            self._host.defer(self._after, delay_ns, call)
        else:
            call()

    def _start_program(self) -> None:
        self._after(HOLD_NS, self._stop_holding)
        self._after(INIT_NS, self._demand_init)
        machine = self._mesh.empty_directory(self._host.number, of_twin=self._host.is_twin)
        (directory := machine / "data").mkdir()
        fence = Fence([directory], None if why_not_isolated() else OwnFolders(machine), self._host.note_refused_write)
        self.pipes.start(
            self._mesh.subject.maelstrom_command, directory, fence, self._random, self._mesh.plan.scheduling
        )
        self._host.adopt(self.pipes.program)
        self.pipes.run()

    def _stop_holding(self) -> None:
        self._give_held_lines()
        self.pipes.run()

    def _give_held_lines(self) -> None:
        held, self._held = self._held, None
        for line in held or ():
            self.pipes.give(line)

    def _demand_init(self) -> None:
        if self.shell.ready:
            return
        if self._host.has_stopped_a_thread_within(INIT_NS):  # that thread may be the one that answers
            self._after(INIT_NS, self._demand_init)
        else:
            self.crashed(why_not_started(self.shell, self.pipes.lines, INIT_NS / SECOND))

    def receive(self, now: object, peer: bytes, line: bytes) -> tuple[()]:
        if self._held is not None:
            self._held.append(line)
        elif len(self.pipes.unread) < UNREAD_BYTES_MAX:
            self.pipes.give(line)
            self.pipes.run()
        return ()

    def submit(self, now: object, request: int, op: Op) -> tuple[()]:
        self.carry_out(self.shell.submit(request, op))
        self.pipes.run()
        return ()

    def receive_uncut(self, line: bytes) -> None:
        """Take a line on a way that no fault affects: from a service, or for a client."""
        if self._host.life is self:
            self.carry_out(self.shell.receive(line))
            self.pipes.run()

    def printed(self, line: bytes) -> None:
        self._mesh.note_line(self._host.number, line)
        self.carry_out(self.shell.from_program(line))
        if self._held is not None and self.shell.ready:
            self._give_held_lines()

    def carry_out(self, effects: list[Effect]) -> None:
        host = self._host
        for effect in effects:
            match effect:
                case ToPeer(node, line):
                    host.transmit(host.number, self._mesh.agents[node], line)
                case ToProgram(line):
                    self.pipes.give(line)
                case Reply(request, outcome, value, error, malformed):
                    host.reply(request, Answer(outcome, value, error, breaks_contract=malformed))
                case ToService(service, line):
                    self._mesh.services.ask(host.number, service, line, self.receive_uncut)
                case ToClient(node, line):
                    home = self._mesh.hosts[node].life
                    if home and host.number not in self._mesh.byzantine:
                        self._loop.at(self._loop.now, home.receive_uncut, line)

    def logged(self, text: str) -> None:
        self._host.log.write(PRINT, text, self._loop.now)
        self._printed.add(text)

    def exited(self, how: str) -> None:
        words = self._printed.last_words()
        self.crashed(f"{how}: {words}" if words else how)

    def crashed(self, why: str) -> None:
        self._host.crashed(why)

    def work_of(self, call: Callable[..., None], arguments: tuple[Any, ...]) -> Iterable[Work]:
        yield Work(self._host.number, "replies to clients")


class MaelstromHost(LockstepHost):
    """`life` is None while the node is dead."""

    def __init__(self, mesh: MaelstromMesh, number: int, *, is_twin: bool = False, **machine: Any) -> None:
        super().__init__(number, self._make_life, **machine)
        self._another = partial(MaelstromHost, mesh, number, is_twin=True)
        self.is_twin = is_twin
        self.life: Life | None = None
        self.transmit = self._transmit
        self._mesh = mesh

    def _make_life(self, random: Random, records: object) -> Any:
        self.life = Life(self, self._mesh, random, self._mesh.lives[self.number])
        self._mesh.lives[self.number] += 1
        return self.life

    def tap(self, tap: Tap, *, speaks: bool) -> Voice:
        self.transmit = self._tapped(tap)
        return MaelstromVoice(self, self._loop)

    def why_not_ready(self) -> str | None:
        if self.life is None or self.life.shell.ready:
            return None
        return f"it has not answered {self.life.shell.awaits}"

    def view_disk(self, folder: Path) -> DiskView:
        return DiskView(note="no files are kept: a Maelstrom program has no disk, and each start begins without files")

    def tell_work(self, *, last: bool = False) -> None:
        if self.life is not None:
            self.tell(COUNTS, self.life.shell.take_counts())

    def kill(self, fate: str, *, spares_disk: bool = False) -> Lost:
        lost = super().kill(fate, spares_disk=spares_disk)
        if self.life is not None:
            self.life.pipes.close()
        self.life = None
        return lost


class MaelstromMesh(LockstepMesh):
    label = staticmethod(labels.label)

    def join(self, backend: SimulatorBackend) -> None:
        super().join(backend)
        self.hosts = cast(list[MaelstromHost], backend.hosts)
        self.services = ServiceLinks(self.plan, backend)
        self.byzantine = byzantine_seats(self.plan)
        self.lives: Counter[int] = Counter()
        """The starts of each node and of its twins.  Each life has other names for its clients."""
        self._origin = 0

    def make_host(self, number: int, make_node: MakeNode, **machine: Any) -> Host:
        return MaelstromHost(self, number, **machine)

    def names(self) -> list[str]:
        return [address_of(node) for node in range(len(self.agents))]

    def end_set_up(self) -> None:
        self._origin = self.backend.loop.now

    def empty_directory(self, node: int, *, of_twin: bool) -> Path:
        name = self.agents[node].decode()
        directory = self.directory / (f"{name}-twin" if of_twin else name)
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(exist_ok=True)
        return directory

    def note_line(self, node: int, line: bytes) -> None:
        """Add a line of standard output to the trace.  Two runs that differ mostly show it there first."""
        loop = self.backend.loop
        loop.note(b"node %d prints at %.9f s: %b" % (node, (loop.now - self._origin) / SECOND, line))
