"""Tests whether the nodes serve again after the heal, with new requests that follow the final reads.

The final reads show that no data was lost.  They do not show that the system still accepts writes.  So the runner calls
`Recovery.write_again`, which takes these steps on the *core* nodes, those that must recover:

1.  Each node gets a write of a new value, and a read.
2.  All nodes are read until they show these new writes.
3.  Each node gets the other kinds of write that the load has used, such as a remove.  They come later because they may
   undo the new writes.
4.  One client sends each action of the load again (`repeated_load`), and keeps doing so while it gets errors.
5.  If all that has succeeded, each background worker is tested on its own (`worker_turns`).

A request that fails is retried until a deadline.  If requests time out, they get one more try with a much longer
timeout.  If steps 1 to 4 still fail, the harness calls the adapter's `recover`, which does what a human operator would,
and takes these steps once more.

In a large cluster, the plan limits how many *idle* nodes get a new write.  A node is idle if it served no such write
during the load.  All nodes are still read.

`checkers.service.recovery` judges the recorded requests.  Retries end as soon as that checker would have nothing to
report, as when only followers still refuse.

Step 4 sends *series*: one request, with those that it needs before and after it, such as an acquire and its release.
An *error* is an exception or a timeout, and differs from a *refusal*, which is a deliberate answer.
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
from checkers.evidence.stuck import MORE_TIME_MAX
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
from harness.run.after_heal.observer import BACKOFF_DIVISOR, Observer
from harness.run.after_heal.repeated_load import RepeatedLoad, Series
from harness.run.after_heal.spare_operations import stocks_of
from harness.run.after_heal.worker_turns import WorkerTurns
from harness.run.faults.nemesis import Faults, Injection
from harness.run.tasks import Future, sleep
from harness.subjects.adapter.adapter import RECOVER, RECOVER_SECONDS

ROUNDS_MIN = TRIES_MIN
"""A step is tried at least this many times, because the checker blames no node for fewer failures."""
SENDS_MAX = 8
"""How many times an action that follows a new write is sent within one try."""
TRIES_PER_DEADLINE = 50
"""The pause between two tries is the deadline divided by this, but at least the observer's poll interval."""
SERIES_MAX = 1000
"""The maximum number of series (requests with those that they need) that step 4 sends while it gets errors."""
WRITE, READ = "(write)", "(read)"
"""In the methods below, a `step` says what to send to an object: WRITE for a new write, READ for its final reads, or
the name of another write action, such as "remove".
"""


class Recovery:
    """Sends the new requests of one run.  It does nothing if the plan has no `recovery`, as in a script."""

    def __init__(self, observer: Observer, faults: Faults) -> None:
        self._observer, self._faults = observer, faults
        self._plan, self._backend, self._recorder = observer.plan, faults.backend, observer.recorder
        self._values = count(FIRST_VALUE)
        self._spare = stocks_of(self._plan)  # unsent operations of the plan, which supply values for a user's actions
        self._healed_at = self._backend.now()
        self._written: list[Op] = []  # the new writes that nodes have acknowledged
        self._shows_new_writes = True  # False if step 2 finds none of the new writes; step 5 is then pointless
        self._refused: list[Series] = []  # the user's actions that are still refused after a deadline
        self._timeout_ns = self._plan.operation_timeout_ns
        self._has_operator = self._plan.recovery is not None and self._plan.recovery.operator

    async def write_again(self) -> None:
        """Take all steps that this module's docstring lists."""
        if self._plan.recovery is None or all(check.name != NAME for check in self._recorder.history.header.checks):
            return
        has_served = await self._serves_again()
        if (self._refused or not has_served) and await self.operator():
            has_served = await self._serves_again()
        if has_served and self._shows_new_writes and any(role.workers for role in self._plan.roles):
            recent_history = self._history_since_final_reads
            await WorkerTurns(self._observer, self._faults, self._values, self._spare, recent_history).take_turns()

    async def _serves_again(self) -> bool:
        """Take steps 1 to 4, and return whether they have succeeded."""
        # New writes are made from a workload's example writes (`example[0]`), so its code must be available.
        objects = [entry for entry in self._plan.objects if entry.has_code and workload_of(entry).example[0]]
        # The first object of each workload stands for all of them.
        samples = {entry.workload or entry.type: entry for entry in reversed(objects)}.values()
        if not await self._run_steps([(entry, step) for entry in samples for step in (WRITE, READ)]):
            return False
        await self._await_new_writes()
        if not await self._run_steps([(entry, step) for entry in samples for step in self._other_write_actions(entry)]):
            return False
        return await self._repeat_load()

    async def _repeat_load(self) -> bool:
        """Send each action of the load again.  Return False if one fails, unless its refusal may be correct.

        This is skipped if no node has taken a new write.  It is also skipped after a crash, because the crashed node
        may have had the only copy of a key, and the checker `crashes` reports that run anyway.
        """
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
        if not await self._serve_each(load, series):
            return False
        self._refused = [refused for refused in self._refused if not await load.serves_another_value(refused)]
        series = [served for served in series if served not in self._refused]
        errors = map(is_error, repeated_load.on_serving_nodes(self._requests_so_far()))
        return not any(errors) or await self._continue_while_errors(load, series)

    async def _serve_each(self, load: RepeatedLoad, series: list[Series]) -> bool:
        """Send each series until it is served.  Return False at the first one that fails for good.

        A user's action may be rightly refused, as a booking is when all seats are sold.  Such a series is added to
        `_refused`, and the others are still sent, so that the refusal hides no bug.

        Each series has its own deadline, so the time that the others took does not count against the subject.  But the
        run waits out only the first refusal, because a sold-out system would cost a deadline for each object.
        """
        header = self._recorder.history.header
        is_served = partial(load.is_served, pause_ns=self._pause_ns)
        for next_series in series:
            if self._refused:  # try this series without waiting for a deadline
                if await is_served(next_series, within_ns=0):
                    continue
                if is_refused_repeatedly(header, self._requests_so_far()):
                    self._refused.append(next_series)
                    continue
            goes_on = partial(self._gets_another_round, since=self._backend.now())
            if await is_served(next_series, within_ns=self._observer.deadline_ns, goes_on=goes_on):
                continue
            if not is_users_refusal(header, self._requests_so_far()[-1]):
                return False
            self._refused.append(next_series)
        return True

    async def _continue_while_errors(self, load: RepeatedLoad, series: list[Series]) -> bool:
        """Keep sending the series in a cycle, until the errors have stopped or are clearly lasting.

        A single error may come from a connection that a fault has broken, but lasting errors are not normal.  The
        checker needs enough requests to tell the two apart.  Return False if a series is no longer served at all.
        """
        until, errors_before = self._backend.now() + self._observer.deadline_ns, 0
        for next_series in islice(cycle(series), SERIES_MAX):
            if not await self._serve_each(load, [next_series]):
                return False
            sent = repeated_load.on_serving_nodes([op for op in self._requests_so_far() if repeated_load.series_of(op)])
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
        """Send one request of the repeated load.  `series` is the number of its series, which the history shows."""
        writes = not workload_of(self._recorder.objects.get(op.object)).is_read(op.action, op.value)
        role = f"{repeated_load.series_name(series)}.{RECOVERY}"
        return (await self._observer.survey([node], op, writes=writes, role=role, timeout_ns=self._timeout_ns))[node]

    def _gets_another_round(self, *, since: int) -> bool:
        """Return whether a series that has failed for a deadline is sent again: with a longer timeout, or if busy."""
        if self._extend_timeout():
            return True
        has_time = self._backend.now() < since + (1 + MORE_TIME_MAX) * self._observer.deadline_ns
        return has_time and self._observer.busy_since(since) is not None

    def _extend_timeout(self) -> bool:
        """Increase the timeout to half a deadline if the latest requests timed out.  Return whether it has changed.

        A long poll may rightly answer later than the clients wait.  If it now succeeds, the run is unknown and not
        invalid.
        """
        longer_ns = self._observer.deadline_ns // 2
        if self._timeout_ns >= longer_ns:
            return False
        header = self._recorder.history.header
        latest = {op.node: op for op in self._requests_so_far() if op.writes or is_users_action(header, op)}
        if not any(op.complete.error == client_errors.TIME_OUT for op in latest.values()):
            return False
        self._timeout_ns = longer_ns
        return True

    def _requests_so_far(self) -> list[Operation]:
        """Return the requests that were sent after the final reads."""
        return Evidence(self._history_since_final_reads()).recovery

    @property
    def _pause_ns(self) -> int:
        return max(self._observer.poll_ns, self._observer.deadline_ns // TRIES_PER_DEADLINE)

    async def _await_new_writes(self) -> None:
        """Read all nodes until they show the new writes, or their time is over.

        The last reads are sent only after that time, so that the nodes get all of it.  On a busy machine they get
        MORE_TIME_MAX further deadlines.
        """
        observer, backend = self._observer, self._backend
        started_at = backend.now()
        until, is_extended = started_at + observer.spread_ns, False
        reads = list(self._reads_of_new_writes())
        while reads:
            asked_at = backend.now()
            await self._send_all([(node, read) for read in reads for node in observer.core], writes=False)
            missing = list(lags(Evidence(self._history_since_final_reads())))
            self._shows_new_writes = not any(lag.is_total for lag in missing)
            if not missing:
                return
            if asked_at >= until:
                if is_extended or not observer.busy_since(started_at):
                    return
                until, is_extended = until + MORE_TIME_MAX * observer.deadline_ns, True
            pause_ns = max(observer.poll_ns, (backend.now() - started_at) // BACKOFF_DIVISOR)
            await sleep(backend, max(0, min(pause_ns, until - backend.now())))

    def _reads_of_new_writes(self) -> Iterator[Op]:
        """Yield the reads that must show the acknowledged new writes."""
        for entry in filter(must_spread, self._plan.objects):
            written = [(op.action, op.value) for op in self._written if op.object == entry.name]
            if not written:
                continue
            covering_reads = workload_of(entry).covering_reads
            final_reads = [(op.action, op.value) for op in entry.finals if op.reads]
            reads = covering_reads(written) if covering_reads else final_reads
            yield from (Op(entry.name, entry.type, action, value) for action, value in reads)

    def _history_since_final_reads(self) -> History:
        """Return the history since the final reads began.  Indexing all of it for each read would be slow."""
        events = self._recorder.history.events
        first = next(index for index in reversed(range(len(events))) if isinstance(events[index], Phase))
        header = replace(self._recorder.history.header, core=list(self._observer.core))
        return History(header, events[first:])

    async def _run_steps(self, steps: list[tuple[ObjectEntry, str]]) -> bool:
        """Try each (object, step) on its nodes, and retry where it fails until the time is over.

        Return True if all have succeeded, or if the checker would accept the remaining failures.
        """
        observer, backend = self._observer, self._backend
        # The final reads may have used up the deadline, and a single request can fail by chance.
        until = max(self._healed_at + observer.deadline_ns, backend.now() + observer.deadline_ns // 2)
        waiting = [(entry, step, self._nodes_for(entry, step)) for entry, step in steps]
        is_extended = False
        for rounds in count(1):
            waiting = [
                (entry, step, await self._try_step(entry, step, nodes)) for entry, step, nodes in waiting if nodes
            ]
            if not any(nodes for _, _, nodes in waiting):
                return True
            only_silent_nodes_left = observer.given_up.issuperset(node for _, _, nodes in waiting for node in nodes)
            is_time_up = rounds >= ROUNDS_MIN and (backend.now() >= until or only_silent_nodes_left)
            # Indexing the history is slow, so ask the checker only after rounds 1, 2, 4, 8 and so on, and at the end.
            if (is_time_up or rounds.bit_count() == 1) and self._may_stop_retrying(is_time_up=is_time_up):
                return True
            if is_time_up and not only_silent_nodes_left and self._extend_timeout():
                continue
            if is_time_up:
                if only_silent_nodes_left or is_extended or not observer.busy_since(self._healed_at):
                    break
                until, is_extended = backend.now() + MORE_TIME_MAX * observer.deadline_ns, True
            await sleep(backend, self._pause_ns)
        return False

    def _may_stop_retrying(self, *, is_time_up: bool) -> bool:
        """Return whether the retries can stop, because the checker has nothing to report.

        If no request of the whole run has succeeded, the checker demands nothing.  But the system may only need more
        time, so the retries then continue until `is_time_up`.
        """
        evidence = Evidence(self._recorder.history)
        has_served = any(op.ok for op in (*evidence.operations, *evidence.recovery))
        return (has_served or is_time_up) and not any(not_recovered(evidence))

    def _nodes_for(self, entry: ObjectEntry, step: str) -> tuple[int, ...]:
        """Return the core nodes that get this step.  Among the idle nodes, those that a fault has hit come first."""
        core = self._observer.core
        idle_max = self._plan.recovery.idle_writers_max if self._plan.recovery else UNSET
        if step == READ or idle_max is UNSET:
            return core
        evidence = Evidence(self._recorder.history)
        action = workload_of(entry).a_write[0] if step == WRITE else step
        serving = evidence.serving(entry.type, action)  # which nodes served it in the load, and if several at a time
        if not serving.side_by_side:  # only the leader may take the write, and any node may lead now
            return core
        idle = [node for node in core if node not in serving.nodes]
        stream(self._plan.seed, "idle writers").shuffle(idle)
        faulted = {node for fault in evidence.header.faults for node in fault.nodes}
        idle.sort(key=lambda node: node not in faulted)
        writers = serving.nodes.union(idle[:idle_max])
        return tuple(node for node in core if node in writers)

    def _other_write_actions(self, entry: ObjectEntry) -> list[str]:
        """Return the write actions, besides the new write, that have succeeded on an object of this type."""
        workload, events, objects = workload_of(entry), self._recorder.history.events, self._recorder.objects
        actions = workload.after(workload.a_write[1])
        if not actions:
            return []
        ok_ids = {event.op for event in events if isinstance(event, Complete) and event.outcome == "ok"}
        served = (op for op in events if isinstance(op, Invoke) and op.op in ok_ids and op.action in actions)
        return sorted({op.action for op in served if op.object in objects and objects[op.object].type == entry.type})

    async def _try_step(self, entry: ObjectEntry, step: str, nodes: tuple[int, ...]) -> tuple[int, ...]:
        """Try a step once on each of `nodes`, and return the nodes on which it failed.

        A step that is a write action takes two requests: a new write, and then the action on that value, such as its
        remove.
        """
        workload, follows_write = workload_of(entry), step not in (WRITE, READ)
        if follows_write and workload.linearizable and len(nodes) > 1:  # another node's write would make a cas fail
            return tuple([node for node in nodes if await self._try_step(entry, step, (node,))])
        first_requests = [(node, op) for node in nodes for op in self._requests_for(entry, step == READ, node)]
        failed = await self._send_all(first_requests, writes=step != READ)
        if step == WRITE:
            self._written += [op for node, op in first_requests if node not in failed]
        follow_ups = [(node, op) for node, op in first_requests if follows_write and node not in failed]
        follow_ups = [(node, Op(op.object, op.type, step, workload.after(op.value)[step])) for node, op in follow_ups]
        for _ in range(SENDS_MAX):  # on a lossy network, two requests in a row may seldom succeed
            failed_follow_ups = await self._send_all(follow_ups, writes=True)
            follow_ups = [(node, op) for node, op in follow_ups if node in failed_follow_ups]
        return failed + failed_follow_ups

    async def _send_all(self, requests: list[tuple[int, Op]], *, writes: bool) -> tuple[int, ...]:
        """Send each (node, operation) at once, and return the nodes on which one has failed."""
        send = partial(self._observer.survey, writes=writes, role=RECOVERY, timeout_ns=self._timeout_ns)
        asked = [(node, send([node], op)) for node, op in requests]
        return tuple(dict.fromkeys([node for node, answers in asked if (await answers)[node].outcome != "ok"]))

    def _requests_for(self, entry: ObjectEntry, reads: bool, node: int) -> Iterator[Op]:
        """Yield the object's final reads if `reads` is true.  Otherwise yield a new write, if `node` can take one."""
        value = next(self._values)
        if reads:
            yield from reads_of(entry)
        elif (write := new_write(self._plan, entry, node, value)) is not None:
            yield write

    async def operator(self) -> bool:
        """Call the adapter's `recover`, at most once in a run.  Return whether it exists and has succeeded.

        It runs on the first core node that has a process.  It may return nodes to restart.  The deadline then starts
        again.
        """
        if not self._has_operator:
            return False
        self._has_operator = False
        for node in self._observer.core:
            answered, until = Future[Answer](), self._backend.now() + RECOVER_SECONDS * SECOND
            self._backend.invoke(node, Op("", "", RECOVER), answered.set)
            self._backend.call_at(until, partial(answered.set, Answer("info", error=client_errors.TIME_OUT)))
            answer = await answered
            if answer.outcome == "fail":  # this node has no process that could run it
                continue
            if answer.outcome == "ok" and answer.value is None:  # the adapter has no `recover`
                return False
            if answer.value:
                await self._restart(answer.value)
            self._observer.forget_silence()
            now = self._healed_at = self._backend.now()
            self._recorder.node(node, "recover", now, now, 0, {"error": answer.error} if answer.error else {})
            return answer.outcome == "ok"
        return False

    async def _restart(self, nodes: list[int]) -> None:
        """Restart `nodes`, by injecting a kill and ending it at once."""
        table = {"fault": "kill", "nodes": nodes, "required": False}
        kill = planned_fault(table, self._plan, id="recover", at_ns=self._backend.now())
        injection = Injection(kill, self._faults, in_plan=False).begin()
        await injection.started
        await injection.end()
