"""Shrinking on real nodes, where a try takes seconds and a race shows only in some tries.

A hit is a try that shows the failure.  It is proof: its plan becomes the best one, and its run is kept, because
another run of that plan may miss.  `cuts` then makes new candidates from this run.

A miss proves little.  So a cut that has missed is not given up, but goes behind the others.  The next try is always
the cut with the least sum of its rank and its earlier tries.  These are counted by the cut's name, so a wrong guess
such as "no faults" does not come first again after each hit.  The search is finished when each cut has missed TRIES
times since the plan last lost a step.

Each try has its own process and cluster.  Several run side by side if the machine has room, as in a sweep.  A hit ends
those that could no longer give a smaller plan.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Generator
from concurrent.futures import FIRST_COMPLETED, BrokenExecutor, Future, wait
from typing import NamedTuple

from harness.explain.leaders import with_questions, without_questions
from harness.explain.schedule import size
from harness.fit.fit import RunTarget
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.limits import MILLISECOND
from harness.plan.plan import Plan
from harness.run.execution import Result, execute
from harness.shrink.budget import Budget
from harness.shrink.cuts import Cut, cuts_of
from harness.shrink.same_load import without_each_fault
from harness.shrink.target import Target, judged_only_for, needs_recovery, traits_for
from harness.support.errors import BadInput
from harness.workers.pool import Pool, end_pools
from harness.workers.room import ClusterSlot, Room, read_machine

TRIES = 2
POLL_S = 0.5
ASK_EVERY_NS = 250 * MILLISECOND


class _Try(NamedTuple):
    cut: Cut
    pool: Pool


class RealShrinker:
    """Makes `plan` smaller within `budget_s` of real time, so that a run of it still shows the anomaly `target`.

    `Budget` explains `longest_s`.  `stored` is a run of `plan` with that anomaly.  `jobs` fixes the number of tries at
    once.  `shown` is the run in which the best plan has shown the anomaly, and `runs` counts the tries that have ended.
    """

    def __init__(
        self,
        plan: Plan,
        target: str,
        *,
        where: RunTarget,
        budget_s: float,
        longest_s: float = 0.0,
        stored: Result | None = None,
        jobs: int | None = None,
    ) -> None:
        with_recovery = stored is None or needs_recovery(stored, target)
        self.plan = self._original = judged_only_for(plan, target, with_recovery=with_recovery)
        self.shown: Result | None = None
        self.runs = 0
        self.finished = False
        self._target = Target(target)
        self._traits = traits_for(target, None)
        self._where = where
        self._budget = Budget(budget_s, longest_s)
        self._begun_at = time.monotonic()
        self._room = Room(jobs)
        self._running: dict[Future[Result | None], _Try] = {}
        self._tried: Counter[str] = Counter()
        self._misses_at_this_size: Counter[str] = Counter()
        self._cuts: list[Cut] = []
        if stored is not None:
            self._learn_from(stored)
        # If no cut shows the failure, the user should still learn whether the whole plan does.
        self._cuts.append(Cut("the whole plan", self.plan, rank=1))

    def go_on_from(self, earlier: Result) -> None:
        """Begin with the run that an earlier search has kept."""
        self.plan = without_questions(earlier.plan)
        self._learn_from(earlier)
        self._cuts.append(Cut("the whole plan", self.plan, rank=1))

    def steps(self) -> Generator[int, None, None]:
        """Shrink `plan` until the search is finished or the time is over.  After every try, yield the plan's size."""
        try:
            while self._has_time() or (self._running and self.shown is None):
                self._begin_tries()
                if not self._running:
                    self.finished = self._next_cut() is None
                    return
                wait(self._running, timeout=POLL_S, return_when=FIRST_COMPLETED)
                while (ended := self._smallest_ended()) is not None:
                    self._take(ended)
                    yield size(self.plan)
        finally:
            self._abandon(list(self._running))

    def _has_time(self) -> bool:
        real_s = time.monotonic() - self._begun_at
        return self._budget.share_used(used_s=real_s, real_s=real_s, runs=self.runs) < 1

    def _begin_tries(self) -> None:
        self._room.note(read_machine())
        # Neighbours can make nodes late, and so cause the very anomaly that such a checker looks for.
        alone = self._traits.depends_on_time
        while self._has_time() and (cut := self._next_cut()) is not None:
            slot = ClusterSlot(cut.plan.cluster.nodes, alone=alone)
            if not self._room.admits(slot):
                return
            pool = Pool(1)
            future = pool.submit(_run, cut.plan, self._where)
            self._running[future] = _Try(cut, pool)
            self._room.enter(future, slot)
            self._tried[cut.name] += 1

    def _next_cut(self) -> Cut | None:
        running = Counter(attempt.cut.name for attempt in self._running.values())
        open_cuts = [cut for cut in self._cuts if self._misses_at_this_size[cut.name] + running[cut.name] < TRIES]
        for cut in sorted(open_cuts, key=lambda cut: cut.rank + self._tried[cut.name]):
            if self._can_try(cut.plan):
                return cut
            self._cuts.remove(cut)
        return None

    def _can_try(self, plan: Plan) -> bool:
        if not self._target.is_worth_a_run(plan, self.plan):
            return False
        is_same_network = plan.cluster.network == self.plan.cluster.network
        return is_same_network or not plan_obstacles(plan, self._where.backend, self._where.subject)

    def _smallest_ended(self) -> Future[Result | None] | None:
        ended = [future for future in self._running if future.done()]
        return min(ended, key=lambda future: size(self._running[future].cut.plan), default=None)

    def _take(self, future: Future[Result | None]) -> None:
        cut, pool = self._running.pop(future)
        self._room.leave(future)
        pool.shutdown()
        self.runs += 1
        try:
            run = future.result()
        except BrokenExecutor:  # for example, the process was killed for lack of memory
            run = None
        if run is None or not self._target.is_shown(run.verdict):
            self._misses_at_this_size[cut.name] += 1
            return
        if size(cut.plan) < size(self.plan):
            self._misses_at_this_size.clear()
        self.plan, self.shown = cut.plan, run
        self._abandon([other for other, attempt in self._running.items() if size(attempt.cut.plan) >= size(cut.plan)])
        self._learn_from(run)

    def _learn_from(self, run: Result) -> None:
        name = self._target.name
        self._target = Target.of(name, run.verdict)
        self._traits = traits_for(name, run.verdict)
        if self._traits.needs_whole_load:
            self._cuts = [Cut(f"without {fault.id}", plan, rank=0) for fault, plan in without_each_fault(self.plan)]
        else:
            self._cuts = cuts_of(self.plan, run, name, original=self._original)

    def _abandon(self, futures: list[Future[Result | None]]) -> None:
        """Interrupt these tries, and wait until their nodes are gone."""
        end_pools([self._running.pop(future).pool for future in futures])
        for future in futures:
            self._room.leave(future)


def _run(plan: Plan, where: RunTarget) -> Result | None:
    """Return None if the nodes do not start, as some servers do not in a smaller cluster."""
    if "leader" in where.subject.offers:  # no later run could tell who has led
        plan = with_questions(plan, every_ns=ASK_EVERY_NS)
    try:
        return execute(plan, backend=where.backend, subject=where.subject, repeat=False)
    except BadInput:
        return None
