"""Checks between two scenes that the cluster has recovered: each node is read, and then a write must succeed.

A *scene* is a short fault with the events that lead up to it.  `SceneRunner` calls `accepts_write` before each scene,
and `read_each_node` after it.  Both retry until the run's deadline for recovery has passed.

This check gives no verdict, and only decides whether the next scene may begin.  Its requests go into the history, where
the checkers find a stale read or a lost write.  It does not read nodes that a partition of the plan isolates.

The *core* nodes (`plan.core`) are those that must recover.  `plan.takers` are those that get the clients' requests.
Times are in *rounds*.  One round is about the subject's election timeout.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Hashable, Sequence
from typing import Any

from checkers.history import Complete, Invoke, ObjectEntry
from harness.plan.bounds import deadline_on
from harness.plan.custom import workload_of
from harness.run.after_heal.missing_writes import lacks_writes
from harness.run.reactive.scenes.fault_clock import FaultClock
from harness.run.reactive.scenes.requests import Requests
from harness.run.tasks import spawn

BACKOFF_MIN_ROUNDS, BACKOFF_MAX_ROUNDS = 0.05, 1.0
"""The pause between two tries.  It doubles each time, so that a slow recovery costs few requests."""
READ_TIMEOUT_ROUNDS = 1.5
"""The time after which a read is retried.  It is long enough for a read that waits for an election."""


class HealthCheck:
    def __init__(self, clock: FaultClock, requests: Requests) -> None:
        self._clock, self._requests = clock, requests
        self._timeout_ns = deadline_on(clock.plan, clock.run.backend.allowance).total_ns
        self._history = clock.run.recorder.history
        self._each_node_serves = False

    async def find_serving_nodes(self) -> None:
        """Before any fault, find out if all nodes serve or only a leader.  The checkers learn it here, too."""
        requests, plan = self._requests, self._clock.plan
        if not requests.objects or not await self.accepts_write():
            return
        entry, writes = next(iter(requests.unread_writes.items()))
        states = await self._read_states(plan.core, entry, writes)
        self._each_node_serves = len(states) == len(plan.core)
        for node in plan.takers:
            await requests.write_on_any([node])

    async def accepts_write(self) -> bool:
        """Return whether some node acknowledges a write in time.  True if there is no object to write to."""
        requests = self._requests
        return not requests.objects or await self._retry(lambda: requests.write_on_any(self._clock.plan.takers))

    async def read_each_node(self) -> str:
        """Read each object that was written since the last check.  Return why no further scene may follow, or ""."""
        requests = self._requests
        if not requests.objects:
            return "" if await self._planned_load_is_served() else "no request succeeds"
        unread_writes, requests.unread_writes = requests.unread_writes, {}
        for entry, writes in unread_writes.items():
            if problem := await self._read_until_healthy(entry, writes):
                return problem
        return ""

    async def _read_until_healthy(self, entry: ObjectEntry, writes: list[tuple[str, Any]]) -> str:
        """Read an object until it is healthy.  Return the problem that remains at the deadline, or "".

        For a linearizable object it is enough that the nodes answer, because the checkers judge each read.  For other
        types, the nodes must also show the same state, with all acknowledged writes.
        """
        states: dict[int, Hashable] = {}  # of the nodes that have answered so far
        first_event = 0  # the index in the history at which these reads began
        problem = ""

        async def is_healthy() -> bool:
            nonlocal problem, first_event
            isolated = self._clock.isolated_nodes()
            nodes = [node for node in self._clock.plan.core if node not in isolated]
            if not states:
                first_event = len(self._history.events)
            states.update(await self._read_states([node for node in nodes if node not in states], entry, writes))
            all_have_answered = states.keys() >= set(nodes)
            if not states or (self._each_node_serves and not all_have_answered):
                problem = f"not each node answers a read of {entry.name}"
                return False
            if workload_of(entry).linearizable:
                return True
            are_equal = len(set(states.values())) == 1
            states.clear()  # a further try must read all nodes again
            if not are_equal:
                problem = f"the nodes differ in {entry.name}"
                return False
            problem = f"the nodes lack a write to {entry.name}"
            # An isolated node may be the only one that has a write.
            return bool(isolated) or not lacks_writes(self._history, first_event)

        return "" if await self._retry(is_healthy) else problem

    async def _read_states(
        self, nodes: Sequence[int], entry: ObjectEntry, writes: list[tuple[str, Any]]
    ) -> dict[int, Hashable]:
        """Read these nodes at once.  Return the state of each node that has answered."""
        reads = {
            node: self._clock.with_timeout(READ_TIMEOUT_ROUNDS, spawn(self._requests.read_state(node, entry, writes)))
            for node in nodes
        }
        states = {node: await state for node, state in reads.items()}
        return {node: state for node, state in states.items() if state is not None}

    async def _planned_load_is_served(self) -> bool:
        """Return whether an operation of the plan begins and succeeds before the deadline."""
        events = self._history.events
        first_event = len(events)
        for node in self._clock.plan.takers:
            await self._requests.send_early(node)

        async def has_succeeded() -> bool:
            begun = {event.op for event in events[first_event:] if isinstance(event, Invoke)}
            completions = (event for event in events[first_event:] if isinstance(event, Complete))
            return any(event.outcome == "ok" and event.op in begun for event in completions)

        return await self._retry(has_succeeded)

    async def _retry(self, attempt: Callable[[], Awaitable[bool]]) -> bool:
        """Retry `attempt` until it returns True.  Return False if the deadline passes first."""
        clock = self._clock
        deadline = clock.now() + self._timeout_ns
        backoff = BACKOFF_MIN_ROUNDS
        while not await attempt():
            if clock.now() >= deadline:
                return False
            await clock.sleep(backoff)
            backoff = min(2 * backoff, BACKOFF_MAX_ROUNDS)
        return True
