"""Leaves each node of a role with `workers = true` alone with new work.  `checkers.service.workers` is the judge.

A restart would mend a stuck worker before its turn.  So the others are first only paused, or cut off if their role
allows no pause.  Such a worker may still be handed a job, so new jobs keep coming until any one is done.

A paused worker may also hold a lease, or a lock that only the end of its connection frees.  So a worker that has done
nothing within the deadline is only a suspect.  When all have had their first turn, each suspect gets further ones:

1. Workers that have worked are killed, and other suspects are paused.  This turn has the time for a takeover, too.
2. If another suspect may hold the lock, all others are killed.  These are then no longer tested.

The turns end with the first worker that fails its last turn.  If a role allows only kills, a run tests one worker.

The history has the turns as events of the workers, and not as faults.  A fault would excuse what came before it, and
would count as evidence for claims.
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
from harness.run.after_heal.long_wait import Patience
from harness.run.after_heal.new_requests import new_write, reads_of
from harness.run.after_heal.observer import PAUSES_IN_WAIT, Observer
from harness.run.after_heal.spare_operations import Stocks
from harness.run.faults.nemesis import Faults
from harness.run.tasks import Future, sleep
from harness.subjects.roles import KEEP_AWAY

TAKEOVER_NS = 60 * SECOND
"""A standby has so much longer than the deadline.  Common leases and sessions last 15 to 60 s."""
PAUSE, PARTITION, KILL = KEEP_AWAY
DEQUEUES_MAX = 20
_ROLE = f"{ALONE}.{RECOVERY}"

Away = dict[str, list[int]]
"""The workers that each means keeps away."""


class WorkerTurns:
    """`values` and `spare` give writes that the run has not sent.  `ending` gives the history since the final reads."""

    def __init__(
        self, observer: Observer, faults: Faults, values: Iterator[int], spare: Stocks, ending: Callable[[], History]
    ) -> None:
        self._observer, self._faults, self._backend, self._plan = observer, faults, faults.backend, observer.plan
        self._values, self._spare, self._ending = values, spare, ending
        self._fault_numbers = count()
        self._load = Evidence(observer.recorder.history)

    async def take_turns(self) -> None:
        if self._load.crashes:  # `crashes` reports this run, and the crashed node may be the broker
            return
        for role in self._plan.roles:
            if role.workers and not await self._each_works(role):
                return

    async def _each_works(self, role: Role) -> bool:
        workers = self._workers_of(role)
        means = [word for word in KEEP_AWAY if role.allows(word) and self._is_possible(word, role)]
        if len(workers) > 1 and not means:
            self._leave_out(workers, f"no pause, partition or kill may hit the role {role.name}")
            return True
        if not self._entries(self._observer.core[0]):
            self._leave_out(workers, "the load has no write that the harness could repeat")
            return True
        gentle = next((word for word in means if word != KILL), None)
        suspects = []
        for worker in workers:
            others = [node for node in workers if node != worker]
            if gentle is None or not await self._works(worker, {gentle: others}, self._observer.deadline_ns):
                suspects.append(worker)
        return await self._suspects_work(suspects, workers, gentle, may_kill=KILL in means)

    async def _suspects_work(
        self, suspects: list[int], workers: list[int], gentle: str | None, *, may_kill: bool
    ) -> bool:
        within_ns = self._observer.deadline_ns + TAKEOVER_NS
        for place, worker in enumerate(suspects):
            others, waiting = [node for node in workers if node != worker], suspects[place + 1 :]
            if gentle and may_kill and waiting:
                proven = [node for node in others if node not in waiting]
                if await self._works(worker, {KILL: proven, gentle: waiting}, within_ns):
                    continue
            means = gentle if gentle and not may_kill else KILL
            if not await self._works(worker, {means: others}, within_ns, is_last=True):
                return False
            if means == KILL:
                self._leave_out(waiting, f"the turn of node {worker} has restarted it")
                break
        return True

    def _workers_of(self, role: Role) -> list[int]:
        """The seed draws the order, because a run may test only the first."""
        gone = {*nodes_under(Leave, self._plan.faults), *byzantine_seats(self._plan), *self._faults.removed}
        workers = [node for node in role.nodes if node not in gone and node not in self._observer.recorder.excused]
        stream(self._plan.seed, "workers", role.name).shuffle(workers)
        return workers

    def _is_possible(self, means: str, role: Role) -> bool:
        return self._plan.cluster.nodes > 1 and not self._faults.obstacles_to(self._fault(means, role.nodes[:1]))

    def _leave_out(self, workers: Sequence[int], why: str) -> None:
        for worker in sorted(workers):
            self._record(worker, NEVER_ALONE, why=why)

    # One turn

    async def _works(self, worker: int, away: Away, within_ns: int, *, is_last: bool = False) -> bool:
        away = {means: sorted(nodes) for means, nodes in away.items() if nodes}
        present = [node for node in self._observer.core if all(node not in nodes for nodes in away.values())]
        takers = [worker] if worker in present or not present else present
        entries = self._entries(takers[0])
        objects = [entry.name for entry in entries]
        by_answer = [entry.name for entry in entries if _is_done_when_answered(entry)]
        self._record(worker, ALONE, away=away, is_last=is_last, objects=objects, by_answer=by_answer)
        in_force, errors = [], []
        for fault in [self._fault(means, nodes) for means, nodes in away.items()]:
            if error := await _carried_out(self._backend.inject, fault):
                errors.append(error)
            else:
                in_force.append(fault)
        has_worked = not errors and await self._feed(worker, entries, takers, within_ns, is_last=is_last)
        errors += [await _carried_out(self._backend.lift, fault) for fault in in_force]
        self._record(worker, ALONE_ENDED, error="; ".join(filter(None, errors)))
        return has_worked

    async def _feed(
        self, worker: int, entries: list[ObjectEntry], takers: list[int], within_ns: int, *, is_last: bool
    ) -> bool:
        """Send new work in ever longer pauses.  Return whether some was done in time.

        A slow worker first does the jobs of earlier turns.  Its time begins again with each of these, and it gets no
        more work meanwhile.  They do not end the turn, because a later stage may show what another worker has done.
        """
        backend, begun = self._backend, self._backend.now()
        patience = Patience(self._observer, backend, since=begun)
        written: list[Op] = []
        shown_before: set[int] | None = None
        due, next_write_at, is_overtime = begun + within_ns, begun, False
        await sleep(backend, self._observer.poll_ns)  # the last work of the others may still be under way
        while True:
            asked_at = backend.now()
            for entry in entries:
                await self._look(entry, takers, written)
            ending = Evidence(self._ending())
            *_, turn = turns(ending)
            entries = undone(ending, turn)
            if not entries:
                return not is_overtime
            shown = numbers_shown(ending, turn)
            if shown_before is not None and shown != shown_before:
                due, next_write_at = asked_at + within_ns, asked_at + self._observer.deadline_ns // 2
            shown_before = shown
            if asked_at >= due and not is_overtime:
                if not is_last:
                    return False
                is_overtime = True
                self._record(worker, OVERTIME)
            if asked_at >= next_write_at:
                for entry in entries:
                    written += await self._write(entry, takers)
            if not is_overtime:
                pause_ns = max(self._observer.poll_ns, (backend.now() - begun) // PAUSES_IN_WAIT)
                await sleep(backend, max(0, min(pause_ns, due - backend.now())))
            elif not await patience.pause():
                return False

    def _entries(self, node: int) -> list[ObjectEntry]:
        """Return one object of each workload for which the harness has new writes."""
        firsts: dict[str, ObjectEntry] = {}
        for entry in self._plan.objects:
            has_example = _has_example(entry) and self._example_write(entry, node, 0) is not None
            if (has_example or self._spare_actions(entry)) and workload_of(entry).may_write(node, entry.name):
                firsts.setdefault(entry.workload or entry.type, entry)
        return list(firsts.values())

    def _spare_actions(self, entry: ObjectEntry) -> list[str]:
        """Return the writes of a workload without `example` that the load has seen succeed, and that need no read."""
        served = {op.action for op in self._load.on(entry.name)[0] if op.ok}.difference(entry.reads)
        stocks = self._spare.get(entry.workload, {}).items()
        return [action for action, stock in stocks if action in served and stock.left and stock.left[0][2] is None]

    def _example_write(self, entry: ObjectEntry, node: int, number: int) -> Op | None:
        workload = workload_of(entry)
        if workload.drains:  # workers need not know a new queue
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

    async def _write(self, entry: ObjectEntry, takers: list[int]) -> list[Op]:
        """Try one node after the other, because only a leader may take writes.  Return what was sent."""
        sent = []
        for node in takers:
            writes = list(self._new_writes(entry, node))
            sent += writes
            if "ok" in [(await self._send(node, write, writes=True)).outcome for write in writes]:
                break
        return sent

    async def _look(self, entry: ObjectEntry, takers: list[int], written: list[Op]) -> None:
        workload = workload_of(entry)
        if _is_done_when_answered(entry):
            return
        if workload.drains:
            await self._drain(entry, takers)
            return
        reads = reads_of(entry)
        if workload.covering_reads:
            sent = [(op.action, op.value) for op in written if op.object == entry.name]
            reads = [Op(entry.name, entry.type, *read) for read in workload.covering_reads(sent)]
        for read in reads:
            await self._observer.survey(takers, read, role=_ROLE)

    async def _drain(self, entry: ObjectEntry, takers: list[int]) -> None:
        """Earlier new messages may stand before those of this turn."""
        dequeue = Op(entry.name, entry.type, entry.finals[0].action, entry.finals[0].value)
        for node in takers:
            for _ in range(DEQUEUES_MAX):
                if (await self._send(node, dequeue, writes=True)).value is None:
                    break

    async def _send(self, node: int, op: Op, *, writes: bool) -> Answer:
        return (await self._observer.survey([node], op, writes=writes, role=_ROLE))[node]

    def _fault(self, means: str, nodes: Sequence[int]) -> PlannedFault:
        fault: Pause | Kill | Cut
        if means == PARTITION:
            rest = [node for node in range(self._plan.cluster.nodes) if node not in nodes]
            links = (link for node in nodes for other in rest for link in ((node, other), (other, node)))
            fault = Cut(links=tuple(sorted(links)))
        else:
            fault = (Pause if means == PAUSE else Kill)(nodes=tuple(nodes))
        name, now = f"{ALONE}-{next(self._fault_numbers)}", At(self._backend.now())
        return PlannedFault(id=name, fault=fault, start=now, duration_ns=None, required=False, what=means)

    def _record(self, worker: int, name: str, **data: Any) -> None:
        now = self._backend.now()
        self._observer.recorder.node(worker, name, now, now, 0, data)


def _has_example(entry: ObjectEntry) -> bool:
    return entry.has_code and bool(workload_of(entry).example[0])


def _is_done_when_answered(entry: ObjectEntry) -> bool:
    workload = workload_of(entry)
    return not workload.drains and (workload.linearizable or not reads_of(entry))


def _carried_out(action: Callable[[PlannedFault, FaultDone], None], fault: PlannedFault) -> Future[str]:
    """Return the problem, or "" if there was none."""
    problem: Future[str] = Future()
    action(fault, lambda _, error: problem.set(error or ""))
    return problem
