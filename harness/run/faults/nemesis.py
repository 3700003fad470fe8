"""The nemesis starts and ends the faults of a run, and records each step with its proof."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Coroutine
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
from faults.fault import Fault, Proof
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
from harness.run.faults.burst import BurstOfLoad
from harness.run.faults.failover import AbsentNode
from harness.run.faults.lag import LaggingNode
from harness.run.faults.leader import SEARCH_NS, aim_at_leader, find_leader
from harness.run.faults.members import MemberChange, wait_for_turn
from harness.run.faults.operator import OperatorAction
from harness.run.faults.sent_request import SentRequest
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
OVERTIME_NS = 60 * SECOND
"""A user's fault may make so many calls, and go on for so long after the load."""
PLANNED_FAULT_KEY = "planned"
"""The key under which the history has a fault that a reactive fault has started, as the JSON of a plan."""

M = TypeVar("M", bound=Callable[..., Coroutine[Any, Any, Any]])
AnyActor = Fault | MemberChange | Actor | OperatorAction | LaggingNode | AbsentNode | BurstOfLoad | SignerRequests
FaultObstacles = Callable[[PlannedFault], list[str]]
"""Returns the reasons why the subject or the backend rules out a fault."""


class Faults:
    """The faults of one run.  Make it before the backend starts, because triggers must be known by then."""

    def __init__(
        self, plan: Plan, backend: Backend, recorder: Recorder, clients: Clients, obstacles_to: FaultObstacles
    ) -> None:
        self.plan, self.backend, self.recorder, self.clients, self.obstacles_to = (
            plan,
            backend,
            recorder,
            clients,
            obstacles_to,
        )
        self.timetable = clients.timetable
        self.healed_at: int | None = None
        self.load_is_over: Future[None] = Future()
        self.removed: set[int] = set()
        """The nodes that are no members now."""
        self._injected: list[Injection] = []
        for planned in plan.faults:
            if isinstance(planned.start, Trigger):
                watcher = clients if planned.start.is_seen_by_clients else backend
                watcher.when(planned.start, partial(self._due, planned))

    def schedule(self) -> None:
        """Let each fault of the plan begin at its time."""
        if self.timetable.may_wait:  # these timers come first, because a fault may be due at a checkpoint
            for checkpoint in checkpoints(self.plan):
                self.timetable.call_at(checkpoint.at_ns, partial(self._reach, checkpoint))
        for planned in self.plan.faults:
            if isinstance(planned.start, At):
                self.timetable.call_at(planned.start.at_ns, partial(self._due, planned))

    def _reach(self, checkpoint: Checkpoint) -> None:
        if (injection := self.injection_of(checkpoint.fault)) is None:
            return
        stage = injection.started if checkpoint.stage == "started" else injection.ended
        if not stage.done:
            spawn(self._wait_at(checkpoint, stage))

    async def _wait_at(self, checkpoint: Checkpoint, stage: Awaitable[object]) -> None:
        wait = await self.timetable.wait_for(stage, at_ns=checkpoint.at_ns)
        now = self.backend.now()
        self.recorder.node(0, LOAD_WAITED, now, now, 0, {"fault": checkpoint.fault, **wait._asdict()})

    def _due(self, planned: PlannedFault) -> None:
        if self.healed_at is None:
            self.inject(planned)

    def injection_of(self, id: str) -> Injection | None:
        return next((injection for injection in self._injected if injection.planned.id == id), None)

    def inject(self, planned: PlannedFault) -> Injection:
        injection = Injection(planned, self)
        self._injected.append(injection)
        return injection.begin()

    def end_load(self) -> None:
        """For reactive faults, which only a simulator has."""
        cast(Observable, self.backend).end_load()
        self.load_is_over.set()

    async def heal(self) -> None:
        """End all faults, and wait until that is confirmed."""
        self.healed_at = self.backend.now()
        for ended in [injection.end() for injection in self._injected]:
            await ended

    async def others_lifted(self) -> None:
        """Wait until all faults are lifted but failovers, which outlast them.  Call this during `heal`."""
        for injection in self._injected:
            if not isinstance(injection.planned.fault, Failover):
                await injection.end()


def _call(method: M) -> M:
    """Count the calls of a method, and keep them, so that a call without `await` is found."""

    @wraps(method)
    def call(injection: Injection, *arguments: Any, **options: Any) -> Any:
        injection._check_limits()
        injection._calls.append(method(injection, *arguments, **options))
        return injection._calls[-1]

    return cast(M, call)


class Injection:
    """One fault from its start to its end.  To the fault itself, this object is the `faults.fault.Nemesis`.

    To a reactive fault it is the `ReactiveNemesis`.  The actors know only such protocols, and never import this module.

    `started` gives the problem if the fault could not be put in force, else None.  `ended` gives the number of its
    effects.
    """

    def __init__(self, planned: PlannedFault, faults: Faults, *, in_plan: bool = True, is_strike: bool = False) -> None:
        self.planned = planned
        self.nodes = range(faults.plan.cluster.nodes)
        self.leader: int | None = None
        """The node from which it counts, if it aims at the leader."""
        self.state: dict[str, Any] = {}
        self.started: Future[str | None] = Future()
        self._faults = faults
        self._backend = faults.backend
        self._in_plan = in_plan
        self._is_strike = is_strike
        self._due: Future[None] = Future()
        self.ended: Future[int] = Future()
        self._children: dict[str, Injection] = {}
        self._calls: list[Coroutine[Any, Any, Any]] = []
        self._sent: dict[str, SentRequest] = {}  # the latest request of each client of `send`

    def begin(self) -> Injection:
        spawn(self._begin())
        return self

    async def _begin(self) -> None:
        if isinstance(fault := self.planned.fault, Member):  # before it aims, because the leader may change meanwhile
            await wait_for_turn(self._faults, None if self.planned.leader else fault.nodes[0])
        await (self._aim() if self.planned.leader else self._live(self._actor()))

    def end(self) -> Future[int]:
        """End the fault, if it has not ended.  Return the number of its effects."""
        self._due.set()
        return self.ended

    def _actor(self) -> AnyActor:
        """Return the object that starts and stops the fault."""
        fault = self.planned.fault
        if isinstance(fault, Member):
            return MemberChange(fault, self, self._faults)
        if isinstance(fault, ReactiveFault):
            return ACTORS[type(fault)](fault, self, self._faults)
        if isinstance(fault, Lag):
            return LaggingNode(fault, self._backend, self._faults.recorder)
        if isinstance(fault, Failover):
            return AbsentNode(fault, self.planned.id, self._faults, self._faults.others_lifted)
        if isinstance(fault, Burst):
            return BurstOfLoad(self._faults.clients)
        if isinstance(fault, Operator):
            return OperatorAction(fault, self._faults.plan, self._backend, self._faults.clients)
        if isinstance(fault, Signer):
            faults = self._faults
            return SignerRequests(fault, self.planned.id, faults.plan, self._backend, faults.recorder, faults.clients)
        return fault_of(fault) if isinstance(fault, Custom) else fault

    async def _aim(self) -> None:
        within_ns = max(SEARCH_NS, self._faults.plan.cluster.deadline_ns)
        count = self._faults.plan.electable
        earlier = self._faults.injection_of(self.planned.leader_of) if self.planned.leader_of else None
        found: int | str | None = None if earlier is None else earlier.leader
        if found is None:
            found = await find_leader(self._backend, count, within_ns=within_ns, cancelled=lambda: self._due.done)
        if isinstance(found, str):
            needs = ",".join(self.planned.fault.needs())
            self._skip(NotDone(found, {"needs": needs}), entry=fault_entry(self.planned))
        else:
            self.leader = found
            self.planned, self._in_plan = aim_at_leader(self.planned, found, count), False
            await self._live(self._actor())

    def _skip(self, error: NotDone, **more: Any) -> None:
        self._record("skipped", error.proof, f"could not be put in force: {error}", **more)
        self.started.set(str(error))
        self.ended.set(0)

    async def _live(self, fault: AnyActor) -> None:
        planned, backend = self.planned, self._backend
        # Recorded before the fault begins, so that every effect of the fault comes after this event.
        if self._in_plan:
            self._record("injected", {}, planned.what)
        else:
            evidence: Proof = {"needs": ",".join(planned.fault.needs())}
            if self._is_strike:
                evidence[PLANNED_FAULT_KEY] = msgspec.json.encode(storable(planned)).decode()
            self._record("injected", evidence, planned.what, entry=fault_entry(planned))
        try:
            first = await self._step(fault.start)
        except NotDone as error:
            await self._end_children()
            self._skip(error)
            return
        if first:
            self._record("observed", first)
        if planned.duration_ns is not None:
            backend.call_at(backend.now() + planned.duration_ns, self._end_on_schedule)
        self.started.set()
        await self._due
        begun, problem = backend.now(), ""
        try:
            last = await self._step(fault.stop)
        except NotDone as error:
            last, problem = error.proof, str(error)
        hits = await self._end_children()
        if self._children and "bites" not in first:
            last = {"bites": hits, **last}
        # Without the stage "lifted", the verdict is unknown.
        self._record("observed" if problem else "lifted", last, problem, begun=begun)
        self.ended.set(int(first.get("bites", 0)) + int(last.get("bites", 0)))

    def _end_on_schedule(self) -> None:
        """End a fault that has had its duration.  If the timetable has waited meanwhile, the fault lasts longer."""
        timetable, end_ns = self._faults.timetable, planned_end(self.planned)
        if timetable.may_wait and self._in_plan and end_ns is not None:
            timetable.call_at(end_ns - 1, self._due.set)  # a checkpoint at `end_ns` may be waiting for this fault
        else:
            self._due.set()

    async def _step(self, method: Callable[[Any], Awaitable[int | Proof | None]]) -> Proof:
        """Call `start` or `stop`, and return the proof.  An error in a user's fault becomes NotDone."""
        try:
            called = method(self)
            if not isawaitable(called):
                raise NotDone(f"{method.__qualname__} is to be defined by async def")
            proof = await called
            if forgotten := [call for call in self._calls if getcoroutinestate(call) == CORO_CREATED]:
                for call in forgotten:
                    call.close()
                raise NotDone(f"nemesis.{cast(Any, forgotten[0]).__name__} was called without await")
            return proof if isinstance(proof, dict) else {} if proof is None else {"bites": int(proof)}
        except Exception as error:
            if not isinstance(self.planned.fault, Custom):
                raise
            problem = str(error) if isinstance(error, NotDone) else describe(error)
            if isinstance(error, RuntimeError) and "event loop" in str(error):  # asyncio has no class for this error
                problem += "; asyncio does not run here, so wait with nemesis.sleep"
            # A node or a backend may refuse the start.  After any other error, the state of the cluster is not known.
            refused = isinstance(error, OperationFailed | Unsupported) and not self.started.done
            raise NotDone(problem, {} if refused else {"fault_lost": f"{self.planned.what}: {problem}"}) from None

    async def _end_children(self) -> int:
        """A request that was sent may wait for the end of a fault, so the faults come first."""
        hits = sum([await ended for ended in [child.end() for child in self._children.values()]])
        for request in self._sent.values():
            await request.ended
        return hits

    def _record(self, stage: Any, proof: Proof, note: str = "", **more: Any) -> None:
        event = FaultEvent(fault=self.planned.id, stage=stage, t=self._backend.now(), evidence=proof, note=note, **more)
        self._faults.recorder.record(event)

    async def apply(self, fault: BaseFault | None = None) -> Proof:
        if isinstance(self.planned.fault, PauseHolder):
            return await self._pause_holder()
        proof = await self._by_backend(self._backend.inject, fault)
        if isinstance(self.planned.fault, Twins):
            self._faults.clients.twins.begin(self.planned.fault.nodes)
        return proof

    async def undo(self, fault: BaseFault | None = None) -> Proof:
        writes = self._faults.clients.twins.end() if isinstance(self.planned.fault, Twins) else {}
        proof = await self._by_backend(self._backend.lift, fault) | writes
        if isinstance(self.planned.fault, PauseHolder):
            await self._end_children()
            self._faults.clients.resume(self.planned.fault.node)
        return proof

    async def _pause_holder(self) -> Proof:
        holder = self._faults.clients.pause_holder()

        async def give_up() -> None:
            await self._due
            holder.set(-1)

        spawn(give_up())
        if (node := await holder) < 0:
            raise NotDone("no client acquired a lock")
        self.planned = replace(self.planned, fault=PauseHolder(node=node))
        try:
            proof = await self._by_backend(self._backend.inject, None)
            if proof == IN_NODE:  # a fault of its own, so that checkers know why the node is silent
                await self.inject("pause", nodes=[node], required=False)
        except NotDone:
            self._faults.clients.resume(node)
            raise
        return {"node": node, **proof}

    async def _by_backend(self, action: Callable[[PlannedFault, FaultDone], None], fault: BaseFault | None) -> Proof:
        """`fault` stands in for the planned one, and is due now."""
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

    @_call
    async def inject(self, kind: str, **fields: Any) -> str:
        table = {"required": self.planned.required, **fields, "fault": kind}
        name = f"{self.planned.id}/{len(self._children)}"
        planned = planned_fault(table, self._faults.plan, id=name, at_ns=self._backend.now())
        if isinstance(planned.fault, Custom | Leave | Failover | Burst) or seats_of([planned]):
            raise NotDone(f"a fault cannot inject {kind}: give that one its own [[faults]] table")
        if reasons := self._faults.obstacles_to(planned):
            raise Unsupported("; ".join(reasons))
        child = self._children[name] = Injection(planned, self._faults, in_plan=False)
        if (problem := await child.begin().started) is not None:
            raise NotDone(f"{planned.what}: {problem}")
        return name

    def listen(self, actions: Collection[Action], listener: Listener) -> None:
        """Show the nodes' steps with these actions to `listener`, until this fault ends.  For reactive faults."""

        def while_in_force(step: Step) -> None:
            if not self._due.done:
                listener(step)

        cast(Observable, self._backend).listen(actions, while_in_force)

    def strike(
        self, fault: BaseFault, what: str, *, duration_ns: int | None = None, step: Step | None = None
    ) -> Injection:
        """Put a fault in force at once.  It ends with this one at the latest.  For reactive faults.

        A listener names the `step` inside which it strikes.  The fault's `needs` must be among those of this one.
        """
        name = f"{self.planned.id}/{len(self._children)}"
        start = At(self._backend.now()) if step is None else step.trigger()
        planned = PlannedFault(id=name, fault=fault, start=start, duration_ns=duration_ns, required=False, what=what)
        child = self._children[name] = Injection(planned, self._faults, in_plan=False, is_strike=True)
        return child.begin()

    def lift(self, fault: str) -> Future[int]:
        return self._children[fault].end()

    @_call
    async def invoke(self, node: int, action: str, value: Any = None, *, object: str = "") -> Any:
        return await self._request(f"nemesis/{self.planned.id}", node, action, value, object)

    def send(self, node: int, action: str, value: Any = None, *, object: str = "") -> SentRequest:
        self._check_limits()
        names = (f"nemesis/{self.planned.id}/{number}" for number in count())
        client = next(name for name in names if name not in self._sent or self._sent[name].done)
        self._calls.append(self._request(client, node, action, value, object))
        request = self._sent[client] = SentRequest(self._calls[-1])
        return request

    def _request(self, client: str, node: int, action: str, value: Any, object: str) -> Coroutine[Any, Any, Any]:
        clients = self._faults.clients
        fields = {"node": node, "object": object, "action": action, "value": value, "at_ns": self._backend.now()}
        return clients.invoke(planned_operation(self._faults.plan, id=clients.number(), client=client, **fields))

    @_call
    async def sleep(self, seconds: float) -> None:
        if not 0 <= seconds * SECOND <= self._faults.plan.load_ns + OVERTIME_NS:
            raise ValueError(f"a sleep of {seconds} s is negative, or much longer than the load")
        await sleep(self._backend, int(seconds * SECOND))

    def _check_limits(self) -> None:
        healed_at = self._faults.healed_at
        if len(self._calls) >= CALLS_MAX or (healed_at is not None and self._backend.now() > healed_at + OVERTIME_NS):
            raise NotDone("start or stop does not return; `every_s` and `times` repeat a fault")
