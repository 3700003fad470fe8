"""The last steps of a run: new writes and a read on each core node, and what an operator would do if they fail.

Each node must take a write and answer a read.  Then all nodes must show the new writes.  The other kinds of write come
next, because they may undo these.  The real load comes last (`repeated_load`), and goes on while it meets errors.
Before the harness gives up on requests that time out, it waits much longer for one more try.  If all that has
succeeded, each worker is left alone with new work (`worker_turns`).

In a large cluster, the plan limits the writes on idle nodes, which took no such write during the load.  All nodes are
still read.

`checkers.service.recovery` judges them.  The steps end as soon as that checker has nothing to report.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from itertools import count, cycle, islice

from msgspec import UNSET
from msgspec.structs import replace

from checkers import client_errors
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import Span
from checkers.history import RECOVERY, Complete, History, Invoke, ObjectEntry, Phase
from checkers.service import repeated_load
from checkers.service.absent_nodes import TRIES_MIN
from checkers.service.errors import ERRORS_MIN, is_error
from checkers.service.lasting_refusals import is_refused_repeatedly, is_users_action, is_users_refusal
from checkers.service.new_writes import FIRST_VALUE, lags, must_spread
from checkers.service.recovery import NAME, not_recovered
from faults.streams import stream
from harness.backends.backend import Answer, Op
from harness.plan.custom import workload_of
from harness.plan.limits import SECOND
from harness.plan.steps import planned_fault
from harness.run.after_heal.new_requests import new_write, reads_of
from harness.run.after_heal.observer import PAUSES_IN_WAIT, Observer
from harness.run.after_heal.repeated_load import RepeatedLoad, Series
from harness.run.after_heal.spare_operations import stocks_of
from harness.run.after_heal.worker_turns import WorkerTurns
from harness.run.faults.nemesis import Faults, Injection
from harness.run.tasks import Future, sleep
from harness.subjects.adapter.adapter import RECOVER, RECOVER_SECONDS

ROUNDS_MIN, SENDS_MAX = TRIES_MIN, 8
POLLS = 50
"""A long deadline has about so many tries of a request that is refused at once."""
SERIES_MAX = 1000
WRITE, READ = "(write)", "(read)"


class Recovery:
    """The steps for the plan of `observer`.  A plan without `recovery` has none."""

    def __init__(self, observer: Observer, faults: Faults) -> None:
        self._observer, self._faults = observer, faults
        self._plan, self._backend, self._recorder = observer.plan, faults.backend, observer.recorder
        self._values = count(FIRST_VALUE)
        self._spare = stocks_of(self._plan)
        self._healed = self._backend.now()
        self._written: list[Op] = []  # the new writes that nodes have acknowledged
        self._shows_new_writes = True  # if none shows, no single worker is to blame
        self._repeats_load = self._plan.recovery is not None and self._plan.recovery.repeats_load
        self._refused: list[Series] = []  # the user's actions that are still refused after a deadline
        self._timeout_ns = self._plan.operation_timeout_ns
        self._has_operator = self._plan.recovery is not None and self._plan.recovery.operator

    async def write_again(self) -> None:
        """Try until the nodes serve, or the deadline is over.  Then ask the operator, and try once more."""
        if self._plan.recovery is None or all(check.name != NAME for check in self._recorder.history.header.checks):
            return
        has_served = await self._served()
        if (self._refused or not has_served) and await self.operator():
            has_served = await self._served()
        if has_served and self._shows_new_writes and any(role.workers for role in self._plan.roles):
            await WorkerTurns(self._observer, self._faults, self._values, self._spare, self._ending).take_turns()

    async def _served(self) -> bool:
        objects = [entry for entry in self._plan.objects if entry.has_code and workload_of(entry).example[0]]
        firsts = {entry.workload or entry.type: entry for entry in reversed(objects)}.values()
        if not await self._succeed([(entry, step) for entry in firsts for step in (WRITE, READ)]):
            return False
        if self._plan.recovery and self._plan.recovery.reads_new_writes:
            await self._await_new_writes()
        if not await self._succeed([(entry, step) for entry in firsts for step in self._others(entry)]):
            return False
        return not self._repeats_load or await self._repeat_load()

    async def _repeat_load(self) -> bool:
        """A crashed node may have had the only copy of a key.  `crashes` reports that run."""
        evidence = Evidence(self._recorder.history)
        writes = [op for op in evidence.recovery if op.writes and not op.final]
        serving = {op.node for op in writes if op.ok}
        new_writes = [op for op in writes if not repeated_load.series_of(op)]
        takes_no_write = not serving and bool(new_writes)
        if takes_no_write or evidence.crashes:
            return True
        load = RepeatedLoad(
            self._plan, self._backend, self._send, self._values, self._observer.core, serving, self._spare
        )
        series = load.series_of(evidence, self._plan.objects)
        self._refused = []
        if not await self._each_is_served(load, series):
            return False
        self._refused = [refused for refused in self._refused if not await load.serves_another_value(refused)]
        series = [served for served in series if served not in self._refused]
        errors = map(is_error, repeated_load.on_serving_nodes(self._requests()))
        return not any(errors) or await self._go_on_while_errors(load, series)

    async def _each_is_served(self, load: RepeatedLoad, series: list[Series]) -> bool:
        """Return whether each series is served, or noted in `_refused`.  A refusal that may be right must hide no bug.

        Each series has its own deadline, so the time that the others took is not held against the subject.  But the
        run waits for only one refusal, because a sold-out system would cost a deadline for each object.
        """
        header = self._recorder.history.header
        is_served = partial(load.is_served, pause_ns=self._pause_ns)
        for next_series in series:
            if self._refused:
                if await is_served(next_series, within_ns=0):
                    continue
                if is_refused_repeatedly(header, self._requests()):
                    self._refused.append(next_series)
                    continue
            if await is_served(next_series, within_ns=self._observer.deadline_ns, goes_on=self._waits_longer):
                continue
            if not is_users_refusal(header, self._requests()[-1]):
                return False
            self._refused.append(next_series)
        return True

    async def _go_on_while_errors(self, load: RepeatedLoad, series: list[Series]) -> bool:
        """A single error may be that of a connection that a fault has broken.  Errors that go on are not normal."""
        until, errors_before = self._backend.now() + self._observer.deadline_ns, 0
        for next_series in islice(cycle(series), SERIES_MAX):
            if not await self._each_is_served(load, [next_series]):
                return False
            sent = repeated_load.on_serving_nodes([op for op in self._requests() if repeated_load.series_of(op)])
            if len(sent) >= repeated_load.CLEAN_MIN and repeated_load.has_come_to_rest(sent):
                break
            errors = sum(map(is_error, sent))
            if errors >= ERRORS_MIN and self._backend.now() >= until:
                break
            if errors > errors_before:
                errors_before = errors
                await sleep(self._backend, self._pause_ns)
        return True

    async def _send(self, series: int, node: int, op: Op) -> Answer:
        writes = not workload_of(self._recorder.objects.get(op.object)).is_read(op.action, op.value)
        role = f"{repeated_load.series_name(series)}.{RECOVERY}"
        return (await self._observer.survey([node], op, writes=writes, role=role, timeout_ns=self._timeout_ns))[node]

    def _waits_longer(self) -> bool:
        """Let each further request wait for half a deadline, if the latest ones have timed out.  Return if that is new.

        A long poll answers later than our clients wait.  If it now succeeds, the run is unknown, and not invalid.
        """
        longer_ns = self._observer.deadline_ns // 2
        if self._timeout_ns >= longer_ns or not self._repeats_load:
            return False
        header = self._recorder.history.header
        latest = {op.node: op for op in self._requests() if op.writes or is_users_action(header, op)}
        if not any(op.complete.error == client_errors.TIME_OUT for op in latest.values()):
            return False
        self._timeout_ns = longer_ns
        return True

    def _requests(self) -> list[Operation]:
        """Return the requests after the final reads."""
        return Evidence(self._ending()).recovery

    @property
    def _pause_ns(self) -> int:
        return max(self._observer.poll_ns, self._observer.deadline_ns // POLLS)

    async def _await_new_writes(self) -> None:
        """Read all nodes until they show the new writes.  The last reads begin when their time is over."""
        observer, backend = self._observer, self._backend
        begun = backend.now()
        until, is_prolonged = begun + observer.spread_ns, False
        reads = list(self._reads_of_new_writes())
        while reads:
            asked_at = backend.now()
            await self._failed([(node, read) for read in reads for node in observer.core], writes=False)
            missing = list(lags(Evidence(self._ending())))
            self._shows_new_writes = not any(lag.is_total for lag in missing)
            if not missing:
                return
            if asked_at >= until:
                if is_prolonged or not self._is_busy(since=begun):
                    return
                until, is_prolonged = until + observer.busy_extra_ns, True
            pause_ns = max(observer.poll_ns, (backend.now() - begun) // PAUSES_IN_WAIT)
            await sleep(backend, max(0, min(pause_ns, until - backend.now())))

    def _reads_of_new_writes(self) -> Iterator[Op]:
        for entry in filter(must_spread, self._plan.objects):
            written = [(op.action, op.value) for op in self._written if op.object == entry.name]
            if not written:
                continue
            covering_reads = workload_of(entry).covering_reads
            final_reads = [(op.action, op.value) for op in entry.finals if op.reads]
            reads = covering_reads(written) if covering_reads else final_reads
            yield from (Op(entry.name, entry.type, action, value) for action, value in reads)

    def _ending(self) -> History:
        """Return the history since the final reads began.  Indexing all of it for each read would be slow."""
        events = self._recorder.history.events
        first = next(index for index in reversed(range(len(events))) if isinstance(events[index], Phase))
        header = replace(self._recorder.history.header, core=list(self._observer.core))
        return History(header, events[first:])

    def _is_busy(self, *, since: int) -> bool:
        return Evidence(self._recorder.history).starvation(Span(since, self._backend.now())) is not None

    async def _succeed(self, steps: list[tuple[ObjectEntry, str]]) -> bool:
        observer, backend = self._observer, self._backend
        # The final reads may have used up the deadline, and a single request can fail by chance.
        until = max(self._healed + observer.deadline_ns, backend.now() + observer.deadline_ns // 2)
        waiting = [(entry, step, self._nodes_for(entry, step)) for entry, step in steps]
        is_prolonged = False
        for rounds in count(1):
            waiting = [(entry, step, await self._try(entry, step, nodes)) for entry, step, nodes in waiting if nodes]
            if not any(nodes for _, _, nodes in waiting):
                return True
            have_had_their_time = observer.given_up.issuperset(node for _, _, nodes in waiting for node in nodes)
            is_over = rounds >= ROUNDS_MIN and (backend.now() >= until or have_had_their_time)
            # Indexing the history is slow, so the checker is not asked after each round.
            if (is_over or rounds.bit_count() == 1) and self._may_end(is_over=is_over):
                return True
            if is_over and not have_had_their_time and self._waits_longer():
                continue
            if is_over:
                if have_had_their_time or is_prolonged or not self._is_busy(since=self._healed):
                    break
                until, is_prolonged = backend.now() + observer.busy_extra_ns, True
            await sleep(backend, self._pause_ns)
        return False

    def _may_end(self, *, is_over: bool) -> bool:
        """If nothing at all has succeeded, the checker demands nothing.  But the system may only need its deadline."""
        evidence = Evidence(self._recorder.history)
        has_served = any(op.ok for op in (*evidence.operations, *evidence.recovery))
        return (has_served or is_over or not self._repeats_load) and not any(not_recovered(evidence))

    def _nodes_for(self, entry: ObjectEntry, step: str) -> tuple[int, ...]:
        """Return the core nodes that get this step.  Among the idle nodes, those that a fault has hit come first."""
        core = self._observer.core
        idle_max = self._plan.recovery.idle_writers_max if self._plan.recovery else UNSET
        if step == READ or idle_max is UNSET:
            return core
        evidence = Evidence(self._recorder.history)
        action = workload_of(entry).a_write[0] if step == WRITE else step
        serving = evidence.serving(entry.type, action)
        if not serving.side_by_side:  # only the leader may take the write, and any node may lead now
            return core
        idle = [node for node in core if node not in serving.nodes]
        stream(self._plan.seed, "idle writers").shuffle(idle)
        hit = {node for fault in evidence.header.faults for node in fault.nodes}
        idle.sort(key=lambda node: node not in hit)
        writers = serving.nodes.union(idle[:idle_max])
        return tuple(node for node in core if node in writers)

    def _others(self, entry: ObjectEntry) -> list[str]:
        """Return the other kinds of writes that have succeeded on an object of this type."""
        workload, events, objects = workload_of(entry), self._recorder.history.events, self._recorder.objects
        others = workload.after(workload.a_write[1]) if self._plan.recovery and self._plan.recovery.each_write else ()
        ok = {event.op for event in (events if others else ()) if isinstance(event, Complete) and event.outcome == "ok"}
        served = (event for event in events if isinstance(event, Invoke) and event.op in ok and event.action in others)
        return sorted({op.action for op in served if op.object in objects and objects[op.object].type == entry.type})

    async def _try(self, entry: ObjectEntry, step: str, nodes: tuple[int, ...]) -> tuple[int, ...]:
        """Return those of `nodes` on which the step did not succeed.  An action follows a new write on its node."""
        workload, follows = workload_of(entry), step not in (WRITE, READ)
        if follows and workload.linearizable and len(nodes) > 1:  # another node's write would make a cas fail
            return tuple([node for node in nodes if await self._try(entry, step, (node,))])
        first = [(node, op) for node in nodes for op in self._request(entry, step == READ, node)]
        failed = await self._failed(first, writes=step != READ)
        if step == WRITE:
            self._written += [op for node, op in first if node not in failed]
        then = [(node, op) for node, op in first if follows and node not in failed]
        then = [(node, Op(op.object, op.type, step, workload.after(op.value)[step])) for node, op in then]
        for _ in range(SENDS_MAX):  # on a lossy network, two requests in a row may seldom succeed
            again = await self._failed(then, writes=True)
            then = [(node, op) for node, op in then if node in again]
        return failed + again

    async def _failed(self, requests: list[tuple[int, Op]], *, writes: bool) -> tuple[int, ...]:
        send = partial(self._observer.survey, writes=writes, role=RECOVERY, timeout_ns=self._timeout_ns)
        asked = [(node, send([node], op)) for node, op in requests]
        return tuple(dict.fromkeys([node for node, answers in asked if (await answers)[node].outcome != "ok"]))

    def _request(self, entry: ObjectEntry, reads: bool, node: int) -> Iterator[Op]:
        """Yield the request, unless the type has no such request for this node."""
        value = next(self._values)
        if reads:
            yield from reads_of(entry)
        elif (write := new_write(self._plan, entry, node, value)) is not None:
            yield write

    async def operator(self) -> bool:
        """Call the adapter's `recover`, at most once in a run.  Return whether there is one, and it has returned."""
        has_operator, self._has_operator = self._has_operator, False
        for node in self._observer.core if has_operator else ():
            answered, until = Future[Answer](), self._backend.now() + RECOVER_SECONDS * SECOND
            self._backend.invoke(node, Op("", "", RECOVER), answered.set)
            self._backend.call_at(until, partial(answered.set, Answer("info", error=client_errors.TIME_OUT)))
            answer = await answered
            if answer.outcome == "fail":  # this node has no process that could run it
                continue
            if answer.outcome == "ok" and answer.value is None:
                return False
            if answer.value:
                await self._restart(answer.value)
            self._observer.forget_silence()
            now = self._healed = self._backend.now()
            self._recorder.node(node, "recover", now, now, 0, {"error": answer.error} if answer.error else {})
            return answer.outcome == "ok"
        return False

    async def _restart(self, nodes: list[int]) -> None:
        table = {"fault": "kill", "nodes": nodes, "required": False}
        kill = planned_fault(table, self._plan, id="recover", at_ns=self._backend.now())
        injection = Injection(kill, self._faults, in_plan=False).begin()
        await injection.started
        await injection.end()
