"""The search loop for real nodes that share machines: several clusters at once, here or on dask workers.

The next campaign is chosen as in `loop`.  But a job begins when a machine has room for its nodes, which `room` decides,
and not whenever a worker is idle.  Each job is one try of one seed.

If neighbours may have caused a try's verdict, the try is stored and counted, and the seed is tried again alone.  One
machine then *drains* for that seed: it takes only runs that will end before its present runs do, until it is empty.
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
from harness.search.scheduling.scheduler import START_AND_STOP_S
from harness.search.seeds.seed import SeedResult, Try
from harness.search.work import CampaignProgress, Job, Until, Work
from harness.support.errors import BadInput
from harness.support.output import say
from harness.workers.room import ClusterSlot, Room


class _RunSize(NamedTuple):
    nodes: int
    seconds: float
    judges_latency: bool = False
    """Beside other runs, its verdict would only be in doubt."""


def _size_of_first_plan(progress: CampaignProgress) -> _RunSize:
    try:
        plan = plan_for(progress.campaign, 0, progress.where, source=progress.campaign.name)
    except BadInput:  # its run will report this
        return _RunSize(1, START_AND_STOP_S)
    load_ns = plan.enough_ns or plan.load_ns
    return _RunSize(plan.cluster.nodes, load_ns / SECOND + START_AND_STOP_S, plan.punctual)


class ClusterLoop(Loop):
    def __init__(self, work: Work, until: Until, *, real: bool) -> None:
        super().__init__(work, until, real=real)
        self._machines: Machines | None = None
        self._places: dict[Future[Any], tuple[Room, ClusterSlot]] = {}
        self._size_of = cache(_size_of_first_plan)
        self._undecided: dict[str, SeedResult] = {}
        """The earlier try of each job that follows one, by the job's name."""

    def _begin_jobs(self, workers: Workers, left_s: float) -> bool:
        if self._machines is None:
            self._machines = workers if isinstance(workers, DaskWorkers) else ThisMachine(workers, self._work.jobs)
        # The emptiest machine comes first, so it is the one that drains for a run that must be alone.
        emptiest_first = sorted(self._machines.poll(), key=lambda machine: len(machine.room.slots))
        if isinstance(self._machines, DaskWorkers):
            self._skip_impossible(self._machines)
        unassigned = list(self._batches)
        for machine in emptiest_first:
            self._begin_shrinks(machine)
            is_draining = self._begin_waiting_batches(machine, unassigned)
            self._begin_new_batches(machine, left_s, is_draining=is_draining)
        return not self._batches and not self._work.shrinks and not self._eligible_campaigns(left_s)

    def _begin_shrinks(self, machine: Machine) -> None:
        """A shrink has no nodes.  It takes a slot all the same, because it is a neighbour of the runs."""
        shrinks = self._work.shrinks
        while shrinks and machine.can_run(shrinks[0].progress.key) and machine.room.admits(slot := ClusterSlot()):
            job = shrinks.popleft()
            self._enter(machine.submit(job.progress.key, job.call), shrinks, job, machine.room, slot)

    def _skip_impossible(self, machines: DaskWorkers) -> None:
        """End each campaign that no worker can run.  One that has begun waits, because its workers may come back."""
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
            name, backend = progress.key
            on_this_backend = [other for other in campaigns if other.where.backend == backend]
            if all(other.no_worker_can_run for other in on_this_backend):
                skipped[f"backend {backend}"] = obstacle
            with_this_name = [other for other in campaigns if other.campaign.name == name]
            if all(other.no_worker_can_run for other in with_this_name):
                skipped[name] = machines.obstacle(with_this_name[0].key) or obstacle
                self._ledger.campaigns[name].obstacle = skipped[name]

    def _begin_waiting_batches(self, machine: Machine, unassigned: list[Job]) -> bool:
        """Begin jobs of `unassigned` until one finds no room.  Return whether the machine must drain for that job.

        That job leaves `unassigned`, too, so that no second machine drains for it.
        """
        for job in list(unassigned):
            if not machine.can_run(job.progress.key):
                continue
            unassigned.remove(job)
            slot = self._slot_for(job.progress, alone=bool(job.earlier))
            if not machine.room.admits(slot):
                return True
            self._batches.remove(job)
            self._submit(machine, job, slot)
        return False

    def _begin_new_batches(self, machine: Machine, left_s: float, *, is_draining: bool) -> None:
        while campaigns := [progress for progress in self._eligible_campaigns(left_s) if machine.can_run(progress.key)]:
            progress = self._work.choose_campaign(campaigns)
            slot = self._slot_for(progress)
            if not machine.room.admits(slot):
                return
            if is_draining and not machine.room.outlasts(slot):
                return
            job = self._next_batch(progress, left_s)
            assert isinstance(job.call, partial)
            self._submit(machine, job._replace(call=partial(job.call, shared=True)), slot)

    def _slot_for(self, progress: CampaignProgress, *, alone: bool = False) -> ClusterSlot:
        size = self._size_of(progress)
        return ClusterSlot(
            size.nodes, expected_s=progress.max_work_s or size.seconds, alone=alone or size.judges_latency
        )

    def _submit(self, machine: Machine, job: Job, slot: ClusterSlot) -> None:
        self._enter(machine.submit(job.progress.key, job.call), self._batches, job, machine.room, slot)

    def _enter(self, future: Future[Any], queue: deque[Job], job: Job, room: Room, slot: ClusterSlot) -> None:
        room.enter(future, slot)
        self._places[future] = room, slot
        self._totals.max_clusters = max(self._totals.max_clusters, room.most)
        self._track(future, queue, job)

    def _returned(self, future: Future[Any], queue: deque[Job], job: Job) -> None:
        room, slot = self._places.pop(future)
        room.leave(future)
        is_ended_batch = queue is self._batches and not future.cancelled()
        if is_ended_batch and (again := self._another_try(future, job, had_neighbours=slot.had_neighbours)):
            job.progress.batches_running -= 1
            self._batches.append(again)
        else:
            super()._returned(future, queue, job)

    def _another_try(self, future: Future[Any], job: Job, *, had_neighbours: bool) -> Job | None:
        """Return the job that must follow this try, or None if its result stands."""
        error = future.exception()
        if error is None:
            (run,) = future.result()
            reason: RetryReason | None = "neighbours" if run.in_doubt and had_neighbours else run.retry
            if reason is None:
                return None
            job.progress.spent_s += run.work_s
            self._undecided[job.name] = run
            return _alone(job, reason, run.kept)
        if not isinstance(error, BadInput):
            return None
        if had_neighbours:  # perhaps the nodes did not start in time
            say(f"{job.name}: beside other runs: {error}", *getattr(error, "__notes__", ()))
            return _alone(job, "neighbours", None)
        # A worker that lacks the subject's program must not end the campaign for all, but the search is not green.
        if isinstance(self._machines, DaskWorkers) and self._machines.avoid(error, job.progress.key):
            worker = error.__notes__[-1].strip()
            self._lose(job, "worker-failed", f"{error}; {worker}, which gets no more such runs")
            return job
        return None

    def _take_last_results(self, past_heal: set[Future[Any]]) -> None:
        """A try that did not pass is neither confirmed nor refuted if the next try did not end in time."""
        for future in list(filter(has_result, self.running)):
            self._returned(future, *self.running.pop(future))
        super()._take_last_results(past_heal)
        for job in self._batches:
            self._totals.coverage.retries += [earlier.reason for earlier in job.earlier]
            run = self._undecided.get(job.name)
            if run is not None and not run.as_expected and not run.lacking and not self._ledger.ended_by_failure:
                found = ", ".join(run.anomalies) or run.validity
                problem = f"{found} beside other load, and no time was left to try it alone"
                self._lose(job, "no-try-alone", f"{problem}: {run.kept}")


def _alone(job: Job, reason: RetryReason, kept: str | None) -> Job:
    """Mark the first try, which is stored in `kept`, as repeated.  Return the job for a try without neighbours."""
    if kept is not None:
        mark_retried(Path(kept), Retried(1, reason))
    earlier = (Try(1, reason, kept),)
    assert isinstance(job.call, partial)
    return job._replace(call=partial(job.call, shared=False, earlier=earlier), earlier=earlier)
