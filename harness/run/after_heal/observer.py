"""The harness's own client, which waits for the nodes to converge after the heal, and then does the final reads.

The *heal* is the moment when all faults have ended.  The *core* nodes are those that must then recover, and the
*deadline* is the time that they have for it.  The runner calls `converge` and then `final_reads`.  All later steps of
the run send their requests through `Observer.survey`.  The observer only waits and records.  Checkers judge the
history.

`converge` polls each core node with the same reads, the *probes*, until the answers are equal.  Two times limit the
wait:

    heal ------------------ _deadline_at ------------------ _give_up_at
         the nodes must be               equal nodes are
         equal and show all              enough, but they
         acknowledged writes             are late

The second part lets the verdict tell late convergence from none.  Three rules move these times:

- The deadline restarts while the subject clears a *backlog* of the load, since a backlog is no loss.  Signs of it are
  acknowledged writes that are still appearing in equal reads, and answers to requests that have long timed out, or to
  probes that were queued behind those.  Only an asyncio program shows such late answers; for a server the harness
  cannot see them.  The number of restarts is limited.
- A node that has not answered for a whole deadline has had its time.  The wait then ends without the second part.
- On a busy machine the nodes get more time, at most MORE_TIME_MAX further deadlines, and are then judged
  (`checkers.evidence.stuck`).  If the run itself has filled the machine, the observer waits as long, but the checkers
  still count from the first deadline.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Hashable, Sequence
from functools import cached_property

from msgspec.structs import replace

from checkers import client_errors
from checkers.evidence.differences import canonical
from checkers.evidence.evidence import Evidence
from checkers.evidence.spans import Span
from checkers.evidence.stuck import MORE_TIME_MAX
from checkers.history import BACKLOG, MORE_TIME, NOT_CONVERGED, QUIET, Complete, Invoke, ObjectEntry
from checkers.queue.jobs import awaits_repeats
from checkers.queue.runs import may_repeat
from checkers.service.membership import WITHIN_S
from checkers.verdict import Doubt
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
BACKOFF_DIVISOR = 8
"""Polls slow down during a long wait: the pause between two is the time waited so far, divided by this."""
MEMBERS_POLLS = 30
"""How many times `final_members` polls during its wait, at most."""
DEADLINE_GRACE = 2
"""The observer waits for this many deadlines, so that the verdict can tell late convergence from none."""
BACKLOGS_MAX = 12
"""The maximum number of times that a backlog restarts the deadline."""
BACKGROUND_BACKLOGS_MAX = 60
"""The same limit if background workers do the writes.  It is higher, because a worker may do only one job a second."""
RECENT_DIVISOR = 4
"""A sign of a backlog counts as recent for the length of the deadline, divided by this."""
ROUND_TRIPS_PER_BATCH = 100
"""How many round trips a worker may need before its next write shows.  It matters on networks that are always slow."""


class Observer:
    """Waits until the core nodes give equal answers, does the final reads, and records all its requests.

    `number` returns new operation ids.  A subclass can compare something other than reads, by overriding `probes` and
    `state`.
    """

    def __init__(self, plan: Plan, backend: Backend, recorder: Recorder, number: Number) -> None:
        self.plan = plan
        self.recorder = recorder
        self.deadline_ns = deadline_on(plan, backend.allowance).total_ns
        self._backend = backend
        self._number = number
        self._deadline_at = 0
        self._give_up_at = 0
        self._agreed_state: Hashable = None  # the state that all core nodes last had, or None
        self._given_up: set[int] = set()  # the nodes that have not answered for a whole deadline
        self._has_silent_node = False  # whether the latest poll lacks the answer of a node in `_given_up`
        self._busy_restarts = 0  # how often a busy machine has started the deadline again
        self._checked_deadline_at = 0  # the last deadline at which the machine's load was looked up
        self._load_evidence: Evidence | None = None  # built when first needed
        self._poll_start_index = 0  # the index in the history of the first event of the latest poll
        self._lacks_writes: dict[Hashable, bool] = {}  # a cache of `lacks_writes`, by agreed state
        self._last_progress_at: int | None = None  # when the nodes last agreed on a state that was new
        self._deadline_restarts = 0
        self._final_role = "final"  # the label of final reads in the history: see `role` in `survey`
        self._read_late_at: int | None = None  # when a read that had waited behind the load was last answered

    @property
    def poll_ns(self) -> int:
        """The shortest pause between two polls."""
        return POLL_NS

    @property
    def core(self) -> tuple[int, ...]:
        """The nodes that must recover: the plan's core nodes, except those that a fault has removed or damaged."""
        return tuple(self.recorder.excused.core(self.plan.core))

    @property
    def given_up(self) -> frozenset[int]:
        """The nodes that have failed a read for a whole deadline.  They are not waited for again."""
        return frozenset(self._given_up)

    @property
    def is_overdue(self) -> bool:
        """Whether the deadline has passed."""
        return self._backend.now() >= self._deadline_at

    @property
    def spread_ns(self) -> int:
        """How long one write may take to show on each node.  The writes of the load got at least this time."""
        quiet = self.plan.quiet
        quiet_ns = quiet.for_ns + quiet.rereads_ns if quiet else 0
        return max(self.deadline_ns + self._batch_ns, quiet_ns)

    @property
    def _batch_ns(self) -> int:
        """The time that a worker may need for one batch of writes on this plan's network."""
        latency_ms = max((links.latency_ms for links in poor_links(self.plan.cluster)), default=0)
        return int(ROUND_TRIPS_PER_BATCH * 2 * latency_ms * MILLISECOND)

    @property
    def awaits_writes(self) -> bool:
        """Whether equal nodes must also show all acknowledged writes.  A script does not ask for that."""
        return self.plan.recovery is not None

    def probes(self) -> list[Op]:
        """Return the operations to which converged nodes give equal answers."""
        objects = self.plan.objects
        reads = [Op(entry.name, entry.type, op.action, op.value) for entry in objects for op in entry.compared]
        return reads + [op for entry in objects if entry.compared for op in self._covering_reads(entry)]

    def _covering_reads(self, entry: ObjectEntry) -> list[Op]:
        """Return the extra reads that a workload derives from the load, such as one for each written key.

        They depend on the history and not on the plan, so a shrunk plan gets fewer of them.
        """
        if not (covering := workload_of(entry).covering_reads):
            return []
        invoked = (event for event in self.recorder.history.events if isinstance(event, Invoke) and event.by_client)
        sent = [(event.action, event.value) for event in invoked if event.object == entry.name]
        return [Op(entry.name, entry.type, action, value) for action, value in covering(sent)]

    def state(self, probe: Op, answer: Answer) -> Hashable:
        """Return the part of a successful answer that must be equal on all nodes."""
        return canonical(answer.value, probe.type)

    async def explain(self) -> str:
        """Return a note for the history about nodes that did not converge."""
        return NOT_CONVERGED

    async def converge(
        self, within_ns: int | None = None, *, operator: Callable[[], Awaitable[bool]] | None = None
    ) -> bool:
        """Wait until the core nodes are equal, and return whether they are.

        `within_ns` sets a fixed time limit, in place of the rules in this module's docstring.

        `operator` is called if a node is still silent at the deadline.  It stands for a person who intervenes.  If it
        has helped, it calls `forget_silence` and returns True, and the wait starts over.
        """
        backend = self._backend
        self._give_up_at = backend.now() + (DEADLINE_GRACE * self.deadline_ns if within_ns is None else within_ns)
        self._deadline_at = backend.now() + self.deadline_ns
        if not self.probes() and any(entry.final and not self._drains_early(entry) for entry in self.plan.objects):
            await sleep(backend, self.deadline_ns)  # without probes, no answer can show that the nodes have recovered
            await self._detect_silent_nodes()
        while True:
            self._agreed_state = await self._common_state(final=False)
            if self.is_overdue and within_ns is None:
                self._give_more_time_if_busy()
            if self._has_silent_node and self.is_overdue and operator and await operator():
                return await self.converge(within_ns)
            if self.is_overdue and within_ns is None and self._is_clearing_backlog():
                self._restart_deadline()
            if self._agreed_state is None and within_ns is None and self._has_silent_node and self.is_overdue:
                self._give_up_at = backend.now()
            if self._may_stop_waiting(self._agreed_state) or backend.now() >= self._give_up_at:
                return self._agreed_state is not None
            await sleep(backend, self._pause_ns())

    async def _detect_silent_nodes(self) -> None:
        """Read one key on each node, so that a plan without probes also finds silent nodes and calls the operator.

        This is for workloads with "owned" keys.  Only one node writes such a key, and its reads are not compared.
        """
        if not (self.plan.recovery and self.plan.recovery.operator):
            return
        entry = self.plan.objects[0]
        if workload_of(entry).owned and entry.finals:
            read = entry.finals[0]
            await self._read(Op(entry.name, entry.type, read.action, read.value), final=False)

    def forget_silence(self) -> None:
        """Give each node a new deadline to answer, because an operator has helped."""
        self._given_up.clear()
        self._has_silent_node = False

    def _give_more_time_if_busy(self) -> None:
        """Start the deadline again if the machine had no idle CPU for half of it, unless that limit is reached."""
        if self._busy_restarts >= MORE_TIME_MAX or self._checked_deadline_at == self._deadline_at:
            return
        self._checked_deadline_at = self._deadline_at
        busy = self.busy_since(self._deadline_at - self.deadline_ns)
        if busy is None:
            return
        now = self._backend.now()
        self._busy_restarts += 1
        self._deadline_at = self._give_up_at = now + self.deadline_ns
        self._given_up.clear()
        self._has_silent_node = False
        if busy.load == "outside":
            self.recorder.node(self.core[0], MORE_TIME, now, now, 0, {})

    def busy_since(self, since: int) -> Doubt | None:
        """Return whose load it was, if the machine has had no idle CPU for half of the time after `since`."""
        return Evidence(self.recorder.history).starvation(Span(since, self._backend.now()))

    async def stay_quiet(self, quiet: Quiet) -> None:
        """Wait without sending anything.

        A plan may ask for this in place of `converge`, whose reads could repair a node.

        `final_reads` then retries for at most `quiet.rereads_ns`.
        """
        await sleep(self._backend, quiet.for_ns)
        now = self._backend.now()
        self._give_up_at = self._deadline_at = now + quiet.rereads_ns
        self.recorder.node(self.plan.core[0], QUIET, now, now, 0, {"for_ns": quiet.for_ns})

    def _may_stop_waiting(self, state: Hashable) -> bool:
        """Return whether the wait can end after a poll that has found `state`.

        A state of None means that the nodes differ.
        """
        if state is None:
            return False
        if not self.awaits_writes or self._backend.now() >= self._deadline_at:
            return True
        if state not in self._lacks_writes:
            self._last_progress_at = self._backend.now()
            self._lacks_writes[state] = self.lacks_writes()
        return not self._lacks_writes[state] and not self._awaits_duplicates

    @cached_property
    def _awaits_duplicates(self) -> bool:
        """Whether to wait out the deadline for duplicate jobs.

        A job is delivered again only after its lease has expired.
        """
        return awaits_repeats(self.recorder.history)

    @property
    def _deadline_restarts_max(self) -> int:
        has_workers = any(workload_of(entry).background for entry in self.plan.objects)
        return BACKGROUND_BACKLOGS_MAX if has_workers else BACKLOGS_MAX

    def _answers_old_requests(self) -> bool:
        """Return whether a request has recently succeeded after its timeout, and the deadline may still restart."""
        if not self.plan.awaits_backlog or self._deadline_restarts >= self._deadline_restarts_max:
            return False
        recently = self._backend.now() - self.deadline_ns // RECENT_DIVISOR
        return any(at is not None and at >= recently for at in (self.recorder.answered_late_at, self._read_late_at))

    def _is_clearing_backlog(self) -> bool:
        """Return whether the subject shows a recent sign of a backlog, and the deadline may still restart."""
        if self._answers_old_requests():
            return True
        if self._last_progress_at is None or self._deadline_restarts >= self._deadline_restarts_max:
            return False
        return self._last_progress_at >= self._deadline_at - max(self.deadline_ns // RECENT_DIVISOR, self._batch_ns)

    def _restart_deadline(self) -> None:
        """Start the deadline again from now.  Record that, because the checkers must count from here, too."""
        now = self._backend.now()
        self._deadline_restarts += 1
        self._deadline_at = now + self.deadline_ns
        self._give_up_at = now + DEADLINE_GRACE * self.deadline_ns
        self.recorder.node(self.core[0], BACKLOG, now, now, 0, {})

    def lacks_writes(self) -> bool:
        """Return whether the equal answers of the latest poll lack an acknowledged write."""
        return lacks_writes(self.recorder.history, self._poll_start_index)

    def _drains_early(self, entry: ObjectEntry) -> bool:
        """Return whether the object is a queue that may deliver duplicates, so that the run need not wait for any."""
        return self.awaits_writes and workload_of(entry).drains and may_repeat(self.recorder.history.header, entry)

    async def _await_deadline(self) -> None:
        """Wait until the deadline if the plan has queues, or keys that only one node writes ("owned" keys).

        Comparing reads cannot show that these objects are quiescent.  The wait ends early if `drain_early` finds all
        messages.
        """
        objects = self.plan.objects
        uncomparable = [entry for entry in objects if workload_of(entry).owned or workload_of(entry).drains]
        if not uncomparable:
            return
        may_end_early = all(map(self._drains_early, uncomparable))
        if may_end_early and await drain_early(self, self._backend, uncomparable, until=self._deadline_at):
            return
        if self._backend.now() < self._deadline_at:
            await sleep(self._backend, self._deadline_at - self._backend.now())

    def _pause_ns(self) -> int:
        """Return the pause before the next poll.

        Pauses grow with the time waited.  They shrink again just before the deadline, so that nodes that converge in
        time are also seen to do so.
        """
        if not (self.plan.recovery and self.plan.recovery.slower_polls):
            return self.poll_ns
        now = self._backend.now()
        waited_ns = now - (self._deadline_at - self.deadline_ns)
        longest_ns = self._give_up_at - now
        if now < self._deadline_at:
            longest_ns = min(longest_ns, (self._deadline_at - now) // 2)
        return max(self.poll_ns, min(waited_ns // BACKOFF_DIVISOR, longest_ns))

    async def final_reads(self) -> None:
        """Read each object on each core node, and do so again if the nodes have changed meanwhile.

        They can still change, because a write that timed out may take effect late.  Final actions that modify an
        object, such as the dequeues that empty a queue, come last and run only once.
        """
        probes, requests = self.probes(), self._final_requests()
        await self._await_deadline()
        while True:
            for read, is_read in requests:
                if is_read and read not in probes:
                    await self._read(read, final=True)
            if await self._await_stable_state():
                break
            await sleep(self._backend, self.poll_ns)
        for op, is_read in requests:
            if not is_read and workload_of(self.recorder.objects[op.object]).drains:
                self._load_evidence = self._load_evidence or Evidence(self.recorder.history)
                await drain(self, self._backend, op, self._load_evidence)
            elif not is_read:
                await self.survey(self.core, op, final=True, writes=True)

    async def read_again(self, *, role: str) -> None:
        """Send each final read once more, and drain the queues again.  `role` marks these requests in the history."""
        self._final_role = role
        for op, is_read in self._final_requests():
            if is_read:
                await self.survey(self.core, op, final=True)
            elif self._load_evidence is not None and workload_of(self.recorder.objects[op.object]).drains:
                await drain(self, self._backend, op, self._load_evidence)

    def _final_requests(self) -> list[tuple[Op, bool]]:
        """Return the final requests of all objects, each as (operation, whether it only reads)."""
        objects = self.plan.objects
        requests = [
            (Op(entry.name, entry.type, op.action, op.value), op.reads) for entry in objects for op in entry.finals
        ]
        return requests + [(op, True) for entry in objects for op in self._covering_reads(entry)]

    async def final_members(self) -> None:
        """If the run checks membership, record each core node's final list of members.

        First wait, for a limited time, until each list has all core nodes and none of the nodes that have left.
        """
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

    async def _await_stable_state(self) -> bool:
        """Poll with final reads until the nodes agree.

        Return True if the final reads need not be sent again: the state is the one that the nodes agreed on before, or
        the time is over.
        """
        while True:
            state = await self._common_state(final=True)
            if self._backend.now() >= self._give_up_at:
                return True
            if self._may_stop_waiting(state):
                before, self._agreed_state = self._agreed_state, state
                return state == before
            await sleep(self._backend, self.poll_ns)

    async def _common_state(self, *, final: bool) -> Hashable:
        """Send each probe to all core nodes.

        Return their common state, or None if they differ or a node did not answer.
        """
        common = []
        self._poll_start_index = len(self.recorder.history.events)
        probes = self.probes()
        if probes:
            self._has_silent_node = False  # `_read` sets it again
        for probe in probes:
            answers = await self._read(probe, final=final)
            states = {self.state(probe, answer) if answer.outcome == "ok" else None for answer in answers.values()}
            common.append(states.pop() if len(states) == 1 else None)
        return None if None in common else tuple(common)

    async def _read(self, op: Op, *, final: bool) -> dict[int, Answer]:
        """Send a read to each core node, retry it where it fails, and return the answers.

        Only the failed nodes are retried, because on a lossy network all nodes may never answer in the same round.  A
        node that stays silent for a whole deadline is not waited for again.

        If the load has shown that only the leader serves this read, the successful answers are enough, and only they
        are returned.  But a node that is still starting is waited for, because it need not be a follower.
        """
        backend = self._backend
        until = backend.now() + self.deadline_ns
        answers = dict(await self.survey(self.core, op, final=final))
        while self.plan.recovery and (failed := [node for node in answers if answers[node].outcome != "ok"]):
            is_starting = any(answers[node].error == client_errors.NOT_STARTED for node in failed)
            awaits_start = is_starting and self.plan.awaits_backlog and backend.now() < until
            has_any_answer = len(failed) < len(answers)
            if has_any_answer and not awaits_start and self._followers_refuse(op):
                return {node: answer for node, answer in answers.items() if node not in failed}
            if backend.now() >= until and self._answers_old_requests():
                self._restart_deadline()
                until = self._deadline_at
            if backend.now() >= until:
                self._given_up.update(failed)
            if self._given_up.issuperset(failed):
                self._has_silent_node = True
                break
            await sleep(backend, self.poll_ns)
            answers |= await self.survey([node for node in failed if node not in self._given_up], op, final=final)
        return answers

    def _followers_refuse(self, op: Op) -> bool:
        """Return whether the load has shown that only the leader serves `op`."""
        if self._load_evidence is None and op.object:
            self._load_evidence = Evidence(self.recorder.history)
        return self._load_evidence is not None and self._load_evidence.serving(op.type, op.action).followers_refuse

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
        """Send one operation to several nodes at once, and return a future of their answers by node.

        - `final` marks the requests as final reads in the history.
        - `writes` says that the operation changes something, so that a timeout is recorded as unknown and not as
          failed.
        - `recorded=False` keeps the requests out of the history.
        - `role` ends the name of the client's process in the history.  Checkers tell the steps of a run apart by it.
        """
        op_ids: dict[int, int] = {}

        def started(node: int) -> None:
            if recorded:
                number, now = op_ids.setdefault(node, self._number()), self._backend.now()
                default_role = self._final_role if final else "quiesce"
                process = f"{OBSERVER}{node}.{role or default_role}"
                fields = {"object": op.object, "action": op.action, "value": op.value, "final": final}
                self.recorder.record(Invoke(op=number, process=process, node=node, t=now, intended=now, **fields))

        def answered(node: int, answer: Answer) -> None:
            if recorded:
                is_unanswered_read = answer.outcome == "info" and not writes
                self.recorder.record(
                    Complete(
                        op=op_ids[node],
                        t=self._backend.now(),
                        outcome="fail" if is_unanswered_read else answer.outcome,  # type: ignore[arg-type]
                        value=answer.value,
                        error=answer.error,
                        commit=op.value if answer.certificate is not None else None,
                        visible=answer.visible,
                        certificate=answer.certificate,
                    )
                )

        def answered_late() -> None:
            # A late answer shows a backlog only if the request was sent while the load was still being answered.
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
