"""The clients, which send a plan's operations to the nodes and record each invocation and completion.

The runner creates one `Clients` for a run.  It schedules the operations, and hands each to the `Client` that the plan
names.  A *request* is what a client sends at once: one operation, or several writes for one commit.

A client has at most one request in flight.  In an *open-loop* load, each request is due at a planned time, and a busy
client queues it.  If the plan allows that, a *spare client* of the same node sends it instead, so that a slow subject
does not slow down the load.  In a *closed-loop* load, a client sends its next request when it has the previous answer.

As in Jepsen, an operation ends as "ok", "fail" (it certainly had no effect) or "info" (unknown, as after a timeout).
After "info", the old operation may still take effect, so the client continues under a new process name.  A read changes
nothing, so a read without an answer counts as "fail".

Some workloads have *turns*: a client acquires an object such as a lock, uses it and releases it.  A client that follows
the leader changes its node only between turns, so it releases a lock where it acquired it.

A node that runs twice under one identity has a *twin* (`twin_writes`).  It is Byzantine, so its answers prove nothing,
and each write to it ends as "info".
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
"""The actions that count as reads if an operation is on no object of the plan.  Otherwise the workload decides."""
QUEUE_MAX = OPERATIONS_MAX
SPARE_CLIENTS_MAX = 500
"""The maximum number of spare clients for each node.  On real nodes each has a thread and a connection, and a process
may be limited to 1,024 open files.
"""
SEND_EARLY_LOOKAHEAD = 100
"""How many of the next planned requests `send_early` looks at."""
ANSWERED_FALSE = "answered False in place of a refusal"
"""The error of a write for which the adapter returned False, where it should have raised a refusal."""
TIMEOUT_ANSWER = Answer("info", error=client_errors.TIME_OUT)

Number = Callable[[], int]
"""A function that returns a new operation id, unique in the run."""
Record = Callable[[Invoke | Complete], None]
Batch = Sequence[PlannedOperation]
"""A request: one operation, or several writes for one commit."""


class Pauses:
    """The state that lets a fault pause a client while it holds a lock.  All clients of the load share it.

    `waiting` has a future for each fault that waits for a client to acquire an object.  `nodes` counts, for each node,
    the faults that now keep its clients from sending.
    """

    def __init__(self) -> None:
        self.nodes: Counter[int] = Counter()
        self.waiting: list[Future[int]] = []

    def on_acquired(self, node: int) -> None:
        """Handle a successful acquire on `node`.  If a fault waits for one, pause the clients of that node.

        The pause begins at once, so that the holder sends nothing more.
        """
        waiter = next((future for future in self.waiting if not future.done), None)
        if waiter is not None:
            self.waiting.remove(waiter)
            self.nodes[node] += 1
            waiter.set(node)


class Acknowledgements:
    """Counts the writes that each node has acknowledged, for faults that start at a node's nth acknowledgement."""

    def __init__(self) -> None:
        self._counts: Counter[int] = Counter()
        self.waiting: dict[tuple[int, int], list[Callable[[], None]]] = {}
        """The callbacks to call when a node reaches a count, by (node, count)."""
        self.next: Future[None] = Future()
        """A future that is done at the next acknowledgement of any node."""

    def count(self, node: int) -> None:
        """Count one acknowledgement of `node`, and notify those who wait for it."""
        self._counts[node] += 1
        current, self.next = self.next, Future()
        current.set()
        for call in self.waiting.pop((node, self._counts[node]), ()):
            call()


class Client:
    """One client, which sends its requests one after the other.

    It passes each invocation and completion to `record`, and gets the ids of retried operations from `number`.
    `objects` has the plan's objects by name, from which it learns their workloads.  A caller that wants the next
    completion puts a future into `answered`.  `answered_late` is called if a request succeeds after its timeout.

    The other optional arguments are state that the clients of a run share:

    - `twins` diverts some writes to the nodes that have a twin.
    - `following` knows the current leader, for operations that must go to it.
    - `pauses` says on which nodes a fault keeps the clients from sending.
    - `chain` turns the writes that the plan marks as `chained` into compare-and-sets.
    - `acknowledgements` counts the successful writes.
    - `timetable` is the plan's clock, which says when a request is due.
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
        self._node: int | None = None  # the node of the latest request
        self._workloads: dict[str, Workload] = {}
        self._twins = twins
        self.answered: Future[Complete] | None = None
        self.begun = 0  # the number of requests sent so far
        self._objects = objects
        self._name = name
        self._number = number
        self._backend = backend
        self._record = record
        self._timeout_ns = timeout_ns
        self._process_number = 0
        self._queue: deque[Batch] = deque()
        self._closed = False
        self._has_future_requests = False  # true after `queue_all`
        self._timer_at_ns = -1
        self._known: dict[str, Any] = {}  # by object, what the answers so far have shown, such as a register's value
        self._current: Batch = ()  # the request in flight
        self._workload = workload_of(None)  # the workload of that request

    @property
    def busy(self) -> bool:
        """Whether a request is in flight."""
        return bool(self._current)

    def offer(self, request: Batch) -> None:
        """Send `request`, which is due now.  If the client is busy or paused, queue it."""
        if self._closed:
            return
        assert len(self._queue) < QUEUE_MAX
        self._queue.append(request)
        self.send_next()

    def share_knowledge_of(self, other: Client) -> None:
        """Use what `other` knows of the objects to choose values, such as the expected value of a `cas`."""
        self._known = other._known

    def queue_all(self, requests: Iterable[Batch]) -> None:
        """Queue all planned requests at once, and send each when it is due.

        The client then has a timer only while it is idle, so an overloaded run does not pay for a timer for each
        request.
        """
        self._has_future_requests = True
        self._queue.extend(sorted(requests, key=lambda request: request[0].at_ns))
        self._set_timer(self._queue[0][0].at_ns)

    def _set_timer(self, at_ns: int) -> None:
        if at_ns != self._timer_at_ns:
            self._timer_at_ns = at_ns
            self._timetable.call_at(at_ns, self.send_next)

    def send_next(self) -> None:
        """Send the next queued request, unless the client is busy or paused, or the request is not yet due."""
        while self._queue and not self._current:
            first = self._queue[0][0]
            if self._pauses.nodes.get(self._node_for(first)):
                return
            if self._has_future_requests and first.at_ns > self._timetable.now():
                self._set_timer(first.at_ns)
                return
            self._invoke(self._queue.popleft())

    def _node_for(self, operation: PlannedOperation) -> int:
        """Return the node that gets `operation`: the planned node, or the current leader if the plan asks for that."""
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
        """Send no more operations, and return how many due ones were dropped from the queue.

        Those of a closed-loop load do not count, because they have no time at which they are due.
        """
        self._closed = True
        now = self._timetable.now()
        # An operation's field `closed` marks a closed-loop load, and has nothing to do with closing this client.
        abandoned = sum(len(batch) for batch in self._queue if not batch[0].closed and batch[0].at_ns <= now)
        self._queue.clear()
        return abandoned

    def _invoke(self, planned: Batch) -> None:
        """Record the invocations of a request, send it, and start its timeout."""
        request = [operation for operation in map(self._resolve, planned) if operation is not None]
        if not request:
            return
        self._node = self._node_for(request[0])
        if self._node != request[0].node:
            request = [replace(operation, node=self._node) for operation in request]
        instance, on_answer = request[0].node, self._complete  # the instance is the node itself, or its twin
        if self._twins and self._may_divert(request[0]) and (diverted := self._twins.divert(request[0].id)):
            node, instance = diverted
            on_answer = self._complete_as_unknown
            request = [replace(operation, node=node, again=None) for operation in request]

        self._current = request
        self.begun += 1
        now, first = self._backend.now(), request[0]
        process = f"{self._name}.{self._process_number}"
        self._workload = self._workload_of(first)
        for operation in request:
            self._record_invocation(operation, process, now)

        other_writes = tuple([_to_backend_op(operation, process) for operation in request[1:]])
        timeout_ns = self._timeout_ns if first.object else time_limit_ns(first.action, self._timeout_ns)
        self._backend.call_at(now + timeout_ns, partial(self._complete, request, TIMEOUT_ANSWER))
        op = declared(_to_backend_op(first, process, other_writes), self._workload)
        self._backend.invoke(instance, op, partial(on_answer, request))

    def _record_invocation(self, operation: PlannedOperation, process: str, now: int) -> None:
        # `symbol` tells checkers what the action and the value alone do not show.
        symbol = None if operation.seen is None else {"seen": operation.seen}
        if self._workload.only_reads and self._is_read(operation):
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

    def _may_divert(self, operation: PlannedOperation) -> bool:
        """Return whether `operation` is a write that may be sent to a node with a twin."""
        return operation.object in self._objects and operation.action != "certificate" and not self._is_read(operation)

    def _is_read(self, operation: PlannedOperation) -> bool:
        if operation.object not in self._objects:
            return operation.action in READ_ONLY
        return self._workload_of(operation).is_read(operation.action, operation.value)

    def _complete_as_unknown(self, request: Batch, answer: Answer) -> None:
        """Complete a write that a node with a twin has answered.  Whatever it says, the outcome is unknown."""
        error = f"a node with a twin answered {answer.error or answer.outcome}"
        self._complete(request, Answer("info", error=error))

    def _resolve(self, operation: PlannedOperation) -> PlannedOperation | None:
        """Return the operation to send, or None if there is nothing to send.

        Some planned operations leave their value open, such as a remove of an element that the client has read.  `seen`
        is then a random number, with which the workload chooses from what the client knows.
        """
        if operation.chained:
            return self._chain.to_send(operation, self._workload_of(operation), self._node_for(operation))
        if operation.seen is None:
            return operation
        if not (chooses := self._workload_of(operation).chooses):
            raise BadInput(self._objects[operation.object].workload, "seen", "is only for a workload with `chooses`")
        chosen = chooses(self._known.get(operation.object), operation.action, operation.value, operation.seen)
        if chosen is None:
            return None
        return replace(operation, action=chosen[0], value=chosen[1])

    def _complete(self, request: Batch, answer: Answer) -> None:
        """Handle the answer to a request, or its timeout: record the completions, and send what comes next."""
        if self._current is not request:
            if answer.outcome == "ok":
                self._answered_late()
            return  # a late answer to a request that timed out, or the timer of one that has ended
        self._current = ()
        first, outcome = request[0], answer.outcome
        workload, is_read = self._workload, self._is_read(first)
        # An adapter may return False for a failed `cas`, where it should raise a refusal.
        if outcome == "ok" and answer.value is False and not is_read and workload.refusable:
            outcome, answer = "fail", Answer("fail", error=ANSWERED_FALSE)
        if outcome == "info":
            self._process_number += 1
            outcome = "fail" if is_read else outcome

        if outcome == "ok" and workload.knows:  # a function that updates what the client knows of the object
            known = self._known.get(first.object)
            self._known[first.object] = workload.knows(known, first.action, first.value, answer.value)
            if "cas" in workload.refusable:
                self._chain.note_success(first, self._known[first.object])
        acquire, release = workload.turn or (None, None)
        if workload.turn and (first.action == release or answer.outcome == "info"):
            self._known.pop(first.object, None)  # the client has released the object, or is a new process
        for index, operation in enumerate(request):
            complete = Complete(
                op=operation.id,
                t=self._backend.now(),
                outcome=outcome,  # type: ignore[arg-type]
                value=answer.value if is_read or first.type not in WORKLOADS else _reported_effect(answer.value, index),
                error=answer.error,
                commit=answer.commit,
                visible=answer.visible,
                certificate=answer.certificate,
                took_ns=answer.took_ns or UNSET,
            )
            self._record(complete if operation.object else for_history(operation.action, complete))

        if outcome == "ok" and first.action == acquire:
            self._pauses.on_acquired(first.node)
        if outcome == "ok" and not is_read and self._acknowledgements is not None:
            self._acknowledgements.count(first.node)
        retry_node = request[0].again  # where the plan wants a write with an unknown outcome to be retried
        if answer.outcome == "info" and retry_node is not None and not self._closed:
            self._invoke(self._retry_request(request, retry_node))
        self.send_next()
        if self.answered is not None:
            self.answered.set(complete)

    def _retry_request(self, request: Batch, node: int) -> Batch:
        """Return new operations that send the same writes to `node`.  They are not retried a second time."""
        now = self._backend.now()
        new_ids = [self._number() for _ in request]
        request_id = None if request[0].request is None else new_ids[0]
        return [
            replace(operation, id=new_id, at_ns=now, node=node, request=request_id, seen=None, again=None)
            for operation, new_id in zip(request, new_ids, strict=True)
        ]


def _to_backend_op(operation: PlannedOperation, process: str, also: tuple[Op, ...] = ()) -> Op:
    """Convert a planned operation for the backend.  `also` has the other writes of the same request."""
    return Op(operation.object, operation.type, operation.action, operation.value, operation.level, also, process)


def _reported_effect(effects: Sequence[Any] | None, index: int) -> Any:
    """Return the effect that the node has reported for the write at `index` of a request, or None."""
    if not effects or index >= len(effects):
        return None
    return effects[index] or None


class Clients:
    """All clients of a run.  Each is created when its name is first used.

    The runner calls `schedule`, and at the end of the load `close` and `finish`.  Faults and tests in Python use the
    other methods to time themselves by the load, or to send requests of their own.
    """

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
        self._direct_clients: dict[str, Client] = {}  # those of `invoke`, which are no part of the load
        self._spares: dict[int, list[Client]] = {}  # by node
        self._not_due: dict[int, Batch] = {}
        """The requests that wait for their timers, in order of time.  The key is the id of the first operation."""
        self._sent_early: set[int] = set()

    def schedule(
        self, operations: Iterable[PlannedOperation], wanted: Callable[[Batch], bool] = bool, *, real_time: bool = False
    ) -> None:
        """Send each operation at its planned time.  `wanted` is asked at that time, and can still drop the request.

        In virtual time, each request of an open-loop load has its own timer, because a replay depends on the order of
        the timers.  In real time, or in a closed-loop load, a client gets all its requests at once
        (`Client.queue_all`), which is cheaper.
        """

        def offer(batch: Batch) -> None:
            self._not_due.pop(batch[0].id, None)
            if batch[0].id not in self._sent_early and wanted(batch):
                self._client_for(batch[0]).offer(batch)

        batches = requests_of(operations)
        wants_all = wanted is bool  # the default
        # A client that never hands a request to a spare client (`any_client`) can get them all now, and time itself.
        with_fixed_client = [batch[0] for batch in batches if not batch[0].any_client]
        self_timed_clients = {first.client for first in with_fixed_client if wants_all and (real_time or first.closed)}
        requests_by_client: dict[str, list[Batch]] = {}
        for batch in batches:
            if batch[0].client in self_timed_clients:
                requests_by_client.setdefault(batch[0].client, []).append(batch)
            else:
                self._not_due[batch[0].id] = batch
                self.timetable.call_at(batch[0].at_ns, partial(offer, batch))
            if batch[0].leader and self._following:
                self._following.start()
        for name, requests in requests_by_client.items():
            self.named(name).queue_all(requests)

    def send_early(self, node: int) -> Future[Complete] | None:
        """Send the next planned request for `node` now, ahead of its time.  Return a future of its completion, or None.

        Only a request whose client is idle and has no earlier request can be sent, so each client keeps its order.
        """
        skipped_clients: set[str] = set()
        for batch in islice(self._not_due.values(), SEND_EARLY_LOOKAHEAD):
            first = batch[0]
            is_for_node = first.object and (first.node == node or first.leader)
            if is_for_node and first.client not in skipped_clients and not self.is_busy(first.client):
                break
            skipped_clients.add(first.client)
        else:
            return None
        del self._not_due[first.id]
        self._sent_early.add(first.id)
        client = self.named(first.client)
        answered = client.answered = Future[Complete]()
        client.offer([replace(operation, at_ns=self._backend.now()) for operation in batch])
        return answered if client.busy else None

    def _client_for(self, operation: PlannedOperation) -> Client:
        """Return the client that sends `operation`: its own, or a spare client if its own is busy.

        The first idle spare client is chosen, so that the later ones stay idle and can close their connections.
        """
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
        spare.share_knowledge_of(client)
        return spare

    @property
    def begun(self) -> int:
        """The number of requests that the load has sent so far."""
        return sum(client.begun for client in self._clients.values())

    def when(self, trigger: Trigger, call: Callable[[], None]) -> None:
        """Call `call` when the trigger's node has acknowledged the trigger's number of writes of the load."""
        self._acknowledgements.waiting.setdefault((trigger.node, trigger.count), []).append(call)

    def next_acknowledgement(self) -> Future[None]:
        """Return a future that is done when any node next acknowledges a write of the load."""
        return self._acknowledgements.next

    def pause_holder(self) -> Future[int]:
        """Wait for the next client that acquires an object, and pause all clients of its node.

        The future gives that node.
        """
        self._pauses.waiting.append(Future())
        return self._pauses.waiting[-1]

    def resume(self, node: int) -> None:
        """End one pause that `pause_holder` has begun on `node`."""
        self._pauses.nodes[node] -= 1
        for client in self._clients.values():
            client.send_next()

    @property
    def busy(self) -> bool:
        return any(client.busy for client in self._clients.values())

    def is_busy(self, name: str) -> bool:
        return name in self._clients and self._clients[name].busy

    def named(self, name: str) -> Client:
        """Return the load's client with this name, and create it if necessary."""
        if name not in self._clients:
            self._clients[name] = self._create_client(
                name,
                twins=self.twins,
                following=self._following,
                pauses=self._pauses,
                acknowledgements=self._acknowledgements,
                timetable=self.timetable,
            )
        return self._clients[name]

    def _create_client(self, name: str, **options: Any) -> Client:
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
            **options,
        )

    def _note_late_answer(self) -> None:
        self._recorder.answered_late_at = self._backend.now()

    async def invoke(self, operation: PlannedOperation) -> Any:
        """Send an operation now, even after `close`, and return its value.

        Raises OperationFailed unless it ends as "ok".
        """
        client = self._direct_clients.setdefault(operation.client, self._create_client(operation.client))
        answered = client.answered = Future[Complete]()
        client.offer([operation])
        complete = await answered
        if complete.outcome != "ok":
            what = f"node {operation.node}: {operation.action} {operation.object}".rstrip()
            raise OperationFailed(f"{what}: {complete.error}", complete.outcome)
        return deepcopy(complete.value)  # the history has the original

    def close(self) -> int:
        """Send no more operations of the load.  Return how many due ones were dropped from the queues."""
        abandoned = sum(client.close() for client in self._clients.values())
        if self._following:
            self._following.stop()
        return abandoned

    async def finish(self, poll_ns: int) -> None:
        """Wait until no request is in flight, but at most for one operation timeout."""
        latest = self._backend.now() + self._timeout_ns
        while self._backend.now() < latest and self.busy:
            await sleep(self._backend, poll_ns)
