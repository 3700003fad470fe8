"""Changes the members of a running cluster as a careful operator would, by the adapter's two methods.

    remove_member, until it is confirmed -> the fault lasts -> stop, wipe -> add_member, likewise -> start, until ready

Other faults go on meanwhile, so a request can fail or have an unknown outcome.  These rules keep a correct system
correct:

- A disk is wiped only after a confirmed removal.  A joiner may have voted before it ends.
- Only a minority is out at a time.  A further change waits, because an added node votes before it runs.
- An unanswered request may still be on its way, and could undo the next change.  So its node must answer another one.
- The node is excused from the first request until it is ready again.  A joiner that ends meanwhile is started again.
  A wiped one is first replaced anew: it may have stored its old identity, as told by a peer that was cut off.

After the heal, each step has a limited time.  If a request stays unconfirmed, the members are not known, and neither is
the verdict.  A joiner that is not ready by then loses its excuse, and the checkers judge it.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import Protocol

from msgspec.structs import replace

from checkers.evidence.excuses import EXCUSED, EXPECTED
from checkers.history import NodeEvent
from faults.fault import Proof
from faults.kinds.member import Member
from faults.planned import PlannedFault
from harness.backends.backend import Answer, Backend, Op
from harness.plan.limits import MILLISECOND, SECOND
from harness.plan.plan import Plan
from harness.run.after_heal.observer import DEADLINE_GRACE
from harness.run.load.survey import Survey
from harness.run.records.recorder import Recorder
from harness.run.tasks import Future, sleep
from harness.subjects.adapter.adapter import ADD_MEMBER, READY, REMOVE_MEMBER
from harness.support.errors import NotDone

RETRY_NS = 100 * MILLISECOND
RESTART_NS = 500 * MILLISECOND
UNANSWERED_NS = SECOND
"""An error after this time is taken for a timeout, whose request may still arrive."""


class RunState(Protocol):
    """What a change of members needs of `nemesis.Faults`, which all faults of a run share."""

    plan: Plan
    backend: Backend
    recorder: Recorder
    healed_at: int | None
    removed: set[int]


class NodeSwitch(Protocol):
    """What a change of members needs of its `nemesis.Injection`: `apply` stops the node, and `undo` starts it."""

    planned: PlannedFault

    @property
    def random(self) -> Random: ...

    async def apply(self, fault: Member) -> Proof: ...

    async def undo(self, fault: Member) -> Proof: ...


async def wait_for_turn(faults: RunState, node: int | None = None) -> None:
    """Wait until `node` is a member and one more node may be out, or until the heal."""
    count = faults.plan.electable
    while faults.healed_at is None:
        out = [other for other in range(count) if other in faults.recorder.excused]
        if node not in out and len(out) < (count - 1) // 2:
            return
        await sleep(faults.backend, RETRY_NS)


class MemberChange:
    """One fault `member`, from its first request until its node is back."""

    def __init__(self, fault: Member, injection: NodeSwitch, faults: RunState) -> None:
        self._fault, self._injection, self._faults = fault, injection, faults
        self._backend, self._recorder = faults.backend, faults.recorder
        (self._node,) = fault.nodes
        self._nodes = range(faults.plan.electable)
        self._next = injection.random.choice(self._nodes)
        self._unanswered: set[int] = set()
        self._counts = {"requests": 0, "unknown": 0}
        self._error = "no member could be asked"

    async def start(self, _: object) -> Proof:
        await wait_for_turn(self._faults, self._node)
        if self._faults.healed_at is not None:
            raise NotDone("it waited until the heal for other nodes to be members again")
        self._tell(EXCUSED, "it is being removed from the members")
        refused_at, is_over = self._backend.now() + self._faults.plan.deadline.total_ns, self._limit()

        def gives_up() -> bool:
            is_late = self._faults.healed_at is not None or self._backend.now() >= refused_at
            return is_over() if self._counts["unknown"] else is_late

        if await self._request(REMOVE_MEMBER, gives_up):
            self._faults.removed.add(self._node)
            return {"bites": 1}
        if self._counts["unknown"]:
            raise self._unconfirmed(REMOVE_MEMBER)
        self._tell(EXPECTED, "it has stayed a member")
        raise NotDone(f"{REMOVE_MEMBER} was refused: {self._error}", {**self._counts})

    async def stop(self, _: object) -> Proof:
        if self._fault.back == "never":
            return {**self._counts}
        await self._add()
        starts = await self._join()
        return {**self._counts, "starts": starts}

    async def _add(self) -> None:
        await self._injection.apply(self._fault)
        await self._settle(REMOVE_MEMBER)
        if not await self._request(ADD_MEMBER, self._limit()):
            await self._start_node()  # the others may need its vote
            raise self._unconfirmed(ADD_MEMBER)
        self._faults.removed.discard(self._node)

    async def _request(self, method: str, gives_up: Callable[[], bool]) -> bool:
        """Ask the members in turn until one confirms.  The node itself is asked, too: it may be the leader."""
        while not gives_up():
            if self._next not in self._faults.removed and await self._send(self._next, method):
                return True
            self._next = (self._next + 1) % len(self._nodes)
            await sleep(self._backend, RETRY_NS)
        return False

    async def _settle(self, method: str) -> None:
        """Repeat a confirmed request on each node that has left it unanswered."""
        is_over = self._limit()
        while (nodes := sorted(self._unanswered - self._faults.removed)) and not is_over():
            for node in nodes:
                await self._send(node, method)
            await sleep(self._backend, RETRY_NS)
        self._unanswered.clear()

    async def _send(self, node: int, method: str) -> bool:
        begun = self._backend.now()
        answer = await self._ask(node, Op("", "", method, self._node, void=True))
        self._counts["requests"] += 1
        self._counts["unknown"] += answer.outcome == "info"
        self._error = answer.error or self._error
        waited_ns = min(UNANSWERED_NS, self._faults.plan.operation_timeout_ns)
        is_unanswered = answer.outcome == "info" and self._backend.now() - begun >= waited_ns
        if is_unanswered:
            self._unanswered.add(node)
        else:
            self._unanswered.discard(node)
        return answer.outcome == "ok"

    async def _join(self) -> int:
        """Start the node until it is ready.  Return the number of starts."""
        is_over, starts = self._limit(), 0
        while True:
            starts, since = starts + 1, len(self._recorder.history.events)
            if is_last := is_over():
                self._tell(EXPECTED, "it is a member again")
            await self._start_node()
            if is_last:
                return starts
            while not (self._has_ended(since) or is_over() or await self._is_ready()):
                await sleep(self._backend, RETRY_NS)
            if not self._has_ended(since):
                await self._settle(ADD_MEMBER)
            if not self._has_ended(since):
                self._tell(EXPECTED, "it is a member again")
                return starts
            await sleep(self._backend, RESTART_NS)
            await (self._replace() if self._fault.back == "wiped" else self._injection.apply(self._fault))

    async def _replace(self) -> None:
        await self._settle(ADD_MEMBER)
        if not await self._request(REMOVE_MEMBER, self._limit()):
            raise self._unconfirmed(REMOVE_MEMBER)
        self._faults.removed.add(self._node)
        await self._add()

    async def _start_node(self) -> None:
        members = tuple(node for node in self._nodes if node == self._node or node not in self._faults.removed)
        await self._injection.undo(replace(self._fault, members=members))

    async def _is_ready(self) -> bool:
        answer = await self._ask(self._node, Op("", "", READY))
        return answer.outcome == "ok" and answer.value is not False

    def _has_ended(self, since: int) -> bool:
        """Whether the joiner has crashed, or another fault has killed it and started it again."""
        events = self._recorder.history.events[since:]
        names = [event.name for event in events if type(event) is NodeEvent and event.node == self._node]
        return "crashed" in names or names.count("started") > 1

    async def _ask(self, node: int, op: Op) -> Answer:
        done: Future[dict[int, Answer]] = Future()
        Survey(
            self._backend,
            [node],
            replace(op, client="nemesis/member"),
            timeout_ns=self._faults.plan.operation_timeout_ns,
            started=lambda _: None,
            answered=lambda *_: None,
            done=done.set,
        )
        return (await done)[node]

    def _limit(self) -> Callable[[], bool]:
        """Return a test for the end of a step that begins now.  Its time counts only after the heal."""
        begun, faults = self._backend.now(), self._faults
        limit_ns = DEADLINE_GRACE * faults.plan.deadline.total_ns
        return lambda: faults.healed_at is not None and self._backend.now() >= max(begun, faults.healed_at) + limit_ns

    def _unconfirmed(self, method: str) -> NotDone:
        problem = f"{method} of node {self._node} was not confirmed, even after the heal: {self._error}"
        return NotDone(problem, {**self._counts, "fault_lost": problem})

    def _tell(self, name: str, why: str) -> None:
        now = self._backend.now()
        self._recorder.node(self._node, name, now, now, 0, {"fault": self._injection.planned.id, "why": why})
