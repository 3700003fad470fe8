"""What all parts of the scenes share: the clock in rounds, the nodes' steps, and the way to start and end a fault.

When the scenes are over, `moment` and `wait` never return.  So no coroutine needs to ask whether it may still act.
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
from harness.run.reactive.actor import ReactiveNemesis, RunParts, Strike
from harness.run.reactive.crash_points.points import is_site
from harness.run.tasks import Future, spawn

T = TypeVar("T")
GAP_NS_MIN, GAP_NS_MAX = 2, 300
MESSAGES_KEPT_A_NODE = 10


class _Wait(NamedTuple):
    """A wait for the next step of one of these nodes."""

    nodes: Collection[int]
    awaited: Awaited
    step: Future[Step]


class FaultClock:
    """`senders` has the sender of each of the latest messages."""

    def __init__(self, scenes: Scenes, nemesis: ReactiveNemesis, run: RunParts) -> None:
        self.run, self.plan = run, run.plan
        self.round_ns = scenes.round_ns
        self.now = run.backend.now
        self.is_over = False
        self.senders: deque[int] = deque(maxlen=MESSAGES_KEPT_A_NODE * run.plan.cluster.nodes)
        self._nemesis = nemesis
        self._byzantine = byzantine_seats(run.plan)
        self._acted_at = 0
        self._wait: _Wait | None = None
        self._has_files = False
        self._kinds_seen: set[str] = set()
        awaits_news = any(scene.awaited == "news" for scene in scenes.script)
        self._actions = [action for action in Scenes.listens_to if awaits_news or action != "receive"]

    def begin(self) -> None:
        self._nemesis.listen(self._actions, self._see)

    def _see(self, step: Step) -> None:
        if step.action == "send":
            if not step.payload:  # only TCP has spoken
                return
            self.senders.append(step.node)
        self._has_files |= step.action == "sync"
        wait = self._wait
        if wait is not None and step.node in wait.nodes and self._is_awaited(step, wait.awaited):
            self._kinds_seen.add(step.what)
            self._wait = None
            wait.step.set(step)

    def _is_awaited(self, step: Step, awaited: Awaited) -> bool:
        if step.action == "send":
            return awaited == "message"
        if step.action == "receive":
            return awaited == "news" and step.what not in self._kinds_seen
        if awaited == "sync":  # a class has no files, and each write to its journal begins a sync
            return (step.action == "sync" and step.before) if self._has_files else step.action == "persist"
        return awaited == "file" and is_site(step)

    async def steps_of(self, nodes: Collection[int], awaited: Awaited, count: int, *, rounds: float) -> Step | None:
        """Return inside the last of `count` steps of these nodes.  Return None if `rounds` pass first."""
        until = self.now() + self.ns(rounds)
        step = None
        self._kinds_seen.clear()
        for _ in range(count):
            self._wait = _Wait(nodes, awaited, Future())
            step = await self._first(self._wait.step, until)
            if step is None:
                self._wait = None
                await self.moment()
                break
        return step

    def ns(self, rounds: float) -> int:
        return int(rounds * self.round_ns)

    def moment(self) -> Future[None]:
        """Wait for a nanosecond that no other act has, so that the acts keep their order in a frozen plan.

        The gaps are drawn.  With equal gaps, an act would often coincide with the arrival of an earlier request.
        """
        self._acted_at = max(self._acted_at, self.now()) + self._nemesis.random.randint(GAP_NS_MIN, GAP_NS_MAX)
        return self._until(self._acted_at)

    def wait(self, rounds: float) -> Future[None]:
        return self._until(self.now() + self.ns(rounds))

    def _until(self, at_ns: int) -> Future[None]:
        due: Future[None] = Future()

        def unless_over() -> None:
            if not self.is_over and at_ns < self.plan.load_ns:
                due.set()

        self.run.backend.call_at(at_ns, unless_over)
        return due

    def within(self, rounds: float, awaited: Awaitable[T]) -> Future[T | None]:
        """Return None if the time is over first.  What was awaited then goes on by itself."""
        return self._first(awaited, self.now() + self.ns(rounds))

    def _first(self, awaited: Awaitable[T], until: int) -> Future[T | None]:
        first: Future[T | None] = Future()

        async def pass_on() -> None:
            first.set(await awaited)

        self.run.backend.call_at(until, first.set)
        spawn(pass_on())
        return first

    async def strike(
        self, fault: BaseFault, what: str, *, duration_ns: int | None = None, inside: Step | None = None
    ) -> Strike:
        """Begin a fault at the next moment, or at once `inside` a step that has just been awaited."""
        if inside is None or self.now() >= self.plan.load_ns:
            await self.moment()
        return self._nemesis.strike(fault, what, duration_ns=duration_ns, step=inside)

    async def lift(self, strikes: Collection[Strike]) -> None:
        for strike in strikes:
            await self.moment()
            await strike.end()

    def note(self, text: str, facts: Proof) -> None:
        self.run.recorder.fault(self._nemesis.planned.id, "observed", self.now(), facts, text)

    async def end_load(self, why: str) -> None:
        await self.moment()
        self.is_over = True
        self.note(f"the load ends here: {why}", {ENDS_LOAD: 1})
        self.run.end_load()

    @property
    def has_other_steps(self) -> bool:
        """Whether the plan has a load or faults beside the scenes."""
        return len(self.plan.faults) > 1 or any(op.object for op in self.plan.operations)

    def apart(self) -> set[int]:
        """Return the nodes that planned partitions cut off from most others now.  Older plans do not heed these."""
        if self.plan.fault_writes is None:
            return set()
        links: set[tuple[int, int]] = set()
        for planned in self.plan.faults:
            if not isinstance(planned.fault, Cut) or not isinstance(planned.start, At) or planned.leader:
                continue
            if 0 <= self.now() - planned.start.at_ns < (planned.duration_ns or self.plan.load_ns):
                links.update(planned.fault.links)
        lost_peers = Counter(source for source, _ in links)
        return {node for node, lost in lost_peers.items() if 2 * lost > self.plan.cluster.nodes}

    def exposed(self, word: str) -> list[int]:
        """Return the correct nodes whose role has this word in its `faults`."""
        nodes = exposed(self.plan.roles, word) if self.plan.roles else range(self.plan.cluster.nodes)
        return [node for node in nodes if node not in self._byzantine]
