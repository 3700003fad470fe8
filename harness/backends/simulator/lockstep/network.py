"""Joins the supervised programs of one machine to its simulated TCP and UDP.

The stack belongs to the machine, as a kernel's does.  So it acknowledges data for a paused server, and refuses
connections to a dead one.  Only a machine without power is silent.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from random import Random
from typing import Protocol

from harness.backends.dns.service import Move
from harness.backends.simulator.lockstep.kernel.interfaces import NetworkNamespace
from harness.backends.simulator.lockstep.kernel.machine.socket_pairs import Pairs
from harness.backends.simulator.lockstep.kernel.machine.wires import Wires
from harness.backends.simulator.loop import Loop
from harness.backends.simulator.tcpip.resolver import serve_names
from harness.backends.simulator.tcpip.stack import LOOPBACK_NS, Lan, Stack
from harness.subjects.adapter.adapter import Host


class Resident(Protocol):
    """A program that runs on the machine."""

    wires: Wires

    def has_input(self) -> bool:
        """Whether one of its threads waits for a descriptor that is ready now."""

    def catch_up(self) -> None:
        """Let it run if its wires have news."""


class Interface:
    """The `tcpip.stack.Node` of a machine.  It also wakes the machine's `programs` when they have input.

    `peers` are all that it can reach, if these are more than the nodes.  `neighbours` are the machines with which it
    shares a directory, where their programs may meet at a Unix socket or a named pipe.
    """

    def __init__(
        self,
        loop: Loop,
        place: Host,
        lan: Lan,
        entropy: Random,
        *,
        transmit: Callable[[bytes, bytes], None],
        namespace: NetworkNamespace | None = None,
        peers: Sequence[Host] = (),
    ) -> None:
        self.namespace = namespace
        self.neighbours: list[Interface] = []
        self.place = place
        self.entropy = entropy
        self.has_power = True
        self.programs: list[Resident] = []
        self._simulator = loop
        self._transmit = transmit
        self._wakes_soon = False
        agents = {node.ip: node.name.encode() for node in peers or place.nodes}
        self._addresses = {agent: ip for ip, agent in agents.items()}
        self.stack = Stack(self, lan, agents, accepted=set(), supervised=True)
        self.pairs = Pairs(self.stack, namespace)
        self._dns = lan.dns
        if lan.dns is not None:
            serve_names(self.stack, lan.dns)
            lan.dns.watchers.append(self._follow)

    def _follow(self, move: Move) -> None:
        self._addresses |= {agent: move.new for agent, ip in self._addresses.items() if ip == move.old}
        self.stack.follow(move)
        if move.node == self.place.number and self.namespace is not None:
            self.namespace.change_address(f"{move.new}/{move.prefix_length}")

    def close(self) -> None:
        if self._dns is not None:
            self._dns.watchers.remove(self._follow)
        if self.namespace is not None:
            self.namespace.close()

    def switch_on(self) -> None:
        """After a power loss, the kernel knows nothing of the server's connections, and so does not close them."""
        if self._dns is not None:
            self._dns.note_start(self.place.number, self.now)
        if not self.has_power:
            self.stack.forget_orphans()
            self.has_power = True

    def after_turn_of(self, program: Resident) -> None:
        """The program may have written to another one: over loopback, a Unix socket, a pipe or anything else.

        The other one runs a moment later.  Otherwise two programs that answer each other could stop the clock.
        """
        self._wake_those_with_input(program)
        for neighbour in self.neighbours:
            neighbour._wake_those_with_input(program)

    def _wake_those_with_input(self, writer: Resident) -> None:
        for other in self.programs:
            if other is not writer and (other.wires.has_news or other.has_input()):
                self.wake_soon(other)

    def wake_soon(self, program: Resident) -> None:
        program.wires.has_news = True
        if not self._wakes_soon:
            self._wakes_soon = True
            self.at(self.now + LOOPBACK_NS, self._end_moment)

    def _end_moment(self) -> None:
        self._wakes_soon = False

    def remove(self, program: Resident) -> None:
        """The program has ended, and its descriptors are closed."""
        self.programs.remove(program)
        heir = self.programs[0] if self.programs else program
        self.pairs.hand_over(program.wires, heir.wires)
        self.after_turn_of(program)

    @property
    def now(self) -> int:
        return self._simulator.now

    def at(self, when: int, call: Callable[..., object], *arguments: object) -> None:
        self._simulator.at(when, self._handle, call, arguments)

    def _handle(self, call: Callable[..., object], arguments: tuple[object, ...]) -> None:
        call(*arguments)
        self.stack.deliver_looped()
        for program in tuple(self.programs):
            program.catch_up()

    def spend(self, events: int) -> None:
        self._simulator.events += events

    def send(self, agent: bytes, frame: bytes) -> None:
        if self.has_power:
            self._transmit(agent, frame)

    def expects(self, sender: bytes, frame: bytes) -> bool:
        return self.stack.expects(self._addresses[sender], frame)

    def receive(self, sender: bytes, frame: bytes) -> None:
        if self.has_power:
            self._handle(self.stack.receive, (self._addresses[sender], frame))
