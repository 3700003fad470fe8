"""Carries lines from one program to another in real time, as the policy of each link decides.

Links and the queue of lines are the simulator's own.  So a plan has the same faults and the same random streams on both
backends.  Only the clock differs: a timer of the event loop runs the queue up to the real time.
"""

from __future__ import annotations

import asyncio
import time
from collections import Counter
from collections.abc import Callable, Iterable
from typing import NoReturn

from faults.fault import Proof
from faults.kinds.cut import Cut
from faults.kinds.link import Link
from harness.backends.real.handler import Handler
from harness.backends.real.hosts import Network, Sides, Traffic
from harness.backends.real.machines import Machines
from harness.backends.simulator.loop import Loop
from harness.backends.simulator.network import SimulatedNetwork
from harness.plan.limits import MILLISECOND, SECOND
from harness.subjects.maelstrom.services import LATENCY_MS_MAX
from harness.support.errors import HostError

SERVICES = -1
"""The source of a service's answer.  No link has it."""


class LineNetwork(Network):
    """Only the thread of the event loop may call it.  The control sets `receive`, which gets each line that arrives."""

    def __init__(self, machines: Machines) -> None:
        super().__init__(machines)
        self.receive: Callable[[int, int, bytes], None] = lambda source, target, line: None
        self.bytes_on_the_way = 0
        self._links = SimulatedNetwork(self._cluster, seed=self._plan.seed)
        self._queue = Loop()
        self._timer: asyncio.TimerHandle | None = None
        self._bytes_sent: Counter[int] = Counter()

    async def start(self) -> None:
        """A link is made when it is first used."""

    def send(self, source: int, target: int, line: bytes) -> None:
        self._bytes_sent[source] += len(line)
        for at, arriving in self._links.send(time.monotonic_ns(), source, target, line):
            self.bytes_on_the_way += len(arriving)
            self._queue.at(at, self._arrive, source, target, arriving)
        self._set_timer()

    def send_from_service(self, node: int, line: bytes) -> None:
        """Send a service's answer after the time of a round trip.  No fault affects this way."""
        latency_ms = min(self._cluster.network.latency_ms, LATENCY_MS_MAX)
        round_trip_ns = int(2 * latency_ms * MILLISECOND)
        self.bytes_on_the_way += len(line)
        self._queue.at(time.monotonic_ns() + round_trip_ns, self._arrive, SERVICES, node, line)
        self._set_timer()

    def _arrive(self, source: int, target: int, line: bytes) -> None:
        self.bytes_on_the_way -= len(line)
        self.receive(source, target, line)

    def _set_timer(self) -> None:
        if not self._queue.heap:
            return
        due_s = self._queue.upcoming()[0] / SECOND
        if self._timer is not None:
            if self._timer.when() <= due_s:
                return
            self._timer.cancel()
        self._timer = asyncio.get_running_loop().call_at(due_s, self._run_queue)

    def _run_queue(self) -> None:
        self._timer = None
        self._queue.run(until=time.monotonic_ns())
        self._set_timer()

    def apply(self, name: str, fault: Cut | Link) -> Proof:
        self._links.apply(name, fault)
        return {"links": len(fault.links)}

    def lift(self, name: str, fault: Cut | Link) -> Proof:
        """End a fault, and return the count of each effect.  Lines that it has delayed no longer wait for it."""
        effects = self._links.lift(name, fault)
        if isinstance(fault, Link):
            now = time.monotonic_ns()
            latest = {link: (link, self._links.link(*link).settle(now)) for link in fault.links}
            self._queue.hasten(self._arrive, lambda source, target, line: latest.get((source, target)))
            self._set_timer()
        return {"bites": sum(effects.values()), **effects}

    def traffic(self, instance: int) -> Traffic:
        return Traffic(sent=self._bytes_sent[instance], answered=0)

    def add(self, instances: Iterable[int]) -> None:
        _no_twins()

    def route(self, sides: Sides) -> None:
        _no_twins()

    def _set_silent(self, node: int, *, silent: bool) -> None:
        """There are no connections whose end a peer could see."""

    async def stop(self) -> None:
        self._queue.heap.clear()
        self.counts = [(node, "traffic", {"bytes": self._bytes_sent[node]}) for node in range(self._cluster.nodes)]


def _no_twins() -> NoReturn:
    raise HostError("these nodes have no twins and no strangers")


class OnLines(Handler):
    """The handler of partitions and link faults.  The policies' counts are their proof."""

    async def inject(self, name: str, fault: Cut | Link) -> Proof:
        return self.network.apply(name, fault)

    async def lift(self, name: str, fault: Cut | Link) -> Proof:
        return self.network.lift(name, fault)

    async def clean_up(self, name: str, fault: Cut | Link) -> None:
        self.network.lift(name, fault)
