"""The search loop: gives batches of seeds to workers until the seeds or the time are over, and adds up the runs.

The loop wakes when a job returns, or after a second.  It then gives each idle worker the first of these that exists:

1. A failure that waits to be shrunk.  In a timed sweep, `triage` says when it may begin.
2. A batch that waits again: its worker has died, or a failure has ended it before its last seed.
3. A new batch.  `Work.choose` picks one of the campaigns that have seeds and time left; in a timed sweep, `turns` has
   that rule.  The batch takes that campaign's next seeds: as many as fit into BATCH_S, and on real nodes only one.

A campaign is charged for a batch when the batch begins, with an estimate.  Otherwise all idle workers would get the
same campaign, because it would still have had the least work.  The true work replaces the estimate later.

The seeds of a batch count when the batch has come back, which it does at once after a failure.  When the time is over,
no new batch begins.  Work that still runs after a grace is abandoned, and its seeds have no verdict.

That must not drop just the runs that fail, and a run whose nodes do not recover is the longest of all.  So the loop
goes on while a run is past its heal.  If such a run has not ended after FINISH_S, the search is unknown.

A Dask worker does not tell how far its run has come, so the loop waits for all of them in this way.

A search for a number of runs has no time.  It ends early, and is unknown, only if a batch has run for HANG_S.
"""

from __future__ import annotations

import os
import re
import time
from collections import deque
from collections.abc import Iterator
from concurrent.futures import FIRST_COMPLETED, BrokenExecutor, Future, wait
from contextlib import ExitStack
from functools import partial
from math import inf
from shlex import quote
from typing import Any, NamedTuple

from harness.backends.registry import has_virtual_time, obstacle_here
from harness.fit.fit import RunTarget
from harness.outcome.outcome import LeftOut, Lost, WhyLost, outcome_of
from harness.outcome.rules import RULES, max_attempts
from harness.outcome.seed_result import SeedResult, left_out
from harness.run.extra_runs.determinism import MATCHING_RERUNS_MIN
from harness.run.records.figures import had_busy_machine
from harness.search.distributed.dask_client import dask_workers
from harness.search.loops.workers import (
    FINISH_S,
    GRACE_S,
    REAL_GRACE_S,
    Inline,
    Processes,
    Workers,
    has_result,
    worker_has_died,
)
from harness.search.seeds.seed import run_batch
from harness.search.summary.results import NOT_STARTED, count_situations
from harness.search.work import BATCH_MAX, BATCH_S, CampaignProgress, Job, Until, Work
from harness.shrink.smallest import knhk_program
from harness.support.errors import LOG_FOLLOWS, BadInput, NotStarted
from harness.support.output import say
from harness.support.progress import state_of

TRIES = max_attempts("worker-died")
"""So many times a batch is run if its worker process dies."""
LATE_S = 600.0
"""An abandoned batch counts as lost if it has run for so long, because it probably hangs."""
SLOWER = 20
"""So does a batch that has run for three graces, and SLOWER times as long as any earlier run of its campaign."""
HANG_S = 1800.0
WAIT_FOR_WORKERS_S = 0.1
TIME_WAS_OVER = "the time was over"
UNDECIDED = "it did not end long after its heal, so its nodes may not have recovered; `knhk run` has no such limit"


class RunningJob(NamedTuple):
    queue: deque[Job]
    """The queue in which the job would wait again: that of the batches, or that of the shrinks."""
    job: Job


class Loop:
    """Keeps a number of workers busy.  `real` says whether any campaign has real nodes."""

    def __init__(self, work: Work, until: Until, *, real: bool) -> None:
        self._work = work
        self._until = until
        self._totals = work.totals
        self._ledger = work.totals.ledger
        self._real = real
        self._jobs = work.jobs or os.cpu_count() or 1
        self._batches: deque[Job] = deque()
        """The batches that have their seeds, and wait for a worker."""
        self.running: dict[Future[Any], RunningJob] = {}
        self.stack = ExitStack()
        """Ends the workers."""
        self._reported_problems: set[str] = set()
        """Why campaigns could not run, without the numbers of nodes."""
        self._refusals: set[str] = set()
        """What virtual time could not follow, without any numbers."""
        self._agreements = 0
        """The runs that a second run has repeated exactly."""
        self._all_seeds = min(until.runs, sum(progress.seeds_left for progress in work.campaigns))
        self._begun_at: dict[Future[Any], float] = {}
        """When each running batch began, the oldest first."""

    def run(self) -> Iterator[CampaignProgress]:
        workers = self._start_workers()
        self._totals.begun = time.monotonic()
        left_s = self._until.seconds
        unfinished = list(self._work.campaigns)
        with state_of("sweep") as show_progress:
            while self._should_continue(workers, left_s):
                if self._work.watch is not None:
                    self._work.watch()
                must_wait_for_workers = not self._begin_jobs(workers, left_s)
                if not self.running:
                    if not must_wait_for_workers or left_s <= 0:
                        break
                    time.sleep(WAIT_FOR_WORKERS_S)
                for future in wait(self.running, timeout=1.0, return_when=FIRST_COMPLETED).done:
                    self._begun_at.pop(future, None)
                    self._returned(future, *self.running.pop(future))
                for progress in self._finished_among(unfinished):
                    unfinished.remove(progress)
                    yield self._closed(progress)
                spent_s = time.monotonic() - self._totals.begun
                left_s = self._until.seconds - spent_s
                self._work.queue_shrinks(has_new_runs=self._has_new_runs(left_s), workers=workers.size)
                show_progress(min(1.0, self._share_done(spent_s)), self._totals.progress())
        past_heal = self._past_heal(workers)
        if problem := workers.problem():
            self._ledger.lost.append(problem)
        workers.abandon(real=self._real)
        self._take_last_results(past_heal)
        yield from map(self._closed, unfinished)

    def _share_done(self, spent_s: float) -> float:
        return max(spent_s / self._until.seconds, self._totals.seeds / (self._all_seeds or 1))

    def _should_continue(self, workers: Workers, left_s: float) -> bool:
        if workers.is_lost or self._has_hanging_batch():
            self._totals.why_abandoned = "the sweep could not go on"
            return False
        overdue_s = -left_s - (REAL_GRACE_S if self._real else GRACE_S)
        if (
            self._real and self._ledger.ended_by_failure
        ):  # a further real run may take minutes, and cannot change the exit code
            is_shrinking = any(running.queue is self._work.shrinks for running in self.running.values())
            return overdue_s < 0 and (is_shrinking or bool(self._work.shrinks))
        if overdue_s < 0:
            return True
        return overdue_s < FINISH_S and bool(self._past_heal(workers))

    def _has_hanging_batch(self) -> bool:
        oldest_at = next(iter(self._begun_at.values()), inf)
        return self._until.runs < inf and time.monotonic() - oldest_at > HANG_S

    def _past_heal(self, workers: Workers) -> set[Future[Any]]:
        """Return the batches that must get their verdict.  A run on Dask may be past its heal unseen."""
        if self._ledger.ended_by_failure or workers.is_lost:
            return set()
        any_may_be = self._work.dask is not None and workers.size > 0
        batches = {future: job for future, (queue, job) in self.running.items() if queue is self._batches}
        return {future for future, job in batches.items() if any_may_be or job.earlier or workers.is_past_heal(future)}

    def _closed(self, progress: CampaignProgress) -> CampaignProgress:
        """Call this after the campaign's last run.  If only failed starts came of it, it could not run."""
        has_never_started = progress.failed_starts and not progress.result.seeds
        if has_never_started and progress.error is None and not self._subject_has_started():
            self._end_campaign(progress, progress.failed_starts[-1])
        return progress

    def _subject_has_started(self) -> bool:
        """Whether a sweep that names no campaign has had a run.  A named campaign must run itself."""
        return self._ledger.must_test_claims and self._ledger.runs > 0

    def _others_may_start(self, progress: CampaignProgress) -> bool:
        """Whether the campaign goes on after one more seed whose nodes did not start."""
        may_be_chance = progress.draws_plans or self._subject_has_started()
        if has_virtual_time(progress.where.backend) and not self._ledger.runs:
            return False
        failed_starts = len(progress.failed_starts) + 1
        return RULES["not-started"].limit.allows(failed_starts, progress.result.seeds, named=not may_be_chance)

    def _start_workers(self) -> Workers:
        work = self._work
        if work.dask is not None:
            return self.stack.enter_context(dask_workers(work))
        return Inline() if work.inline else Processes(self.stack, self._jobs, gives_way=work.gives_way)

    def _finished_among(self, campaigns: list[CampaignProgress]) -> list[CampaignProgress]:
        if all(progress.seeds_left for progress in campaigns):
            return []
        jobs = [*self._batches, *(running.job for running in self.running.values())]
        with_jobs = {job.progress for job in jobs}
        return [progress for progress in campaigns if not progress.seeds_left and progress not in with_jobs]

    # Beginning jobs

    def _begin_jobs(self, workers: Workers, left_s: float) -> bool:
        """Give each idle worker a job.  Return false if the search must wait for workers."""
        size = workers.size
        for _ in range(size - len(self.running)):
            queue = self._work.shrinks or self._batches
            job = queue.popleft() if queue else self._new_batch(left_s)
            if job is None:
                break
            self._track(workers.submit(job.call), queue, job)
        return size > 0

    def _has_new_runs(self, left_s: float) -> bool:
        return bool(self._eligible_campaigns(left_s))

    def _eligible_campaigns(self, left_s: float) -> list[CampaignProgress]:
        campaigns = self._work.campaigns
        if self._until.runs < inf and sum(progress.seeds_begun for progress in campaigns) >= self._until.runs:
            return []
        return [progress for progress in campaigns if progress.seeds_left and left_s > progress.min_budget_s]

    def _new_batch(self, left_s: float) -> Job | None:
        campaigns = self._eligible_campaigns(left_s)
        return self._next_batch(self._work.choose_campaign(campaigns), left_s) if campaigns else None

    def _next_batch(self, progress: CampaignProgress, left_s: float) -> Job:
        """Take the campaign's next seeds, and charge it with an estimate of their work."""
        estimate_s = progress.spent_s / progress.seeds_begun if progress.seeds_begun else BATCH_S
        seeds = progress.take_seeds(self._batch_size(progress, left_s), estimate_s)
        return self._batch(progress, seeds)._replace(estimate_s=estimate_s)

    def _batch_size(self, progress: CampaignProgress, left_s: float) -> int:
        work, result = self._work, progress.result
        if work.inline or self._real or not result.seeds or work.takes_single_seeds(progress):
            return 1
        fit_into_time = min(BATCH_S, left_s) / max(result.wall_s / result.seeds, 0.001)
        share_of_one_worker = progress.seeds_left / self._jobs
        size = min(BATCH_MAX, fit_into_time, share_of_one_worker)
        if work.is_open_ended and len(work.campaigns) > 1:
            # A batch at most doubles the campaign's seeds, so that campaigns take turns in a short sweep, too.
            size = min(size, progress.seeds_begun)
        return max(1, int(size))

    def _batch(self, progress: CampaignProgress, seeds: list[int]) -> Job:
        work = self._work
        call = partial(
            run_batch,
            campaign=progress.campaign,
            seeds=seeds,
            where=progress.where,
            store=work.store,
            keep_all=work.keep_all,
            count=not work.is_open_ended,
            stop_early=True,
            accepted=progress.accepted,
            seems_deterministic=work.is_open_ended and self._agreements >= MATCHING_RERUNS_MIN,
        )
        return Job(progress, seeds, call)

    def _track(self, future: Future[Any], queue: deque[Job], job: Job) -> None:
        max_wall_s = job.progress.max_wall_s
        too_slow_s = max(3 * GRACE_S, BATCH_S + SLOWER * max_wall_s) if max_wall_s else inf
        hangs_at = time.monotonic() + min(too_slow_s, LATE_S)
        self.running[future] = RunningJob(queue, job._replace(hangs_at=hangs_at))
        if queue is self._batches:
            job.progress.batches_running += 1
            self._begun_at[future] = time.monotonic()

    # Taking results

    def _returned(self, future: Future[Any], queue: deque[Job], job: Job) -> None:
        is_batch = queue is self._batches
        if is_batch:
            job.progress.batches_running -= 1
        error = BrokenExecutor("the scheduler has dropped it") if future.cancelled() else future.exception()
        if error is None:
            self._take_result(job, future.result())
            return
        # Any other error may be the subject's, and another try would hide it.
        if worker_has_died(future) and self._may_try_again(job):
            self._totals.retried_batches += 1
            queue.append(job._replace(tries=job.tries + 1))
            return
        if isinstance(error, NotStarted) and is_batch and self._others_may_start(job.progress):
            self._take_failed_start(job, error)
            return
        if isinstance(error, BadInput) and is_batch:
            self._end_campaign(job.progress, error)  # the next seeds would fail in the same way
            problem = re.sub(r"\bnode \d+", "node", error.problem)
            if problem in self._reported_problems:  # the summary still names this campaign
                return
            self._reported_problems.add(problem)
        elif not self._work.is_open_ended:
            raise error
        if self._work.is_open_ended:
            self._report_lost(job, error)

    def _may_try_again(self, job: Job) -> bool:
        return job.tries < TRIES

    def _take_result(self, job: Job, result: Any) -> None:
        if job.then is None:
            self._take_batch(job, result)
        else:
            job.then(result)

    def _queue_rest(self, job: Job, seeds: list[int]) -> None:
        """Let the seeds that a batch has not reached wait for a worker."""
        if seeds:
            self._batches.append(Job(job.progress, seeds, partial(job.call, seeds=seeds), estimate_s=job.estimate_s))

    def _take_failed_start(self, job: Job, error: NotStarted) -> None:
        """A batch raises only for its first seed.  In the simulator chance explains nothing, so that seed is lost."""
        progress, seed = job.progress, job.seeds[0]
        progress.failed_starts.append(error)
        problem = error.problem.removesuffix(LOG_FOLLOWS)
        if not has_virtual_time(progress.where.backend):
            self._take_batch(job, [left_out(seed, "not-started", [problem])])
            return
        self._lose(job._replace(seeds=[seed]), "not-started", f"its nodes did not start: {problem}")
        self._queue_rest(job, job.seeds[1:])

    def _lose(self, job: Job, why: WhyLost, problem: str) -> None:
        self._ledger.add(Lost(job.progress.name, job.seeds[0], why, f"{job.name}: {problem}"))

    def _take_batch(self, job: Job, runs: list[SeedResult]) -> None:
        """Take the `runs` of a batch.  There are fewer runs than seeds if the batch has stopped early."""
        progress = job.progress
        for run in runs:
            progress.note_run(run, job.estimate_s)
            self._ledger.add(outcome_of(progress.name, run))
            if run.lacking:
                self._add_skipped(progress, run)
            else:
                self._add_run(progress, run)
            self._work.record_run(progress, run)
        last = runs[-1]
        is_failure = not last.as_expected and last.validity != "unknown"
        if self._is_refused_again(progress, runs):
            self._ledger.stopped = _on_real_nodes(progress.where)
            for other in self._work.campaigns:
                if has_virtual_time(other.where.backend):
                    other.seeds_left = 0
        elif is_failure and self._until.failure_ends == "search":
            self._ledger.ended_by_failure = True
            for other in self._work.campaigns:
                other.seeds_left = 0
        elif last.ends_campaign or (is_failure and self._until.failure_ends == "campaign"):
            progress.seeds_left = 0
        else:
            self._queue_rest(job, job.seeds[len(runs) :])

    def _is_refused_again(self, progress: CampaignProgress, runs: list[SeedResult]) -> bool:
        """Each further run would take long to meet the same refusal."""
        if not has_virtual_time(progress.where.backend):
            return False
        for run in runs:
            if run.refusal is not None:
                refusal = re.sub(r"\d+", "", run.refusal)
                if refusal in self._refusals:
                    return True
                self._refusals.add(refusal)
        return False

    def _add_skipped(self, progress: CampaignProgress, run: SeedResult) -> None:
        totals, result = self._totals, progress.result
        totals.coverage.retries += [earlier.reason for earlier in run.retried]
        if run.not_started:
            totals.not_started.append(f"{progress.campaign.name} seed {run.seed}: {run.lacking[0]}")
        elif not result.seeds:  # the whole campaign counts as skipped until one of its seeds has run
            result.lacking = result.lacking or run.lacking

    def _add_run(self, progress: CampaignProgress, run: SeedResult) -> None:
        totals, result = self._totals, progress.result
        self._agreements += run.was_repeated
        totals.reached.update(run.situations)
        if run.validity == "valid":
            totals.extent = totals.extent.joined(run.extent)
        result.seeds += 1
        result.virtual_s += run.virtual_s
        result.wall_s += run.wall_s
        result.unstored = result.unstored or run.unstored
        result.lacking = []
        result.fitted = result.fitted or run.fitted
        if result.seeds == 1:  # finding the required situations takes longer than all else here
            result.situations = count_situations(progress.campaign, [], progress.where)
        result.situations = {name: runs + (name in run.situations) for name, runs in result.situations.items()}
        self._ledger.unstored = self._ledger.unstored or run.unstored
        totals.virtual_s += run.virtual_s
        if progress.partial_fault_seeds is None:
            totals.last_seed = max(totals.last_seed, run.seed)
        else:
            backend = progress.where.backend
            totals.next_listed_seeds[backend] = max(totals.next_listed_seeds.get(backend, 0), run.seed + 1)
        totals.coverage.add(progress.campaign.name, progress.where, run)
        if not has_virtual_time(progress.where.backend):
            totals.real_runs += 1
            totals.full_runs += had_busy_machine(run.figures)

    def _end_campaign(self, progress: CampaignProgress, error: BadInput) -> None:
        progress.error = error
        progress.seeds_left = 0
        progress.result.error = [str(error), *getattr(error, "__notes__", ())]
        progress.result.lacking = []
        self._ledger.errors[progress.name] = progress.result.error
        self._totals.coverage.skip(progress.campaign.name, progress.where, NOT_STARTED)

    def _report_lost(self, job: Job, error: BaseException) -> None:
        problem = str(error).partition("\n")[0] or type(error).__name__
        failed = f"failed {job.tries} times" if job.tries > 1 else "failed"
        self._lose(job, "worker-failed", f"{failed}: {problem}")
        say(f"harness: {self._ledger.lost[-1]}", *getattr(error, "__notes__", ()))

    def _take_last_results(self, past_heal: set[Future[Any]]) -> None:
        """Take what the abandoned jobs have found, and name the seeds that have no verdict."""
        for future, (queue, job) in self.running.items():
            is_batch = queue is self._batches
            without_verdict = job.seeds
            if has_result(future):
                self._take_result(job, future.result())  # this puts the rest of a batch into the queue
                without_verdict = job.seeds[len(future.result()) :] if is_batch else []
            else:
                queue.append(job)
            if not is_batch or not without_verdict:
                continue
            if future in past_heal:
                self._lose(job._replace(seeds=without_verdict[:1]), "past-heal", UNDECIDED)
            elif time.monotonic() > job.hangs_at:
                self._lose(job._replace(seeds=without_verdict), "hangs", "a run seems to hang")
            elif not self._ledger.ended_by_failure:
                self._ledger.add(LeftOut(job.progress.name, without_verdict[0], "time-over", TIME_WAS_OVER))
        for job in self._batches:
            job.progress.seeds_begun -= len(job.seeds)
            job.progress.abandoned = True
            if not self._ledger.ended_by_failure:
                self._totals.abandoned.append(job.name)


def _on_real_nodes(where: RunTarget) -> str:
    """Say why the sweep has stopped, and give the command for real nodes if this machine can run them."""
    stopped = "the sweep has stopped, because virtual time refused the same thing twice"
    real = "docker" if where.subject.compose else "local"
    if obstacle := obstacle_here(real, where.subject):
        return f"{stopped}. Real nodes would run it, but not here: {obstacle}"
    command = f"{knhk_program()} sweep --for 2m --backend {real} --subject {quote(str(where.subject.file))}"
    return f"{stopped}. Use real nodes: {command}"
