"""Carries out the fault `signer`: asks its nodes for a lie, again and again until the fault ends.

Each request has two new writes, from which the node builds its lie.  The history has those of an equivocation, with an
unknown outcome, because they are signed rightly.  It lacks those with a bad signature, so the checkers report them if a
correct node shows them.
"""

from __future__ import annotations

from itertools import count
from typing import Any

from checkers import client_errors
from checkers.exposure.lies import SENT_LIE
from checkers.history import Complete, Invoke
from faults.fault import Nemesis, Proof
from faults.kinds.signer import ACTION, Signer
from harness.backends.backend import Answer, Backend, Op
from harness.plan.forged_writes import FIRST_FORGED, forgeable_objects
from harness.plan.limits import MILLISECOND
from harness.plan.plan import Plan
from harness.plan.workloads import WORKLOADS
from harness.run.load.clients import Clients
from harness.run.records.recorder import Recorder
from harness.run.tasks import Future, sleep, spawn
from harness.support.errors import NotDone

EVERY_NS = 100 * MILLISECOND
"""Replays must come much more often than a node expects a sign of life."""
WRITES = 2


class SignerRequests:
    def __init__(self, fault: Signer, id: str, plan: Plan, backend: Backend, recorder: Recorder, clients: Clients):
        self._fault, self._id, self._plan = fault, id, plan
        self._backend, self._recorder, self._clients = backend, recorder, clients
        self._objects = forgeable_objects(plan)
        self._is_over = False
        self._ended: list[Future[None]] = []
        self._sent = 0
        self._problem = ""

    async def start(self, nemesis: Nemesis) -> None:
        if not self._objects:
            raise NotDone("its lies need an object of a CRDT type")
        for node in self._fault.nodes:
            self._ended.append(Future())
            spawn(self._keep_asking(node, self._ended[-1]))

    async def stop(self, nemesis: Nemesis) -> Proof:
        self._is_over = True
        for ended in self._ended:
            await ended
        proof: Proof = {"bites": self._sent}
        if self._problem:
            proof["error"] = self._problem
        return proof

    async def _keep_asking(self, node: int, ended: Future[None]) -> None:
        for turn in count():
            if self._is_over:
                break
            asked_at = self._backend.now()
            answer = await self._ask(node, self._new_writes(node, turn))
            if answer.outcome != "ok" or type(answer.value) is not int:
                self._problem = answer.error or f"the node answered {answer.value!r:.60}, and not a number"
            elif answer.value > 0:
                self._sent += 1
                self._recorder.node(node, SENT_LIE, asked_at, asked_at, 0, {"fault": self._id})
            await sleep(self._backend, EVERY_NS)
        ended.set()

    def _new_writes(self, node: int, turn: int) -> list[dict[str, Any]]:
        entry = self._objects[turn % len(self._objects)]
        writes = []
        for _ in range(WRITES):
            number = self._clients.number()
            action, value = WORKLOADS[entry.type].new_write(FIRST_FORGED + number)
            writes.append({"object": entry.name, "type": entry.type, "action": action, "value": value})
            if self._fault.lie == "equivocate":
                self._record_unknown(Op(entry.name, entry.type, action, value), number, node)
        return writes

    def _record_unknown(self, write: Op, number: int, node: int) -> None:
        now, process = self._backend.now(), f"nemesis/{self._id}/{number}"
        fields = {"object": write.object, "action": write.action, "value": write.value}
        self._recorder.record(Invoke(op=number, process=process, node=node, t=now, intended=now, **fields))
        self._recorder.record(Complete(op=number, t=now, outcome="info", error="one side of an equivocation"))

    def _ask(self, node: int, writes: list[dict[str, Any]]) -> Future[Answer]:
        backend = self._backend
        answered: Future[Answer] = Future()
        request = {"lie": self._fault.lie, "operations": writes}
        backend.invoke(node, Op("", "", ACTION, request, client=f"nemesis/{self._id}"), answered.set)
        too_late = Answer("info", error=client_errors.TIME_OUT)
        backend.call_at(backend.now() + self._plan.operation_timeout_ns, lambda: answered.set(too_late))
        return answered
