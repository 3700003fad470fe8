"""Gives the fault `scenes` its timing: waits for a time or for a node's step, and starts and ends faults.

`scenes` plays many short faults in a row.  All its modules share one `FaultClock`, which `SceneRunner` creates.

- A *round* is the unit of time, and is about the subject's election timeout.
- A *step* is something that the simulator sees a node do: send or receive a message, or make a call on a file.
  A coroutine that waits for a step resumes inside it, before the node goes on.  So a crash can hit exactly there.
- A *slot* is a nanosecond that no other action of the scenes has.  Each request and each fault waits for one.  So the
  order stays the same when the shrinker replaces the scenes by operations and faults at fixed times.

After the scenes have stopped, `next_slot` and `sleep` never return.  So no coroutine has to ask whether it may act.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Awaitable, Collection
from typing import NamedTuple, TypeVar

from checkers.history import ENDS_LOAD
from faults.fault import Proof
from faults.kinds.cut import Cut
from faults.kinds.kind import BaseFault
from faults.kinds.scene_script import Awaited
from faults.kinds.scenes import Scenes
from faults.planned import At
from faults.roles import exposed
from harness.backends.steps import Step
from harness.plan.plan import byzantine_seats
from harness.run.reactive.actor import ChildFault, ReactiveNemesis, RunParts
from harness.run.reactive.crash_points.points import is_on_data_file
from harness.run.tasks import Future, spawn

T = TypeVar("T")
GAP_NS_MIN, GAP_NS_MAX = 2, 300
"""The gap between two slots."""
RECENT_MESSAGES_PER_NODE = 10


class _StepWaiter(NamedTuple):
    """A wait for the next step of the kind `awaited` on one of `nodes`."""

    nodes: Collection[int]
    awaited: Awaited
    step: Future[Step]


class FaultClock:
    """The timers and the faults of one `scenes` fault."""

    def __init__(self, scenes: Scenes, nemesis: ReactiveNemesis, run: RunParts) -> None:
        self.run, self.plan = run, run.plan
        self.round_ns = scenes.round_ns
        self.now = run.backend.now
        self.is_stopped = False
        self.recent_senders: deque[int] = deque(maxlen=RECENT_MESSAGES_PER_NODE * run.plan.cluster.nodes)
        """The sender of each of the latest messages, from which the leader is guessed."""
        self._nemesis = nemesis
        self._byzantine = byzantine_seats(run.plan)
        self._last_slot_at = 0
        self._waiter: _StepWaiter | None = None
        self._has_seen_sync = False
        self._kinds_seen: set[str] = set()  # the message kinds or file names that this `wait_for_steps` has counted
        needs_receives = any(scene.awaited == "news" for scene in scenes.script)
        self._actions = [action for action in Scenes.listens_to if needs_receives or action != "receive"]

    # The nodes' steps

    def start_listening(self) -> None:
        self._nemesis.listen(self._actions, self._on_step)

    def _on_step(self, step: Step) -> None:
        if step.action == "send":
            if not step.payload:  # a TCP segment without data, such as an ACK
                return
            self.recent_senders.append(step.node)
        if step.action == "sync":
            self._has_seen_sync = True
        waiter = self._waiter
        if waiter is not None and step.node in waiter.nodes and self._is_awaited(step, waiter.awaited):
            self._kinds_seen.add(step.what)
            self._waiter = None
            waiter.step.set(step)

    def _is_awaited(self, step: Step, awaited: Awaited) -> bool:
        """Return whether `step` is of the kind `awaited`: "message", "news", "sync" or "file"."""
        if step.action == "send":
            return awaited == "message"
        if step.action == "receive":  # "news" is a kind of message that has not come yet during this wait
            return awaited == "news" and step.what not in self._kinds_seen
        if awaited == "sync":
            if self._has_seen_sync:
                return step.action == "sync" and step.before
            return step.action == "persist"  # a node that is a Python class has no files, and syncs its journal
        return awaited == "file" and is_on_data_file(step)

    async def wait_for_steps(
        self, nodes: Collection[int], awaited: Awaited, count: int, *, timeout_rounds: float
    ) -> Step | None:
        """Wait until `nodes` have together taken `count` steps of the kind `awaited`.

        Return the last step while its node is still in the middle of it, or None after the timeout.
        """
        deadline = self.now() + self.to_ns(timeout_rounds)
        step = None
        self._kinds_seen.clear()
        for _ in range(count):
            self._waiter = _StepWaiter(nodes, awaited, Future())
            step = await self._with_deadline(self._waiter.step, deadline)
            if step is None:
                self._waiter = None
                await self.next_slot()
                break
        return step

    # Time

    def to_ns(self, rounds: float) -> int:
        return int(rounds * self.round_ns)

    def next_slot(self) -> Future[None]:
        """Wait for a nanosecond that no other action has.

        The gaps are random.  With equal gaps, an action would often coincide with the arrival of an earlier request.
        """
        gap_ns = self._nemesis.random.randint(GAP_NS_MIN, GAP_NS_MAX)
        self._last_slot_at = max(self._last_slot_at, self.now()) + gap_ns
        return self._sleep_until(self._last_slot_at)

    def sleep(self, rounds: float) -> Future[None]:
        return self._sleep_until(self.now() + self.to_ns(rounds))

    def _sleep_until(self, at_ns: int) -> Future[None]:
        done: Future[None] = Future()

        def wake_unless_stopped() -> None:
            if not self.is_stopped and at_ns < self.plan.load_ns:
                done.set()

        self.run.backend.call_at(at_ns, wake_unless_stopped)
        return done

    def with_timeout(self, rounds: float, awaitable: Awaitable[T]) -> Future[T | None]:
        """Wait for a result, or for None after the timeout.  The awaitable is not cancelled then, and goes on."""
        return self._with_deadline(awaitable, self.now() + self.to_ns(rounds))

    def _with_deadline(self, awaitable: Awaitable[T], deadline: int) -> Future[T | None]:
        result: Future[T | None] = Future()

        async def pass_result_on() -> None:
            result.set(await awaitable)

        self.run.backend.call_at(deadline, result.set)
        spawn(pass_result_on())
        return result

    # Faults

    async def start_fault(
        self, fault: BaseFault, description: str, *, duration_ns: int | None = None, inside: Step | None = None
    ) -> ChildFault:
        """Start a fault in the next slot, or at once `inside` the step that `wait_for_steps` has just returned."""
        if inside is None or self.now() >= self.plan.load_ns:  # after the load, this wait never ends
            await self.next_slot()
        return self._nemesis.start_child(fault, description, duration_ns=duration_ns, step=inside)

    async def lift(self, faults: Collection[ChildFault]) -> None:
        """End these faults one after the other."""
        for fault in faults:
            await self.next_slot()
            await fault.end()

    def record(self, note: str, evidence: Proof) -> None:
        """Add an event of the `scenes` fault to the history."""
        self.run.recorder.fault(self._nemesis.planned.id, "observed", self.now(), evidence, note)

    async def end_load(self, reason: str) -> None:
        """Stop the scenes, and end the run's load early."""
        await self.next_slot()
        self.is_stopped = True
        self.record(f"the load ends here: {reason}", {ENDS_LOAD: 1})
        self.run.end_load()

    # What the plan says

    @property
    def plan_has_other_work(self) -> bool:
        """Whether the plan has requests or faults besides the scenes."""
        return len(self.plan.faults) > 1 or any(op.object for op in self.plan.operations)

    def isolated_nodes(self) -> set[int]:
        """Return the nodes that partitions of the plan currently separate from most other nodes."""
        blocked_links: set[tuple[int, int]] = set()
        for planned in self.plan.faults:
            if not isinstance(planned.fault, Cut) or not isinstance(planned.start, At) or planned.leader:
                continue
            if 0 <= self.now() - planned.start.at_ns < (planned.duration_ns or self.plan.load_ns):
                blocked_links.update(planned.fault.links)
        lost_peers = Counter(sender for sender, _ in blocked_links)
        return {node for node, lost in lost_peers.items() if 2 * lost > self.plan.cluster.nodes}

    def nodes_allowing(self, fault_name: str) -> list[int]:
        """Return the nodes whose role lists this fault in its `faults`, without Byzantine nodes."""
        nodes = exposed(self.plan.roles, fault_name) if self.plan.roles else range(self.plan.cluster.nodes)
        return [node for node in nodes if node not in self._byzantine]
