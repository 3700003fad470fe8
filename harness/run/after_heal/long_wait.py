"""Keeps reading for a long virtual time if the final reads of a simulated run lack a write.

A write that is missing at the deadline may be lost, or only late, as when a retry comes after half an hour.  The fix is
different, so the verdict should say which.  In the simulator, the runner therefore calls `wait_for_lost_writes` after
the final reads.  It reruns them at growing intervals, and `checkers.long_wait` judges the result.  The harness sends no
new write before this wait, so the subject gets nothing that a longer deadline would not give it.

Idle virtual time is cheap, but a subject that polls is never idle.  So besides its time limit, the wait has a limit of
work.  Work is counted in simulator events, because a limit of CPU time would end a replay at another point.  Both
limits are in the plan.  Only a subject that may write in the background gets the full limit of work: any other missing
write is rarely just late, and a search can have thousands of such runs.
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
from harness.run.after_heal.missing_writes import checks_for
from harness.run.after_heal.observer import BACKOFF_DIVISOR, Observer
from harness.run.tasks import Future, sleep

WORK_CHECK_INTERVAL_NS = 2 * SECOND
"""How often the work is compared with its limit.  It is also the shortest pause."""
EVENTS_PER_RECORD = 20
"""The cost of one event of the history, such as a request or a log line, in simulator events."""


class CountsWork(Protocol):
    """A simulated backend.  It calls `done` with the number of events that it has simulated so far."""

    def count_work(self, done: Callable[[int], None]) -> None: ...


class LongWaitTimer:
    """Paces a long wait that began at `since`, and says when its time or its work is used up.

    On real nodes there is no long wait, so the first `pause` returns False.
    """

    def __init__(self, observer: Observer, backend: Backend, *, since: int) -> None:
        self.is_out_of_work = False
        self._backend, self._since = backend, since
        self._history = observer.recorder.history
        limits = long_wait_on(observer.plan, backend)
        self._until = since + limits.for_ns if limits else 0
        self._events_max = limits.events if limits else 0
        self._first_count: int | None = None

    async def pause(self) -> bool:
        """Sleep for a pause that grows with the time waited.

        Return False, without sleeping, if the wait is already over.
        """
        now = self._backend.now()
        if now >= self._until or self.is_out_of_work:
            return False
        end = min(now + max(WORK_CHECK_INTERVAL_NS, (now - self._since) // BACKOFF_DIVISOR), self._until)
        while self._backend.now() < end:
            if await self._work_so_far() >= self._events_max:
                self.is_out_of_work = True
                break
            await sleep(self._backend, min(WORK_CHECK_INTERVAL_NS, end - self._backend.now()))
        return True

    async def _work_so_far(self) -> int:
        """Return the work in simulator events since the first call."""
        counted: Future[int] = Future()
        cast(CountsWork, self._backend).count_work(counted.set)
        count = await counted + EVENTS_PER_RECORD * len(self._history.events)
        if self._first_count is None:
            self._first_count = count
        return count - self._first_count


def long_wait_on(plan: Plan, backend: Backend) -> LongWait | None:
    """Return the limits of the plan's long wait, or None if it has none on this backend."""
    limits = plan.recovery.long_wait if plan.recovery else None
    return limits if limits and limits.for_ns and has_virtual_time(backend.name) else None


async def wait_for_lost_writes(observer: Observer, backend: Backend, *, healed_at: int) -> None:
    """If the final reads lack a write, rerun them until it shows or the long wait is over.

    Final reads that ended before the deadline need no wait: the observer has already seen all writes that could still
    come.
    """
    if long_wait_on(observer.plan, backend) is None or not observer.is_overdue:
        return
    history = observer.recorder.history
    if not _has_losses(history):
        return
    timer, answers_before = LongWaitTimer(observer, backend, since=healed_at), None
    while await timer.pause():
        first = len(history.events)
        await observer.read_again(role=f"{LONG_WAIT}.{RECOVERY}")
        answers = {_comparable_value(event) for event in history.events[first:] if isinstance(event, Complete)}
        # Running the checkers is slow, so do it only if an answer has changed.
        if answers != answers_before and not _has_losses(with_last_reads(history)):
            break
        answers_before = answers
    now = backend.now()
    observer.recorder.node(observer.core[0], LONG_WAIT, now, now, 0, {"out_of_work": timer.is_out_of_work})


def may_show_late(entry: ObjectEntry) -> bool:
    """Return whether a write to the object may show late.

    A linearizable one must show it at once, unless it is a queue.
    """
    workload = workload_of(entry)
    return workload.drains or not workload.linearizable


def _comparable_value(event: Complete) -> str:
    """Return the value of a read as a text that stays equal while the object does not change."""
    if isinstance(event.value, SetRead):
        return canonical(event.value.add, "gset")
    return repr(event.value)


def _has_losses(history: History) -> bool:
    """Return whether the checkers find a lost write on an object that may show writes late."""
    entries = list(filter(may_show_late, history.header.objects))
    # The entry of a bundled workload need not name its checker.
    candidates = [*checks_for(history.header, entries), *(workload_of(entry).checker for entry in entries)]
    names = [check.name for check in history.header.checks if check.name in candidates]
    if not names:
        return False
    verdict = compose.check(history, names=names, custom=checkers_named(names))
    if verdict.validity != "invalid":
        return False
    evidence = Evidence(history)
    return any(losses(result, evidence) for result in verdict.results)
