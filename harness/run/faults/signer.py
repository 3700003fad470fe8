"""Carries out the fault `signer`, in which Byzantine nodes send *lies* to their peers.

A lie is a write with a bad signature, a replayed message, or an equivocation: two different writes with one sequence
number.  The harness does not know the subject's message format, so the node builds each lie itself.  The nemesis calls
`SignerRequests.start`, which asks each of the fault's nodes for a lie every 100 ms, until `stop`.

Each request carries two new writes, from which the node builds the lie.  The writes of an equivocation have valid
signatures, so correct nodes may apply them.  They go into the history with an unknown outcome.  Writes with a bad
signature stay out of the history, so the checkers report them if a correct node shows them.
"""

from __future__ import annotations

from itertools import count
from typing import Any

from checkers.exposure.lies import SENT_LIE
from checkers.history import Complete, Invoke
from faults.fault import Nemesis, Proof
from faults.kinds.signer import ACTION, Signer
from harness.backends.backend import Answer, Backend, Op
from harness.plan.forged_writes import FIRST_FORGED, forgeable_objects
from harness.plan.limits import MILLISECOND
from harness.plan.plan import Plan
from harness.plan.workloads import WORKLOADS
from harness.run.faults.operator import invoke_with_timeout
from harness.run.load.clients import Clients
from harness.run.records.recorder import Recorder
from harness.run.tasks import Future, sleep, spawn
from harness.support.errors import NotDone

LIE_INTERVAL_NS = 100 * MILLISECOND
"""The pause between two requests to one node.  Replayed messages must come much more often than its heartbeats."""
WRITES_PER_LIE = 2


class SignerRequests:
    """Asks the nodes of one `signer` fault for lies.  Each request that makes a node send a lie counts as a hit."""

    def __init__(
        self, fault: Signer, fault_id: str, plan: Plan, backend: Backend, recorder: Recorder, clients: Clients
    ) -> None:
        self._fault, self._fault_id, self._plan = fault, fault_id, plan
        self._backend, self._recorder, self._clients = backend, recorder, clients
        self._objects = forgeable_objects(plan)
        self._is_stopping = False
        self._request_loops: list[Future[None]] = []  # one for each node
        self._lies_sent = 0
        self._last_error = ""

    async def start(self, nemesis: Nemesis) -> None:
        if not self._objects:
            raise NotDone("its lies need an object of a CRDT type")
        self._request_loops = [spawn(self._keep_asking(node)) for node in self._fault.nodes]

    async def stop(self, nemesis: Nemesis) -> Proof:
        self._is_stopping = True
        for loop in self._request_loops:
            await loop
        proof: Proof = {"bites": self._lies_sent}  # "bites" is the stored key for the number of hits
        if self._last_error:
            proof["error"] = self._last_error
        return proof

    async def _keep_asking(self, node: int) -> None:
        """Ask one node for lies until the fault ends.  The node answers with the number of lies that it has sent."""
        for request_number in count():
            if self._is_stopping:
                break
            asked_at = self._backend.now()
            answer = await self._ask_for_lie(node, self._new_writes(node, request_number))
            if answer.outcome != "ok" or type(answer.value) is not int:
                self._last_error = answer.error or f"the node answered {answer.value!r:.60}, and not a number"
            elif answer.value > 0:
                self._lies_sent += 1
                self._recorder.node(node, SENT_LIE, asked_at, asked_at, 0, {"fault": self._fault_id})
            await sleep(self._backend, LIE_INTERVAL_NS)

    def _new_writes(self, node: int, request_number: int) -> list[dict[str, Any]]:
        """Return the writes for one request, and record those of an equivocation.  The objects take turns."""
        entry = self._objects[request_number % len(self._objects)]
        writes = []
        for _ in range(WRITES_PER_LIE):
            op_id = self._clients.number()
            action, value = WORKLOADS[entry.type].new_write(FIRST_FORGED + op_id)
            writes.append({"object": entry.name, "type": entry.type, "action": action, "value": value})
            if self._fault.lie == "equivocate":
                self._record_with_unknown_outcome(Op(entry.name, entry.type, action, value), op_id, node)
        return writes

    def _record_with_unknown_outcome(self, write: Op, op_id: int, node: int) -> None:
        now = self._backend.now()
        process = f"nemesis/{self._fault_id}/{op_id}"
        fields = {"object": write.object, "action": write.action, "value": write.value}
        self._recorder.record(Invoke(op=op_id, process=process, node=node, t=now, intended=now, **fields))
        self._recorder.record(Complete(op=op_id, t=now, outcome="info", error="one side of an equivocation"))

    def _ask_for_lie(self, node: int, writes: list[dict[str, Any]]) -> Future[Answer]:
        request = {"lie": self._fault.lie, "operations": writes}
        op = Op("", "", ACTION, request, client=f"nemesis/{self._fault_id}")
        return invoke_with_timeout(self._backend, node, op, self._plan.operation_timeout_ns)
