"""The clients, which send the operations of a plan to the nodes.

A client has one request in flight, and queues others whose planned start has come.  If any client may send such a
request, a spare client of its node takes it instead.

If the outcome of an operation is unknown, the client continues as a new process, because the old operation may still
take effect (Jepsen's rule).  A read changes nothing, so a read without an answer counts as failed.

A client that follows the leader changes its node only between two turns, so it releases a lock where it took it.

A node with a twin is Byzantine, so its answers prove nothing: each write to it has an unknown outcome.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from copy import deepcopy
from functools import partial
from itertools import count, islice
from typing import Any

from msgspec import UNSET
from msgspec.structs import replace

from checkers import client_errors
from checkers.history import Complete, Invoke, ObjectEntry
from faults.planned import Trigger
from harness.backends.adapter_calls import declared
from harness.backends.backend import Answer, Connection, Op
from harness.plan.custom import workload_of
from harness.plan.limits import OPERATIONS_MAX
from harness.plan.method_calls import for_history, time_limit_ns
from harness.plan.plan import Plan, PlannedOperation, requests_of
from harness.plan.workloads import WORKLOADS
from harness.plan.workloads.workload import Workload
from harness.run.faults.leader import LeaderTracker
from harness.run.load.chain import Chain
from harness.run.load.twin_writes import TwinWrites
from harness.run.records.recorder import Recorder
from harness.run.tasks import Future, sleep
from harness.run.timetable import Timetable
from harness.subjects.adapter import SPARE
from harness.support.errors import BadInput, OperationFailed

READ_ONLY = ("read", "digest", "status", "certificate", "members")
"""The actions that only read, unless the object says otherwise."""
QUEUE_MAX = OPERATIONS_MAX
SPARE_CLIENTS_MAX = 500
"""Of each node.  On real nodes each has a thread and a connection, and a process may have only 1,024 files."""
LOOK_AHEAD = 100
ANSWERED_FALSE = "answered False in place of a refusal"
TIME_OUT = Answer("info", error=client_errors.TIME_OUT)

Number = Callable[[], int]
"""Gives a number that no operation of the run has."""
Record = Callable[[Invoke | Complete], None]
Batch = Sequence[PlannedOperation]
"""One operation, or several writes for one commit."""


class Pauses:
    """The nodes whose clients are paused, and the faults that wait for a client to take an object."""

    def __init__(self) -> None:
        self.nodes: Counter[int] = Counter()
        self.waiting: list[Future[int]] = []

    def taken(self, node: int) -> None:
        """Pause the clients of `node` if a fault waits.  The holder thus sends nothing more before its pause."""
        if holder := next((holder for holder in self.waiting if not holder.done), None):
            self.waiting.remove(holder)
            self.nodes[node] += 1
            holder.set(node)


class Acknowledgements:
    """Counts the writes that each node has acknowledged, for the triggers that wait for one."""

    def __init__(self) -> None:
        self._counts: Counter[int] = Counter()
        self.waiting: dict[tuple[int, int], list[Callable[[], None]]] = {}
        """By node and count."""
        self.next: Future[None] = Future()
        """Comes with the next acknowledgement of any node."""

    def count(self, node: int) -> None:
        self._counts[node] += 1
        this, self.next = self.next, Future()
        this.set()
        for call in self.waiting.pop((node, self._counts[node]), ()):
            call()


class Client:
    """One client.  It sends requests: an operation, or several writes for one commit.

    The client gives the invocations and completions of all operations to `record`, and the next completion also to
    `answered`.  `objects` says which actions only read.
    """

    def __init__(
        self,
        name: str,
        backend: Connection,
        record: Record,
        number: Number,
        *,
        timeout_ns: int,
        objects: Mapping[str, ObjectEntry] = {},
        twins: TwinWrites | None = None,
        following: LeaderTracker | None = None,
        pauses: Pauses | None = None,
        chain: Chain | None = None,
        acknowledgements: Acknowledgements | None = None,
        answered_late: Callable[[], None] = lambda: None,
        timetable: Timetable | None = None,
    ) -> None:
        self._timetable = timetable or Timetable(backend)
        self._answered_late = answered_late
        self._acknowledgements = acknowledgements
        self._following = following
        self._pauses = pauses or Pauses()
        self._chain = chain or Chain()
        self._node: int | None = None  # that of the latest request
        self._workloads: dict[str, Workload] = {}
        self._twins = twins
        self.answered: Future[Complete] | None = None
        self.begun = 0
        self._objects = objects
        self._name = name
        self._number = number
        self._backend = backend
        self._record = record
        self._timeout_ns = timeout_ns
        self._processes = 0
        self._queue: deque[Batch] = deque()
        self._closed = False
        self._paced = False  # whether the queue also has requests whose time has not come
        self._wakes_at = -1
        self._known: dict[str, Any] = {}
        self._current: Batch = ()
        self._workload = workload_of(None)  # that of the current request

    @property
    def busy(self) -> bool:
        """Whether a request is in flight."""
        return bool(self._current)

    def offer(self, request: Batch) -> None:
        """Begin `request`, whose planned start has come.  If the client is busy, queue the request."""
        if self._closed:
            return
        assert len(self._queue) < QUEUE_MAX
        self._queue.append(request)
        self.go_on()

    def stand_in_for(self, other: Client) -> None:
        """Choose the values of requests, such as that of a `cas`, by what the other client knows."""
        self._known = other._known

    def follow(self, requests: Iterable[Batch]) -> None:
        """Take all planned requests at once.  A busy client then needs no timer, so overload costs nothing."""
        self._paced = True
        self._queue.extend(sorted(requests, key=lambda request: request[0].at_ns))
        self._wake_at(self._queue[0][0].at_ns)

    def _wake_at(self, at_ns: int) -> None:
        if at_ns != self._wakes_at:
            self._wakes_at = at_ns
            self._timetable.call_at(at_ns, self.go_on)

    def go_on(self) -> None:
        """Begin the next queued request, unless the client is busy or paused."""
        while self._queue and not self._current and not self._pauses.nodes.get(self._node_for(self._queue[0][0])):
            if self._paced and (at_ns := self._queue[0][0].at_ns) > self._timetable.now():
                self._wake_at(at_ns)
                return
            self._invoke(self._queue.popleft())

    def _node_for(self, operation: PlannedOperation) -> int:
        if not operation.leader or self._following is None:
            return operation.node
        if self._node is not None and self._workload_of(operation).continues_turn(operation.action):
            return self._node
        return operation.node if self._following.leader is None else self._following.leader

    def _workload_of(self, operation: PlannedOperation) -> Workload:
        if (workload := self._workloads.get(operation.object)) is None:
            workload = workload_of(entry := self._objects.get(operation.object))
            if entry is not None:  # a script may name the object later
                self._workloads[operation.object] = workload
        return workload

    def close(self) -> int:
        """Begin no more operations.  Return how many queued operations were dropped."""
        self._closed = True
        now = self._timetable.now()
        abandoned = sum(len(batch) for batch in self._queue if not batch[0].closed and batch[0].at_ns <= now)
        self._queue.clear()
        return abandoned

    def _invoke(self, planned: Batch) -> None:
        request = [one for one in map(self._chosen, planned) if one is not None]
        if not request:
            return
        self._node = self._node_for(request[0])
        if self._node != request[0].node:
            request = [replace(operation, node=self._node) for operation in request]
        backend, process = self._backend, f"{self._name}.{self._processes}"
        instance, complete = request[0].node, self._complete
        if self._twins and self._may_divert(request[0]) and (diverted := self._twins.divert(request[0].id)):
            (node, instance), complete = diverted, self._distrust
            request = [replace(operation, node=node, again=None) for operation in request]
        self._current = request
        self.begun += 1
        now, first = backend.now(), request[0]
        workload = self._workload = self._workload_of(first)
        for operation in request:
            symbol = None if operation.seen is None else {"seen": operation.seen}
            if workload.only_reads and self._reads(operation):
                symbol = {**(symbol or {}), "reads": True}
            self._record(
                Invoke(
                    op=operation.id,
                    process=process,
                    node=operation.node,
                    t=now,
                    intended=now if operation.closed else self._timetable.became_due(operation.at_ns),
                    object=operation.object,
                    action=operation.action,
                    value=operation.value,
                    symbol=symbol,
                    level=operation.level,
                    request=operation.request,
                )
            )
        also = tuple(_op(operation, process) for operation in request[1:]) if len(request) > 1 else ()
        timeout_ns = self._timeout_ns if first.object else time_limit_ns(first.action, self._timeout_ns)
        backend.call_at(now + timeout_ns, partial(self._complete, request, TIME_OUT))
        backend.invoke(instance, declared(_op(first, process, also), workload), partial(complete, request))

    def _may_divert(self, operation: PlannedOperation) -> bool:
        return operation.object in self._objects and operation.action != "certificate" and not self._reads(operation)

    def _reads(self, operation: PlannedOperation) -> bool:
        if operation.object not in self._objects:
            return operation.action in READ_ONLY
        return self._workload_of(operation).is_read(operation.action, operation.value)

    def _distrust(self, request: Batch, answer: Answer) -> None:
        said = f"a node with a twin answered {answer.error or answer.outcome}"
        self._complete(request, Answer("info", error=said))

    def _chosen(self, operation: PlannedOperation) -> PlannedOperation | None:
        """The operation as the client sends it, after the answers that it has had.  None if it sends nothing."""
        if operation.chained:
            return self._chain.to_send(operation, self._workload_of(operation), self._node_for(operation))
        if operation.seen is None:
            return operation
        if not (chooses := self._workload_of(operation).chooses):
            raise BadInput(self._objects[operation.object].workload, "seen", "is only for a workload with `chooses`")
        chosen = chooses(self._known.get(operation.object), operation.action, operation.value, operation.seen)
        return chosen and replace(operation, action=chosen[0], value=chosen[1])

    def _complete(self, request: Batch, answer: Answer) -> None:
        if self._current is not request:
            if answer.outcome == "ok":
                self._answered_late()
            return  # a late answer to a request that timed out, or the timer of one that has ended
        self._current = ()
        first, outcome = request[0], answer.outcome
        workload, reads = self._workload, self._reads(first)
        if outcome == "ok" and answer.value is False and not reads and workload.refusable:
            outcome, answer = "fail", Answer("fail", error=ANSWERED_FALSE)
        if outcome == "info":
            self._processes += 1
            outcome = "fail" if reads else outcome
        if outcome == "ok" and workload.knows:
            known = self._known.get(first.object)
            self._known[first.object] = workload.knows(known, first.action, first.value, answer.value)
            if "cas" in workload.refusable:
                self._chain.note_success(first, self._known[first.object])
        if workload.turn and (first.action == workload.turn[1] or answer.outcome == "info"):
            self._known.pop(first.object, None)  # the client has given the object up, or is a new process
        for place, operation in enumerate(request):
            complete = Complete(
                op=operation.id,
                t=self._backend.now(),
                outcome=outcome,  # type: ignore[arg-type]
                value=answer.value if reads or first.type not in WORKLOADS else _effect(answer.value, place),
                error=answer.error,
                commit=answer.commit,
                visible=answer.visible,
                certificate=answer.certificate,
                took_ns=answer.took_ns or UNSET,
            )
            self._record(complete if operation.object else for_history(operation.action, complete))
        if outcome == "ok" and workload.turn and first.action == workload.turn[0]:
            self._pauses.taken(first.node)
        if outcome == "ok" and not reads and self._acknowledgements is not None:
            self._acknowledgements.count(first.node)
        again = request[0].again
        if answer.outcome == "info" and again is not None and not self._closed:
            self._invoke(self._retried(request, again))
        self.go_on()
        if self.answered is not None:
            self.answered.set(complete)

    def _retried(self, request: Batch, node: int) -> Batch:
        """Return new operations that send the same writes to `node`, because their first outcome is unknown."""
        now, numbers = self._backend.now(), [self._number() for _ in request]
        common = None if request[0].request is None else numbers[0]
        return [
            replace(one, id=number, at_ns=now, node=node, request=common, seen=None, again=None)
            for one, number in zip(request, numbers, strict=True)
        ]


def _op(operation: PlannedOperation, process: str, also: tuple[Op, ...] = ()) -> Op:
    return Op(operation.object, operation.type, operation.action, operation.value, operation.level, also, process)


def _effect(resolved: Sequence[Any] | None, place: int) -> Any:
    """Return the effect of the write at `place` in its request, as the node has told it; None if it told nothing."""
    return resolved[place] or None if resolved and place < len(resolved) else None


class Clients:
    """All clients of a run, by name."""

    def __init__(
        self,
        plan: Plan,
        backend: Connection,
        recorder: Recorder,
        following: LeaderTracker | None = None,
        timetable: Timetable | None = None,
    ) -> None:
        self.timetable = timetable or Timetable(backend)
        self._following = following
        self._pauses = Pauses()
        self._chain = Chain()
        self._acknowledgements = Acknowledgements()
        self.number: Number = count(max((operation.id for operation in plan.operations), default=-1) + 1).__next__
        self._backend = backend
        self._recorder = recorder
        self.twins = TwinWrites(plan.cluster.nodes, plan.seed)
        self._timeout_ns = plan.operation_timeout_ns
        self._clients: dict[str, Client] = {}
        self._waited_for: dict[str, Client] = {}
        self._spares: dict[int, list[Client]] = {}
        self._not_due: dict[int, Batch] = {}
        """The requests that wait for their timers, by their first ids and in the order of their times."""
        self._sent_early: set[int] = set()

    def schedule(
        self, operations: Iterable[PlannedOperation], wanted: Callable[[Batch], bool] = bool, *, real_time: bool = False
    ) -> None:
        """Let each operation begin at its time, if it is still `wanted` then.

        In virtual time, an open load has one timer for each request, because their order is part of a replay.
        """

        def offer(batch: Batch) -> None:
            self._not_due.pop(batch[0].id, None)
            if batch[0].id not in self._sent_early and wanted(batch):
                self._client_for(batch[0]).offer(batch)

        batches = requests_of(operations)
        bound = [batch[0] for batch in batches if not batch[0].any_client]
        paced = {first.client for first in bound if wanted is bool and (real_time or first.closed)}
        followed: dict[str, list[Batch]] = {}
        for batch in batches:
            if batch[0].client in paced:
                followed.setdefault(batch[0].client, []).append(batch)
            else:
                self._not_due[batch[0].id] = batch
                self.timetable.call_at(batch[0].at_ns, partial(offer, batch))
            if batch[0].leader and self._following:
                self._following.start()
        for name, requests in followed.items():
            self.named(name).follow(requests)

    def send_early(self, node: int) -> Future[Complete] | None:
        """Begin the next planned request for `node` now, if its client is idle and has no earlier one."""
        passed: set[str] = set()
        for batch in islice(self._not_due.values(), LOOK_AHEAD):
            first = batch[0]
            is_for_node = first.object and (first.node == node or first.leader)
            if is_for_node and first.client not in passed and not self.is_busy(first.client):
                break
            passed.add(first.client)
        else:
            return None
        del self._not_due[first.id]
        self._sent_early.add(first.id)
        client = self.named(first.client)
        answered = client.answered = Future[Complete]()
        client.offer([replace(operation, at_ns=self._backend.now()) for operation in batch])
        return answered if client.busy else None

    def _client_for(self, operation: PlannedOperation) -> Client:
        """Of the spare clients, the first that is idle takes a request.  So the others can close their connections."""
        client = self.named(operation.client)
        if not (operation.any_client and client.busy):
            return client
        spares = self._spares.setdefault(operation.node, [])
        spare = next((spare for spare in spares if not spare.busy), None)
        if spare is None:
            if len(spares) == SPARE_CLIENTS_MAX:
                return client
            spare = self.named(f"{SPARE}{operation.node}c{len(spares)}")
            spares.append(spare)
        spare.stand_in_for(client)
        return spare

    @property
    def begun(self) -> int:
        """The requests that the load has begun so far."""
        return sum(client.begun for client in self._clients.values())

    def when(self, trigger: Trigger, call: Callable[[], None]) -> None:
        """Call `call` as soon as a client of the load has the acknowledgement that the trigger names."""
        self._acknowledgements.waiting.setdefault((trigger.node, trigger.count), []).append(call)

    def next_acknowledgement(self) -> Future[None]:
        return self._acknowledgements.next

    def pause_holder(self) -> Future[int]:
        """Pause the clients of the node on which a client next begins a turn, and return this node."""
        self._pauses.waiting.append(Future())
        return self._pauses.waiting[-1]

    def resume(self, node: int) -> None:
        self._pauses.nodes[node] -= 1
        for client in self._clients.values():
            client.go_on()

    @property
    def busy(self) -> bool:
        return any(client.busy for client in self._clients.values())

    def is_busy(self, name: str) -> bool:
        return name in self._clients and self._clients[name].busy

    def named(self, name: str) -> Client:
        if name not in self._clients:
            self._clients[name] = self._new(
                name,
                twins=self.twins,
                following=self._following,
                pauses=self._pauses,
                acknowledgements=self._acknowledgements,
                timetable=self.timetable,
            )
        return self._clients[name]

    def _new(self, name: str, **of_the_load: Any) -> Client:
        record, objects = self._recorder.record, self._recorder.objects
        return Client(
            name,
            self._backend,
            record,
            self.number,
            timeout_ns=self._timeout_ns,
            objects=objects,
            chain=self._chain,
            answered_late=self._note_late_answer,
            **of_the_load,
        )

    def _note_late_answer(self) -> None:
        self._recorder.answered_late_at = self._backend.now()

    async def invoke(self, operation: PlannedOperation) -> Any:
        """Send an operation now, even after `close`, and return its result.  Raises OperationFailed."""
        client = self._waited_for.setdefault(operation.client, self._new(operation.client))
        answered = client.answered = Future[Complete]()
        client.offer([operation])
        complete = await answered
        if complete.outcome != "ok":
            what = f"node {operation.node}: {operation.action} {operation.object}".rstrip()
            raise OperationFailed(f"{what}: {complete.error}", complete.outcome)
        return deepcopy(complete.value)  # the history has the original

    def close(self) -> int:
        """Begin no more operations.  Return how many queued ones were dropped."""
        abandoned = sum(client.close() for client in self._clients.values())
        if self._following:
            self._following.stop()
        return abandoned

    async def finish(self, poll_ns: int) -> None:
        """Wait for the operations in flight."""
        latest = self._backend.now() + self._timeout_ns
        while self._backend.now() < latest and self.busy:
            await sleep(self._backend, poll_ns)
