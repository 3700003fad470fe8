"""Tests each background worker on its own after the heal, to find one that no longer takes work.

A *worker* is a node of a role with `workers = true`.  If one of three workers is stuck, the other two do all jobs, and
no client notices.  So each worker gets a *turn*: the harness keeps the other workers away, submits new work, and waits
until some of it is done.  `Recovery` calls this last, and `checkers.service.workers` judges the turns.

Killing the others would restart them, and so fix a stuck worker before its own turn.  So in the first turns they are
only paused, or partitioned off if their role allows no pause.  The broker may still hand a job to such a worker, so the
harness keeps submitting until any one job is done.

A paused worker may also hold a lease, or a lock that is freed only when its connection closes.  So a worker that has
done nothing within the deadline is only a *suspect*. After all first turns, each suspect gets up to two more, with
extra time for a takeover:

1.  The workers that have passed are killed, and the other suspects are paused.
2.  If that fails too, one of those suspects may hold the lock.  So all others are killed.  They have then been
   restarted, and are no longer tested.

The test ends with the first worker that fails its last turn.  If a role allows only kills, a run tests just one worker.

The history records the turns as events of the workers, and not as faults.  A fault would excuse what happened before
it, and would count as evidence that the subject tolerates such faults.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import count
from typing import Any

from checkers.evidence.evidence import Evidence
from checkers.history import RECOVERY, History, ObjectEntry
from checkers.service.workers import ALONE, ALONE_ENDED, NEVER_ALONE, OVERTIME, numbers_shown, turns, undone
from faults.kinds.cut import Cut
from faults.kinds.kill import Kill
from faults.kinds.leave import Leave
from faults.kinds.pause import Pause
from faults.planned import At, PlannedFault
from faults.roles import Role
from faults.streams import stream
from harness.backends.backend import Answer, FaultDone, Op
from harness.plan.custom import workload_of
from harness.plan.limits import SECOND
from harness.plan.plan import byzantine_seats, nodes_under
from harness.run.after_heal.long_wait import LongWaitTimer
from harness.run.after_heal.new_requests import new_write, reads_of
from harness.run.after_heal.observer import BACKOFF_DIVISOR, Observer
from harness.run.after_heal.spare_operations import Stocks
from harness.run.faults.nemesis import Faults
from harness.run.tasks import Future, sleep
from harness.subjects.roles import KEEP_AWAY

TAKEOVER_NS = 60 * SECOND
"""The time that a suspect gets on top of the deadline, to take over.  Common leases and sessions last 15 to 60 s."""
PAUSE, PARTITION, KILL = KEEP_AWAY
DEQUEUES_MAX = 20
"""The maximum number of dequeues on one node in one poll."""
_PROCESS_SUFFIX = f"{ALONE}.{RECOVERY}"
"""Marks the requests of the turns in the history."""

Away = dict[str, list[int]]
"""The workers to keep away during a turn, by the kind of fault that does it: PAUSE, PARTITION or KILL."""


class WorkerTurns:
    """Gives each worker of a run its turns.

    `values` yields unused numbers for new writes, and `spare` has the plan's unused operations.  `recent_history`
    returns the history since the final reads began.
    """

    def __init__(
        self,
        observer: Observer,
        faults: Faults,
        values: Iterator[int],
        spare: Stocks,
        recent_history: Callable[[], History],
    ) -> None:
        self._observer, self._faults, self._backend, self._plan = observer, faults, faults.backend, observer.plan
        self._values, self._spare, self._recent_history = values, spare, recent_history
        self._fault_numbers = count()
        self._load = Evidence(observer.recorder.history)

    async def take_turns(self) -> None:
        """Test the workers of each role, and stop at the first worker that fails."""
        if self._load.crashes:  # `crashes` reports this run, and the crashed node may be the broker
            return
        for role in self._plan.roles:
            if role.workers and not await self._test_role(role):
                return

    async def _test_role(self, role: Role) -> bool:
        """Give each worker of `role` its first turn, and then test the suspects.

        Return False if a worker has failed.
        """
        workers = self._workers_of(role)
        fault_kinds = [kind for kind in KEEP_AWAY if role.allows(kind) and self._is_possible(kind, role)]
        if len(workers) > 1 and not fault_kinds:
            self._record_untested(workers, f"no pause, partition or kill may hit the role {role.name}")
            return True
        if not self._writable_objects(self._observer.core[0]):
            self._record_untested(workers, "the load has no write that the harness could repeat")
            return True
        gentle_fault = next((kind for kind in fault_kinds if kind != KILL), None)
        suspects = []
        for worker in workers:
            others = [node for node in workers if node != worker]
            has_worked = False
            if gentle_fault is not None:  # if only kills are possible, there is no first turn
                has_worked = await self._run_turn(worker, {gentle_fault: others}, self._observer.deadline_ns)
            if not has_worked:
                suspects.append(worker)
        return await self._test_suspects(suspects, workers, gentle_fault, may_kill=KILL in fault_kinds)

    async def _test_suspects(
        self, suspects: list[int], workers: list[int], gentle_fault: str | None, *, may_kill: bool
    ) -> bool:
        """Give each suspect its further turns.  Return False if one fails its last turn.

        `gentle_fault` is PAUSE or PARTITION, which restart no worker.  It is None if the role allows neither.
        """
        within_ns = self._observer.deadline_ns + TAKEOVER_NS
        for index, worker in enumerate(suspects):
            others, waiting = [node for node in workers if node != worker], suspects[index + 1 :]
            if gentle_fault and may_kill and waiting:
                passed = [node for node in others if node not in waiting]
                if await self._run_turn(worker, {KILL: passed, gentle_fault: waiting}, within_ns):
                    continue
            fault_kind = gentle_fault if gentle_fault and not may_kill else KILL
            if not await self._run_turn(worker, {fault_kind: others}, within_ns, is_last=True):
                return False
            if fault_kind == KILL:
                self._record_untested(waiting, f"the turn of node {worker} has restarted it")
                break
        return True

    def _workers_of(self, role: Role) -> list[int]:
        """Return the role's workers that must still work.

        The seed shuffles them, because a run may test only the first.
        """
        gone = {*nodes_under(Leave, self._plan.faults), *byzantine_seats(self._plan), *self._faults.removed}
        workers = [node for node in role.nodes if node not in gone and node not in self._observer.recorder.excused]
        stream(self._plan.seed, "workers", role.name).shuffle(workers)
        return workers

    def _is_possible(self, fault_kind: str, role: Role) -> bool:
        """Return whether the backend can inject this kind of fault into a node of `role`."""
        return self._plan.cluster.nodes > 1 and not self._faults.obstacles_to(self._fault(fault_kind, role.nodes[:1]))

    def _record_untested(self, workers: Sequence[int], why: str) -> None:
        for worker in sorted(workers):
            self._record(worker, NEVER_ALONE, why=why)

    # One turn

    async def _run_turn(self, worker: int, away: Away, within_ns: int, *, is_last: bool = False) -> bool:
        """Keep the workers in `away` away, submit work, and bring them back.

        Return whether `worker` did some within `within_ns`.
        """
        away = {fault_kind: sorted(nodes) for fault_kind, nodes in away.items() if nodes}
        present = [node for node in self._observer.core if all(node not in nodes for nodes in away.values())]
        # The nodes that get the requests: the worker itself if it serves clients, or else the other core nodes.
        target_nodes = [worker] if worker in present or not present else present
        entries = self._writable_objects(target_nodes[0])
        objects = [entry.name for entry in entries]
        by_answer = [entry.name for entry in entries if _is_done_when_answered(entry)]
        self._record(worker, ALONE, away=away, is_last=is_last, objects=objects, by_answer=by_answer)
        active_faults, errors = [], []
        for fault in [self._fault(fault_kind, nodes) for fault_kind, nodes in away.items()]:
            if error := await _call_backend(self._backend.inject, fault):
                errors.append(error)
            else:
                active_faults.append(fault)
        has_worked = False
        if not errors:
            has_worked = await self._submit_until_done(worker, entries, target_nodes, within_ns, is_last=is_last)
        errors += [await _call_backend(self._backend.lift, fault) for fault in active_faults]
        self._record(worker, ALONE_ENDED, error="; ".join(filter(None, errors)))
        return has_worked

    async def _submit_until_done(
        self, worker: int, entries: list[ObjectEntry], target_nodes: list[int], within_ns: int, *, is_last: bool
    ) -> bool:
        """Submit new work at growing intervals, until each of `entries` shows some as done.

        Return whether that was in time.

        A slow worker may first do the jobs of earlier turns.  Each such job restarts the time limit, and no more work
        is submitted meanwhile.  But an old job does not pass the turn: in a pipeline, another worker may have done it,
        and a later stage shows it only now.

        A last turn goes into *overtime* when its time is over.  It has failed by then, but in the simulator it
        continues for a long virtual time (`long_wait`), so that the verdict can tell a slow worker from a stuck one.
        """
        backend, started_at = self._backend, self._backend.now()
        overtime_timer = LongWaitTimer(self._observer, backend, since=started_at)
        written: list[Op] = []
        shown_before: set[int] | None = None
        deadline_at, next_write_at, is_overtime = started_at + within_ns, started_at, False
        await sleep(backend, self._observer.poll_ns)  # the last work of the others may still be in flight
        while True:
            asked_at = backend.now()
            for entry in entries:
                await self._read_results(entry, target_nodes, written)
            evidence = Evidence(self._recent_history())
            *_, turn = turns(evidence)
            entries = undone(evidence, turn)  # the objects on which no work of this turn shows as done yet
            if not entries:
                return not is_overtime
            shown = numbers_shown(evidence, turn)
            if shown_before is not None and shown != shown_before:  # the worker has finished a job of an earlier turn
                deadline_at, next_write_at = asked_at + within_ns, asked_at + self._observer.deadline_ns // 2
            shown_before = shown
            if asked_at >= deadline_at and not is_overtime:
                if not is_last:
                    return False
                is_overtime = True
                self._record(worker, OVERTIME)
            if asked_at >= next_write_at:
                for entry in entries:
                    written += await self._write(entry, target_nodes)
            if not is_overtime:
                pause_ns = max(self._observer.poll_ns, (backend.now() - started_at) // BACKOFF_DIVISOR)
                await sleep(backend, max(0, min(pause_ns, deadline_at - backend.now())))
            elif not await overtime_timer.pause():
                return False

    def _writable_objects(self, node: int) -> list[ObjectEntry]:
        """Return one object of each workload for which the harness has new writes."""
        firsts: dict[str, ObjectEntry] = {}
        for entry in self._plan.objects:
            has_example = _has_example(entry) and self._example_write(entry, node, 0) is not None
            if (has_example or self._spare_actions(entry)) and workload_of(entry).may_write(node, entry.name):
                firsts.setdefault(entry.workload or entry.type, entry)
        return list(firsts.values())

    def _spare_actions(self, entry: ObjectEntry) -> list[str]:
        """Return the actions whose spare operations can serve as new work, for a workload without an `example` write.

        They must be writes that have succeeded during the load, and whose value does not depend on an earlier read.
        """
        served = {op.action for op in self._load.on(entry.name)[0] if op.ok}.difference(entry.reads)
        stocks = self._spare.get(entry.workload, {}).items()
        # `left[0]` is the next spare operation, as (action, value, seen).  It has a `seen` if it depends on a read.
        return [action for action, stock in stocks if action in served and stock.left and stock.left[0][2] is None]

    def _example_write(self, entry: ObjectEntry, node: int, number: int) -> Op | None:
        """Return the workload's example write with `number` as its value, or None if `node` can take none."""
        workload = workload_of(entry)
        if workload.drains:  # use the load's queue, because the workers may not listen on a new one
            return Op(entry.name, entry.type, *workload.new_write(number))
        return new_write(self._plan, entry, node, number)

    def _new_writes(self, entry: ObjectEntry, node: int) -> Iterator[Op]:
        if _has_example(entry):
            if write := self._example_write(entry, node, next(self._values)):
                yield write
            return
        for action in self._spare_actions(entry):
            _, value, _ = self._spare[entry.workload][action].left.popleft()
            yield Op(entry.name, entry.type, action, value)

    async def _write(self, entry: ObjectEntry, target_nodes: list[int]) -> list[Op]:
        """Submit new work to one node after the other until one accepts it, as only a leader may.

        Return all that was sent.
        """
        sent = []
        for node in target_nodes:
            writes = list(self._new_writes(entry, node))
            sent += writes
            if "ok" in [(await self._send(node, write, writes=True)).outcome for write in writes]:
                break
        return sent

    async def _read_results(self, entry: ObjectEntry, target_nodes: list[int], written: list[Op]) -> None:
        """Send the reads that would show whether the work in `written` is done.

        The checker finds them in the history.
        """
        workload = workload_of(entry)
        if _is_done_when_answered(entry):
            return
        if workload.drains:
            await self._drain(entry, target_nodes)
            return
        reads = reads_of(entry)
        if workload.covering_reads:
            sent = [(op.action, op.value) for op in written if op.object == entry.name]
            reads = [Op(entry.name, entry.type, *read) for read in workload.covering_reads(sent)]
        for read in reads:
            await self._observer.survey(target_nodes, read, role=_PROCESS_SUFFIX)

    async def _drain(self, entry: ObjectEntry, target_nodes: list[int]) -> None:
        """Dequeue until the queue is empty, because messages of earlier turns may be ahead of this turn's."""
        dequeue = Op(entry.name, entry.type, entry.finals[0].action, entry.finals[0].value)
        for node in target_nodes:
            for _ in range(DEQUEUES_MAX):
                if (await self._send(node, dequeue, writes=True)).value is None:
                    break

    async def _send(self, node: int, op: Op, *, writes: bool) -> Answer:
        return (await self._observer.survey([node], op, writes=writes, role=_PROCESS_SUFFIX))[node]

    def _fault(self, fault_kind: str, nodes: Sequence[int]) -> PlannedFault:
        """Return a fault of this kind that keeps `nodes` away from now until it is lifted."""
        fault: Pause | Kill | Cut
        if fault_kind == PARTITION:
            rest = [node for node in range(self._plan.cluster.nodes) if node not in nodes]
            links = (link for node in nodes for other in rest for link in ((node, other), (other, node)))
            fault = Cut(links=tuple(sorted(links)))
        else:
            fault = (Pause if fault_kind == PAUSE else Kill)(nodes=tuple(nodes))
        name, now = f"{ALONE}-{next(self._fault_numbers)}", At(self._backend.now())
        return PlannedFault(id=name, fault=fault, start=now, duration_ns=None, required=False, what=fault_kind)

    def _record(self, worker: int, name: str, **data: Any) -> None:
        now = self._backend.now()
        self._observer.recorder.node(worker, name, now, now, 0, data)


def _has_example(entry: ObjectEntry) -> bool:
    """Return whether the object's workload has an example write, from which the harness can make new writes."""
    return entry.has_code and bool(workload_of(entry).example[0])


def _is_done_when_answered(entry: ObjectEntry) -> bool:
    """Return whether the answer to a write already shows that the work is done, so that no read is needed."""
    workload = workload_of(entry)
    return not workload.drains and (workload.linearizable or not reads_of(entry))


def _call_backend(action: Callable[[PlannedFault, FaultDone], None], fault: PlannedFault) -> Future[str]:
    """Call the backend's `inject` or `lift` with `fault`.  Return a future of its error, which is "" on success."""
    problem: Future[str] = Future()
    action(fault, lambda _, error: problem.set(error or ""))
    return problem
