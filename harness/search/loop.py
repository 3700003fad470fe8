"""The search loop: gives batches of seeds to workers until the seeds or the time are over, and adds up the runs.

The loop wakes when a job returns, or after a second.  It then gives each idle worker the first of these that exists:

1. A failure that waits to be shrunk.  In a timed sweep, `triage` says when it may begin.
2. A batch that waits again: its worker has died, or a failure has ended it before its last seed.
3. A new batch.  `Work.choose` picks one of the campaigns that have seeds and time left; in a timed sweep, `turns` has
   that rule.  The batch takes that campaign's next seeds: as many as fit into BATCH_S, and on real nodes only one.

A campaign is charged for a batch when the batch begins, with an estimate.  Otherwise all idle workers would get the
same campaign, because it would still have had the least time.  The true time replaces the estimate later.

The seeds of a batch count when the batch has come back, which it does at once after a failure.  When the time is over,
no new batch begins.  Work that still runs after a grace is abandoned, and its seeds have no verdict.

That must not drop just the runs that fail, and a run whose nodes do not recover is the longest of all.  So the loop
goes on while a run is past its heal.  If such a run has not ended after FINISH_S, the search is unknown.

A run of real nodes on Dask is not abandoned either.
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
from itertools import islice
from math import inf
from shlex import quote
from typing import Any, NamedTuple

from harness.backends.registry import has_virtual_time, obstacle_here
from harness.fit.fit import Where
from harness.outcome.outcome import LeftOut, Lost, WhyLost, outcome_of
from harness.outcome.rules import RULES, tries_of
from harness.outcome.seed_result import SeedResult, left_out
from harness.run.measured import had_full_machine
from harness.run.repeat import AGREEMENTS
from harness.search.results import NOT_STARTED, count_situations
from harness.search.seed import run_batch
from harness.search.work import CampaignProgress, Job, Until, Work
from harness.search.workers import FINISH_S, GRACE_S, REAL_GRACE_S, Inline, Processes, Workers, dask_cluster, has_result
from harness.shrink.smallest import knhk_program
from harness.support.errors import LOG_FOLLOWS, BadInput, NotStarted
from harness.support.output import say
from harness.support.progress import state_of

BATCH_S = 5.0
"""The aim for the length of a batch.  An interrupted sweep loses so much work of each process."""
BATCH_MAX = 100
TRIES = tries_of("worker-died")
"""So many times a batch is run if its worker process dies."""
LATE_S = 600.0
"""An abandoned batch counts as lost if it has run for so long, because it probably hangs."""
SLOWER = 20
"""So does a batch that has run for three graces, and SLOWER times as long as any earlier run of its campaign."""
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

    def run(self) -> Iterator[CampaignProgress]:
        shrink_workers, batch_workers = self._start_workers()
        self._totals.begun = time.monotonic()
        left_s = self._until.seconds
        unfinished = list(self._work.campaigns)
        all_seeds = sum(progress.seeds_left for progress in unfinished)
        with state_of("sweep") as show_progress:
            while self._goes_on(batch_workers, left_s):
                if self._work.watch is not None:
                    self._work.watch()
                must_wait_for_workers = not self._begin_jobs(shrink_workers, batch_workers, left_s)
                if not self.running:
                    if not must_wait_for_workers or left_s <= 0:
                        break
                    time.sleep(min(1.0, left_s))
                for future in wait(self.running, timeout=1.0, return_when=FIRST_COMPLETED).done:
                    self._returned(future, *self.running.pop(future))
                for progress in self._finished_among(unfinished):
                    unfinished.remove(progress)
                    yield self._closed(progress)
                spent_s = time.monotonic() - self._totals.begun
                left_s = self._until.seconds - spent_s
                self._work.queue_shrinks(has_new_runs=bool(self._may_begin_batch(left_s)))
                share_done = max(spent_s / self._until.seconds, self._totals.seeds / (all_seeds or 1))
                show_progress(min(1.0, share_done), self._totals.progress())
        past_heal = self._past_heal(batch_workers)
        for workers in {shrink_workers, batch_workers}:
            workers.abandon(real=self._real)
        if not batch_workers.size:
            self._ledger.lost.append(f"the dask cluster at {self._work.dask} has no worker")
        self._take_last_results(past_heal)
        yield from map(self._closed, unfinished)

    def _goes_on(self, batch_workers: Workers, left_s: float) -> bool:
        overdue_s = -left_s - (REAL_GRACE_S if self._real else GRACE_S)
        if (
            self._real and self._ledger.ended_by_failure
        ):  # a further real run may take minutes, and cannot change the exit code
            is_shrinking = any(running.queue is self._work.shrinks for running in self.running.values())
            return overdue_s < 0 and (is_shrinking or bool(self._work.shrinks))
        if overdue_s < 0:
            return True
        return overdue_s < FINISH_S and bool(self._past_heal(batch_workers))

    def _past_heal(self, workers: Workers) -> set[Future[Any]]:
        """Return the batches that must get their verdict.  A real run on dask may be past its heal unseen."""
        if self._ledger.ended_by_failure:
            return set()
        any_may_be = self._real and self._work.dask is not None and workers.size > 0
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

    def _start_workers(self) -> tuple[Workers, Workers]:
        """Return the workers for shrinks and those for batches.  They differ only with dask.

        Failures are always shrunk on this machine, which has the store.
        """
        work = self._work
        local: Workers
        if work.inline:
            local = Inline()
        else:
            processes = self._jobs if work.dask is None else 1
            local = Processes(self.stack, processes, gives_way=work.gives_way)
        if work.dask is None:
            return local, local
        return local, self.stack.enter_context(dask_cluster(work.dask))

    def _finished_among(self, campaigns: list[CampaignProgress]) -> list[CampaignProgress]:
        jobs = [*self._batches, *(running.job for running in self.running.values())]
        with_jobs = {job.progress for job in jobs}
        return [progress for progress in campaigns if not progress.seeds_left and progress not in with_jobs]

    # Beginning jobs

    def _begin_jobs(self, shrink_workers: Workers, batch_workers: Workers, left_s: float) -> bool:
        """Begin the jobs that can begin now.  Return false if the search must wait for workers."""
        no_time_for_batches = 0.0  # so a worker for shrinks stays idle if no shrink waits
        self._fill(shrink_workers, self._work.shrinks, no_time_for_batches)
        return self._fill(batch_workers, self._batches, left_s) > 0

    def _fill(self, workers: Workers, queue: deque[Job], left_s: float) -> int:
        """Give each idle worker a job of `queue`, or a new batch if time is left.  Return the number of workers."""
        size = workers.size
        if self._work.dask is None:  # shrinks and batches share the workers
            busy = len(self.running)
        else:
            busy = sum(running.queue is queue for running in self.running.values())
        for _ in range(size - busy):
            if queue:
                job = queue.popleft()
            elif campaigns := self._may_begin_batch(left_s):
                job = self._next_batch(self._work.choose(campaigns), left_s)
            else:
                break
            self._track(workers.submit(job.call), queue, job)
        return size

    def _may_begin_batch(self, left_s: float) -> list[CampaignProgress]:
        return [progress for progress in self._work.campaigns if progress.seeds_left and left_s > progress.margin_s]

    def _next_batch(self, progress: CampaignProgress, left_s: float) -> Job:
        """Take the campaign's next seeds, and charge it with an estimate of their time."""
        estimate_s = progress.spent_s / progress.seeds_begun if progress.seeds_begun else BATCH_S
        seeds = list(islice(progress.seeds, self._batch_size(progress, estimate_s, left_s)))
        progress.spent_s += estimate_s * len(seeds)
        progress.seeds_begun += len(seeds)
        progress.seeds_left -= len(seeds)
        return self._batch(progress, seeds, estimate_s)

    def _batch_size(self, progress: CampaignProgress, estimate_s: float, left_s: float) -> int:
        work = self._work
        if work.inline or self._real or work.takes_single_seeds(progress):
            return 1
        fit_into_time = min(BATCH_S, left_s) / max(estimate_s, 0.001)
        share_of_one_worker = progress.seeds_left / self._jobs
        size = min(BATCH_MAX, fit_into_time, share_of_one_worker)
        if work.endless and len(work.campaigns) > 1:
            # A batch at most doubles the campaign's seeds, so that campaigns take turns in a short sweep, too.
            size = min(size, progress.seeds_begun)
        return max(1, int(size))

    def _batch(self, progress: CampaignProgress, seeds: list[int], estimate_s: float) -> Job:
        """Return the job for these seeds.  The campaign was charged `estimate_s` for each."""
        work = self._work
        store = work.store if work.dask is None else None
        call = partial(
            run_batch,
            progress.campaign,
            seeds,
            progress.where,
            store,
            work.keep_all,
            count=not work.endless,
            stop_early=True,
            accepted=progress.accepted,
            seems_deterministic=work.endless and self._agreements >= AGREEMENTS,
        )
        return Job(progress, seeds, call, then=partial(self._take_batch, progress, seeds, estimate_s))

    def _track(self, future: Future[Any], queue: deque[Job], job: Job) -> None:
        longest_s = job.progress.longest_s
        too_slow_s = max(3 * GRACE_S, BATCH_S + SLOWER * longest_s) if longest_s else inf
        hangs_at = time.monotonic() + min(too_slow_s, LATE_S)
        self.running[future] = RunningJob(queue, job._replace(hangs_at=hangs_at))
        if queue is self._batches:
            job.progress.batches_running += 1

    # Taking results

    def _returned(self, future: Future[Any], queue: deque[Job], job: Job) -> None:
        is_batch = queue is self._batches
        if is_batch:
            job.progress.batches_running -= 1
        error = BrokenExecutor("the scheduler has dropped it") if future.cancelled() else future.exception()
        if error is None:
            job.then(future.result())
            return
        # Any other error may be the subject's, and another try would hide it.
        worker_died = isinstance(error, BrokenExecutor | KeyboardInterrupt)
        if worker_died and job.tries < TRIES:
            self._totals.repeated += 1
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
        elif not self._work.endless:
            raise error
        if self._work.endless:
            self._report_lost(job, error)

    def _take_failed_start(self, job: Job, error: NotStarted) -> None:
        """A batch raises only for its first seed.  In the simulator chance explains nothing, so that seed is lost."""
        progress, seed = job.progress, job.seeds[0]
        progress.failed_starts.append(error)
        problem = error.problem.removesuffix(LOG_FOLLOWS)
        if not has_virtual_time(progress.where.backend):
            job.then([left_out(seed, "not-started", [problem])])
            return
        self._lose(job._replace(seeds=[seed]), "not-started", f"its nodes did not start: {problem}")
        if rest := job.seeds[1:]:
            self._batches.append(self._batch(progress, rest, estimate_s=0.0))

    def _lose(self, job: Job, why: WhyLost, problem: str) -> None:
        self._ledger.add(Lost(job.progress.name, job.seeds[0], why, f"{job.name}: {problem}"))

    def _take_batch(
        self, progress: CampaignProgress, seeds: list[int], estimate_s: float, runs: list[SeedResult]
    ) -> None:
        """Take the `runs` of a batch.  There are fewer runs than `seeds` if the batch has stopped early."""
        for run in runs:
            # A seed that could not begin keeps its estimate.  Else its campaign would cost nothing, and always be next.
            if run.wall_s or not run.lacking:
                progress.spent_s += run.wall_s + run.compared_s - estimate_s
        for run in runs:
            self._ledger.add(outcome_of(progress.name, run))
            if run.lacking:
                self._add_skipped(progress, run)
            else:
                self._add_run(progress, run)
            self._work.take(progress, run)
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
        elif rest := seeds[len(runs) :]:
            self._batches.append(self._batch(progress, rest, estimate_s))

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
        progress.first_run_s = progress.first_run_s or run.wall_s
        progress.longest_s = max(progress.longest_s, run.wall_s)
        progress.last_run = run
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
        for name, reached in count_situations(progress.campaign, [run], progress.where).items():
            result.situations[name] = result.situations.get(name, 0) + reached
        self._ledger.unstored = self._ledger.unstored or run.unstored
        totals.virtual_s += run.virtual_s
        totals.last_seed = max(totals.last_seed, run.seed)
        totals.coverage.add(progress.campaign.name, progress.where, run)
        if not has_virtual_time(progress.where.backend):
            totals.real_runs += 1
            totals.full_runs += had_full_machine(run.figures)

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
                job.then(future.result())  # this puts the rest of a batch into the queue
                without_verdict = job.seeds[len(future.result()) :]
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


def _on_real_nodes(where: Where) -> str:
    """Say why the sweep has stopped, and give the command for real nodes if this machine can run them."""
    stopped = "the sweep has stopped, because virtual time refused the same thing twice"
    real = "docker" if where.subject.compose else "local"
    if obstacle := obstacle_here(real, where.subject):
        return f"{stopped}. Real nodes would run it, but not here: {obstacle}"
    command = f"{knhk_program()} sweep --for 2m --backend {real} --subject {quote(str(where.subject.file))}"
    return f"{stopped}. Use real nodes: {command}"
