"""The search loop that runs several clusters of real nodes at once, on this machine or on Dask workers.

It chooses campaigns as `Loop` does.  But a job starts when a machine has enough CPU and memory for its nodes, and not
whenever a worker is idle.  Each machine has a `Room` that decides this, and each job takes a `ClusterSlot` in it.
A batch here is always one attempt at one seed.

Jobs that share a machine are *neighbours*, and can slow each other's nodes down.  If neighbours may have caused a
verdict, the attempt is stored, and the seed is retried with a machine to itself.  One machine then *drains* for that
retry: until it is empty, it takes only runs that will end before its present runs do.
"""

from __future__ import annotations

from collections import deque
from concurrent.futures import Future
from functools import cache, partial
from pathlib import Path
from typing import Any, NamedTuple

from harness.fit.fit import plan_for
from harness.plan.limits import SECOND
from harness.run.records.store import Retried, RetryReason, mark_retried
from harness.search.distributed.dask_client import DaskWorkers
from harness.search.loops.loop import Loop
from harness.search.loops.machines import Machine, Machines, ThisMachine
from harness.search.loops.workers import Workers, has_result
from harness.search.scheduling.estimates import START_AND_STOP_S
from harness.search.seeds.seed import SeedResult, Try
from harness.search.work import CampaignProgress, Job, Until, Work
from harness.support.errors import BadInput
from harness.support.output import say
from harness.workers.room import ClusterSlot, Room


class _RunSize(NamedTuple):
    """What a run of a campaign is expected to need."""

    nodes: int
    seconds: float
    judges_latency: bool = False
    """Whether it checks latency budgets.  Such a run is always alone, because neighbours would distort them."""


def _estimate_run_size(progress: CampaignProgress) -> _RunSize:
    """Return the size of the campaign's seed 0, which stands for all its seeds."""
    try:
        plan = plan_for(progress.campaign, 0, progress.where, source=progress.campaign.name)
    except BadInput:  # the run itself will report this
        return _RunSize(1, START_AND_STOP_S)
    load_ns = plan.enough_ns or plan.load_ns  # if a plan has `enough_ns`, its load usually ends at that earlier time
    return _RunSize(plan.cluster.nodes, load_ns / SECOND + START_AND_STOP_S, judges_latency=plan.punctual)


class ClusterLoop(Loop):
    """Places runs of real nodes on machines, and retries alone those that their neighbours may have disturbed."""

    def __init__(self, work: Work, until: Until, *, real: bool) -> None:
        super().__init__(work, until, real=real)
        self._machines: Machines | None = None
        self._placements: dict[Future[Any], tuple[Room, ClusterSlot]] = {}
        self._run_size = cache(_estimate_run_size)
        self._first_attempts: dict[str, SeedResult] = {}
        """The first result of each seed that is retried, by the job's name."""

    # Starting jobs

    def _start_jobs(self, workers: Workers, left_s: float) -> bool:
        """Fill each machine with the jobs that fit.  Return false if work is left that must wait for a machine."""
        if self._machines is None:
            self._machines = workers if isinstance(workers, DaskWorkers) else ThisMachine(workers, self._work.jobs)
        # The emptiest machine comes first, so it is the one that drains for a run that must be alone.
        emptiest_first = sorted(self._machines.poll(), key=lambda machine: len(machine.room.slots))
        if isinstance(self._machines, DaskWorkers):
            self._skip_impossible_campaigns(self._machines)
        unassigned = list(self._batches)
        for machine in emptiest_first:
            self._start_shrinks(machine)
            is_draining = self._start_queued_batches(machine, unassigned)
            self._start_new_batches(machine, left_s, is_draining=is_draining)
        return not self._batches and not self._work.shrinks and not self._eligible_campaigns(left_s)

    def _skip_impossible_campaigns(self, machines: DaskWorkers) -> None:
        """Skip each campaign that no Dask worker can run.

        A campaign that has already begun is not skipped, because the workers that could run it may come back.
        """
        campaigns = self._work.campaigns
        skipped = self._totals.coverage.skipped
        for progress in campaigns:
            if progress.seeds_begun or not progress.seeds_left:
                continue
            obstacle = machines.obstacle(progress.key)
            if not obstacle:
                continue
            progress.seeds_left = 0
            progress.no_worker_can_run = True
            # The summary names a backend on which nothing can run, and a campaign that can run on no backend.
            name, backend = progress.key
            on_this_backend = [other for other in campaigns if other.where.backend == backend]
            if all(other.no_worker_can_run for other in on_this_backend):
                skipped[f"backend {backend}"] = obstacle
            with_this_name = [other for other in campaigns if other.campaign.name == name]
            if all(other.no_worker_can_run for other in with_this_name):
                skipped[name] = machines.obstacle(with_this_name[0].key) or obstacle
                self._ledger.campaigns[name].obstacle = skipped[name]

    def _start_shrinks(self, machine: Machine) -> None:
        """Start the queued shrinks that fit.  Each takes a slot without nodes, so that it counts as a neighbour."""
        shrinks = self._work.shrinks
        while shrinks and machine.can_run(shrinks[0].progress.key):
            slot = ClusterSlot()
            if not machine.room.admits(slot):
                return
            self._submit(machine, shrinks, shrinks.popleft(), slot)

    def _start_queued_batches(self, machine: Machine, unassigned: list[Job]) -> bool:
        """Start jobs of `unassigned` until one does not fit.  Return whether the machine must drain for that job.

        That job is removed from `unassigned`, too, so that no second machine drains for it.
        """
        for job in list(unassigned):
            if not machine.can_run(job.progress.key):
                continue
            unassigned.remove(job)
            slot = self._slot_for(job.progress, alone=bool(job.earlier))
            if not machine.room.admits(slot):
                return True
            self._batches.remove(job)
            self._submit(machine, self._batches, job, slot)
        return False

    def _start_new_batches(self, machine: Machine, left_s: float, *, is_draining: bool) -> None:
        """Start new seeds until the campaign that is next does not fit."""
        while True:
            campaigns = [progress for progress in self._eligible_campaigns(left_s) if machine.can_run(progress.key)]
            if not campaigns:
                return
            progress = self._work.choose_campaign(campaigns)
            slot = self._slot_for(progress)
            if not machine.room.admits(slot):
                return
            if is_draining and not machine.room.outlasts(slot):
                return
            job = self._take_batch_from(progress, left_s)
            self._submit(machine, self._batches, job._replace(call=partial(job.call, shared=True)), slot)

    def _slot_for(self, progress: CampaignProgress, *, alone: bool = False) -> ClusterSlot:
        size = self._run_size(progress)
        expected_s = progress.max_work_s or size.seconds
        return ClusterSlot(size.nodes, expected_s=expected_s, alone=alone or size.judges_latency)

    def _submit(self, machine: Machine, queue: deque[Job], job: Job, slot: ClusterSlot) -> None:
        future = machine.submit(job.progress.key, job.call)
        room = machine.room
        room.enter(future, slot)
        self._placements[future] = room, slot
        self._totals.max_clusters = max(self._totals.max_clusters, room.most)
        self._track(future, queue, job)

    # Handling results

    def _on_job_done(self, future: Future[Any], queue: deque[Job], job: Job) -> None:
        """Free the job's slot.  Then queue a retry, or handle the result as `Loop` does."""
        room, slot = self._placements.pop(future)
        room.leave(future)
        retry = None
        if queue is self._batches and not future.cancelled():
            retry = self._prepare_retry(future, job, had_neighbours=slot.had_neighbours)
        if retry is None:
            super()._on_job_done(future, queue, job)
        else:
            job.progress.batches_running -= 1
            self._batches.append(retry)

    def _prepare_retry(self, future: Future[Any], job: Job, *, had_neighbours: bool) -> Job | None:
        """Return the job that retries this attempt, or None if the attempt's result is final."""
        error = future.exception()
        if error is None:
            (run,) = future.result()
            reason: RetryReason | None = "neighbours" if run.in_doubt and had_neighbours else run.retry
            if reason is None:
                return None
            job.progress.spent_s += run.work_s
            self._first_attempts[job.name] = run
            return _retry_alone(job, reason, run.kept)
        if not isinstance(error, BadInput):
            return None
        if had_neighbours:  # perhaps the nodes did not start in time
            say(f"{job.name}: beside other runs: {error}", *getattr(error, "__notes__", ()))
            return _retry_alone(job, "neighbours", None)
        # One Dask worker may lack the subject's program.  Other workers take over, but the search can no longer pass.
        if isinstance(self._machines, DaskWorkers) and self._machines.avoid(error, job.progress.key):
            worker = error.__notes__[-1].strip()
            self._record_lost(job, "worker-failed", f"{error}; {worker}, which gets no more such runs")
            return job
        return None

    def _collect_abandoned_jobs(self, past_heal: set[Future[Any]]) -> None:
        """Also record as lost each seed that failed its first attempt, and whose retry did not end in time.

        That failure is neither confirmed nor refuted, so the search must not pass.
        """
        for future in list(filter(has_result, self.running)):
            self._on_job_done(future, *self.running.pop(future))
        super()._collect_abandoned_jobs(past_heal)
        for job in self._batches:
            self._totals.coverage.retries += [attempt.reason for attempt in job.earlier]
            run = self._first_attempts.get(job.name)
            if run is None or run.as_expected or run.lacking or self._ledger.ended_by_failure:
                continue
            anomalies = ", ".join(run.anomalies) or run.validity
            problem = f"{anomalies} beside other load, and no time was left to retry it alone"
            self._record_lost(job, "no-try-alone", f"{problem}: {run.kept}")


def _retry_alone(job: Job, reason: RetryReason, directory: str | None) -> Job:
    """Mark the first attempt, which is stored in `directory`, as retried.  Return a job that runs alone."""
    if directory is not None:
        mark_retried(Path(directory), Retried(1, reason))
    earlier = (Try(1, reason, directory),)
    return job._replace(call=partial(job.call, shared=False, earlier=earlier), earlier=earlier)
