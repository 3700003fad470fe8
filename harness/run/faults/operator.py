"""Carries out the fault `operator`: an administrative action on one node, such as a compaction or a snapshot.

The action is a method of the client in the subject's adapter.  The nemesis calls `OperatorAction.start`, which calls
that method.  If the fault has `crash`, the node is killed as soon as the method returns.

Only a change of the leader can show that an action had an effect.  So after an action on the leader, the nodes are
asked who leads.  Of any other action, the proof says only that it was called.

The history does not list the action as an operation, because no checker knows what it means.  So an action must not
change the data that clients see.

Other faults share the two functions at the end of this module.
"""

from __future__ import annotations

from checkers import client_errors
from checkers.exposure.calls import ONLY_CALLED
from faults.fault import Nemesis, Proof
from faults.kinds.operator import DISK_AFTER, Operator
from harness.backends.backend import Answer, Backend, Op
from harness.plan.limits import MILLISECOND
from harness.plan.plan import Plan
from harness.run.faults.leader import LeaderTracker
from harness.run.load.clients import Clients
from harness.run.tasks import Future, spawn
from harness.support.errors import BadInput, NotDone, Unsupported

WRITE_TIMEOUT_NS = 500 * MILLISECOND
"""The longest time that an action with a crash waits for an acknowledged write."""
RETRY_WINDOW_NS = 200 * MILLISECOND
"""An action that ends with an unknown outcome within this time is retried once.

Such a quick error may only mean that the client's connection is older than the node's last restart.
"""


class OperatorAction:
    """Starts and stops one `operator` fault.  The fault has one hit if the action succeeds."""

    def __init__(self, fault: Operator, plan: Plan, backend: Backend, clients: Clients, *, leader: int | None) -> None:
        """`leader` is the node that leads, if the fault has looked it up."""
        self._fault, self._plan, self._backend, self._clients = fault, plan, backend, clients
        (self._node,) = fault.nodes
        self._watches_leader = leader == self._node and fault.crash == "none"  # a crash changes the leader anyway
        self._successors = LeaderTracker(backend, plan.electable, set(range(plan.electable)) - {self._node})

    async def start(self, nemesis: Nemesis) -> Proof:
        """Call the action, and crash the node if the fault says so.  Raises NotDone if the action fails."""
        fault = self._fault
        if not fault.action:
            raise NotDone("it names no action")
        if self._node >= self._plan.electable:
            raise NotDone("an operator acts only on the nodes of the first role")
        if fault.crash != "none":
            await self._wait_for_write()
        called_at = self._backend.now()
        answer = await self._call_action()
        if answer.outcome == "info" and self._backend.now() - called_at < RETRY_WINDOW_NS:
            answer = await self._call_action()  # after an error, the backend connects a new client
        if answer.outcome != "ok":
            raise NotDone(f"{fault.action}: {answer.error}", {"error": str(answer.error)})
        if fault.crash != "none":
            await inject_child(nemesis, "kill", nodes=[self._node], disk=DISK_AFTER[fault.crash])
        if self._watches_leader:
            self._successors.start()
        return {"bites": 1}  # the stored key for the number of hits

    async def stop(self, nemesis: Nemesis) -> Proof:
        """Return what is known of the effect.  An action cannot be undone, and the nemesis ends the kill."""
        self._successors.stop()
        if self._successors.leader is not None:
            return {"new_leader": self._successors.leader}
        if self._watches_leader:
            return {ONLY_CALLED: f"{self._fault.action} (the leader did not change)"}
        return {ONLY_CALLED: self._fault.action}

    def _wait_for_write(self) -> Future[None]:
        """Wait for the next acknowledged write, so that the action meets data that the node has not flushed yet."""
        done: Future[None] = Future()

        async def await_write() -> None:
            await self._clients.next_acknowledgement()
            done.set()

        spawn(await_write())
        self._backend.call_at(self._backend.now() + WRITE_TIMEOUT_NS, done.set)
        return done

    def _call_action(self) -> Future[Answer]:
        op = Op("", "", self._fault.action, client="nemesis/operator", void=True)
        return invoke_with_timeout(self._backend, self._node, op, self._plan.operation_timeout_ns)


def invoke_with_timeout(backend: Backend, node: int, op: Op, timeout_ns: int) -> Future[Answer]:
    """Send a request that the history does not record.  After a timeout, the answer has the unknown outcome "info"."""
    answered: Future[Answer] = Future()
    backend.invoke(node, op, answered.set)
    timed_out = Answer("info", error=client_errors.TIME_OUT)
    backend.call_at(backend.now() + timeout_ns, lambda: answered.set(timed_out))
    return answered


async def inject_child(nemesis: Nemesis, kind: str, **fields: object) -> str:
    """Start a bundled fault, such as a kill, as a part of another fault.  Return its id, or raise NotDone."""
    try:
        return await nemesis.inject(kind, **fields)
    except (BadInput, Unsupported) as error:
        raise NotDone(str(error)) from None
