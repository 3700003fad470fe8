"""The search loop of `sweep --runs` in the simulator.  It takes its batches from a `RunList`.

Batches end in any order, but their results are taken in the order of the list.  So the same run is the first failure,
and the same runs stay in the store, with any number of workers.
"""

from __future__ import annotations

from collections import deque
from concurrent.futures import Future
from functools import partial
from pathlib import Path
from typing import Any

from harness.run.records.store import remove_run
from harness.search.loops.loop import Loop
from harness.search.loops.workers import has_result, worker_has_died
from harness.search.scheduling.run_list import RunList, Turn
from harness.search.work import CampaignProgress, Job, Until, Work

TurnKey = tuple[CampaignProgress, int]
"""A campaign, and the last seed of a turn.  The rest of a batch that has stopped early has the same."""


class ListedLoop(Loop):
    def __init__(self, work: Work, until: Until) -> None:
        super().__init__(work, until, real=False)
        self._list = RunList(
            work.campaigns, self._ledger, runs=int(until.runs), first_seed=work.first_seed, shard=work.shard
        )
        self._turns: deque[Turn] = deque()
        """Those that have begun, and whose results are not taken yet."""
        self._ended: dict[TurnKey, tuple[Future[Any], Job]] = {}

    @property
    def _is_cut_off(self) -> bool:
        return self._ledger.ended_by_failure or self._ledger.stopped is not None

    def _has_new_runs(self, left_s: float) -> bool:
        return not self._is_cut_off and bool(self._list.runs_left or self._turns)

    def _share_done(self, spent_s: float) -> float:
        return 1 - self._list.runs_left / self._until.runs

    def _new_batch(self, left_s: float) -> Job | None:
        while not self._is_cut_off and (turn := self._list.next_turn()):
            if turn.progress.error is None:
                self._turns.append(turn)
                return self._job_for(turn)
            turn.runs = []
        return None

    def _job_for(self, turn: Turn) -> Job:
        job = self._batch(turn.progress, turn.seeds)
        call = partial(
            job.call,
            where=turn.where,
            seems_deterministic=turn.seems_deterministic,
            stop_at_failure=self._until.failure_ends != "nothing",
        )
        turn.progress.seeds_begun += len(turn.seeds)
        return job._replace(call=call if turn.is_own else partial(call, store=None, keep_all=False))

    def _returned(self, future: Future[Any], queue: deque[Job], job: Job) -> None:
        if queue is not self._batches or (worker_has_died(future) and self._may_try_again(job)):
            super()._returned(future, queue, job)
            return
        self._ended[_key_of(job)] = future, job
        while self._turns and _key_of(self._turns[0]) in self._ended:
            turn = self._turns[0]
            self._take_turn(turn, *self._ended.pop(_key_of(turn)))
            if any(_key_of(waiting) == _key_of(turn) for waiting in self._batches):
                return
            self._turns.popleft()

    def _take_turn(self, turn: Turn, future: Future[Any], job: Job) -> None:
        turn.runs = future.result() if has_result(future) else []
        if not turn.is_own:
            job.progress.batches_running -= 1
            failed = [run for run in turn.runs if not run.as_expected and run.validity != "unknown"]
            self._ledger.failed_samples += [f"{turn.progress.name} seed {run.seed}" for run in failed]
        elif self._ledger.ended_by_failure:  # a single worker would not have made these runs
            job.progress.batches_running -= 1
            for run in turn.runs:
                if run.kept is not None:
                    remove_run(Path(run.kept))
        else:
            super()._returned(future, self._batches, job)

    def _take_last_results(self, past_heal: set[Future[Any]]) -> None:
        """A batch that never ends must not hide the results behind it."""
        for future, (queue, job) in list(self.running.items()):
            if queue is self._batches and has_result(future):
                self._ended[_key_of(job)] = future, self.running.pop(future).job
        for turn in self._turns:
            if _key_of(turn) in self._ended:
                self._take_turn(turn, *self._ended.pop(_key_of(turn)))
        super()._take_last_results(past_heal)


def _key_of(batch: Job | Turn) -> TurnKey:
    return batch.progress, batch.seeds[-1]
