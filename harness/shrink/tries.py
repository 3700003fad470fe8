"""Runs the candidates of a search in the simulator, and keeps its budget.

Quick runs are made in this process.  Once a run has been slow, the candidates of a choice run in several processes at
once.  The first one in the choice's order that shows the anomaly wins, whichever run ends first.  So a search takes
the same way with any number of processors, and only gets on faster.

A budget that counts work is charged for the candidates in that order, too, so the search also ends at the same place.
Any other budget is CPU time.  Runs that overlap then count as they would on an idle machine, so there a search takes as
long as the user has asked for.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, BrokenExecutor, Future, wait
from hashlib import blake2b
from typing import NamedTuple

import msgspec

from harness.backends.simulator.forked.proxy import processor_time
from harness.plan.plan import Plan
from harness.run.execution import Result
from harness.run.records.counted_work import WorkMeter
from harness.shrink.budget import Budget
from harness.workers.pool import Pool, end_pools

SIDE_BY_SIDE_S = 0.3
"""A quicker run would gain little in another process, because its history must come back."""
CLEAN_UP_S = 5.0

Attempt = Callable[[Plan], Result | None]
"""Runs a candidate, and returns the run if it shows the anomaly.  Pickle must be able to send it to another process."""


class Tried(NamedTuple):
    """`run` is None if the plan did not show the anomaly."""

    plan: Plan
    run: Result | None


class _Ended(NamedTuple):
    run: Result | None
    processor_s: float
    work_s: float


class Tries:
    """`misses` has the digests of the plans that did not show the anomaly, the oldest first.  None runs again."""

    def __init__(self, budget: Budget) -> None:
        self.runs = 0
        self.misses: dict[str, None] = {}
        self.has_left_out = False
        """Whether the time was over before some candidate's turn."""
        self.longest_s = 0.0
        """The CPU time of the slowest run."""
        self.workers_s = 0.0
        """The processor time of all runs in other processes."""
        self._budget = budget
        self._begun = processor_time()
        self._begun_at = time.monotonic()
        self._waited_s = 0.0
        self._work_s = self._most_work_s = 0.0
        self._pool: Pool | None = None
        self._running: dict[Future[_Ended], float] = {}
        """For each run, the value of `_waited_s` at which it began."""

    @property
    def share_used(self) -> float:
        used_s = self._work_s if self._budget.counts_work else processor_time() - self._begun + self._waited_s
        return self._budget.share_used(used_s=used_s, real_s=time.monotonic() - self._begun_at, runs=self.runs)

    @property
    def costliest_s(self) -> float:
        """What the costliest run has taken from the budget."""
        return self._most_work_s if self._budget.counts_work else self.longest_s

    def once(self, attempt: Attempt, plan: Plan) -> Result | None:
        """Run the plan in this process, even if the time is over."""
        ended = _timed(attempt, plan)
        self.longest_s = max(self.longest_s, ended.processor_s)
        self._charge(ended)
        return ended.run

    def until_shown(self, attempt: Attempt, candidates: Iterable[Plan], *, until: float = 1.0) -> Iterator[Tried]:
        """Yield the candidates with their runs, until one shows the anomaly.  None begins after the share `until`."""
        waiting = self._untried(candidates, until)
        while not self._is_side_by_side():
            if (plan := next(waiting, None)) is None:
                return
            tried = self._noted(plan, self.once(attempt, plan))
            yield tried
            if tried.run is not None:
                return
        yield from self._side_by_side(attempt, waiting, until)

    def all_show(self, attempt: Attempt, plans: Sequence[Plan]) -> bool:
        """Return whether each plan shows the anomaly.  One for which no time is left does not."""
        return all(any(tried.run for tried in self.until_shown(attempt, [plan])) for plan in plans)

    def close(self) -> None:
        if self._pool is not None:
            end_pools([self._pool], CLEAN_UP_S)
        self._pool, self._running = None, {}

    def _untried(self, candidates: Iterable[Plan], until: float) -> Iterator[Plan]:
        begun = set()
        for plan in candidates:
            if (digest := _digest(plan)) in self.misses or digest in begun:
                continue
            if self.share_used > until:
                self.has_left_out = True
                return
            begun.add(digest)
            yield plan

    def _is_side_by_side(self) -> bool:
        return self._budget.jobs > 1 and self.longest_s > SIDE_BY_SIDE_S

    def _side_by_side(self, attempt: Attempt, waiting: Iterator[Plan], until: float) -> Iterator[Tried]:
        """The runs behind an accepted candidate are outdated.  They may end, because a new worker is costly."""
        in_order: deque[tuple[Plan, Future[_Ended]]] = deque()
        may_begin_more = True
        while in_order or may_begin_more:
            while may_begin_more and len(self._running) < self._budget.jobs:
                if (plan := next(waiting, None)) is None:
                    may_begin_more = False
                else:
                    in_order.append((plan, self._begin(attempt, plan)))
            if not in_order and not may_begin_more:
                return
            self._await_a_run()
            ended = [future for _, future in in_order if future not in self._running]
            if any(_result_of(future).run for future in ended):
                may_begin_more = False
            while in_order and in_order[0][1] in ended:
                plan, future = in_order.popleft()
                if self._budget.counts_work and self.share_used > until:  # one processor would not have begun it
                    self.has_left_out = True
                    return
                self._charge(_result_of(future))
                tried = self._noted(plan, _result_of(future).run)
                yield tried
                if tried.run is not None:
                    return

    def _begin(self, attempt: Attempt, plan: Plan) -> Future[_Ended]:
        if self._pool is None:
            self._pool = Pool(self._budget.jobs)
        future = self._pool.submit(_timed, attempt, plan)
        self._running[future] = self._waited_s
        return future

    def _await_a_run(self) -> None:
        for future in wait(self._running, return_when=FIRST_COMPLETED).done:
            begun_s = self._running.pop(future, 0.0)
            if isinstance(future.exception(), BrokenExecutor):  # for example, a worker was killed for lack of memory
                self.close()
            elif future.exception() is None:
                self.longest_s = max(self.longest_s, future.result().processor_s)
                self.workers_s += future.result().processor_s
                self._waited_s = max(self._waited_s, begun_s + future.result().processor_s)

    def _charge(self, ended: _Ended) -> None:
        self.runs += 1
        self._work_s += ended.work_s
        self._most_work_s = max(self._most_work_s, ended.work_s)

    def _noted(self, plan: Plan, run: Result | None) -> Tried:
        if run is None:
            self.misses[_digest(plan)] = None
        return Tried(plan, run)


def _timed(attempt: Attempt, plan: Plan) -> _Ended:
    begun, meter = processor_time(), WorkMeter()
    run = attempt(plan)
    return _Ended(run, processor_time() - begun, meter.work_s)


def _result_of(future: Future[_Ended]) -> _Ended:
    """A run whose worker has died counts as a miss."""
    if future.cancelled() or isinstance(future.exception(), BrokenExecutor):
        return _Ended(None, 0.0, 0.0)
    return future.result()


def _digest(plan: Plan) -> str:
    return blake2b(msgspec.json.encode(plan), digest_size=8).hexdigest()
