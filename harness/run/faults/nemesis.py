"""The nemesis: starts and ends the faults of a run, and records each stage in the history.

The runner creates one `Faults` object for a run.  It starts each fault of the plan at its time or at its trigger, and
ends all faults at the *heal*, which follows the load.  An `Injection` takes one fault through these stages:

    1. If the fault aims at the leader, find the leader and move the fault to that node.
    2. Record "injected", and call `start` of the fault's actor.  If that raises NotDone, record "skipped" and stop.
    3. Record what `start` has returned as "observed".
    4. Wait until the fault's duration is over, or until `end` is called.
    5. Call the actor's `stop`, end the child faults, and record "lifted".

The *actor* is the object that has `start` and `stop`.  A simple fault is its own actor, and only calls `apply` and
`undo`, which ask the backend.  An actor may also start *child faults*: `lag`, for example, starts a partition.

`start` and `stop` return a *proof*: a dictionary of what they have observed.  Its key "bites" is the number of *hits*,
the observed effects of the fault, such as dropped packets.  A required fault without a hit makes the verdict unknown.

A *reactive* fault watches the simulated nodes, and decides during the run which child faults to start.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Coroutine, Generator
from functools import cached_property, partial, wraps
from inspect import CORO_CREATED, getcoroutinestate, isawaitable
from itertools import count
from random import Random
from typing import Any, TypeVar, cast

import msgspec
from msgspec.structs import replace

from checkers.history import FaultEvent
from checkers.service.requests import LOAD_WAITED
from checkers.surrogates import storable
from faults.fault import Fault, Nemesis, Proof
from faults.kinds.burst import Burst
from faults.kinds.custom import Custom
from faults.kinds.failover import Failover
from faults.kinds.kind import BaseFault
from faults.kinds.lag import Lag
from faults.kinds.leave import Leave
from faults.kinds.member import Member
from faults.kinds.operator import Operator
from faults.kinds.pause_holder import IN_NODE, PauseHolder
from faults.kinds.reactive import ReactiveFault
from faults.kinds.signer import Signer
from faults.kinds.twins import Twins
from faults.planned import Action, At, PlannedFault, Trigger
from faults.streams import stream
from harness.backends.backend import Backend, FaultDone, Observable
from harness.backends.steps import Listener, Step
from harness.plan.custom import fault_of
from harness.plan.limits import SECOND
from harness.plan.plan import Plan, seats_of
from harness.plan.steps import planned_fault, planned_operation
from harness.run.faults.failover import AbsentNode
from harness.run.faults.lag import LaggingNode
from harness.run.faults.leader import LEADER_TIMEOUT_NS, aim_at_leader, find_leader
from harness.run.faults.members import MemberChange, wait_until_removable
from harness.run.faults.operator import OperatorAction
from harness.run.faults.signer import SignerRequests
from harness.run.load.clients import Clients
from harness.run.reactive import ACTORS
from harness.run.reactive.actor import Actor
from harness.run.records.recorder import Recorder, fault_entry
from harness.run.tasks import Future, sleep, spawn
from harness.run.timetable import Checkpoint, checkpoints, planned_end
from harness.support.errors import NotDone as NotDone
from harness.support.errors import OperationFailed, Unsupported
from harness.support.named import describe

CALLS_MAX = 10_000
"""The maximum number of calls that one fault may make to the nemesis.  This stops a user's endless loop."""
OVERTIME_NS = 60 * SECOND
"""How long a fault may go on calling the nemesis after the heal has begun."""
PLANNED_FAULT_KEY = "planned"
"""The key of the evidence that holds a child of a reactive fault as JSON, so that the shrinker can put it in a plan."""
_NO_HOLDER = -1
"""Stands for the node of the lock holder if no client has acquired a lock."""

AsyncMethod = TypeVar("AsyncMethod", bound=Callable[..., Coroutine[Any, Any, Any]])
FaultObstacles = Callable[[PlannedFault], list[str]]
"""Returns the reasons why the subject or the backend rules out a fault."""


class Faults:
    """All faults of one run.  Create it before the backend starts, because the backend must know the triggers then."""

    def __init__(
        self, plan: Plan, backend: Backend, recorder: Recorder, clients: Clients, obstacles_to: FaultObstacles
    ) -> None:
        self.plan = plan
        self.backend = backend
        self.recorder = recorder
        self.clients = clients
        self.obstacles_to = obstacles_to
        self.timetable = clients.timetable
        self.healed_at: int | None = None
        """The time at which the heal began, or None before it."""
        self.load_is_over: Future[None] = Future()
        self.removed: set[int] = set()
        """The nodes that a `member` fault has removed from the cluster, and has not added again."""
        self._injections: list[Injection] = []
        for planned in plan.faults:
            if isinstance(planned.start, Trigger):
                watcher = clients if planned.start.is_seen_by_clients else backend
                watcher.when(planned.start, partial(self._inject_unless_healed, planned))

    def schedule(self) -> None:
        """Set a timer for each fault that starts at a fixed time."""
        # On real nodes, the plan's clock may stop for a slow restart.  The timers that check this are set first, so
        # that they fire before a fault that is due at the same time.
        if self.timetable.may_wait:
            for checkpoint in checkpoints(self.plan):
                self.timetable.call_at(checkpoint.at_ns, partial(self._on_checkpoint, checkpoint))
        for planned in self.plan.faults:
            if isinstance(planned.start, At):
                self.timetable.call_at(planned.start.at_ns, partial(self._inject_unless_healed, planned))

    def _on_checkpoint(self, checkpoint: Checkpoint) -> None:
        """Stop the plan's clock if a fault is late, as when a real node has not finished its restart.

        A checkpoint is a time by which one fault must have started or ended: see `harness.run.timetable`.
        """
        if (injection := self.injection_of(checkpoint.fault)) is None:
            return
        stage = injection.started if checkpoint.stage == "started" else injection.ended
        if not stage.done:
            spawn(self._wait_at(checkpoint, stage))

    async def _wait_at(self, checkpoint: Checkpoint, stage: Awaitable[object]) -> None:
        wait = await self.timetable.wait_for(stage, at_ns=checkpoint.at_ns)
        now = self.backend.now()
        self.recorder.node(0, LOAD_WAITED, now, now, 0, {"fault": checkpoint.fault, **wait._asdict()})

    def _inject_unless_healed(self, planned: PlannedFault) -> None:
        if self.healed_at is None:
            self.inject(planned)

    def injection_of(self, id: str) -> Injection | None:
        """Return the injection of the fault with this id, or None if that fault has not begun."""
        return next((injection for injection in self._injections if injection.planned.id == id), None)

    def inject(self, planned: PlannedFault) -> Injection:
        """Begin a fault now.  Await `started` of the result to know that it is in force."""
        injection = Injection(planned, self)
        self._injections.append(injection)
        return injection.begin()

    def end_load(self) -> None:
        """End the load early.  Only reactive faults call this, so the backend is a simulator."""
        cast(Observable, self.backend).end_load()
        self.load_is_over.set()

    async def heal(self) -> None:
        """End all faults at once, and wait until each has ended."""
        self.healed_at = self.backend.now()
        endings = [injection.end() for injection in self._injections]
        for ended in endings:
            await ended

    async def end_all_but_failovers(self) -> None:
        """Wait until all faults except failovers have ended.  A failover calls this in the heal, and outlasts them."""
        for injection in self._injections:
            if not isinstance(injection.planned.fault, Failover):
                await injection.end()


class BurstOfLoad:
    """The actor of the fault `burst`.  The extra requests are operations of the plan, so it only counts them."""

    def __init__(self, clients: Clients) -> None:
        self._clients = clients
        self._requests_before = 0

    async def start(self, nemesis: Nemesis) -> None:
        self._requests_before = self._clients.begun

    async def stop(self, nemesis: Nemesis) -> Proof:
        return {"bites": self._clients.begun - self._requests_before}


AnyActor = Fault | MemberChange | Actor | OperatorAction | LaggingNode | AbsentNode | BurstOfLoad | SignerRequests


class SentRequest:
    """A request in flight, as `nemesis.send` returns it to a user's fault.

    Awaiting it returns the result or raises OperationFailed.  If nobody awaits it, a failure is only in the history.
    """

    def __init__(self, answer: Awaitable[Any]) -> None:
        self._result: Any = None
        self._failure: OperationFailed | None = None
        self.ended: Future[None] = spawn(self._store_answer(answer))

    async def _store_answer(self, answer: Awaitable[Any]) -> None:
        try:
            self._result = await answer
        except OperationFailed as failure:
            self._failure = failure

    @property
    def done(self) -> bool:
        return self.ended.done

    def __await__(self) -> Generator[Future[None], None, Any]:
        yield from self.ended.__await__()
        if self._failure is not None:
            raise self._failure
        return self._result


def _tracked(method: AsyncMethod) -> AsyncMethod:
    """Make a method of `Injection` check the limits, and keep its coroutine so that a missing `await` is found."""

    @wraps(method)
    def call(injection: Injection, *arguments: Any, **options: Any) -> Any:
        injection._check_limits()
        coroutine = method(injection, *arguments, **options)
        injection._calls.append(coroutine)
        return coroutine

    return cast(AsyncMethod, call)


class Injection:
    """One fault from its start to its end.

    The fault's actor gets this object as its `nemesis`.  Actors never import this module.  They know the object by a
    protocol, which documents the methods: `faults.fault.Nemesis`, or `ReactiveNemesis` for a reactive fault.

    `in_plan` says that the plan has the fault exactly as it runs.  Otherwise the event "injected" must describe it.
    `from_reactive_fault` says that the fault is the child of a reactive fault.
    """

    def __init__(
        self, planned: PlannedFault, faults: Faults, *, in_plan: bool = True, from_reactive_fault: bool = False
    ) -> None:
        self.planned = planned
        self.nodes = range(faults.plan.cluster.nodes)
        self.leader: int | None = None
        """The leader that was found, if the fault aims at the leader."""
        self.state: dict[str, Any] = {}
        self.started: Future[str | None] = Future()
        """Resolves to None when the fault is in force, or to the reason why it was skipped."""
        self.ended: Future[int] = Future()
        """Resolves to the number of hits when the fault has ended."""
        self._faults = faults
        self._backend = faults.backend
        self._in_plan = in_plan
        self._from_reactive_fault = from_reactive_fault
        self._end_requested: Future[None] = Future()
        self._children: dict[str, Injection] = {}
        self._calls: list[Coroutine[Any, Any, Any]] = []
        self._sent_requests: dict[str, SentRequest] = {}  # the latest request of each client of `send`

    # The life cycle

    def begin(self) -> Injection:
        """Start the fault in the background, and return this injection."""
        spawn(self._run())
        return self

    def end(self) -> Future[int]:
        """End the fault, unless it has ended already.  The result resolves to the number of hits."""
        self._end_requested.set()
        return self.ended

    async def _run(self) -> None:
        fault = self.planned.fault
        if isinstance(fault, Member):  # wait before the leader is looked up, because it may change during the wait
            await wait_until_removable(self._faults, None if self.planned.leader else fault.nodes[0])
        if self.planned.leader and not await self._aim_at_leader():
            return
        actor = self._create_actor()
        start_proof = await self._start(actor)
        if start_proof is not None:
            await self._end_requested
            await self._stop(actor, start_proof)

    async def _aim_at_leader(self) -> bool:
        """Move the fault to the current leader.  If there is none, skip the fault and return False."""
        timeout_ns = max(LEADER_TIMEOUT_NS, self._faults.plan.cluster.deadline_ns)
        electable = self._faults.plan.electable  # the number of nodes that can lead
        # With `leader_of`, the fault reuses the leader that an earlier fault has found.
        earlier = self._faults.injection_of(self.planned.leader_of) if self.planned.leader_of else None
        found: int | str | None = None if earlier is None else earlier.leader
        if found is None:
            found = await find_leader(
                self._backend, electable, timeout_ns=timeout_ns, is_cancelled=lambda: self._end_requested.done
            )
        if isinstance(found, str):
            needs = ",".join(self.planned.fault.needs())
            self._skip(NotDone(found, {"needs": needs}), entry=fault_entry(self.planned))
            return False
        self.leader = found
        self.planned = aim_at_leader(self.planned, found, electable)
        self._in_plan = False
        return True

    def _create_actor(self) -> AnyActor:
        """Return the object that starts and stops the fault."""
        fault, faults = self.planned.fault, self._faults
        if isinstance(fault, Member):
            return MemberChange(fault, self, faults)
        if isinstance(fault, ReactiveFault):
            return ACTORS[type(fault)](fault, self, faults)
        if isinstance(fault, Lag):
            return LaggingNode(fault, self._backend, faults.recorder)
        if isinstance(fault, Failover):
            return AbsentNode(fault, self.planned.id, faults, faults.end_all_but_failovers)
        if isinstance(fault, Burst):
            return BurstOfLoad(faults.clients)
        if isinstance(fault, Operator):
            return OperatorAction(fault, faults.plan, self._backend, faults.clients, leader=self.leader)
        if isinstance(fault, Signer):
            return SignerRequests(fault, self.planned.id, faults.plan, self._backend, faults.recorder, faults.clients)
        return fault_of(fault) if isinstance(fault, Custom) else fault

    async def _start(self, actor: AnyActor) -> Proof | None:
        """Put the fault in force, and return the proof.  Return None if the fault had to be skipped."""
        duration_ns = self.planned.duration_ns
        self._record_injected()  # first, so that every effect of the fault comes after this event
        try:
            proof = await self._call_actor(actor.start)
        except NotDone as error:
            await self._end_children()
            self._skip(error)
            return None
        if proof:
            self._record("observed", proof)
        if duration_ns is not None:
            self._backend.call_at(self._backend.now() + duration_ns, self._end_on_schedule)
        self.started.set()
        return proof

    async def _stop(self, actor: AnyActor, start_proof: Proof) -> None:
        """Undo the fault, end its children, and record the result."""
        begun = self._backend.now()
        problem = ""
        try:
            proof = await self._call_actor(actor.stop)
        except NotDone as error:
            proof, problem = error.proof, str(error)
        child_hits = await self._end_children()
        if self._children and "bites" not in start_proof:
            proof = {"bites": child_hits, **proof}  # the actor's own count takes precedence
        # A fault that could not be undone never gets the stage "lifted", which makes the verdict unknown.
        self._record("observed" if problem else "lifted", proof, problem, begun=begun)
        self.ended.set(int(start_proof.get("bites", 0)) + int(proof.get("bites", 0)))

    def _skip(self, error: NotDone, **event_fields: Any) -> None:
        self._record("skipped", error.proof, f"could not be put in force: {error}", **event_fields)
        self.started.set(str(error))
        self.ended.set(0)

    def _end_on_schedule(self) -> None:
        """End a fault whose duration is over.  If the plan's clock has stood still meanwhile, it lasts longer."""
        timetable, end_ns = self._faults.timetable, planned_end(self.planned)
        if timetable.may_wait and self._in_plan and end_ns is not None:
            # One nanosecond early, because a checkpoint at `end_ns` may be waiting for this fault.
            timetable.call_at(end_ns - 1, self._end_requested.set)
        else:
            self._end_requested.set()

    async def _call_actor(self, method: Callable[[Any], Awaitable[int | Proof | None]]) -> Proof:
        """Call the actor's `start` or `stop`, and return the proof.  Any error in a user's fault becomes NotDone."""
        try:
            awaitable = method(self)
            if not isawaitable(awaitable):
                raise NotDone(f"{method.__qualname__} is to be defined by async def")
            result = await awaitable
            self._check_calls_were_awaited()
            if isinstance(result, dict):
                return result
            return {} if result is None else {"bites": int(result)}
        except Exception as error:
            if not isinstance(self.planned.fault, Custom):
                raise
            problem = str(error) if isinstance(error, NotDone) else describe(error)
            if isinstance(error, RuntimeError) and "event loop" in str(error):  # asyncio has no class for this error
                problem += "; asyncio does not run here, so wait with nemesis.sleep"
            # A node or a backend may refuse the start.  After any other error, the state of the cluster is not known.
            # The key "fault_lost" says that, and makes the verdict unknown.
            refused = isinstance(error, OperationFailed | Unsupported) and not self.started.done
            raise NotDone(problem, {} if refused else {"fault_lost": f"{self.planned.what}: {problem}"}) from None

    def _check_calls_were_awaited(self) -> None:
        never_awaited = [call for call in self._calls if getcoroutinestate(call) == CORO_CREATED]
        for call in never_awaited:
            call.close()
        if never_awaited:
            raise NotDone(f"nemesis.{cast(Any, never_awaited[0]).__name__} was called without await")

    async def _end_children(self) -> int:
        """End the child faults, wait for the requests of `send`, and return the children's hits.

        The faults come first, because one of them may be blocking a request.
        """
        endings = [child.end() for child in self._children.values()]
        hits = sum([await ended for ended in endings])
        for request in self._sent_requests.values():
            await request.ended
        return hits

    def _record_injected(self) -> None:
        planned = self.planned
        if self._in_plan:
            self._record("injected", {}, planned.what)
            return
        # `needs` lists the capabilities that a backend must have to inject the fault.
        evidence: Proof = {"needs": ",".join(planned.fault.needs())}
        if self._from_reactive_fault:
            evidence[PLANNED_FAULT_KEY] = msgspec.json.encode(storable(planned)).decode()
        self._record("injected", evidence, planned.what, entry=fault_entry(planned))

    def _record(self, stage: Any, proof: Proof, note: str = "", **event_fields: Any) -> None:
        now = self._backend.now()
        event = FaultEvent(fault=self.planned.id, stage=stage, t=now, evidence=proof, note=note, **event_fields)
        self._faults.recorder.record(event)

    # The protocol `Nemesis`

    async def apply(self, fault: BaseFault | None = None) -> Proof:
        """Have the backend start the planned fault, or `fault` in its place.  Raises NotDone."""
        if isinstance(self.planned.fault, PauseHolder):
            return await self._pause_lock_holder()
        proof = await self._call_backend(self._backend.inject, fault)
        if isinstance(self.planned.fault, Twins):  # a node now runs twice, and both instances must get writes
            self._faults.clients.twins.begin(self.planned.fault.nodes)
        return proof

    async def undo(self, fault: BaseFault | None = None) -> Proof:
        """Have the backend end the planned fault, or `fault` in its place.  Raises NotDone."""
        twin_writes = self._faults.clients.twins.end() if isinstance(self.planned.fault, Twins) else {}
        proof = await self._call_backend(self._backend.lift, fault) | twin_writes
        if isinstance(self.planned.fault, PauseHolder):
            await self._end_children()
            self._faults.clients.resume(self.planned.fault.node)
        return proof

    async def _pause_lock_holder(self) -> Proof:
        """Wait until a client acquires a lock, and pause the clients of its node."""
        holder = self._faults.clients.pause_holder()

        async def give_up_at_the_end() -> None:
            await self._end_requested
            holder.set(_NO_HOLDER)

        spawn(give_up_at_the_end())
        if (node := await holder) == _NO_HOLDER:
            raise NotDone("no client acquired a lock")
        self.planned = replace(self.planned, fault=PauseHolder(node=node))
        try:
            proof = await self._call_backend(self._backend.inject, None)
            if proof == IN_NODE:
                # The clients run inside the node.  A child fault pauses it, so that checkers know why it is silent.
                await self.inject("pause", nodes=[node], required=False)
        except NotDone:
            self._faults.clients.resume(node)
            raise
        return {"node": node, **proof}

    async def _call_backend(self, action: Callable[[PlannedFault, FaultDone], None], fault: BaseFault | None) -> Proof:
        """Call the backend's `inject` or `lift`, and wait for its proof.  A given `fault` replaces the planned one."""
        done: Future[tuple[Proof, str | None]] = Future()
        planned = self.planned if fault is None else replace(self.planned, fault=fault, start=At(self._backend.now()))
        action(planned, lambda proof, problem: done.set((proof, problem)))
        proof, problem = await done
        if problem is not None:
            raise NotDone(problem, proof)
        return proof

    @cached_property
    def random(self) -> Random:
        return stream(self._faults.plan.seed, "nemesis", self.planned.id)

    @_tracked
    async def inject(self, kind: str, **fields: Any) -> str:
        """Start a bundled fault as a child of this one.  Return its id once it is in force."""
        table = {"required": self.planned.required, **fields, "fault": kind}
        child_id = self._next_child_id()
        planned = planned_fault(table, self._faults.plan, id=child_id, at_ns=self._backend.now())
        makes_nodes_byzantine = bool(seats_of([planned]))
        if isinstance(planned.fault, Custom | Leave | Failover | Burst) or makes_nodes_byzantine:
            raise NotDone(f"a fault cannot inject {kind}: give that one its own [[faults]] table")
        if reasons := self._faults.obstacles_to(planned):
            raise Unsupported("; ".join(reasons))
        child = self._children[child_id] = Injection(planned, self._faults, in_plan=False)
        if (problem := await child.begin().started) is not None:
            raise NotDone(f"{planned.what}: {problem}")
        return child_id

    def _next_child_id(self) -> str:
        return f"{self.planned.id}/{len(self._children)}"

    def lift(self, fault: str) -> Future[int]:
        """End the child fault with this id."""
        return self._children[fault].end()

    @_tracked
    async def invoke(self, node: int, action: str, value: Any = None, *, object: str = "") -> Any:
        """Send an operation to a node, and return its result.  Raises OperationFailed."""
        return await self._request(f"nemesis/{self.planned.id}", node, action, value, object)

    def send(self, node: int, action: str, value: Any = None, *, object: str = "") -> SentRequest:
        """Send an operation from the first idle client of this fault, without waiting for the answer."""
        self._check_limits()
        names = (f"nemesis/{self.planned.id}/{number}" for number in count())
        client = next(name for name in names if name not in self._sent_requests or self._sent_requests[name].done)
        answer = self._request(client, node, action, value, object)
        self._calls.append(answer)
        request = self._sent_requests[client] = SentRequest(answer)
        return request

    def _request(self, client: str, node: int, action: str, value: Any, object: str) -> Coroutine[Any, Any, Any]:
        clients = self._faults.clients
        fields = {"node": node, "object": object, "action": action, "value": value, "at_ns": self._backend.now()}
        return clients.invoke(planned_operation(self._faults.plan, id=clients.number(), client=client, **fields))

    @_tracked
    async def sleep(self, seconds: float) -> None:
        if not 0 <= seconds * SECOND <= self._faults.plan.load_ns + OVERTIME_NS:
            raise ValueError(f"a sleep of {seconds} s is negative, or much longer than the load")
        await sleep(self._backend, int(seconds * SECOND))

    def _check_limits(self) -> None:
        """Raise NotDone if the actor seems to be in an endless loop."""
        healed_at = self._faults.healed_at
        is_overdue = healed_at is not None and self._backend.now() > healed_at + OVERTIME_NS
        if len(self._calls) >= CALLS_MAX or is_overdue:
            raise NotDone("start or stop does not return; `every_s` and `times` repeat a fault")

    # The protocol `ReactiveNemesis`

    def listen(self, actions: Collection[Action], listener: Listener) -> None:
        """Call `listener` whenever a node performs one of these actions, such as "send", until this fault ends."""

        def while_in_force(step: Step) -> None:
            if not self._end_requested.done:
                listener(step)

        cast(Observable, self._backend).listen(actions, while_in_force)

    def start_child(
        self, fault: BaseFault, description: str, *, duration_ns: int | None = None, step: Step | None = None
    ) -> Injection:
        """Start a child fault at once.  It ends with this fault at the latest.

        A listener passes the node's `step` that it is called for, so that a replay starts the fault at that step.
        The child's `needs` must be among those of this fault.
        """
        child_id = self._next_child_id()
        start = At(self._backend.now()) if step is None else step.trigger()
        planned = PlannedFault(
            id=child_id, fault=fault, start=start, duration_ns=duration_ns, required=False, what=description
        )
        child = self._children[child_id] = Injection(planned, self._faults, in_plan=False, from_reactive_fault=True)
        return child.begin()
