"""Carries out the fault `member`: removes a node from the running cluster, and later adds it again.

The nemesis calls `start` and `stop` of `MemberChange`.  They use two methods of the subject's adapter:

    start   call `remove_member` until a node confirms it
    stop    stop the node and wipe its disk, call `add_member` until it is confirmed, start the node until it is ready

The fault's field `back` can also keep the disk, or leave the node out for good.  From the first request until it is
ready again, the node is *excused*: an event in the history tells the checkers not to expect anything of it.

Other faults go on meanwhile, so a request can fail or have an unknown outcome.  A careless operator could then break a
correct system, so these rules hold:

- A disk is wiped only after a confirmed removal.  Even a node that crashed while joining may have voted already.
- If the subject offers `members`, another node must also stop listing the removed one.  Without that offer, the proof
  says only that the methods were called.
- Only a minority is out at a time.  A further change waits, because an added node counts in quorums before it runs.
- An unanswered request may still be in flight, and could undo the next change.  So the node that it went to must first
  answer another request.
- A node that crashes while joining is started again.  If it was wiped, it is first removed, wiped and added once more,
  because it may have stored its old identity, learned from a peer that was partitioned away.

After the *heal*, when all faults are told to end, each step has a timeout.  If a request stays unconfirmed, the members
are unknown, and so is the verdict.  A node that is not ready in time is no longer excused, and the checkers judge it.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import Protocol

from msgspec.structs import replace

from checkers.evidence.excuses import EXCUSED, EXPECTED
from checkers.exposure.calls import ONLY_CALLED
from checkers.history import NodeEvent
from faults.fault import Proof
from faults.kinds.member import Member
from faults.planned import PlannedFault
from harness.backends.backend import Answer, Backend, Op
from harness.plan.limits import MILLISECOND, SECOND
from harness.plan.members import MEMBERS, asks_members
from harness.plan.plan import Plan
from harness.run.after_heal.observer import DEADLINE_GRACE
from harness.run.load.survey import Survey
from harness.run.records.recorder import Recorder
from harness.run.tasks import Future, sleep
from harness.subjects.adapter.adapter import ADD_MEMBER, READY, REMOVE_MEMBER
from harness.support.errors import NotDone

RETRY_INTERVAL_NS = 100 * MILLISECOND
RESTART_DELAY_NS = 500 * MILLISECOND
"""The pause before a node that crashed while joining is started again."""
UNANSWERED_AFTER_NS = SECOND
"""An unknown outcome that takes this long counts as a timeout, so its request may still be in flight."""


class RunState(Protocol):
    """The part of `nemesis.Faults` that this module uses.  All faults of a run share it."""

    plan: Plan
    backend: Backend
    recorder: Recorder
    healed_at: int | None
    removed: set[int]
    """The nodes that are currently not members."""


class NodeControl(Protocol):
    """The part of `nemesis.Injection` that this module uses."""

    planned: PlannedFault

    @property
    def random(self) -> Random: ...

    async def apply(self, fault: Member) -> Proof:
        """Stop the node, and wipe its disk if the fault says so."""

    async def undo(self, fault: Member) -> Proof:
        """Start the node, so that it joins `fault.members`."""


async def wait_until_removable(run: RunState, node: int | None = None) -> None:
    """Wait until `node` is a member and a majority would remain without one more node, or until the heal."""
    voters = run.plan.electable  # the number of voting nodes, which are the cluster's first nodes
    while run.healed_at is None:
        absent = [voter for voter in range(voters) if voter in run.recorder.excused]
        if node not in absent and len(absent) < (voters - 1) // 2:
            return
        await sleep(run.backend, RETRY_INTERVAL_NS)


class MemberChange:
    """One `member` fault, from its first request until its node is back."""

    def __init__(self, fault: Member, injection: NodeControl, run: RunState) -> None:
        self._fault, self._injection, self._run = fault, injection, run
        self._backend, self._recorder = run.backend, run.recorder
        (self._node,) = fault.nodes
        self._voters = range(run.plan.electable)
        self._next_to_ask = injection.random.choice(self._voters)
        self._unanswered: set[int] = set()  # the nodes at which a request may still arrive
        self._counts = {"requests": 0, "unknown": 0}  # all requests, and those with an unknown outcome
        self._last_error = "no member could be asked"

    async def start(self, _: object) -> Proof:
        """Remove the node from the members.  Raises NotDone if the cluster does not confirm that."""
        await wait_until_removable(self._run, self._node)
        if self._run.healed_at is not None:
            raise NotDone("it waited until the heal for other nodes to be members again")
        self._record(EXCUSED, "it is being removed from the members")
        refusal_deadline = self._backend.now() + self._run.plan.deadline.total_ns
        has_timed_out = self._start_timeout()

        def should_give_up() -> bool:
            if self._counts["unknown"]:  # the node may have been removed, so keep trying beyond the heal
                return has_timed_out()
            return self._run.healed_at is not None or self._backend.now() >= refusal_deadline

        if await self._request_until_confirmed(REMOVE_MEMBER, should_give_up):
            self._run.removed.add(self._node)
            return {"bites": 1, **await self._proof_of_removal()}  # "bites" is the stored key for the number of hits
        if self._counts["unknown"]:
            raise self._unconfirmed_error(REMOVE_MEMBER)
        self._record(EXPECTED, "it has stayed a member")
        raise NotDone(f"{REMOVE_MEMBER} was refused: {self._last_error}", {**self._counts})

    async def _proof_of_removal(self) -> Proof:
        """Wait until another member no longer lists the node.  Raises NotDone if all still do after the heal."""
        if not asks_members(self._run.plan.checks):
            return {ONLY_CALLED: f"{REMOVE_MEMBER} (offer {MEMBERS} to have its effect checked)"}
        name, has_timed_out = self._backend.agents()[self._node], self._start_timeout()
        while not has_timed_out():
            for member in sorted(set(self._voters) - self._run.removed):
                answer = await self._invoke(member, Op("", "", MEMBERS))
                if answer.outcome == "ok" and name not in answer.value:
                    return {"removal_seen_by": member}
            await sleep(self._backend, RETRY_INTERVAL_NS)
        problem = f"{REMOVE_MEMBER} of node {self._node} has returned, but the node never left any node's {MEMBERS}"
        raise NotDone(problem, {**self._counts, "fault_lost": problem})

    async def stop(self, _: object) -> Proof:
        """Add the node again, and wait until it is ready."""
        if self._fault.back == "never":
            return {**self._counts}
        await self._stop_and_add()
        starts = await self._start_until_ready()
        return {**self._counts, "starts": starts}

    async def _stop_and_add(self) -> None:
        """Stop the removed node, and have the cluster add it as a member."""
        await self._injection.apply(self._fault)
        await self._retry_unanswered(REMOVE_MEMBER)
        if not await self._request_until_confirmed(ADD_MEMBER, self._start_timeout()):
            await self._start_node()  # the node may have been added, and then the other nodes need its vote
            raise self._unconfirmed_error(ADD_MEMBER)
        self._run.removed.discard(self._node)

    async def _request_until_confirmed(self, method: str, should_give_up: Callable[[], bool]) -> bool:
        """Ask the members in turn, and return whether one has confirmed.

        The node that is being removed is asked too, because it may be the leader.
        """
        while not should_give_up():
            if self._next_to_ask not in self._run.removed and await self._request(self._next_to_ask, method):
                return True
            self._next_to_ask = (self._next_to_ask + 1) % len(self._voters)
            await sleep(self._backend, RETRY_INTERVAL_NS)
        return False

    async def _retry_unanswered(self, method: str) -> None:
        """Retry a confirmed request on each member that has left it unanswered, until none can still be in flight."""
        has_timed_out = self._start_timeout()
        while (nodes := sorted(self._unanswered - self._run.removed)) and not has_timed_out():
            for node in nodes:
                await self._request(node, method)
            await sleep(self._backend, RETRY_INTERVAL_NS)
        self._unanswered.clear()

    async def _request(self, node: int, method: str) -> bool:
        """Ask `node` once to add or remove the fault's node.  Return whether it has confirmed."""
        sent_at = self._backend.now()
        answer = await self._invoke(node, Op("", "", method, self._node, void=True))
        is_unknown = answer.outcome == "info"
        self._counts["requests"] += 1
        if is_unknown:
            self._counts["unknown"] += 1
        self._last_error = answer.error or self._last_error
        unanswered_after_ns = min(UNANSWERED_AFTER_NS, self._run.plan.operation_timeout_ns)
        if is_unknown and self._backend.now() - sent_at >= unanswered_after_ns:
            self._unanswered.add(node)
        else:
            self._unanswered.discard(node)
        return answer.outcome == "ok"

    async def _start_until_ready(self) -> int:
        """Start the node, and again after each crash, until it is ready or time is up.  Return the number of starts."""
        has_timed_out = self._start_timeout()
        starts = 0
        while True:
            starts += 1
            first_event = len(self._recorder.history.events)
            if has_timed_out():  # the last start is not excused, so the checkers report a further crash
                self._record(EXPECTED, "it is a member again")
                await self._start_node()
                return starts
            await self._start_node()
            while not (self._has_died_since(first_event) or has_timed_out() or await self._is_ready()):
                await sleep(self._backend, RETRY_INTERVAL_NS)
            if not self._has_died_since(first_event):
                await self._retry_unanswered(ADD_MEMBER)
            if not self._has_died_since(first_event):  # it may have died during the retries
                self._record(EXPECTED, "it is a member again")
                return starts
            await sleep(self._backend, RESTART_DELAY_NS)
            if self._fault.back == "wiped":
                await self._remove_and_add_again()
            else:
                await self._injection.apply(self._fault)

    async def _remove_and_add_again(self) -> None:
        await self._retry_unanswered(ADD_MEMBER)
        if not await self._request_until_confirmed(REMOVE_MEMBER, self._start_timeout()):
            raise self._unconfirmed_error(REMOVE_MEMBER)
        self._run.removed.add(self._node)
        await self._stop_and_add()

    async def _start_node(self) -> None:
        members = tuple(node for node in self._voters if node == self._node or node not in self._run.removed)
        await self._injection.undo(replace(self._fault, members=members))

    async def _is_ready(self) -> bool:
        answer = await self._invoke(self._node, Op("", "", READY))
        return answer.outcome == "ok" and answer.value is not False

    def _has_died_since(self, first_event: int) -> bool:
        """Return whether the node has crashed since this event, or another fault has killed and restarted it."""
        events = self._recorder.history.events[first_event:]
        names = [event.name for event in events if type(event) is NodeEvent and event.node == self._node]
        return "crashed" in names or names.count("started") > 1

    async def _invoke(self, node: int, op: Op) -> Answer:
        """Send one request with the plan's timeout.  The history does not record it."""
        done: Future[dict[int, Answer]] = Future()
        Survey(
            self._backend,
            [node],
            replace(op, client="nemesis/member"),
            timeout_ns=self._run.plan.operation_timeout_ns,
            started=lambda _: None,
            answered=lambda *_: None,
            done=done.set,
        )
        return (await done)[node]

    def _start_timeout(self) -> Callable[[], bool]:
        """Start the timeout of a step, and return a function that checks it.  Only time after the heal counts."""
        started_at = self._backend.now()
        timeout_ns = DEADLINE_GRACE * self._run.plan.deadline.total_ns

        def has_timed_out() -> bool:
            healed_at = self._run.healed_at
            return healed_at is not None and self._backend.now() >= max(started_at, healed_at) + timeout_ns

        return has_timed_out

    def _unconfirmed_error(self, method: str) -> NotDone:
        """Return the error for a request that was never confirmed.  Its key "fault_lost" makes the verdict unknown."""
        problem = f"{method} of node {self._node} was not confirmed, even after the heal: {self._last_error}"
        return NotDone(problem, {**self._counts, "fault_lost": problem})

    def _record(self, event_name: str, reason: str) -> None:
        """Tell the checkers that the node is now EXCUSED, or EXPECTED to work again."""
        now = self._backend.now()
        self._recorder.node(self._node, event_name, now, now, 0, {"fault": self._injection.planned.id, "why": reason})
