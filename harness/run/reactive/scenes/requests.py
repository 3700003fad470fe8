"""Sends the reads and writes of the fault `scenes`, which plays many short faults in a row.

`play` sends requests before and during each fault, and `health_check` reads back after it.  All requests go into the
history, where the checkers judge them.  The writes come from the workload, by `workload_requests`.

Writes go to one object until `switch_object` is called.  A scene switches when its fault starts, so that a write during
the fault does not replace the last write before it, and hide its loss.

Some workloads, such as a lock, have no object that accepts a request at any time.  `objects` is empty then, and the
plan keeps its own load.  `send_early` sends a request of that load ahead of its time.

A `Draft` is an operation as a workload generates it: (action, value, seen).  If `seen` is not None, it is a random
number with which the client chooses the value from what it has read.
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
from harness.run.reactive.scenes.fault_clock import FaultClock
from harness.run.reactive.workload_requests import WorkloadRequests
from harness.run.tasks import Future
from harness.subjects.adapter import SPARE

CLIENT_PREFIXES = ("scene", f"{SPARE}-scene")
"""The prefixes of the clients' names.  Each node has one main client, and spare clients for when that one is busy.

A spare client closes its connection when it is idle.  So a request is seldom wasted on one that a restart has broken.
"""
FIRST_VALUE = 600_000_000
"""The scenes' own values begin here.  The plan, other faults and the recovery checks use other ranges."""
IN_FLIGHT_MAX = 8
"""The maximum number of unanswered requests at one node, and so the number of its clients."""
REQUEST_TIMEOUT_ROUNDS = 0.3
"""The time after which a write is tried on the next node.  One round is about the subject's election timeout."""


class Requests:
    """The requests of one `scenes` fault."""

    def __init__(self, clock: FaultClock) -> None:
        self.objects = usable_at_any_time(clock.plan)
        self.unread_writes: dict[ObjectEntry, list[tuple[str, Any]]] = {}
        """By object, the (action, value) of each write since the last health check."""
        self.last_writer = clock.plan.takers[0]
        """The node that last acknowledged a write.  At first, it is any node that serves clients."""
        self._clock = clock
        self._object_index = 0
        self._workload = WorkloadRequests(clock.plan, clock.run.clients, first_value=FIRST_VALUE)
        self._last_writes: list[tuple[str, Any]] = []
        self._last_object = self.objects[0] if self.objects else None
        self._read_sequences: dict[str, Iterator[Draft]] = {}

    def switch_object(self) -> None:
        """Send further writes to the next object."""
        self._object_index += 1

    def in_flight_at(self, node: int) -> int:
        """Return the number of requests that the node has not answered yet."""
        return sum(self._clock.run.clients.is_busy(name) for name in _client_names(node))

    async def send_early(self, node: int) -> bool:
        """Send the node a request of the planned load, and return whether there was one.  Do not await the answer."""
        if not self._workload.can_send_early:
            return False
        await self._clock.next_slot()
        return self._workload.send_early(node) is not None

    async def write(self, node: int, *, unconditional: bool = True) -> bool:
        """Send a write, and return whether it was acknowledged.

        With `unconditional=False`, it may be a write that depends on the object's state, such as a compare-and-set.
        """
        entry = self._object_for(node)
        if entry is None:
            return False
        draft = self._workload.next_write(entry, unconditional=unconditional)
        write = draft[:2]  # the action and the value
        self.unread_writes.setdefault(entry, []).append(write)
        self._last_object, self._last_writes = entry, [write]
        if not _is_ok(await self._send(node, entry, draft)):
            return False
        self.last_writer = node
        return True

    def last_writer_first(self, nodes: Iterable[int]) -> list[int]:
        """Return the nodes in the order in which to try a write."""
        return sorted(nodes, key=lambda node: node != self.last_writer)

    async def write_on_any(self, nodes: Iterable[int]) -> bool:
        """Try a write on each node until one acknowledges it.  Return whether one has."""
        for node in self.last_writer_first(nodes):
            if await self._clock.with_timeout(REQUEST_TIMEOUT_ROUNDS, self.write(node)):
                return True
        return False

    async def delete(self, node: int, random: Random) -> None:
        """Send a remove, a delete or a compaction, if the object's type has such an action."""
        entry = self._object_for(node)
        if entry is not None and workload_of(entry).removes:
            self.unread_writes.setdefault(entry, [])  # so that the health check reads the object
            await self._send(node, entry, next(self._draw_operations(entry, Shares(reads=0, removes=1), random)))

    async def read(self, node: int) -> bool:
        """Read what was written last.  Return whether the node has answered."""
        entry = self._last_object
        return entry is not None and await self.read_state(node, entry, self._last_writes) is not None

    async def read_state(self, node: int, entry: ObjectEntry, writes: list[tuple[str, Any]]) -> Hashable | None:
        """Send the reads that must show these writes.  Return their comparable results, or None if one fails."""
        state = []
        for read in self._reads_for(entry, writes):
            answer = await self._send(node, entry, read)
            if answer is None or not _is_ok(answer):
                return None
            state.append(canonical(answer.value, entry.type))
        return tuple(state)

    def _reads_for(self, entry: ObjectEntry, writes: list[tuple[str, Any]]) -> list[Draft]:
        """Return the reads that must show these writes."""
        workload = workload_of(entry)
        if workload.covering_reads or not workload.linearizable:
            return reads_that_show(entry, writes, Random(self._clock.plan.seed))
        # A read may depend on the one before it, as the poll of a log does.  So each object keeps one sequence of them.
        if entry.name not in self._read_sequences:
            drafts = self._draw_operations(entry, Shares(reads=1), Random(self._clock.plan.seed))
            self._read_sequences[entry.name] = (draft for draft in drafts if draft[0] == workload.reads[0])
        return [next(self._read_sequences[entry.name])]

    def _draw_operations(self, entry: ObjectEntry, shares: Shares, random: Random) -> Iterator[Draft]:
        """Yield operations of the object's workload, in the mix that `shares` gives."""
        for action, value, *seen in workload_of(entry).operations(shares, random, repeat(self._workload.last_value)):
            yield action, value, seen[0] if seen else None

    def _object_for(self, node: int) -> ObjectEntry | None:
        """Return the current object among those that the node may write, or None if there are none."""
        allowed = [entry for entry in self.objects if workload_of(entry).may_write(node, entry.name)]
        return allowed[self._object_index % len(allowed)] if allowed else None

    async def _send(self, node: int, entry: ObjectEntry, draft: Draft) -> Complete | None:
        """Send one operation from an idle client, and return its completion.  Return None if nothing was sent."""
        await self._clock.next_slot()  # each request starts at a nanosecond of its own
        clients = self._clock.run.clients
        name = next((name for name in _client_names(node) if not clients.is_busy(name)), None)
        if name is None:
            return None
        client = clients.named(name)
        answered = client.answered = Future[Complete]()
        operation = PlannedOperation(clients.number(), self._clock.now(), name, node, entry.name, entry.type, *draft)
        client.offer([operation])
        return await answered if client.busy else None  # a client skips a remove until it has read an element


def _client_names(node: int) -> Iterator[str]:
    """Yield the names of a node's clients.  Each client stays on its node, because some workloads need that."""
    main, spare = CLIENT_PREFIXES
    yield f"{main}-n{node}"
    yield from (f"{spare}-n{node}-{number}" for number in range(1, IN_FLIGHT_MAX))


def _is_ok(answer: Complete | None) -> bool:
    return answer is not None and answer.outcome == "ok"
