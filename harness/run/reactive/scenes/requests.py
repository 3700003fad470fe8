"""The reads and writes of the scenes.  They come from the workload: see `harness.run.reactive.real_load`.

The objects take turns, so the write that comes during a fault does not replace the last one before it.  A plan without
such objects, as one with locks, keeps its planned load.  `send_early` sends requests of that.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator
from itertools import repeat
from random import Random
from typing import Any

from checkers.evidence.differences import canonical
from checkers.history import Complete, ObjectEntry
from harness.plan.custom import workload_of
from harness.plan.plan import PlannedOperation
from harness.plan.workloads.workload import Draft, Shares
from harness.plan.writable import reads_that_show, usable_at_any_time
from harness.run.reactive.real_load import RealLoad
from harness.run.reactive.scenes.fault_clock import FaultClock
from harness.run.tasks import Future
from harness.subjects.adapter import SPARE

CLIENT_PREFIXES = ("scene", f"{SPARE}-scene")
"""The beginnings of the clients' names.  Each node has one client, and spare ones for the times when that is busy.

A spare client closes its connection when it is idle.  So a request is seldom wasted on one that a restart has broken.
"""
FIRST_VALUE = 600_000_000
"""No planned write has such a value, no write of another fault, and none after the heal."""
WAITING_MAX = 8
"""A node with so many unanswered requests gets no further one."""
PATIENCE = 0.3
"""After so many rounds without an answer, a write goes to the next node."""


class Requests:
    """`unread` has the writes since the last check, by object.  `writer` is the last node that has taken one."""

    def __init__(self, clock: FaultClock) -> None:
        self.objects = usable_at_any_time(clock.plan)
        self.unread: dict[ObjectEntry, list[tuple[str, Any]]] = {}
        self.writer = clock.plan.takers[0]
        self._clock = clock
        self._turn = 0
        self._load = RealLoad(clock.plan, clock.run.clients, first_value=FIRST_VALUE)
        self._last_writes: list[tuple[str, Any]] = []
        self._last_object = self.objects[0] if self.objects else None
        self._drawn_reads: dict[str, Iterator[Draft]] = {}

    def turn_to_next_object(self) -> None:
        self._turn += 1

    def waiting_at(self, node: int) -> int:
        return sum(self._clock.run.clients.is_busy(name) for name in _clients_of(node))

    async def send_early(self, node: int) -> bool:
        """Return whether the node has got a request of the planned load.  Do not wait for its answer."""
        if not self._load.can_send_early:
            return False
        await self._clock.moment()
        return self._load.send_early(node) is not None

    async def write(self, node: int, *, must_be_possible: bool = True) -> bool:
        """Return whether the node has acknowledged the write."""
        entry = self._object_for(node)
        if entry is None:
            return False
        draft = self._load.write_to(entry, must_be_possible=must_be_possible)
        write = draft[:2]
        self.unread.setdefault(entry, []).append(write)
        self._last_object, self._last_writes = entry, [write]
        if not _is_ok(await self._send(node, entry, draft)):
            return False
        self.writer = node
        return True

    async def write_on_any(self, nodes: Iterable[int]) -> bool:
        """Try each node once, the last writer first."""
        for node in sorted(nodes, key=lambda node: node != self.writer):
            if await self._clock.within(PATIENCE, self.write(node)):
                return True
        return False

    async def delete(self, node: int, random: Random) -> None:
        """Send what the type has to take something away: a remove, a delete or a compaction."""
        entry = self._object_for(node)
        if entry is not None and workload_of(entry).removes:
            self.unread.setdefault(entry, [])
            await self._send(node, entry, next(self._drafts(entry, Shares(reads=0, removes=1), random)))

    async def read(self, node: int) -> bool:
        """Read what was written last.  Return whether the node has answered."""
        entry = self._last_object
        return entry is not None and await self.state_of(node, entry, self._last_writes) is not None

    async def state_of(self, node: int, entry: ObjectEntry, writes: list[tuple[str, Any]]) -> Hashable | None:
        """Send the reads that must show these writes.  Return what they show, or None if one has failed."""
        state = []
        for read in self._reads(entry, writes):
            answer = await self._send(node, entry, read)
            if answer is None or not _is_ok(answer):
                return None
            state.append(canonical(answer.value, entry.type))
        return tuple(state)

    def _reads(self, entry: ObjectEntry, writes: list[tuple[str, Any]]) -> list[Draft]:
        """A usual read may depend on the one before it, as a poll does.  So each object keeps its row of them."""
        workload = workload_of(entry)
        if workload.covering_reads or not workload.linearizable:
            return reads_that_show(entry, writes, Random(self._clock.plan.seed))
        if entry.name not in self._drawn_reads:
            drafts = self._drafts(entry, Shares(reads=1), Random(self._clock.plan.seed))
            self._drawn_reads[entry.name] = (draft for draft in drafts if draft[0] == workload.reads[0])
        return [next(self._drawn_reads[entry.name])]

    def _drafts(self, entry: ObjectEntry, shares: Shares, random: Random) -> Iterator[Draft]:
        for action, value, *seen in workload_of(entry).operations(shares, random, repeat(self._load.last_value)):
            yield action, value, seen[0] if seen else None

    def _object_for(self, node: int) -> ObjectEntry | None:
        allowed = [entry for entry in self.objects if workload_of(entry).may_write(node, entry.name)]
        return allowed[self._turn % len(allowed)] if allowed else None

    async def _send(self, node: int, entry: ObjectEntry, draft: Draft) -> Complete | None:
        """Return None if nothing was sent.  Each client stays on its node, because some workloads demand that."""
        await self._clock.moment()
        clients = self._clock.run.clients
        name = next((name for name in _clients_of(node) if not clients.is_busy(name)), None)
        if name is None:
            return None
        client = clients.named(name)
        answered = client.answered = Future[Complete]()
        operation = PlannedOperation(clients.number(), self._clock.now(), name, node, entry.name, entry.type, *draft)
        client.offer([operation])
        return await answered if client.busy else None  # a client sends no remove before it has read an element


def _clients_of(node: int) -> Iterator[str]:
    first, spare = CLIENT_PREFIXES
    yield f"{first}-n{node}"
    yield from (f"{spare}-n{node}-{number}" for number in range(1, WAITING_MAX))


def _is_ok(answer: Complete | None) -> bool:
    return answer is not None and answer.outcome == "ok"
