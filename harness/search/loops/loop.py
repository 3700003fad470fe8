"""The search loop: hands batches of seeds to workers until the seeds or the time run out, and adds up the results.

The loop wakes when a job returns, or after a second.  It then gives each idle worker the first of these that exists:

1. A failure that waits to be shrunk.
2. A requeued batch: its worker has died, or it has returned early at a failure and still has seeds.
3. A new batch.  `Work.choose_campaign` picks a campaign that has seeds and time left.  The batch takes as many of its
   seeds as fit into BATCH_S, and on real nodes only one.

When a batch starts, its estimated cost is added to its campaign at once, and the measured cost replaces it later.
Otherwise all idle workers would get the same campaign, because it would still look like the one with the least work.

Each result goes into the *ledger*, which decides whether the search has passed.  A seed that should have had a verdict
and has none is recorded there as *lost*, and makes the search unknown.

How a timed search ends:

1. When the time is over, no new batch starts.
2. Running jobs get a grace period.  After it they are abandoned, and their seeds have no verdict.
3. The exception is a run that is *past its heal*: its faults have ended, and it waits for the nodes to recover.  It
   takes longest if they never do, so abandoning it would drop exactly the runs that fail.  Such a run gets FINISH_S
   more, and is lost after that.  Dask workers do not report their phase, so all their runs get this extra time.

A search for a number of runs has no time limit.  It gives up, and is unknown, if a batch has run for HANG_S.
"""

from __future__ import annotations

import os
import re
import sys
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
from harness.search.summary.results import NOT_STARTED, count_situations, failure_of
from harness.search.work import BATCH_MAX, BATCH_S, CampaignProgress, Job, Until, Work
from harness.shrink.smallest import knhk_program
from harness.support.errors import LOG_FOLLOWS, BadInput, NotStarted
from harness.support.output import say
from harness.support.progress import state_of

TRIES = max_attempts("worker-died")
"""The maximum number of attempts at a job whose worker process dies."""
LATE_S = 600.0
"""An abandoned batch that has run for this long probably hangs, and counts as lost."""
HANG_FACTOR = 20
"""An abandoned batch also counts as hanging if it has run this many times as long as its campaign's slowest run."""
HANG_S = 1800.0
"""The timeout of one batch in a search that has no time limit."""
WORKER_POLL_INTERVAL_S = 0.1
TIME_WAS_OVER = "the time was over"
UNDECIDED = "it did not end long after its heal, so its nodes may not have recovered; `knhk run` has no such limit"


class RunningJob(NamedTuple):
    queue: deque[Job]
    """The queue to which the job returns for a retry.  It also tells a batch from a shrink."""
    job: Job


class Loop:
    """Keeps the workers of one search busy.  `real` says whether any campaign runs on real nodes."""

    def __init__(self, work: Work, until: Until, *, real: bool) -> None:
        self._work = work
        self._until = until
        self._totals = work.totals
        self._ledger = work.totals.ledger
        self._real = real
        self._worker_count = work.jobs or os.cpu_count() or 1
        self._batches: deque[Job] = deque()
        """The batches that already have their seeds, and wait for a worker."""
        self.running: dict[Future[Any], RunningJob] = {}
        self.stack = ExitStack()
        """The caller enters this around `run`.  Leaving it stops the workers."""
        self._reported_errors: set[str] = set()
        """The errors that have ended campaigns, without node numbers.  Each is reported only once."""
        self._refusals: set[str] = set()
        """What the subject has done that the simulator does not support, without numbers."""
        self._announced: set[str] = set()
        self._identical_reruns = 0
        """How many runs were made twice to check determinism, and gave the same trace.  After a few, fewer seeds get
        this check."""
        self._planned_seeds = min(until.runs, sum(progress.seeds_left for progress in work.campaigns))
        self._batch_start_times: dict[Future[Any], float] = {}
        """When each running batch started, the oldest first."""

    def run(self) -> Iterator[CampaignProgress]:
        """Run the search, and yield each campaign when it has ended."""
        workers = self._start_workers()
        begun = time.monotonic()
        self._totals.begun = self._totals.begun or begun  # a sweep may have several loops
        left_s = self._until.seconds
        unfinished = list(self._work.campaigns)
        with state_of("sweep") as show_progress:
            while self._should_continue(workers, left_s):
                if self._work.watch is not None:
                    self._work.watch()
                must_wait_for_workers = not self._start_jobs(workers, left_s)
                if not self.running:
                    if not must_wait_for_workers or left_s <= 0:
                        break
                    time.sleep(WORKER_POLL_INTERVAL_S)
                for future in wait(self.running, timeout=1.0, return_when=FIRST_COMPLETED).done:
                    self._batch_start_times.pop(future, None)
                    self._on_job_done(future, *self.running.pop(future))
                for progress in self._finished_among(unfinished):
                    unfinished.remove(progress)
                    yield self._close_campaign(progress)
                elapsed_s = time.monotonic() - begun
                left_s = self._until.seconds - elapsed_s
                self._work.queue_shrinks(has_new_runs=self._has_new_runs(left_s), workers=workers.size)
                state = self._totals.progress()
                if self._is_shrinking():
                    state += "; shrinking a failure"
                show_progress(min(1.0, self._fraction_done(elapsed_s)), state)
        past_heal = self._past_heal(workers)
        if problem := workers.problem():
            self._ledger.lost.insert(0, problem)  # it explains the lost seeds, and the summary shows only a few lines
        workers.abandon(real=self._real)
        self._collect_abandoned_jobs(past_heal)
        yield from map(self._close_campaign, unfinished)

    def _start_workers(self) -> Workers:
        work = self._work
        if work.dask is not None:
            return self.stack.enter_context(dask_workers(work))
        return Inline() if work.inline else Processes(self.stack, self._worker_count)

    def _fraction_done(self, elapsed_s: float) -> float:
        """Return the position of the progress bar: by time or by seeds, whichever is further."""
        return max(elapsed_s / self._until.seconds, self._totals.seeds / (self._planned_seeds or 1))

    # Deciding when to stop

    def _should_continue(self, workers: Workers, left_s: float) -> bool:
        """Return false when the running jobs must be abandoned.  `left_s` is negative once the time is over."""
        if workers.is_lost or self._has_hanging_batch():
            self._totals.why_abandoned = "the sweep could not go on"
            return False
        grace_s = REAL_GRACE_S if self._real else GRACE_S
        past_grace_s = -left_s - grace_s
        if self._real and self._ledger.ended_by_failure:
            # Wait only for shrinks.  A further real run may take minutes, and cannot change the exit code.
            return past_grace_s < 0 and self._is_shrinking()
        if past_grace_s < 0:
            return True
        return past_grace_s < FINISH_S and bool(self._past_heal(workers))

    def _is_shrinking(self) -> bool:
        shrinks = self._work.shrinks
        return bool(shrinks) or any(running.queue is shrinks for running in self.running.values())

    def _has_hanging_batch(self) -> bool:
        oldest_start = next(iter(self._batch_start_times.values()), inf)
        return self._until.runs < inf and time.monotonic() - oldest_start > HANG_S

    def _past_heal(self, workers: Workers) -> set[Future[Any]]:
        """Return the running batches that may be past their heal, or that retry an attempt which got that far."""
        if self._ledger.ended_by_failure or workers.is_lost:
            return set()
        phase_is_unknown = self._work.dask is not None and workers.size > 0
        batches = {future: job for future, (queue, job) in self.running.items() if queue is self._batches}
        return {
            future for future, job in batches.items() if phase_is_unknown or job.earlier or workers.is_past_heal(future)
        }

    def _finished_among(self, campaigns: list[CampaignProgress]) -> list[CampaignProgress]:
        """Return the campaigns that have no seeds left, and no queued batch or running job."""
        if all(progress.seeds_left for progress in campaigns):
            return []
        jobs = [*self._batches, *(running.job for running in self.running.values())]
        with_jobs = {job.progress for job in jobs}
        return [progress for progress in campaigns if not progress.seeds_left and progress not in with_jobs]

    def _close_campaign(self, progress: CampaignProgress) -> CampaignProgress:
        """Return a campaign that has ended.  If its nodes never started, mark it as one that could not run."""
        has_never_started = progress.failed_starts and not progress.result.seeds
        if has_never_started and progress.error is None and not self._subject_has_started():
            self._fail_campaign(progress, progress.failed_starts[-1])
        return progress

    def _subject_has_started(self) -> bool:
        """Return whether a run of any campaign has shown that the subject can start.

        Always return False if the user has named the campaigns, because each of those must show that by its own runs.
        """
        return self._ledger.must_test_claims and self._ledger.runs > 0

    # Starting jobs

    def _start_jobs(self, workers: Workers, left_s: float) -> bool:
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
        """Return whether a further batch may still start."""
        return bool(self._eligible_campaigns(left_s))

    def _eligible_campaigns(self, left_s: float) -> list[CampaignProgress]:
        """Return the campaigns that may start a batch now."""
        campaigns = self._work.campaigns
        if self._until.runs < inf and sum(progress.seeds_begun for progress in campaigns) >= self._until.runs:
            return []
        return [progress for progress in campaigns if progress.seeds_left and left_s > progress.min_budget_s]

    def _new_batch(self, left_s: float) -> Job | None:
        """Choose a campaign, and return a batch of its seeds.  Return None if no campaign is eligible."""
        campaigns = self._eligible_campaigns(left_s)
        if not campaigns:
            return None
        return self._take_batch_from(self._work.choose_campaign(campaigns), left_s)

    def _take_batch_from(self, progress: CampaignProgress, left_s: float) -> Job:
        """Return a batch with the campaign's next seeds, and add their estimated cost to the campaign."""
        estimate_s = progress.spent_s / progress.seeds_begun if progress.seeds_begun else BATCH_S
        seeds = progress.take_seeds(self._batch_size(progress, left_s), estimate_s)
        return self._make_batch(progress, seeds)._replace(estimate_s=estimate_s)

    def _batch_size(self, progress: CampaignProgress, left_s: float) -> int:
        """Return the number of seeds for the campaign's next batch.  It is 1 until a run of it has been timed."""
        work, result = self._work, progress.result
        if work.inline or self._real or not result.seeds or work.takes_single_seeds(progress):
            return 1
        mean_run_s = max(result.wall_s / result.seeds, 0.001)
        seeds_that_fit = min(BATCH_S, left_s) / mean_run_s
        seeds_per_worker = progress.seeds_left / self._worker_count
        size = min(BATCH_MAX, seeds_that_fit, seeds_per_worker)
        if work.is_open_ended and len(work.campaigns) > 1:
            # A batch at most doubles the campaign's seeds, so that campaigns alternate even in a short sweep.
            size = min(size, progress.seeds_begun)
        return max(1, int(size))

    def _make_batch(self, progress: CampaignProgress, seeds: list[int]) -> Job:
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
            seems_deterministic=work.is_open_ended and self._identical_reruns >= MATCHING_RERUNS_MIN,
        )
        return Job(progress, seeds, call)

    def _track(self, future: Future[Any], queue: deque[Job], job: Job) -> None:
        """Register a job that was just submitted, with the time after which it counts as hanging."""
        max_wall_s = job.progress.max_wall_s
        too_slow_s = max(3 * GRACE_S, BATCH_S + HANG_FACTOR * max_wall_s) if max_wall_s else inf
        hangs_at = time.monotonic() + min(too_slow_s, LATE_S)
        self.running[future] = RunningJob(queue, job._replace(hangs_at=hangs_at))
        if queue is self._batches:
            job.progress.batches_running += 1
            self._batch_start_times[future] = time.monotonic()

    # Handling errors

    def _on_job_done(self, future: Future[Any], queue: deque[Job], job: Job) -> None:
        """Handle the result or the exception of a job that has returned."""
        is_batch = queue is self._batches
        if is_batch:
            job.progress.batches_running -= 1
        error = BrokenExecutor("the scheduler has dropped it") if future.cancelled() else future.exception()
        if error is None:
            self._handle_result(job, future.result())
            return
        # Retry only if the worker has died.  Any other error may be a bug of the subject, which a retry would hide.
        if worker_has_died(future) and self._may_retry(job):
            self._totals.retried_batches += 1
            queue.append(job._replace(tries=job.tries + 1))
            return
        if isinstance(error, NotStarted) and is_batch and self._tolerates_failed_start(job.progress):
            self._handle_failed_start(job, error)
            return
        if isinstance(error, BadInput) and is_batch:
            self._fail_campaign(job.progress, error)  # the next seeds would fail in the same way
            problem = re.sub(r"\bnode \d+", "node", error.problem)
            if problem in self._reported_errors:  # the summary still names this campaign
                return
            self._reported_errors.add(problem)
        elif not self._work.is_open_ended:
            raise error
        if self._work.is_open_ended:
            self._report_failed_job(job, error)

    def _may_retry(self, job: Job) -> bool:
        return job.tries < TRIES

    def _tolerates_failed_start(self, progress: CampaignProgress) -> bool:
        """Return whether the campaign goes on after one more seed whose nodes did not start."""
        may_be_chance = progress.draws_plans or self._subject_has_started()
        if has_virtual_time(progress.where.backend) and not self._ledger.runs:
            return False
        failed_starts = len(progress.failed_starts) + 1
        return RULES["not-started"].limit.allows(failed_starts, progress.result.seeds, named=not may_be_chance)

    def _handle_failed_start(self, job: Job, error: NotStarted) -> None:
        """Skip the seed whose nodes did not start.  In the simulator it is lost, because bad luck cannot explain it."""
        progress = job.progress
        seed = job.seeds[0]  # `run_batch` raises only for its first seed
        progress.failed_starts.append(error)
        problem = error.problem.removesuffix(LOG_FOLLOWS)
        if not has_virtual_time(progress.where.backend):
            self._handle_runs(job, [left_out(seed, "not-started", [problem])])
            return
        self._record_lost(job._replace(seeds=[seed]), "not-started", f"its nodes did not start: {problem}")
        self._requeue(job, job.seeds[1:])

    def _fail_campaign(self, progress: CampaignProgress, error: BadInput) -> None:
        """End a campaign that cannot run, and record the error."""
        progress.error = error
        progress.seeds_left = 0
        progress.result.error = [str(error), *getattr(error, "__notes__", ())]
        progress.result.lacking = []
        self._ledger.errors[progress.name] = progress.result.error
        self._totals.coverage.skip(progress.campaign.name, progress.where, NOT_STARTED)

    def _report_failed_job(self, job: Job, error: BaseException) -> None:
        problem = str(error).partition("\n")[0] or type(error).__name__
        failed = f"failed {job.tries} times" if job.tries > 1 else "failed"
        self._record_lost(job, "worker-failed", f"{failed}: {problem}")
        say(f"harness: {self._ledger.lost[-1]}", *getattr(error, "__notes__", ()))

    def _record_lost(self, job: Job, why: WhyLost, problem: str) -> None:
        self._ledger.add(Lost(job.progress.name, job.seeds[0], why, f"{job.name}: {problem}"))

    # Handling results

    def _handle_result(self, job: Job, result: Any) -> None:
        if job.then is None:
            self._handle_runs(job, result)
        else:
            job.then(result)

    def _handle_runs(self, job: Job, runs: list[SeedResult]) -> None:
        """Record the `runs` of a batch.  Then stop the search, stop the campaign, or requeue the remaining seeds."""
        progress = job.progress
        for run in runs:
            progress.note_run(run, job.estimate_s)
            self._ledger.add(outcome_of(progress.name, run))
            if run.lacking:
                self._count_skipped_seed(progress, run)
            else:
                self._count_run(progress, run)
            self._announce_if_new_failure(progress, run)
            self._work.record_run(progress, run)
        last = runs[-1]
        is_failure = not last.as_expected and last.validity != "unknown"
        if self._is_refused_again(progress, runs):
            self._ledger.stopped = _advice_to_use_real_nodes(progress.where)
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
            self._requeue(job, job.seeds[len(runs) :])

    def _announce_if_new_failure(self, progress: CampaignProgress, run: SeedResult) -> None:
        """Print a failure with its folder now, because the search and the shrinking may go on for minutes."""
        failure = failure_of(run)
        is_failure = not run.as_expected and run.validity != "unknown"
        if self._work.announces_failures and is_failure and failure not in self._announced:
            self._announced.add(failure)
            say(f"found in {progress.name} seed {run.seed}: {failure}: {run.kept or 'not stored'}", file=sys.stderr)

    def _requeue(self, job: Job, seeds: list[int]) -> None:
        """Queue a new batch with the `seeds` that `job` has not reached."""
        if seeds:
            self._batches.append(Job(job.progress, seeds, partial(job.call, seeds=seeds), estimate_s=job.estimate_s))

    def _is_refused_again(self, progress: CampaignProgress, runs: list[SeedResult]) -> bool:
        """Return whether the simulator has refused the same thing a second time, and remember the refusals in `runs`.

        A *refusal* means that the subject did something that the simulator does not support.  If that happens twice,
        further runs would only waste time to meet it again.
        """
        if not has_virtual_time(progress.where.backend):
            return False
        for run in runs:
            if run.refusal is not None:
                refusal = re.sub(r"\d+", "", run.refusal)
                if refusal in self._refusals:
                    return True
                self._refusals.add(refusal)
        return False

    def _count_skipped_seed(self, progress: CampaignProgress, run: SeedResult) -> None:
        totals, result = self._totals, progress.result
        totals.coverage.retries += [attempt.reason for attempt in run.retried]
        if run.not_started:
            totals.not_started.append(f"{progress.campaign.name} seed {run.seed}: {run.lacking[0]}")
        elif not result.seeds:  # the whole campaign counts as skipped until one of its seeds has run
            result.lacking = result.lacking or run.lacking

    def _count_run(self, progress: CampaignProgress, run: SeedResult) -> None:
        """Add a run that has a verdict to the figures of its campaign, and to those of the search."""
        totals, result = self._totals, progress.result
        result.seeds += 1
        result.virtual_s += run.virtual_s
        result.wall_s += run.wall_s
        result.unstored = result.unstored or run.unstored
        result.lacking = []
        result.fitted = result.fitted or run.fitted
        if result.seeds == 1:  # look up the required situations only once, because that is slow
            result.situations = count_situations(progress.campaign, [], progress.where)
        result.situations = {name: runs + (name in run.situations) for name, runs in result.situations.items()}

        self._identical_reruns += run.was_repeated
        self._ledger.unstored = self._ledger.unstored or run.unstored
        totals.reached.update(run.situations)
        if run.validity == "valid":
            totals.extent = totals.extent.joined(run.extent)
        totals.virtual_s += run.virtual_s
        backend = progress.where.backend
        if progress.partial_fault_seeds is None:
            totals.last_seed = max(totals.last_seed, run.seed)
        else:
            totals.next_listed_seeds[backend] = max(totals.next_listed_seeds.get(backend, 0), run.seed + 1)
        totals.coverage.add(progress.campaign.name, progress.where, run)
        if not has_virtual_time(backend):
            totals.real_runs += 1
            totals.full_runs += had_busy_machine(run.figures)

    def _collect_abandoned_jobs(self, past_heal: set[Future[Any]]) -> None:
        """Record the partial results of the jobs that were interrupted, and the seeds that have no verdict."""
        for future, (queue, job) in self.running.items():
            is_batch = queue is self._batches
            without_verdict = job.seeds
            if has_result(future):
                self._handle_result(job, future.result())  # this requeues the rest of a batch
                without_verdict = job.seeds[len(future.result()) :] if is_batch else []
            else:
                queue.append(job)
            if not is_batch or not without_verdict:
                continue
            if future in past_heal:
                self._record_lost(job._replace(seeds=without_verdict[:1]), "past-heal", UNDECIDED)
            elif time.monotonic() > job.hangs_at:
                self._record_lost(job._replace(seeds=without_verdict), "hangs", "a run seems to hang")
            elif not self._ledger.ended_by_failure:
                self._ledger.add(LeftOut(job.progress.name, without_verdict[0], "time-over", TIME_WAS_OVER))
        for job in self._batches:  # the queue now has all seeds that were taken, and have no result
            job.progress.seeds_begun -= len(job.seeds)
            job.progress.abandoned = True
            if not self._ledger.ended_by_failure:
                self._totals.abandoned.append(job.name)


def _advice_to_use_real_nodes(where: RunTarget) -> str:
    """Return why the sweep has stopped, with the command for real nodes if this machine can run them."""
    stopped = "the sweep has stopped, because virtual time refused the same thing twice"
    backend = "docker" if where.subject.compose else "local"
    if obstacle := obstacle_here(backend, where.subject):
        return f"{stopped}. Real nodes would run it, but not here: {obstacle}"
    command = f"{knhk_program()} sweep --for 2m --backend {backend} --subject {quote(str(where.subject.file))}"
    return f"{stopped}. Use real nodes: {command}"
