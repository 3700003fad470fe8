"""The writes and reads of an ambush.  They come from the workload, and are chosen so that no loss is hidden.

A write to a register hides the loss of the one before it.  So an acknowledged write is *watched*: its object gets no
other write until another node has risen and has answered a read of it.  The writes inside a burst only lengthen the
log, and share one object.

Without such objects, as with a lock or a queue, the ambush sends requests of the planned load before their times.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from itertools import count
from typing import Any, NamedTuple

from checkers.history import Complete, ObjectEntry
from harness.plan.custom import workload_of
from harness.plan.plan import PlannedOperation
from harness.plan.writable import writable
from harness.run.reactive.ambush.fault_clock import FaultClock
from harness.run.reactive.real_load import EARLY_MAX, RealLoad
from harness.run.tasks import Future, spawn

CLIENT_PREFIX = "ambush"
"""The name of each of its clients begins so."""
FIRST_VALUE = 800_000_000
"""No planned write has such a value, and none after the heal."""
READS_MAX = 4
"""So many watched writes are read at one leader."""


class Write(NamedTuple):
    object: ObjectEntry
    action: str
    value: Any


class _Watched(NamedTuple):
    write: Write
    node: int
    """The node that has acknowledged it."""


class Requests:
    """`on_answer` gets the node and the write of each answer, and whether it is ok.  A planned request has None."""

    def __init__(self, clock: FaultClock, on_answer: Callable[[int, Write | None, bool], None]) -> None:
        self.last_acknowledged: Write | None = None
        self._watched: dict[str, _Watched] = {}  # by the object's name, the oldest first
        self._clock, self._on_answer = clock, on_answer
        self._objects = writable(clock.plan)
        self._filler = self._objects.pop() if len(self._objects) > READS_MAX else None
        self._load = RealLoad(clock.plan, clock.clients, first_value=FIRST_VALUE)

    @property
    def can_write(self) -> bool:
        return bool(self._objects)

    @property
    def gets_answers(self) -> bool:
        return self.can_write or self._load.can_send_early

    def write(self, node: int, writes: int) -> None:
        if self._load.can_send_early and not self.can_write:
            for _ in range(min(writes, EARLY_MAX)):
                self._soon(self._send_early, node)
        for place in range(writes if self.can_write else 0):
            filler = self._filler if 0 < place < writes - 1 else None
            entry = filler or self._next_object()
            write = Write(entry, *self._load.write_to(entry)[:2])
            self._soon(self._write, node, write, filler is None)

    async def _send_early(self, node: int) -> None:
        if answered := self._load.send_early(node):
            self._on_answer(node, None, (await answered).outcome == "ok")

    def _next_object(self) -> ObjectEntry:
        """Return the object that has been without a write for the longest time, if possible one that is not watched."""
        entry = next((entry for entry in self._objects if entry.name not in self._watched), self._objects[0])
        self._objects.remove(entry)
        self._objects.append(entry)
        return entry

    async def _write(self, node: int, write: Write, is_watched: bool) -> None:
        has_succeeded = (await self._send(node, *write)).outcome == "ok"
        if not is_watched:
            return
        if has_succeeded:
            self.last_acknowledged = write
            self._watched.pop(write.object.name, None)
            self._watched[write.object.name] = _Watched(write, node)
        self._on_answer(node, write, has_succeeded)

    def read_watched(self, leader: int) -> None:
        """Read the latest watched writes that other nodes have acknowledged."""
        of_others = [watched for watched in self._watched.values() if watched.node != leader]
        for watched in of_others[-READS_MAX:]:
            self._soon(self._confirm, leader, watched)

    async def _confirm(self, leader: int, watched: _Watched) -> None:
        name = watched.write.object.name
        if await self._read(leader, watched.write) and self._watched.get(name) is watched:
            del self._watched[name]

    def read(self, node: int, write: Write) -> None:
        self._soon(self._read, node, write)

    async def _read(self, node: int, write: Write) -> bool:
        """Send the read that must show `write`.  Return whether it was answered: the checkers judge the answer."""
        if covering_reads := workload_of(write.object).covering_reads:
            reads = list(covering_reads([(write.action, write.value)]))
        else:
            reads = [(op.action, op.value) for op in write.object.finals if op.reads]
        return bool(reads) and (await self._send(node, write.object, *reads[0])).outcome == "ok"

    def _soon(self, request: Callable[..., Coroutine[Any, Any, object]], *arguments: Any) -> None:
        self._clock.soon(lambda: spawn(request(*arguments)))

    def _send(self, node: int, entry: ObjectEntry, action: str, value: Any) -> Future[Complete]:
        """Each client stays on one node, because some workloads demand that."""
        clients, takers = self._clock.clients, self._clock.plan.takers
        if node not in takers:
            node = takers[node % len(takers)]
        names = (f"{CLIENT_PREFIX}-n{node}-{number}" for number in count())
        name = next(name for name in names if not clients.named(name).busy)
        client = clients.named(name)
        answered = client.answered = Future[Complete]()
        at_ns = self._clock.now()
        client.offer([PlannedOperation(clients.number(), at_ns, name, node, entry.name, entry.type, action, value)])
        return answered
