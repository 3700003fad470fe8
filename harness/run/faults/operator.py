"""Carries out the fault `operator`: calls a method of the adapter's client, and may let the node crash right behind.

An action is no operation of the history, because no checker knows its meaning.  It must leave the data as it is.
"""

from __future__ import annotations

from checkers import client_errors
from faults.fault import Nemesis, Proof
from faults.kinds.operator import DISK_AFTER, Operator
from harness.backends.backend import Answer, Backend, Op
from harness.plan.limits import MILLISECOND
from harness.plan.plan import Plan
from harness.run.load.clients import Clients
from harness.run.tasks import Future, spawn
from harness.support.errors import BadInput, NotDone, Unsupported

WRITE_WAIT_NS = 500 * MILLISECOND
AT_ONCE_NS = 200 * MILLISECOND
"""An error within this time may only mean that the client's connection is older than the node's last restart."""


class OperatorAction:
    def __init__(self, fault: Operator, plan: Plan, backend: Backend, clients: Clients) -> None:
        self._fault, self._plan, self._backend, self._clients = fault, plan, backend, clients
        (self._node,) = fault.nodes

    async def start(self, nemesis: Nemesis) -> Proof:
        fault = self._fault
        if not fault.action:
            raise NotDone("it names no action")
        if self._node >= self._plan.electable:
            raise NotDone("an operator acts only on the nodes of the first role")
        if fault.crash != "none":
            await self._after_a_write()
        begun = self._backend.now()
        answer = await self._call()
        if answer.outcome == "info" and self._backend.now() - begun < AT_ONCE_NS:
            answer = await self._call()  # after an error, the client is a new one
        if answer.outcome != "ok":
            raise NotDone(f"{fault.action}: {answer.error}", {"error": str(answer.error)})
        if fault.crash != "none":
            await inject_part(nemesis, "kill", nodes=[self._node], disk=DISK_AFTER[fault.crash])
        return {"bites": 1}

    async def stop(self, nemesis: Nemesis) -> None:
        """An action cannot be undone, and the crash is lifted with this fault."""

    def _after_a_write(self) -> Future[None]:
        """Wait for the next acknowledged write, so that the action meets work that the node has not flushed yet."""
        due: Future[None] = Future()

        async def await_write() -> None:
            await self._clients.next_acknowledgement()
            due.set()

        spawn(await_write())
        self._backend.call_at(self._backend.now() + WRITE_WAIT_NS, due.set)
        return due

    def _call(self) -> Future[Answer]:
        backend = self._backend
        answered: Future[Answer] = Future()
        backend.invoke(self._node, Op("", "", self._fault.action, client="nemesis/operator", void=True), answered.set)
        too_late = Answer("info", error=client_errors.TIME_OUT)
        backend.call_at(backend.now() + self._plan.operation_timeout_ns, lambda: answered.set(too_late))
        return answered


async def inject_part(nemesis: Nemesis, kind: str, **fields: object) -> str:
    """Start a bundled fault as a part of another one, and return its id.  Raises NotDone."""
    try:
        return await nemesis.inject(kind, **fields)
    except (BadInput, Unsupported) as error:
        raise NotDone(str(error)) from None
