"""Repeats the final reads of a simulated run for a long time, if they lack a write.  `checkers.long_wait` judges them.

The wait comes before the new writes of `recovery`.  So the subject gets only what a longer deadline would give it.

Idle virtual time is cheap, but a subject that polls is never idle.  So the wait has a limit of work.  Work is counted
in the simulator's events, because CPU time would end a replay at another place.  Only a subject that may do its
writes in the background gets the whole limit.  Any other loss is rarely a delay, and a search has thousands of them.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol, cast

from checkers import compose
from checkers.evidence.differences import canonical
from checkers.evidence.evidence import Evidence
from checkers.history import RECOVERY, Complete, History, ObjectEntry, SetRead
from checkers.long_wait import LONG_WAIT, losses, with_last_reads
from harness.backends.backend import Backend
from harness.backends.registry import has_virtual_time
from harness.plan.custom import checkers_named, workload_of
from harness.plan.limits import SECOND
from harness.plan.plan import LongWait, Plan
from harness.run.after_heal.missing_writes import judges_of
from harness.run.after_heal.observer import PAUSES_IN_WAIT, Observer
from harness.run.tasks import Future, sleep

STEP_NS = 2 * SECOND
"""The work is counted so often."""
EVENTS_A_RECORD = 20
"""An event of the history, such as a request of ours or a line of a log, costs about so many simulated events."""


class CountsWork(Protocol):
    def count_work(self, done: Callable[[int], None]) -> None: ...


class Patience:
    """Lets time pass in ever longer pauses, until the plan's long wait is over.  On real nodes it is over at once."""

    def __init__(self, observer: Observer, backend: Backend, *, since: int) -> None:
        self.is_out_of_work = False
        self._backend, self._since = backend, since
        self._history = observer.recorder.history
        limits = long_wait_on(observer.plan, backend)
        self._until = since + limits.for_ns if limits else 0
        self._events = limits.events if limits else 0
        self._first_count: int | None = None

    async def pause(self) -> bool:
        """Return False if the wait was over already."""
        now = self._backend.now()
        if now >= self._until or self.is_out_of_work:
            return False
        end = min(now + max(STEP_NS, (now - self._since) // PAUSES_IN_WAIT), self._until)
        while self._backend.now() < end:
            if await self._work_so_far() >= self._events:
                self.is_out_of_work = True
                break
            await sleep(self._backend, min(STEP_NS, end - self._backend.now()))
        return True

    async def _work_so_far(self) -> int:
        counted: Future[int] = Future()
        cast(CountsWork, self._backend).count_work(counted.set)
        count = await counted + EVENTS_A_RECORD * len(self._history.events)
        if self._first_count is None:
            self._first_count = count
        return count - self._first_count


def long_wait_on(plan: Plan, backend: Backend) -> LongWait | None:
    limits = plan.recovery.long_wait if plan.recovery else None
    return limits if limits and limits.for_ns and has_virtual_time(backend.name) else None


async def wait_for_lost_writes(observer: Observer, backend: Backend, *, healed_at: int) -> None:
    """Call this after the final reads.  If these came before the deadline, they lack nothing that could still come."""
    if long_wait_on(observer.plan, backend) is None or not observer.is_overdue:
        return
    history = observer.recorder.history
    if not _has_losses(history):
        return
    patience, answers_before = Patience(observer, backend, since=healed_at), None
    while await patience.pause():
        first = len(history.events)
        await observer.read_again(role=f"{LONG_WAIT}.{RECOVERY}")
        answers = {_answer(event) for event in history.events[first:] if isinstance(event, Complete)}
        if answers != answers_before and not _has_losses(with_last_reads(history)):
            break
        answers_before = answers
    now = backend.now()
    observer.recorder.node(observer.core[0], LONG_WAIT, now, now, 0, {"out_of_work": patience.is_out_of_work})


def may_show_late(entry: ObjectEntry) -> bool:
    """A linearizable object must show a write at once.  But a queue may hold a message back."""
    workload = workload_of(entry)
    return workload.drains or not workload.linearizable


def _answer(event: Complete) -> str:
    if isinstance(event.value, SetRead):
        return canonical(event.value.add, "gset")
    return repr(event.value)


def _has_losses(history: History) -> bool:
    entries = list(filter(may_show_late, history.header.objects))
    # The entry of a bundled workload need not name its checker.
    judges = [*judges_of(history.header, entries), *(workload_of(entry).checker for entry in entries)]
    names = [check.name for check in history.header.checks if check.name in judges]
    if not names:
        return False
    verdict = compose.check(history, names=names, custom=checkers_named(names))
    if verdict.validity != "invalid":
        return False
    evidence = Evidence(history)
    return any(losses(found, evidence) for found in verdict.results)
