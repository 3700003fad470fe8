"""The search loop of `sweep --runs` in the simulator, whose result must not depend on the number of workers.

It differs from `Loop` in two ways.  Its batches come from a `RunList`, which is the same on every machine.  And
although the batches end in any order, it handles their results in the order of the list: a result that arrives early
is buffered.  So the same run is always the first failure, and the same runs stay in the store.

With `--shard`, the list also has *samples* that belong to other shards.  This shard runs them only because the list
needs their results to choose later batches.  It neither stores nor counts them.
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
from harness.search.scheduling.run_list import ListedBatch, RunList
from harness.search.work import CampaignProgress, Job, Until, Work

BatchKey = tuple[CampaignProgress, int]
"""Identifies a batch by its campaign and its last seed.  So the requeued rest of a batch has the same key."""


class ListedLoop(Loop):
    """Runs the batches of a `RunList`, and handles their results in the list's order."""

    def __init__(self, work: Work, until: Until) -> None:
        super().__init__(work, until, real=False)
        self._run_list = RunList(
            work.campaigns, self._ledger, runs=int(until.runs), first_seed=work.first_seed, shard=work.shard
        )
        self._pending: deque[ListedBatch] = deque()
        """The batches that have started and whose results are not handled yet, in the list's order."""
        self._buffered: dict[BatchKey, tuple[Future[Any], Job]] = {}
        """The pending batches that have ended, and wait for earlier ones."""

    @property
    def _has_stopped_early(self) -> bool:
        return self._ledger.ended_by_failure or self._ledger.stopped is not None

    def _has_new_runs(self, left_s: float) -> bool:
        return not self._has_stopped_early and bool(self._run_list.runs_left or self._pending)

    def _fraction_done(self, elapsed_s: float) -> float:
        return 1 - self._run_list.runs_left / self._until.runs

    def _new_batch(self, left_s: float) -> Job | None:
        while not self._has_stopped_early and (batch := self._run_list.next_batch()):
            if batch.progress.error is None:
                self._pending.append(batch)
                return self._job_for(batch)
            batch.runs = []  # its campaign cannot run, so the list must not wait for a result
        return None

    def _job_for(self, batch: ListedBatch) -> Job:
        job = self._make_batch(batch.progress, batch.seeds)
        call = partial(
            job.call,
            where=batch.where,
            seems_deterministic=batch.seems_deterministic,
            stop_at_failure=self._until.failure_ends != "nothing",
        )
        if not batch.is_own:
            call = partial(call, store=None, keep_all=False)
        batch.progress.seeds_begun += len(batch.seeds)
        return job._replace(call=call)

    def _on_job_done(self, future: Future[Any], queue: deque[Job], job: Job) -> None:
        """Buffer the result of a batch.  Then handle all results at the head of the list that have arrived."""
        is_shrink = queue is not self._batches
        will_be_retried = worker_has_died(future) and self._may_retry(job)
        if is_shrink or will_be_retried:
            super()._on_job_done(future, queue, job)
            return
        self._buffered[_key_of(job)] = future, job
        while self._pending and _key_of(self._pending[0]) in self._buffered:
            batch = self._pending[0]
            self._handle_buffered(batch)
            rest_was_requeued = any(_key_of(queued) == _key_of(batch) for queued in self._batches)
            if rest_was_requeued:  # the batch stays at the head until its remaining seeds have run
                return
            self._pending.popleft()

    def _handle_buffered(self, batch: ListedBatch) -> None:
        future, job = self._buffered.pop(_key_of(batch))
        batch.runs = future.result() if has_result(future) else []
        if not batch.is_own:
            job.progress.batches_running -= 1
            failed = [run for run in batch.runs if not run.as_expected and run.validity != "unknown"]
            self._ledger.failed_samples += [f"{batch.progress.name} seed {run.seed}" for run in failed]
        elif self._ledger.ended_by_failure:
            # Discard these runs.  A single worker would have stopped at the failure, and never made them.
            job.progress.batches_running -= 1
            for run in batch.runs:
                if run.kept is not None:
                    remove_run(Path(run.kept))
        else:
            super()._on_job_done(future, self._batches, job)

    def _collect_abandoned_jobs(self, past_heal: set[Future[Any]]) -> None:
        """Handle all results that have arrived, also those that wait behind a batch which never ended."""
        for future, (queue, job) in list(self.running.items()):
            if queue is self._batches and has_result(future):
                del self.running[future]
                self._buffered[_key_of(job)] = future, job
        for batch in self._pending:
            if _key_of(batch) in self._buffered:
                self._handle_buffered(batch)
        super()._collect_abandoned_jobs(past_heal)


def _key_of(batch: Job | ListedBatch) -> BatchKey:
    return batch.progress, batch.seeds[-1]
