"""Submits job ids a second time after the heal, to test a queue that treats the id as an idempotency key.

Such a queue must accept a retry, and must still run the job only once.  `checkers.queue.jobs` checks both.  The runner
calls `resend_jobs` before it waits for convergence.  These ids are submitted until the queue accepts them:

- Each job whose first submission has an unknown outcome.
- The oldest and the newest job that are done.  The queue cannot know that its first answer arrived, so it must expect
  these retries, too.

A job that was accepted but has had no effect is left alone, because a second submission could hide its loss.

If an id is still not accepted at the deadline, a job with a new id shows whether the queue accepts anything at all.  If
it does, the old ids get some last tries.

Nothing here is random.  The resends follow from the plan's operations, so they shrink with them.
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
"""The number in the first new job id.  No job of the load has such a high number."""
ROUNDS_IN_DEADLINE = 20
"""The pause between two rounds of submissions is the deadline divided by this."""
LAST_TRIES = 3
"""How many times an id is submitted after the deadline."""
BLOCKED_MAX = 3
"""The client gives up when this many ids have failed all their last tries."""


async def resend_jobs(observer: Observer, backend: Backend) -> None:
    """Resend the ids of each job queue, if the run's check of job queues has the option `resends`."""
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
    """The client that resends.  All queues share its one deadline."""

    def __init__(self, observer: Observer, backend: Backend) -> None:
        self._observer, self._backend = observer, backend
        self._until = backend.now() + observer.deadline_ns
        self._pause_ns = max(observer.poll_ns, observer.deadline_ns // ROUNDS_IN_DEADLINE)
        self._numbers = count(FIRST_NUMBER)

    async def resend(self, entry: ObjectEntry) -> None:
        """Read which jobs of one queue have had their effect, and then submit the chosen ids again."""
        read = Op(entry.name, entry.type, EFFECTS)
        while not await self._succeeds(read) and self._has_time():
            await sleep(self._backend, self._pause_ns)
        waiting = [Op(entry.name, entry.type, SUBMIT, id) for id in self._ids_to_resend(entry)]
        while waiting and self._has_time():
            waiting = [op for op in waiting if not (self._has_time() and await self._succeeds(op))]
            if waiting:
                await sleep(self._backend, self._pause_ns)
        if waiting and await self._accepts_new_id(entry):
            await self._make_last_tries(waiting)

    def _has_time(self) -> bool:
        return self._backend.now() < self._until

    def _ids_to_resend(self, entry: ObjectEntry) -> list[str]:
        jobs = Queue(Evidence(self._observer.recorder.history), entry.name).jobs.values()
        in_doubt = [job.id for job in jobs if job.is_in_doubt]
        done = [job.id for job in jobs if job.accepted and job.shown_by]
        return list(dict.fromkeys([*in_doubt, *done[:1], *done[-1:]]))

    async def _accepts_new_id(self, entry: ObjectEntry) -> bool:
        for node in self._observer.core:
            if await self._succeeds_on(node, Op(entry.name, entry.type, SUBMIT, job_id(next(self._numbers)))):
                return True
        return False

    async def _make_last_tries(self, waiting: Sequence[Op]) -> None:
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
        """Try `op` on one core node after the other, because followers may refuse.

        Return whether any node accepted it.
        """
        for node in self._observer.core:
            if await self._succeeds_on(node, op):
                return True
        return False

    async def _succeeds_on(self, node: int, op: Op) -> bool:
        answers = await self._observer.survey([node], op, writes=op.action == SUBMIT, role=RESENDER)
        return answers[node].outcome == "ok"
