"""Carries out the fault `failover`, which tests that the cluster serves while one node is away.

The nemesis calls `AbsentNode.start`, which kills, pauses or isolates the node.  It calls `stop` when the load is over
and all faults are ending.  `stop` waits until the other faults are lifted, and then *probes* the remaining nodes:

1. It reads each object, because a store may keep an object only on the absent node.
2. It writes to one object of each type.  The reads come first, so that no new write hides a lost one.
3. It sends each action of the run's load again: see `harness.run.after_heal.repeated_load`.

Each probe is retried until it succeeds or the deadline passes.  Only then does the absent node return.
`checkers.service.failover` judges the recorded requests.  It also says whether a probe must succeed on each node or
only on one, because the followers of some subjects refuse requests.

A user's own workload gets only reads, because its checker may know only the writes of its own load.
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
from harness.run.faults.operator import inject_child
from harness.run.reactive.actor import RunParts
from harness.run.tasks import Future, sleep, spawn
from harness.support.errors import OperationFailed

FIRST_VALUE = 700_000_000
"""The probes write values from here on.  The plan, the reactive faults and the recovery checks use other ranges."""
RETRY_INTERVAL_MIN_NS = 100 * MILLISECOND
TRIES_PER_DEADLINE = 50
"""With a long deadline, the retry interval grows so that a refused probe is sent about this many times."""
TRIES_MIN = 3
"""The minimum number of tries of a probe, even after the deadline.  A single request can fail by chance."""

Probe = Callable[[int], Op | None]
"""Returns the operation to send to a node, or None if there is none for that node."""


class AbsentNode:
    """Starts and stops one `failover` fault.  `end_other_faults` returns when the run's other faults are lifted."""

    def __init__(
        self, fault: Failover, fault_id: str, run: RunParts, end_other_faults: Callable[[], Awaitable[None]]
    ) -> None:
        self._fault, self._fault_id, self._run, self._end_other_faults = fault, fault_id, run, end_other_faults
        (self._node,) = fault.nodes
        self._child_fault = ""  # the id of the kill, the partition or the pause
        self._values = count(FIRST_VALUE)
        self._serving: set[int] = set()  # the nodes on which the latest probe has succeeded

    async def start(self, nemesis: Nemesis) -> Proof:
        if self._fault.by == "partition":
            groups = [[self._node], [node for node in nemesis.nodes if node != self._node]]
            self._child_fault = await inject_child(nemesis, "partition", groups=groups, required=False)
        else:
            self._child_fault = await inject_child(nemesis, self._fault.by, nodes=[self._node], required=False)
        return {"bites": 1}  # the stored key for the number of hits

    async def stop(self, nemesis: Nemesis) -> Proof:
        """Probe the remaining nodes, and then bring the absent node back.  The first failed probe ends the probing."""
        await self._end_other_faults()
        backend = self._run.backend
        timeout_ns = deadline_on(self._run.plan, backend.allowance).total_ns
        deadline = backend.now() + timeout_ns
        evidence = Evidence(self._run.recorder.history)
        retry_ns = max(RETRY_INTERVAL_MIN_NS, timeout_ns // TRIES_PER_DEADLINE)
        for number, probe in enumerate(self._probes()):
            if not await self._probe_until_served(number, probe, evidence, deadline=deadline, retry_ns=retry_ns):
                break
        else:
            await self._repeat_load(evidence, timeout_ns=timeout_ns, retry_ns=retry_ns)
        await nemesis.lift(self._child_fault)
        return {}

    def _remaining_nodes(self) -> list[int]:
        """Return the nodes that take clients' requests, without the absent node."""
        return [node for node in self._run.plan.takers if node != self._node]

    def _probes(self) -> list[Probe]:
        """Return the reads of all objects, followed by one write for each type."""
        plan = self._run.plan
        reads: list[Probe] = [partial(_same_on_each_node, read) for entry in plan.objects for read in reads_of(entry)]
        writes: list[Probe] = [partial(self._new_write, entry) for entry in _first_writable_of_each_type(plan)]
        return reads + writes

    def _new_write(self, entry: ObjectEntry, node: int) -> Op | None:
        return new_write(self._run.plan, entry, node, next(self._values))

    async def _probe_until_served(
        self, number: int, probe: Probe, evidence: Evidence, *, deadline: int, retry_ns: int
    ) -> bool:
        """Send a probe to all remaining nodes at once, and retry it where it fails.  Return whether it was served.

        A probe that has no operation for any node counts as served.
        """
        backend = self._run.backend
        pending = self._remaining_nodes()
        self._serving = set()
        for tries in count(1):
            ops = {node: op for node in pending if (op := probe(node)) is not None}
            if not ops:
                return True
            answers = {node: self._send(str(number), node, op) for node, op in ops.items()}
            pending = [node for node, answer in answers.items() if (await answer).outcome != "ok"]
            self._serving.update(ops.keys() - pending)
            op = next(iter(ops.values()))
            if self._serving and each_must_serve(evidence, op.type, op.action).isdisjoint(pending):
                return True
            if tries >= TRIES_MIN and backend.now() >= deadline:
                break
            await sleep(backend, retry_ns)
        return False

    async def _repeat_load(self, evidence: Evidence, *, timeout_ns: int, retry_ns: int) -> None:
        """Send each action of the load again, unless the plan has no recovery or a node has crashed."""
        plan = self._run.plan
        if plan.recovery is None or evidence.crashes:
            return
        nodes = self._remaining_nodes()
        repeated = RepeatedLoad(plan, self._run.backend, self._send_for_series, self._values, nodes, self._serving)
        for series in repeated.series_of(evidence, _writable_objects(plan)):
            if not await repeated.is_served(series, within_ns=timeout_ns, pause_ns=retry_ns):
                break

    async def _send_for_series(self, series: int, node: int, op: Op) -> Answer:
        return await self._send(series_name(series), node, op)

    def _send(self, probe_name: str, node: int, op: Op) -> Future[Answer]:
        """Send and record an operation.  The client's name tells the checker which probe it belongs to."""
        clients, now = self._run.clients, self._run.backend.now()
        client = client_of(self._fault_id, probe_name, node)
        operation = PlannedOperation(clients.number(), now, client, node, op.object, op.type, op.action, op.value)

        async def send() -> Answer:
            try:
                return Answer("ok", await clients.invoke(operation))
            except OperationFailed as error:
                return Answer(error.outcome)

        return spawn(send())


def _same_on_each_node(read: Op, node: int) -> Op:
    return read


def _writable_objects(plan: Plan) -> list[ObjectEntry]:
    """Return the objects to which the probes may write.

    An object qualifies if its workload is bundled with the harness (`has_code`, and not `imported` from a user's
    module), and lists example writes (`example[0]`).  The first of those is possible at any time.
    """
    return [entry for entry in plan.objects if entry.has_code and not entry.imported and workload_of(entry).example[0]]


def _first_writable_of_each_type(plan: Plan) -> list[ObjectEntry]:
    first_by_type: dict[str, ObjectEntry] = {}
    for entry in _writable_objects(plan):
        first_by_type.setdefault(entry.workload or entry.type, entry)
    return list(first_by_type.values())
