"""The check between two scenes: each node is read, and then the cluster takes a write.

The check judges nothing.  Its requests are in the history, where the checkers find a stale read or a lost write.  It
only decides whether the next scene may begin, and gives the nodes the run's deadline for that.  It leaves out
the nodes that a standing partition keeps apart.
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

PAUSE_MIN, PAUSE_MAX = 0.05, 1.0
"""In rounds.  The pause between two tries doubles, so a slow recovery costs few requests."""
READ_PATIENCE = 1.5
"""A read may wait for an election.  After so many rounds, another one follows it."""


class Service:
    def __init__(self, clock: FaultClock, requests: Requests) -> None:
        self._clock, self._requests = clock, requests
        self._deadline_ns = deadline_on(clock.plan, clock.run.backend.allowance).total_ns
        self._history = clock.run.recorder.history
        self._each_node_serves = False

    async def get_to_know(self) -> None:
        """Before any fault, find out whether all nodes serve, or only a leader.  The checkers learn it here, too."""
        requests, plan = self._requests, self._clock.plan
        if not requests.objects or not await self.takes_a_write():
            return
        entry, writes = next(iter(requests.unread.items()))
        answers = await self._read(plan.core, entry, writes)
        self._each_node_serves = len(answers) == len(plan.core)
        for node in plan.takers:
            await requests.write_on_any([node])

    async def takes_a_write(self) -> bool:
        requests = self._requests
        return not requests.objects or await self._until(lambda: requests.write_on_any(self._clock.plan.takers))

    async def read_each_node(self) -> str:
        """Return why no further scene may follow, or ""."""
        requests = self._requests
        if not requests.objects:
            return "" if await self._planned_load_is_served() else "no request succeeds"
        unread, requests.unread = requests.unread, {}
        for entry, writes in unread.items():
            if problem := await self._read_until_well(entry, writes):
                return problem
        return ""

    async def _read_until_well(self, entry: ObjectEntry, writes: list[tuple[str, Any]]) -> str:
        """A linearizable object need only be read, because the checkers judge each read.  Other types must converge."""
        states: dict[int, Hashable] = {}
        problem, first_event = "", 0

        async def is_well() -> bool:
            nonlocal problem, first_event
            apart = self._clock.apart()
            core = [node for node in self._clock.plan.core if node not in apart]
            if not states:
                first_event = len(self._history.events)
            states.update(await self._read([node for node in core if node not in states], entry, writes))
            if not states or (self._each_node_serves and not states.keys() >= set(core)):
                problem = f"not each node answers a read of {entry.name}"
                return False
            if workload_of(entry).linearizable:
                return True
            are_equal = len(set(states.values())) == 1
            states.clear()
            problem = f"the nodes {'lack a write to' if are_equal else 'differ in'} {entry.name}"
            return are_equal and (bool(apart) or not lacks_writes(self._history, first_event))

        return "" if await self._until(is_well) else problem

    async def _read(
        self, nodes: Sequence[int], entry: ObjectEntry, writes: list[tuple[str, Any]]
    ) -> dict[int, Hashable]:
        """Read these nodes at once.  Return the state of each node that has answered."""
        clock, requests = self._clock, self._requests
        reads = {node: clock.within(READ_PATIENCE, spawn(requests.state_of(node, entry, writes))) for node in nodes}
        states = {node: await state for node, state in reads.items()}
        return {node: state for node, state in states.items() if state is not None}

    async def _planned_load_is_served(self) -> bool:
        """Wait until an operation of the plan has begun and succeeded."""
        events, first_event = self._history.events, len(self._history.events)

        for node in self._clock.plan.takers:
            await self._requests.send_early(node)

        async def has_succeeded() -> bool:
            begun = {event.op for event in events[first_event:] if isinstance(event, Invoke)}
            ended = (event for event in events[first_event:] if isinstance(event, Complete))
            return any(event.outcome == "ok" and event.op in begun for event in ended)

        return await self._until(has_succeeded)

    async def _until(self, attempt: Callable[[], Awaitable[bool]]) -> bool:
        """Repeat the attempt until it succeeds.  Return False if the deadline passes first."""
        clock = self._clock
        deadline, pause = clock.now() + self._deadline_ns, PAUSE_MIN
        while not await attempt():
            if clock.now() >= deadline:
                return False
            await clock.wait(pause)
            pause = min(2 * pause, PAUSE_MAX)
        return True
