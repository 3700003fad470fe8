"""Runs nodes of another cluster at the addresses of members.  The history has none of their events or writes."""

from __future__ import annotations

from collections import Counter
from functools import partial

from faults.streams import stream
from harness.backends.backend import Op
from harness.backends.simulator.host import Host, Mesh
from harness.backends.simulator.loop import Loop
from harness.backends.simulator.network import SimulatedNetwork
from harness.plan.plan import Plan
from harness.plan.workloads import WORKLOADS

FOREIGN_VALUE = 987_654_321_987
"""Clients do not write this value, so a member that shows it has taken the stranger's data."""


class Strangers:
    """`at` has the strangers at each member's address, by fault.  `number_of` gives the address of an agent."""

    def __init__(
        self,
        plan: Plan,
        mesh: Mesh,
        members: list[Host],
        network: SimulatedNetwork,
        loop: Loop,
        number_of: dict[bytes, int],
    ) -> None:
        self.at: dict[int, dict[str, Host]] = {}
        self._plan, self._mesh, self._members, self._network, self._loop = plan, mesh, members, network, loop
        self._number_of = number_of
        self._frames: Counter[tuple[str, int]] = Counter()
        self._writes: dict[tuple[str, str], Op] = {}
        for entry in plan.objects:
            self.learn(Op(entry.name, entry.type, "read"))

    def learn(self, op: Op) -> None:
        """Note a client's operation.  Strangers write to the same objects; for a user's type they repeat operations."""
        if op.type in WORKLOADS:
            action, value = WORKLOADS[op.type].a_write
            if (op.object, action) not in self._writes:
                foreign = FOREIGN_VALUE if isinstance(value, int | str) else value
                self._writes[op.object, action] = Op(op.object, op.type, action, foreign)
        elif op.object and op.client:
            self._writes.setdefault((op.object, op.action), op)

    def start(self, fault: str, number: int) -> None:
        sender, make_node = self._mesh.stranger(number)
        self._number_of[sender] = number
        host = self.at.setdefault(number, {})[fault] = self._mesh.make_host(
            number,
            make_node,
            loop=self._loop,
            seed=stream(self._plan.seed, "stranger", fault).getrandbits(62),
            transmit=partial(self._transmit, fault, sender),
            observer=lambda *_: None,
            sync_ns_max=self._plan.cluster.disk_sync_ns_max,
            wall_start_ns=self._members[number].wall_start_ns,
        )
        self._members[number].displaced = True
        host.boot()
        for write in self._writes.values():
            host.request(self._mesh.to_request(write), lambda _: None)

    def stop(self, fault: str, number: int) -> int:
        """End a stranger.  Return how many frames passed between it and the members."""
        self.at[number].pop(fault).kill("wipe")
        self._members[number].displaced = bool(self.at[number])
        return self._frames[fault, number]

    def deliver(self, target: int, sender: bytes, frame: bytes) -> None:
        for fault, host in self.at[target].items():
            self._frames[fault, target] += host.node is not None
            host.deliver(sender, frame)

    def _transmit(self, fault: str, sender: bytes, source: int, peer: bytes, frame: bytes) -> None:
        target = self._number_of[peer]
        for at, arriving in self._network.send(self._loop.now, source, target, frame):
            self._loop.at(at, self._arrive, (fault, source), self._members[target], sender, arriving)

    def _arrive(self, stranger: tuple[str, int], member: Host, sender: bytes, frame: bytes) -> None:
        self._loop.note(b"stranger %d %d " % (self._loop.now, member.number) + frame)
        self._frames[stranger] += member.node is not None
        member.deliver(sender, frame)
