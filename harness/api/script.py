"""The steps of a scripted run.  Each step acts on the run, and adds itself to a plan that repeats it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec
from msgspec.structs import replace

from checkers.client_errors import NOT_RUNNING
from checkers.effects import effects_of
from checkers.history import CheckEntry, Complete, Invoke
from faults.descriptions import redescribed
from faults.kinds import acts_like
from faults.kinds.byzantine import Byzantine
from faults.kinds.custom import Custom
from faults.kinds.join import Join
from faults.kinds.kill import Kill
from faults.kinds.leave import Leave
from faults.kinds.twins import Twins
from faults.planned import At, PlannedFault
from harness.api.campaigns import require_possible
from harness.fit.checks.claims import with_claims, with_invariants, with_membership
from harness.fit.checks.decisions import with_decisions
from harness.fit.checks.foreign_protocol import with_protocol_checks, within_promises
from harness.fit.fit import RunTarget, with_last_writes
from harness.plan.campaign import Campaign, Load, WorkloadSpec, workload_table
from harness.plan.check import check_nodes, check_object
from harness.plan.claim import check_claim
from harness.plan.compiler import checks_of, load_of, objects_of, takes_under
from harness.plan.custom import fault_of, object_of, workload_named, workload_of
from harness.plan.limits import MILLISECOND, SECOND
from harness.plan.members import MEMBERS
from harness.plan.method_calls import SUFFIX, read_arguments
from harness.plan.observation import observation_named
from harness.plan.plan import Plan, PlannedOperation, nodes_under, seats_of
from harness.plan.reading import decode
from harness.plan.size import check_size
from harness.plan.steps import planned_fault, planned_operation, with_core
from harness.plan.workloads import WORKLOADS
from harness.plan.workloads.workload import as_json
from harness.run.faults.nemesis import Injection
from harness.run.runner import Runner
from harness.run.tasks import sleep, until
from harness.subjects.adapter.adapter import READY
from harness.support.errors import BadInput, OperationFailed, Unsupported, require
from harness.support.named import is_reference, portable, search_in

LOAD_NS_MAX = 3600 * SECOND
OF_CAMPAIGNS = ("recovery", "progress")
"""A script may ask for operations that must fail, and says itself what must succeed."""
INTERVALS_MIN = 3
"""A fault lasts at least so many gossip intervals, unless it acts at once.  A shorter one may meet no message."""
ON_LINKS = {"link": '"latency", latency=100', "partition": '"timeout"', "reset": '"reset_peer"', "toxic": "TYPE, ..."}
"""For faults of links, the toxic that does the like between a client and its own node."""
CALLER = "caller"
"""With a node's number, the client whose methods a script calls."""
READY_EVERY_NS = 100 * MILLISECOND
READY_UNDER_FAULTS_NS = 3 * SECOND
"""The longest wait for a restarted node while other faults are in force, which may keep it from being ready."""


class Script:
    """`runner` has a plan without objects and operations.  Its faults are those that hold from the beginning."""

    def __init__(self, campaign: Campaign, runner: Runner, where: RunTarget) -> None:
        self.directories = [*where.subject.python_path, *campaign.python_path]
        self._campaign = campaign
        self._runner = runner
        self._backend = runner.backend
        self._where = where
        self._seats = tuple(fault for fault in runner.plan.faults if isinstance(fault.fault, Byzantine))
        self._operations: list[PlannedOperation] = []
        self._faults = {fault.id: fault for fault in runner.plan.faults if fault not in self._seats}
        self._in_force: dict[str, tuple[Injection, int]] = {}
        self._workloads: list[WorkloadSpec] = []
        self._stopped: set[int] = set()
        self._load_ns: int | None = None
        self._restarted: set[int] = set()  # the nodes that have not been seen to be ready since
        self._calls_methods = not where.subject.types and MEMBERS not in where.subject.offers

    async def begin(self) -> None:
        """Wait for the faults that hold from the beginning."""
        for name, planned in self._faults.items():
            while (injection := self._runner.faults.injection_of(name)) is None:
                await sleep(self._backend, 1)
            await injection.started
            if isinstance(planned.fault, Join):
                self._in_force[name] = injection, 0

    async def join(self, nodes: Sequence[int]) -> None:
        names = [absence(node).id for node in nodes if node >= 0]
        waiting = 0 < len(names) == len(nodes) and set(names) <= set(self._in_force)
        require(waiting, "join", "nodes", f"{list(nodes)} do not wait to join; name them in Cluster(late=...)")
        await self.lift(names)

    async def invoke(self, node: int, action: str, value: Any, object: str | None, type: str | None, level: str) -> Any:
        self._now()
        check_nodes([node], sorted({*self._runner.plan.core, *self._runner.plan.takers}), f"invoke {action}", "node")
        is_question = object == "" and action in (MEMBERS, "leader") and action in self._where.subject.offers
        name = "" if is_question else self._object(object, type, f"invoke {action}")
        fields = {"node": node, "object": name, "action": action, "value": value, "level": level, "at_ns": self._now()}
        client = self._client_for(name, node)
        operation = planned_operation(self._runner.plan, id=self._runner.clients.number(), client=client, **fields)
        self._operations.append(operation)
        result = await self._runner.clients.invoke(operation)
        return None if operation.type in WORKLOADS and action != "read" else result

    async def call(self, node: int, method: str, arguments: str) -> Any:
        """Call a method of the node's client.  Return the answer as `harness.api.results` takes it."""
        subject = self._where.subject
        if not subject.kind.has_adapter or subject.test_commands:
            raise BadInput(method, "", f"{subject.name} has no adapter with methods to call; use invoke")
        check_nodes([node], self._correct_nodes(), method, "node")
        try:
            read_arguments(arguments)
        except ValueError as error:
            raise BadInput(method, "", str(error)) from None
        self._calls_methods = True
        await self._await_restarted()
        return await self._ask(node, method + SUFFIX, arguments or None)

    def _correct_nodes(self) -> list[int]:
        return [node for node in range(self._runner.plan.cluster.nodes) if node not in seats_of(self._seats)]

    async def _ask(self, node: int, action: str, value: Any = None) -> Any:
        """Send an operation without an object."""
        fields = {"node": node, "object": "", "action": action, "value": value, "at_ns": self._now()}
        number = self._runner.clients.number()
        operation = planned_operation(self._runner.plan, id=number, client=f"{CALLER}{node}", **fields)
        self._operations.append(operation)
        return await self._runner.clients.invoke(operation)

    async def _await_restarted(self) -> None:
        """Wait until the restarted nodes are ready.  The questions are operations, so that a replay asks them, too."""
        patience_ns = READY_UNDER_FAULTS_NS if self._in_force else int(self._where.subject.start_s * SECOND)
        latest = self._backend.now() + patience_ns
        for node in sorted(self._restarted):
            while self._backend.now() < latest:
                await sleep(self._backend, READY_EVERY_NS)
                if not await self._is_starting(node):
                    break
            await sleep(self._backend, 1)  # events at one time would have another order in a replay
        self._restarted.clear()

    async def _is_starting(self, node: int) -> bool:
        try:
            return await self._ask(node, READY) is False
        except OperationFailed as failure:
            return not str(failure).endswith(NOT_RUNNING)  # it is dead again, or has no client that could tell

    def _client_for(self, object: str, node: int) -> str:
        """A script has a session on each node, unless the subject lets a session go from node to node."""
        has_sessions = workload_of(self._runner.recorder.objects.get(object)).sessions
        if has_sessions and self._where.subject.route in (None, "stay"):
            return f"script{node}"
        return "script"

    async def sleep(self, seconds: float) -> None:
        fits = 0 <= seconds * SECOND < LOAD_NS_MAX - self._now()
        require(fits, "sleep", "", f"{seconds} s is negative, or ends after the limit of {LOAD_NS_MAX // SECOND} s")
        await sleep(self._backend, int(seconds * SECOND))

    async def converge(self, seconds: float | None) -> str | None:
        """Wait until the nodes are equal.  Return a message if they are not in time."""
        self._update_plan()
        observer = self._runner.observer()
        absent = nodes_under(Join, (self._faults[name] for name in self._in_force))
        if present := tuple(node for node in observer.plan.core if node not in absent):
            observer.plan = replace(observer.plan, core=present)
        within_ns = observer.deadline_ns if seconds is None else int(min(seconds * SECOND, LOAD_NS_MAX - self._now()))
        if await observer.converge(within_ns):
            return None
        causes = [f"in force: {self._faults[name].what}" for name in self._in_force]
        causes += ["a workload was not stopped"] * (len(self._stopped) < len(self._workloads))
        return "; ".join([f"the nodes did not converge within {within_ns / SECOND:.2f} s", *causes])

    async def inject(self, table: dict[str, Any]) -> tuple[str, str | None]:
        """Start a fault.  Return its id, and the problem if it is not in force."""
        kind = table["fault"]
        name = f"{kind.rpartition(':')[2]}-{len(self._faults)}"
        if kind in ON_LINKS and self._runner.plan.cluster.nodes == 1 and self._where.subject.kind.has_adapter:
            hint = f"is between nodes, and there is only one; for its clients, use cluster.toxic({ON_LINKS[kind]})"
            raise BadInput(kind, "", hint)
        planned = planned_fault(table, self._runner.plan, id=name, at_ns=self._now())
        planned = within_promises(planned, self._where.subject)
        if isinstance(planned.fault, Custom):
            search_in(self.directories)
            fault_of(planned.fault, kind, "")
        message = "is only for campaigns: see knhk.campaign and knhk.run"
        require(not isinstance(planned.fault, Twins), kind, "", message)
        require(isinstance(planned.fault, Byzantine) or not seats_of([planned]), kind, "byzantine", message)
        if isinstance(planned.fault, Byzantine):
            message = f"are correct nodes; make the cluster with byzantine={list(planned.fault.nodes)}"
            require(set(planned.fault.nodes) <= set(seats_of(self._seats)), kind, "nodes", message)
        check_claim(replace(self._runner.plan, faults=(*self._seats, *self._faults.values(), planned)), kind)
        others = [self._faults[name] for name in self._in_force]
        if isinstance(planned.fault, Kill) and planned.required and not planned.leader:
            lasting = [other.fault for other in others if other.duration_ns is None and not other.leader]
            kills = [fault for fault in lasting if isinstance(fault, Kill)]
            dead = [node for kill in kills for node in kill.nodes if node in planned.fault.nodes]
            require(not dead, kind, "nodes", f"{dead} are dead already; required=False allows this")
        require_possible(replace(self._runner.plan, faults=(*others, replace(planned, required=True))), self._where)
        if reasons := self._runner.faults.obstacles_to(planned):  # some faults must be prepared before the nodes start
            raise Unsupported("; ".join(reasons))
        if isinstance(planned.fault, Leave):
            staying = set(self._runner.plan.core).difference(planned.fault.nodes)
            require(bool(staying), kind, "nodes", "at least one correct node must stay")
            self._runner.plan = with_core(self._runner.plan, staying)
        self._faults[name] = planned
        injection = self._runner.faults.inject(planned)
        problem = await injection.started
        if not isinstance(planned.fault, Leave):
            self._in_force[name] = injection, self._backend.now()
        return name, problem

    async def lift(self, names: Sequence[str] | None) -> None:
        """End these faults, or all."""
        least_ns = INTERVALS_MIN * (self._runner.plan.cluster.gossip_interval_ns + self._backend.allowance.timer_ns)
        for name in [name for name in self._in_force if names is None or name in names]:
            (injection, begun), planned = self._in_force.pop(name), self._faults[name]
            at_once = effects_of(acts_like(planned.fault)).at_once
            held = planned.required and planned.duration_ns is None and not at_once
            await until(self._backend, max(begun + held * least_ns, self._backend.now()) + 1)
            lasted_ns = self._backend.now() - begun
            self._faults[name] = replace(planned, duration_ns=min(lasted_ns, planned.duration_ns or lasted_ns))
            await injection.end()
            if effects_of(acts_like(planned.fault)).kills:
                self._restarted.update(planned.fault.touches())
        if self._calls_methods:
            await self._await_restarted()

    async def start_workload(self, table: dict[str, Any], seconds: float) -> int:
        """Start the clients of a `[[workloads]]` table.  Return the workload's number."""
        plan, index, now, source = self._runner.plan, len(self._workloads), self._now(), "workload"
        table = workload_table(as_json({**table, "type": self._type(table["type"], source)}, source))
        spec = decode(table, WorkloadSpec, msgspec.convert, source=source, kind="a workload")
        spec = replace(spec, object=spec.object or f"{workload_named(spec.type).type}{index}")
        load = decode({"duration_s": seconds}, Load, msgspec.convert, source=source, kind="a time")
        campaign = replace(self._campaign, workloads=(spec,), load=load)
        takes = takes_under(plan.faults, self._where.subject.takes)
        check_size(campaign, source)
        objects = objects_of(campaign, plan.takers, source, takes)
        for entry in objects[0]:
            self._object(entry.name, spec.type, source)
        drawn = load_of(campaign, objects, plan.takers, plan.seed, takes, first_index=index)
        ids: dict[int | None, int] = {op.id: self._runner.clients.number() for op in drawn}
        operations = [replace(op, id=ids[op.id], request=ids.get(op.request), at_ns=now + 1 + op.at_ns) for op in drawn]

        def still_wanted(batch: Sequence[PlannedOperation]) -> bool:
            if wanted := index not in self._stopped and self._load_ns is None:
                self._operations += batch
            return wanted

        self._workloads.append(spec)
        self._runner.clients.schedule(sorted(operations, key=lambda op: (op.at_ns, op.id)), still_wanted)
        return index

    async def stop_workload(self, index: int) -> None:
        """Begin no more operations of a workload.  If it is the last one, wait for those that have begun."""
        self._stopped.add(index)
        while len(self._stopped) == len(self._workloads) and self._runner.clients.busy:
            await sleep(self._backend, 10 * MILLISECOND)

    async def end(self, gap_ns: int) -> None:
        """End the script.  The load ends `gap_ns` later."""
        await self.lift(None)
        if (quorum := self._runner.recorder.history.header.quorum) is not None:  # members must be seen to recover
            await sleep(self._backend, quorum.recovery_ns)
        await until(self._backend, MILLISECOND)
        self._load_ns = self._backend.now() + gap_ns
        self._update_plan()

    def plan(self) -> Plan:
        """Return the plan of all steps so far."""
        self._update_plan()
        plan = with_last_writes(replace(self._runner.plan, checks=self._checks()))
        plan = with_claims(plan, self._where.subject)
        plan = with_protocol_checks(plan, self._where.subject)
        plan = with_invariants(plan, self._where.subject)
        plan = with_decisions(plan, self._where.subject)
        if MEMBERS in self._where.subject.offers:
            plan = with_membership(plan, self._where.subject, interval_ns=plan.load_ns)  # only the final views
        names_code = any(is_reference(check.name) for check in plan.checks)
        names_code |= any(isinstance(planned.fault, Custom) for planned in plan.faults)
        return replace(plan, python_path=portable([*self.directories, "."]) if names_code else ())

    def _update_plan(self) -> None:
        plan = self._runner.plan
        operations = tuple(self._operations)
        self._runner.plan = replace(
            plan,
            operations=operations,
            faults=(*self._seats, *self._faults.values()),
            load_ns=self._load_ns or self._backend.now() + MILLISECOND,
            deadline=observation_named(plan.adapter).deadline(plan.cluster, plan.core, operations),
        )

    def _checks(self) -> tuple[CheckEntry, ...]:
        """Return the checks that have something to judge.  A script need not write or read each of its objects."""
        plan, events = self._runner.plan, self._runner.recorder.history.events
        done = {event.op for event in events if isinstance(event, Complete) and event.outcome == "ok"}
        invoked = [event for event in events if isinstance(event, Invoke) and event.op in done]
        written = {event.object for event in invoked if event.action not in ("read", "remove")}
        objects = [entry for entry in plan.objects if entry.workload or entry.name in written]
        campaign = replace(self._campaign, workloads=tuple(self._workloads))
        checks = checks_of(campaign, objects, seats_of(self._faults.values()), plan.campaign)
        named = {check.name for check in campaign.checks}
        by_name = {check.name: check for check in checks if check.name in named or check.name not in OF_CAMPAIGNS}
        if self._runner.observer().probes():
            by_name.setdefault("convergence", CheckEntry("convergence"))
        if "exposure" not in named:
            dial = {"clients_dial": True} if self._where.subject.kind.own_clients else {}
            least = {"reads_min": 0, "writes_min": int(bool(self._workloads))}
            by_name["exposure"] = CheckEntry("exposure", {**least, **dial})
        by_name.setdefault("availability", CheckEntry("availability"))
        judged = [op for op in plan.operations if not op.client.startswith(CALLER)]  # the script judges its calls
        if not any(op.object or op.action != MEMBERS for op in judged) and "availability" not in named:
            del by_name["availability"]
        return tuple(by_name.values())

    def _object(self, name: str | None, type: str | None, source: str) -> str:
        """Add the object to the run if it is new, and return its name."""
        known = self._runner.recorder.objects
        if name in known and type is None:
            return name
        type = self._type(type, source)
        entry = object_of(name or workload_named(type).type, type)
        if entry.name in known:
            other = known[entry.name].type
            require(other == entry.type, source, "type", f'is "{other}" for the object "{entry.name}"')
            return entry.name
        check_object(entry.name, known, source, "object")
        require_possible(replace(self._runner.plan, objects=(entry,), faults=()), self._where)
        self._runner.plan = self._runner.faults.plan = replace(self._runner.plan, objects=(*known.values(), entry))
        known[entry.name] = entry
        return entry.name

    def _type(self, type: str | None, source: str) -> str:
        """Return the name of a bundled workload, or a reference."""
        types = self._where.subject.types
        if type is None and len(types) > 1:
            raise BadInput(source, "type", f"is needed for a new object; one of {', '.join(types)}")
        subject = self._where.subject
        instead = ", only members" if MEMBERS in subject.offers else "; call a method, as in cluster[0].client.get(...)"
        require(bool(types), source, "", f"{subject.name} has no types{instead}")
        type = type or types[0]
        if type not in WORKLOADS:
            search_in(self.directories)
            type = next((name for name in types if workload_named(name).type == type), type)
            workload_named(type, source, "type")
        return self._where.subject.stand_ins.get(type, type)

    def _now(self) -> int:
        now = self._backend.now()
        require(now < LOAD_NS_MAX, self._campaign.name, "", f"a run lasts at most {LOAD_NS_MAX // SECOND} s")
        return now


def seat(node: int) -> PlannedFault:
    """Return a fault that only marks a node as Byzantine."""
    fault = Byzantine(nodes=(node,), strategy="silent")
    what = f"node {node} is Byzantine"
    return PlannedFault(id=f"seat-{node}", fault=fault, start=At(0), duration_ns=1, required=False, what=what)


def absence(node: int) -> PlannedFault:
    """Return the fault that keeps a node away until it joins."""
    return redescribed(PlannedFault(id=f"late-{node}", fault=Join(nodes=(node,)), start=At(0)))
