"""The harness's own client.  After the heal it waits until the core nodes are equal, and does the final reads.

Until the deadline, equal nodes are not enough: they must also show each acknowledged write
(`harness.run.after_heal.missing_writes`).  If such writes are still arriving at the deadline, the subject clears a
backlog of our load.  That shows no loss, so the deadline begins again, at most BACKLOGS_MAX times.  The same holds
while the subject answers requests of the load that have timed out, or reads of ours that have waited behind these.
Only an asyncio program shows such late answers.  For a server, the harness cannot see them.

Nodes that answer get a second deadline, so that the verdict can tell late convergence from none.  A node that has not
answered for a whole deadline has had its time.  On a busy machine the wait is made longer once, because only a long
row of prompt answers shows that nodes are stuck and not late (`checkers.evidence.stuck`).
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Hashable, Sequence
from functools import cached_property

from msgspec.structs import replace

from checkers import client_errors
from checkers.evidence.differences import canonical
from checkers.evidence.evidence import Evidence
from checkers.evidence.stuck import STUCK_NS_MAX
from checkers.history import BACKLOG, NOT_CONVERGED, QUIET, Complete, Invoke, ObjectEntry
from checkers.queue.jobs import awaits_repeats
from checkers.queue.runs import may_repeat
from checkers.service.membership import WITHIN_S
from faults.kinds.leave import Leave
from harness.backends.adapter_calls import OBSERVER, declared
from harness.backends.backend import Answer, Backend, Op
from harness.plan.bounds import deadline_on
from harness.plan.custom import workload_of
from harness.plan.limits import MILLISECOND, SECOND
from harness.plan.members import CHECK, MEMBERS
from harness.plan.network import poor_links
from harness.plan.plan import Plan, Quiet, nodes_under
from harness.run.after_heal.drain import drain, drain_early
from harness.run.after_heal.missing_writes import lacks_writes
from harness.run.load.clients import Number
from harness.run.load.survey import Survey
from harness.run.records.recorder import Recorder
from harness.run.tasks import Future, sleep

POLL_NS = 100 * MILLISECOND
PAUSES_IN_WAIT = 8
"""With `slower_polls`, a pause lasts up to this part of the time that the observer has waited."""
MEMBERS_POLLS = 30
DEADLINE_GRACE = 2
"""The observer waits for this many deadlines, so that the verdict can tell late convergence from none."""
BACKLOGS_MAX = 12
BACKGROUND_BACKLOGS_MAX = 60
"""A worker may do only one job in a second."""
RECENT = 4
"""Writes are still arriving if the equal reads have changed within the last part of the deadline, of so many."""
ROUND_TRIPS_A_BATCH = 100
"""On a network that is slow without any fault, a worker may need so many round trips until a further write shows."""


class Observer:
    """Compares the reads of the nodes.  An adapter may extend this class to compare something else."""

    def __init__(self, plan: Plan, backend: Backend, recorder: Recorder, number: Number) -> None:
        self.plan = plan
        self.recorder = recorder
        self.deadline_ns = deadline_on(plan, backend.allowance).total_ns
        self._backend = backend
        self._number = number
        self._until = self._due = 0
        self._agreed: Hashable = None
        self._given_up: set[int] = set()
        self._is_unanswered = False
        self._is_prolonged = False
        self._load: Evidence | None = None
        self._polled_from = 0  # the index of the first event of the newest comparison
        self._lacks_writes: dict[Hashable, bool] = {}  # by common state
        self._arrived_at: int | None = None  # when equal reads that lack writes last had a new state
        self._backlogs = 0
        self._final_role = "final"
        self._read_late_at: int | None = None  # when a read that had waited behind the load was last answered

    @property
    def poll_ns(self) -> int:
        return POLL_NS

    @property
    def core(self) -> tuple[int, ...]:
        """The plan's core nodes that no fault excuses now."""
        return tuple(self.recorder.excused.core(self.plan.core))

    @property
    def given_up(self) -> frozenset[int]:
        """The nodes that have failed some read for a whole deadline."""
        return frozenset(self._given_up)

    @property
    def is_overdue(self) -> bool:
        return self._backend.now() >= self._due

    @property
    def busy_extra_ns(self) -> int:
        """How much longer a wait lasts if a busy machine could excuse its failure."""
        return min(self.deadline_ns, STUCK_NS_MAX)

    @property
    def spread_ns(self) -> int:
        """How long one write may take to show on each node.  The writes of the load got at least this time."""
        quiet = self.plan.quiet
        quiet_ns = quiet.for_ns + quiet.rereads_ns if quiet else 0
        return max(self.deadline_ns + self._batch_ns, quiet_ns)

    @property
    def _batch_ns(self) -> int:
        latency_ms = max((links.latency_ms for links in poor_links(self.plan.cluster)), default=0)
        return int(ROUND_TRIPS_A_BATCH * 2 * latency_ms * MILLISECOND)

    @property
    def awaits_writes(self) -> bool:
        return self.plan.recovery is not None and self.plan.recovery.awaits_writes

    def probes(self) -> list[Op]:
        """Return the operations to which converged nodes give equal answers."""
        objects = self.plan.objects
        reads = [Op(entry.name, entry.type, op.action, op.value) for entry in objects for op in entry.compared]
        return reads + [op for entry in objects if entry.compared for op in self._covering_reads(entry)]

    def _covering_reads(self, entry: ObjectEntry) -> list[Op]:
        """Return the final reads that follow from what clients have sent.  A shrunk plan so gets fewer of them."""
        if not (covering := workload_of(entry).covering_reads):
            return []
        invoked = (event for event in self.recorder.history.events if isinstance(event, Invoke) and event.by_client)
        sent = [(event.action, event.value) for event in invoked if event.object == entry.name]
        return [Op(entry.name, entry.type, action, value) for action, value in covering(sent)]

    def state(self, probe: Op, answer: Answer) -> Hashable:
        """Return the part of an ok answer that must be equal."""
        return canonical(answer.value, probe.type)

    async def explain(self) -> str:
        """Return a note for the history about nodes that did not converge."""
        return NOT_CONVERGED

    async def converge(
        self, within_ns: int | None = None, *, operator: Callable[[], Awaitable[bool]] | None = None
    ) -> bool:
        """Wait until the core nodes are equal.  Return False if the time is over first.

        `operator` is called if a node does not answer at the deadline.  It returns True after `forget_silence`, and
        the time then begins again.
        """
        backend = self._backend
        self._until = backend.now() + (DEADLINE_GRACE * self.deadline_ns if within_ns is None else within_ns)
        self._due = backend.now() + self.deadline_ns
        if not self.probes() and any(entry.final and not self._drains_early(entry) for entry in self.plan.objects):
            await sleep(backend, self.deadline_ns)  # no answer can show that the nodes have recovered
            for entry in self.plan.objects[:1] if self.plan.recovery and self.plan.recovery.operator else ():
                for op in entry.finals[:1] if workload_of(entry).owned else ():
                    await self._read(Op(entry.name, entry.type, op.action, op.value), final=False)
        while True:
            self._agreed = await self._common_state(final=False)
            if self._is_unanswered and backend.now() >= self._due and operator and await operator():
                return await self.converge(within_ns)
            if backend.now() >= self._due and within_ns is None and self._works_off_backlog():
                self._begin_deadline_again()
            if self._agreed is None and within_ns is None:
                self._move_end_of_wait()
            if self._is_settled(self._agreed) or backend.now() >= self._until:
                return self._agreed is not None
            await sleep(backend, self._pause_ns())

    def forget_silence(self) -> None:
        """Give each node a new deadline to answer, because an operator has helped."""
        self._given_up.clear()
        self._is_unanswered = self._is_prolonged = False

    def _move_end_of_wait(self) -> None:
        """Call this while the nodes are not equal."""
        now = self._backend.now()
        if self._is_prolonged:
            return
        if self._is_unanswered and now >= self._due:
            self._until = now
        if now >= self._until and Evidence(self.recorder.history).too_busy:
            self._is_prolonged = True
            self._until = now + self.busy_extra_ns

    async def stay_quiet(self, quiet: Quiet) -> None:
        """In place of `converge`, send nothing.  `final_reads` then repeats reads only as `quiet` allows."""
        await sleep(self._backend, quiet.for_ns)
        now = self._backend.now()
        self._until = self._due = now + quiet.rereads_ns
        self.recorder.node(self.plan.core[0], QUIET, now, now, 0, {"for_ns": quiet.for_ns})

    def _is_settled(self, state: Hashable) -> bool:
        """Whether the newest comparison, which gave `state`, ends the wait."""
        if state is None:
            return False
        if not self.awaits_writes or self._backend.now() >= self._due:
            return True
        if state not in self._lacks_writes:
            self._arrived_at = self._backend.now()
            self._lacks_writes[state] = self.lacks_writes()
        return not self._lacks_writes[state] and not self._awaits_repeats

    @cached_property
    def _awaits_repeats(self) -> bool:
        """A job that is delivered again has its second effect only after a lease."""
        return awaits_repeats(self.recorder.history)

    @property
    def _backlogs_max(self) -> int:
        has_workers = any(workload_of(entry).background for entry in self.plan.objects)
        return BACKGROUND_BACKLOGS_MAX if has_workers else BACKLOGS_MAX

    def _answers_old_requests(self) -> bool:
        if not self.plan.awaits_backlog or self._backlogs >= self._backlogs_max:
            return False
        recently = self._backend.now() - self.deadline_ns // RECENT
        return any(at is not None and at >= recently for at in (self.recorder.answered_late_at, self._read_late_at))

    def _works_off_backlog(self) -> bool:
        if self._answers_old_requests():
            return True
        if self._arrived_at is None or self._backlogs >= self._backlogs_max:
            return False
        return self._arrived_at >= self._due - max(self.deadline_ns // RECENT, self._batch_ns)

    def _begin_deadline_again(self) -> None:
        """The history says so, because checkers count the deadline from here."""
        now = self._backend.now()
        self._backlogs += 1
        self._due = now + self.deadline_ns
        self._until = now + DEADLINE_GRACE * self.deadline_ns
        self.recorder.node(self.core[0], BACKLOG, now, now, 0, {})

    def lacks_writes(self) -> bool:
        """Whether the equal answers of the newest comparison lack an acknowledged write."""
        return lacks_writes(self.recorder.history, self._polled_from)

    def _drains_early(self, entry: ObjectEntry) -> bool:
        """Whether the object is a queue whose redeliveries need no wait, because they are allowed."""
        return self.awaits_writes and workload_of(entry).drains and may_repeat(self.recorder.history.header, entry)

    async def _await_deadline(self) -> None:
        """Give owned keys and queues their time.  No comparison of reads shows that they have come to rest."""
        objects = self.plan.objects
        slow = [entry for entry in objects if workload_of(entry).owned or workload_of(entry).drains]
        if not slow:
            return
        if all(map(self._drains_early, slow)) and await drain_early(self, self._backend, slow, until=self._due):
            return
        if self._backend.now() < self._due:
            await sleep(self._backend, self._due - self._backend.now())

    def _pause_ns(self) -> int:
        """Pauses shorten again before the deadline, so that nodes that are equal in time are seen so in time."""
        if not (self.plan.recovery and self.plan.recovery.slower_polls):
            return self.poll_ns
        now = self._backend.now()
        waited, ahead = now - self._due + self.deadline_ns, self._until - now
        if now < self._due:
            ahead = min(ahead, (self._due - now) // 2)
        return max(self.poll_ns, min(waited // PAUSES_IN_WAIT, ahead))

    async def final_reads(self) -> None:
        """Read each object on each core node, and again if the nodes have changed meanwhile.

        A write that timed out can still take effect.  Final actions that change an object come last, and only once.
        """
        probes, last = self.probes(), self._final_requests()
        await self._await_deadline()
        while True:
            for read, reads in last:
                if reads and read not in probes:
                    await self._read(read, final=True)
            if await self._unchanged():
                break
            await sleep(self._backend, self.poll_ns)
        for op, reads in last:
            if not reads and workload_of(self.recorder.objects[op.object]).drains:
                self._load = self._load or Evidence(self.recorder.history)
                await drain(self, self._backend, op, self._load)
            elif not reads:
                await self.survey(self.core, op, final=True, writes=True)

    async def read_again(self, *, role: str) -> None:
        """Send each final read once more, and drain the queues again.  `role` ends the names of the processes."""
        self._final_role = role
        for op, reads in self._final_requests():
            if reads:
                await self.survey(self.core, op, final=True)
            elif self._load is not None and workload_of(self.recorder.objects[op.object]).drains:
                await drain(self, self._backend, op, self._load)

    def _final_requests(self) -> list[tuple[Op, bool]]:
        """Return each with whether it only reads."""
        objects = self.plan.objects
        last = [(Op(entry.name, entry.type, op.action, op.value), op.reads) for entry in objects for op in entry.finals]
        return last + [(op, True) for entry in objects for op in self._covering_reads(entry)]

    async def final_members(self) -> None:
        """Ask for the members until each core node lists the core and no node that has left, or the time is over."""
        check = next((check for check in self.recorder.history.header.checks if check.name == CHECK), None)
        if check is None:
            return
        backend, question = self._backend, Op("", "", MEMBERS)
        agents = backend.agents()
        live = {agents[node] for node in self.core}
        gone = {agents[node] for node in nodes_under(Leave, self.plan.faults)}
        wait_ns = self.deadline_ns + int(check.options.get("within_s", WITHIN_S) * SECOND)
        until = backend.now() + wait_ns
        while backend.now() < until:
            views = [answer.value or () for answer in (await self.survey(self.core, question)).values()]
            if all(live.issubset(view) and gone.isdisjoint(view) for view in views):
                break
            await sleep(backend, wait_ns // MEMBERS_POLLS)
        await self.survey(self.core, question, final=True)

    async def _unchanged(self) -> bool:
        """Wait until the nodes are equal.  Return whether they have the same state as before, or the time is over."""
        while True:
            state = await self._common_state(final=True)
            if self._backend.now() >= self._until:
                return True
            if self._is_settled(state):
                before, self._agreed = self._agreed, state
                return state == before
            await sleep(self._backend, self.poll_ns)

    async def _common_state(self, *, final: bool) -> Hashable:
        """Return the state that all core nodes have.  None if a node has another one, or did not answer."""
        common = []
        self._polled_from = len(self.recorder.history.events)
        probes = self.probes()
        self._is_unanswered &= not probes
        for probe in probes:
            answers = await self._read(probe, final=final)
            states = {self.state(probe, answer) if answer.outcome == "ok" else None for answer in answers.values()}
            common.append(states.pop() if len(states) == 1 else None)
        return None if None in common else tuple(common)

    async def _read(self, op: Op, *, final: bool) -> dict[int, Answer]:
        """Ask each core node.  If followers refuse, return only the leader's answer.

        A node whose read fails is asked again by itself: on a lossy network, all nodes may never answer at once.  A
        node that stays silent for a whole deadline is not waited for again.  A node that is still starting need not be
        a follower.
        """
        backend = self._backend
        until = backend.now() + self.deadline_ns
        answers = dict(await self.survey(self.core, op, final=final))
        while self.plan.recovery and (failed := [node for node in answers if answers[node].outcome != "ok"]):
            is_starting = any(answers[node].error == client_errors.NOT_STARTED for node in failed)
            awaits_start = is_starting and self.plan.awaits_backlog and backend.now() < until
            if len(failed) < len(answers) and not awaits_start and self._followers_refuse(op):
                return {node: answer for node, answer in answers.items() if node not in failed}
            if backend.now() >= until and self._answers_old_requests():
                self._begin_deadline_again()
                until = self._due
            if backend.now() >= until:
                self._given_up.update(failed)
            if self._given_up.issuperset(failed):
                self._is_unanswered = True
                break
            await sleep(backend, self.poll_ns)
            answers |= await self.survey([node for node in failed if node not in self._given_up], op, final=final)
        return answers

    def _followers_refuse(self, op: Op) -> bool:
        if self._load is None and op.object:
            self._load = Evidence(self.recorder.history)
        return self._load is not None and self._load.serving(op.type, op.action).followers_refuse

    def survey(
        self,
        nodes: Sequence[int],
        op: Op,
        *,
        final: bool = False,
        writes: bool = False,
        recorded: bool = True,
        role: str = "",
        timeout_ns: int | None = None,
    ) -> Future[dict[int, Answer]]:
        """Send one operation to several nodes at once, and return their answers."""
        numbers: dict[int, int] = {}

        def started(node: int) -> None:
            if recorded:
                number, now = numbers.setdefault(node, self._number()), self._backend.now()
                process = f"{OBSERVER}{node}.{role or (self._final_role if final else 'quiesce')}"
                asked = {"object": op.object, "action": op.action, "value": op.value, "final": final}
                self.recorder.record(Invoke(op=number, process=process, node=node, t=now, intended=now, **asked))

        def answered(node: int, answer: Answer) -> None:
            if recorded:
                self.recorder.record(
                    Complete(
                        op=numbers[node],
                        t=self._backend.now(),
                        outcome="fail" if answer.outcome == "info" and not writes else answer.outcome,  # type: ignore[arg-type]
                        value=answer.value,
                        error=answer.error,
                        commit=op.value if answer.certificate is not None else None,
                        visible=answer.visible,
                        certificate=answer.certificate,
                    )
                )

        def answered_late() -> None:
            end_of_backlog = self.recorder.answered_late_at
            if end_of_backlog is not None and sent_at <= end_of_backlog:
                self._read_late_at = self._backend.now()

        sent_at = self._backend.now()
        answers: Future[dict[int, Answer]] = Future()
        timeout_ns = timeout_ns or self.plan.operation_timeout_ns
        workload = workload_of(self.recorder.objects.get(op.object))
        sent = replace(declared(op, workload), client=OBSERVER)
        Survey(
            self._backend,
            nodes,
            sent,
            timeout_ns=timeout_ns,
            started=started,
            answered=answered,
            done=answers.set,
            answered_late=answered_late,
        )
        return answers
