"""Sends the writes and reads of an ambush, a fault that deposes one leader after another.

The runners in `terms` and `view_changes` write to a leader, depose it, and read from the next leader.  All requests go
into the history, where the checkers find a lost write or a stale read.

A write to a register would hide the loss of the write before it.  So an acknowledged write is *watched*: as far as
possible, its object gets no other write until another leader has answered a read of it.  In a batch of writes, only the
first and the last are watched.  Those in between only lengthen the log, and share one *filler* object.

Some workloads, such as a lock or a queue, have no object that accepts a write at any time.  The ambush then sends
requests of the planned load ahead of their time.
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
from harness.run.reactive.workload_requests import EARLY_REQUESTS_MAX, WorkloadRequests
from harness.run.tasks import Future, spawn

CLIENT_PREFIX = "ambush"
"""The prefix of the names of the ambush's clients."""
FIRST_VALUE = 800_000_000
"""The ambush's own values begin here.  The plan, other faults and the recovery checks use other ranges."""
READS_MAX = 4
"""The maximum number of watched writes that are read from one leader."""


class Write(NamedTuple):
    object: ObjectEntry
    action: str
    value: Any


class _WatchedWrite(NamedTuple):
    write: Write
    acknowledged_by: int


class Requests:
    """The requests of one ambush.  Its methods schedule requests, and return without waiting for the answers.

    `on_answer(node, write, succeeded)` is called for each write except fillers.  `write` is None for a request of the
    planned load.
    """

    def __init__(self, clock: FaultClock, on_answer: Callable[[int, Write | None, bool], None]) -> None:
        self.last_acknowledged: Write | None = None
        self._watched: dict[str, _WatchedWrite] = {}  # by the object's name, the oldest first
        self._clock, self._on_answer = clock, on_answer
        self._objects = writable(clock.plan)  # the least recently written first
        self._filler = self._objects.pop() if len(self._objects) > READS_MAX else None
        self._workload = WorkloadRequests(clock.plan, clock.clients, first_value=FIRST_VALUE)

    @property
    def can_write(self) -> bool:
        """Whether the plan has an object that accepts a write at any time."""
        return bool(self._objects)

    @property
    def gets_answers(self) -> bool:
        """Whether `write` can send any request, so that a caller may wait for `on_answer`."""
        return self.can_write or self._workload.can_send_early

    def write(self, node: int, writes: int) -> None:
        """Send a batch of writes to a node, or planned requests if there is no object to write to."""
        if self.can_write:
            for index in range(writes):
                filler = self._filler if 0 < index < writes - 1 else None
                entry = filler or self._next_object()
                action, value, _ = self._workload.next_write(entry)
                self._spawn_soon(self._write, node, Write(entry, action, value), filler is None)
        elif self._workload.can_send_early:
            for _ in range(min(writes, EARLY_REQUESTS_MAX)):
                self._spawn_soon(self._send_early, node)

    async def _send_early(self, node: int) -> None:
        if answered := self._workload.send_early(node):
            self._on_answer(node, None, (await answered).outcome == "ok")

    def _next_object(self) -> ObjectEntry:
        """Return the least recently written object, if possible one that is not watched."""
        entry = next((entry for entry in self._objects if entry.name not in self._watched), self._objects[0])
        self._objects.remove(entry)
        self._objects.append(entry)
        return entry

    async def _write(self, node: int, write: Write, is_watched: bool) -> None:
        succeeded = (await self._send(node, *write)).outcome == "ok"
        if not is_watched:
            return
        if succeeded:
            self.last_acknowledged = write
            self._watched.pop(write.object.name, None)  # so that the new entry comes last
            self._watched[write.object.name] = _WatchedWrite(write, node)
        self._on_answer(node, write, succeeded)

    def read_watched(self, leader: int) -> None:
        """Read from `leader` the latest watched writes that other nodes have acknowledged."""
        from_other_nodes = [watched for watched in self._watched.values() if watched.acknowledged_by != leader]
        for watched in from_other_nodes[-READS_MAX:]:
            self._spawn_soon(self._read_and_unwatch, leader, watched)

    async def _read_and_unwatch(self, leader: int, watched: _WatchedWrite) -> None:
        name = watched.write.object.name
        if await self._read(leader, watched.write) and self._watched.get(name) is watched:
            del self._watched[name]

    def read(self, node: int, write: Write) -> None:
        """Send a read that must show `write`."""
        self._spawn_soon(self._read, node, write)

    async def _read(self, node: int, write: Write) -> bool:
        """Return whether the node has answered a read that must show `write`.  The checkers judge the answer."""
        if covering_reads := workload_of(write.object).covering_reads:
            reads = list(covering_reads([(write.action, write.value)]))
        else:
            reads = [(op.action, op.value) for op in write.object.finals if op.reads]
        return bool(reads) and (await self._send(node, write.object, *reads[0])).outcome == "ok"

    def _spawn_soon(self, request: Callable[..., Coroutine[Any, Any, object]], *arguments: Any) -> None:
        self._clock.call_soon(lambda: spawn(request(*arguments)))

    def _send(self, node: int, entry: ObjectEntry, action: str, value: Any) -> Future[Complete]:
        """Send one operation from an idle client.  Each client stays on one node, because some workloads need that."""
        clients = self._clock.clients
        serving_nodes = self._clock.plan.takers
        if node not in serving_nodes:  # its role gets no load, or it is Byzantine
            node = serving_nodes[node % len(serving_nodes)]
        names = (f"{CLIENT_PREFIX}-n{node}-{number}" for number in count())
        name = next(name for name in names if not clients.named(name).busy)
        client = clients.named(name)
        answered = client.answered = Future[Complete]()
        at_ns = self._clock.now()
        client.offer([PlannedOperation(clients.number(), at_ns, name, node, entry.name, entry.type, action, value)])
        return answered
