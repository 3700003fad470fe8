"""After the heal, submits the ids of jobs again, as a client does whose id is an idempotency key.

Each job of unknown outcome is submitted until it is accepted.  So are the oldest and the newest job that are done: the
queue cannot know that its first answer arrived.  An accepted job without an effect is left alone, because a second
submission could hide its loss.

If an id is not accepted by the deadline, a new id shows whether the queue takes jobs at all.  `checkers.queue.jobs`
is the judge.  Nothing here is random, so the resends follow from the plan, and shrink with its operations.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import count

from checkers.evidence.evidence import RESENT, Evidence
from checkers.history import ObjectEntry
from checkers.queue.job_effects import EFFECTS, SUBMIT, Queue, job_id, queues_of
from checkers.queue.jobs import RESENDER, options_in
from harness.backends.backend import Backend, Op
from harness.run.after_heal.observer import Observer
from harness.run.tasks import sleep

FIRST_NUMBER = 810_000_000
"""Of the new ids.  No other job has such a number."""
ROUNDS_IN_DEADLINE = 20
LAST_TRIES, BLOCKED_MAX = 3, 3
"""After the deadline, an id gets so many tries.  The client gives up when so many ids have failed them all."""


async def resend_jobs(observer: Observer, backend: Backend) -> None:
    """Do nothing unless the check of the job queues has the option `resends`."""
    header = observer.recorder.history.header
    options = options_in(header)
    if options is None or not options.resends or not observer.core:
        return
    client = _Resender(observer, backend)
    for entry in queues_of(header):
        await client.resend(entry)
    now = backend.now()
    observer.recorder.node(observer.core[0], RESENT, now, now, 0, {})


class _Resender:
    def __init__(self, observer: Observer, backend: Backend) -> None:
        self._observer, self._backend = observer, backend
        self._until = backend.now() + observer.deadline_ns
        self._pause_ns = max(observer.poll_ns, observer.deadline_ns // ROUNDS_IN_DEADLINE)
        self._numbers = count(FIRST_NUMBER)

    async def resend(self, entry: ObjectEntry) -> None:
        read = Op(entry.name, entry.type, EFFECTS)
        while not await self._succeeds(read) and self._has_time():
            await sleep(self._backend, self._pause_ns)
        waiting = [Op(entry.name, entry.type, SUBMIT, id) for id in self._ids(entry)]
        while waiting and self._has_time():
            waiting = [op for op in waiting if not (self._has_time() and await self._succeeds(op))]
            if waiting:
                await sleep(self._backend, self._pause_ns)
        if waiting and await self._takes_new_id(entry):
            await self._try_for_the_last_time(waiting)

    def _has_time(self) -> bool:
        return self._backend.now() < self._until

    def _ids(self, entry: ObjectEntry) -> list[str]:
        jobs = Queue(Evidence(self._observer.recorder.history), entry.name).jobs.values()
        in_doubt = [job.id for job in jobs if job.is_in_doubt]
        done = [job.id for job in jobs if job.accepted and job.shown_by]
        return list(dict.fromkeys([*in_doubt, *done[:1], *done[-1:]]))

    async def _takes_new_id(self, entry: ObjectEntry) -> bool:
        for node in self._observer.core:
            if await self._succeeds_on(node, Op(entry.name, entry.type, SUBMIT, job_id(next(self._numbers)))):
                return True
        return False

    async def _try_for_the_last_time(self, waiting: Sequence[Op]) -> None:
        blocked = 0
        for op in waiting:
            for _ in range(LAST_TRIES):
                if await self._succeeds(op):
                    break
                await sleep(self._backend, self._pause_ns)
            else:
                blocked += 1
            if blocked == BLOCKED_MAX:
                return

    async def _succeeds(self, op: Op) -> bool:
        """Any one node is enough, because followers may refuse."""
        for node in self._observer.core:
            if await self._succeeds_on(node, op):
                return True
        return False

    async def _succeeds_on(self, node: int, op: Op) -> bool:
        answers = await self._observer.survey([node], op, writes=op.action == SUBMIT, role=RESENDER)
        return answers[node].outcome == "ok"
