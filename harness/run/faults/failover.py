"""Carries out the fault `failover`: keeps one node away, and asks the other nodes until they serve.

The requests begin when all other faults are lifted.  Each object is read, because a store may have one object only on
the node that is away.  Then each type gets a new write.  The reads come first, so that no write hides a lost one.  The
checker says whether each node must succeed, or only one, because followers may refuse.  The real load comes last
(`repeated_load`).

A user's workload gets only reads, because its checker may know only the writes of its own load.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from itertools import count

from checkers.evidence.evidence import Evidence
from checkers.history import ObjectEntry
from checkers.service.failover import client_of, each_must_serve
from checkers.service.repeated_load import series_name
from faults.fault import Nemesis, Proof
from faults.kinds.failover import Failover
from harness.backends.backend import Answer, Op
from harness.plan.bounds import deadline_on
from harness.plan.custom import workload_of
from harness.plan.limits import MILLISECOND
from harness.plan.plan import Plan, PlannedOperation
from harness.run.after_heal.new_requests import new_write, reads_of
from harness.run.after_heal.repeated_load import RepeatedLoad
from harness.run.faults.operator import inject_part
from harness.run.reactive.actor import RunParts
from harness.run.tasks import Future, sleep, spawn
from harness.support.errors import OperationFailed

FIRST_VALUE = 700_000_000
"""No planned write has such a value, no write of an ambush, and none after the heal."""
POLL_NS = 100 * MILLISECOND
POLLS = 50
"""A long deadline has about so many tries of a request that is refused at once."""
TRIES_MIN = 3
"""A single request can fail by chance, so each gets so many tries even after the deadline."""

Request = Callable[[int], Op | None]
"""Returns the operation for a node, or None if that node cannot get one."""


class AbsentNode:
    """`others_lifted` waits until the run's other faults are lifted."""

    def __init__(self, fault: Failover, id: str, run: RunParts, others_lifted: Callable[[], Awaitable[None]]) -> None:
        self._fault, self._id, self._run, self._others_lifted = fault, id, run, others_lifted
        (self._node,) = fault.nodes
        self._absence = ""  # the id of the kill, the partition or the pause
        self._values = count(FIRST_VALUE)
        self._serving: set[int] = set()  # the nodes that have served the latest request

    async def start(self, nemesis: Nemesis) -> Proof:
        if self._fault.by == "partition":
            others = [node for node in nemesis.nodes if node != self._node]
            self._absence = await inject_part(nemesis, "partition", groups=[[self._node], others], required=False)
        else:
            self._absence = await inject_part(nemesis, self._fault.by, nodes=[self._node], required=False)
        return {"bites": 1}

    async def stop(self, nemesis: Nemesis) -> Proof:
        await self._others_lifted()
        backend = self._run.backend
        deadline_ns = deadline_on(self._run.plan, backend.allowance).total_ns
        until = backend.now() + deadline_ns
        load = Evidence(self._run.recorder.history)
        pause_ns = max(POLL_NS, deadline_ns // POLLS)
        for number, request in enumerate(self._requests()):
            if not await self._is_served(number, request, load, until=until, pause_ns=pause_ns):
                break
        else:
            await self._repeat_load(load, within_ns=deadline_ns, pause_ns=pause_ns)
        await nemesis.lift(self._absence)
        return {}

    async def _repeat_load(self, load: Evidence, *, within_ns: int, pause_ns: int) -> None:
        plan = self._run.plan
        if not (plan.recovery and plan.recovery.repeats_load) or load.crashes:
            return
        others = [node for node in plan.takers if node != self._node]
        repeated = RepeatedLoad(plan, self._run.backend, self._send_again, self._values, others, self._serving)
        for series in repeated.series_of(load, _writable(plan)):
            if not await repeated.is_served(series, within_ns=within_ns, pause_ns=pause_ns):
                break

    async def _send_again(self, series: int, node: int, op: Op) -> Answer:
        return await self._send(series_name(series), node, op)

    def _requests(self) -> list[Request]:
        plan = self._run.plan
        reads: list[Request] = [partial(_on_any_node, read) for entry in plan.objects for read in reads_of(entry)]
        return [*reads, *(partial(self._write, entry) for entry in _written_objects(plan))]

    def _write(self, entry: ObjectEntry, node: int) -> Op | None:
        return new_write(self._run.plan, entry, node, next(self._values))

    async def _is_served(self, number: int, request: Request, load: Evidence, *, until: int, pause_ns: int) -> bool:
        """Ask all other nodes at once, and again those that have failed.  A request that no node can get is served."""
        backend = self._run.backend
        waiting = [node for node in self._run.plan.takers if node != self._node]
        serving = self._serving = set()
        for tries in count(1):
            sent = {node: op for node in waiting if (op := request(node)) is not None}
            if not sent:
                return True
            answers = {node: self._send(str(number), node, op) for node, op in sent.items()}
            waiting = [node for node, answer in answers.items() if (await answer).outcome != "ok"]
            serving.update(sent.keys() - waiting)
            op = next(iter(sent.values()))
            if serving and each_must_serve(load, op.type, op.action).isdisjoint(waiting):
                return True
            if tries >= TRIES_MIN and backend.now() >= until:
                break
            await sleep(backend, pause_ns)
        return False

    def _send(self, request: str, node: int, op: Op) -> Future[Answer]:
        clients, now = self._run.clients, self._run.backend.now()
        client = client_of(self._id, request, node)
        operation = PlannedOperation(clients.number(), now, client, node, op.object, op.type, op.action, op.value)
        answered: Future[Answer] = Future()

        async def send() -> None:
            try:
                result = await clients.invoke(operation)
            except OperationFailed as error:
                answered.set(Answer(error.outcome))
            else:
                answered.set(Answer("ok", result))

        spawn(send())
        return answered


def _on_any_node(read: Op, node: int) -> Op:
    return read


def _writable(plan: Plan) -> list[ObjectEntry]:
    """Return the objects of the bundled types that have a write which is possible at any time."""
    return [entry for entry in plan.objects if entry.has_code and not entry.imported and workload_of(entry).example[0]]


def _written_objects(plan: Plan) -> list[ObjectEntry]:
    """Return the first of these objects for each type."""
    firsts: dict[str, ObjectEntry] = {}
    for entry in _writable(plan):
        firsts.setdefault(entry.workload or entry.type, entry)
    return list(firsts.values())
