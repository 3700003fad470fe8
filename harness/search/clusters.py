"""The search loop for real nodes that share machines: several clusters at once, here or on dask workers.

Each job is one try of one seed.  If neighbours may have caused its verdict, the try is stored and counted, and the seed
is tried again alone.  Its machine then takes only runs that end before the others do, until it is empty.
"""

from __future__ import annotations

from collections import deque
from concurrent.futures import Future
from functools import cache, partial
from pathlib import Path
from typing import Any

from harness.fit.fit import plan_for
from harness.plan.limits import SECOND
from harness.run.store import Retried, RetryReason, mark_retried
from harness.search.loop import Loop
from harness.search.machines import Machine, Machines, ThisMachine
from harness.search.remote import RemoteMachines
from harness.search.room import Guest, Room
from harness.search.seed import SeedResult, Try
from harness.search.work import Course, Job, Until, Work
from harness.search.workers import Cluster, Workers
from harness.support.errors import BadInput
from harness.support.output import say

AROUND_S = 10.0
"""What a run is expected to take beside its load, until its campaign has had a run."""


def _size(course: Course) -> tuple[int, float]:
    """Return the nodes and the seconds of the campaign's first plan."""
    try:
        plan = plan_for(course.campaign, 0, course.where, source=course.campaign.name)
    except BadInput:  # its run will report this
        return 1, AROUND_S
    return plan.cluster.nodes, plan.load_ns / SECOND + AROUND_S


class ClusterLoop(Loop):
    def __init__(self, work: Work, until: Until, *, real: bool) -> None:
        super().__init__(work, until, real=real)
        self._machines: Machines | None = None
        self._places: dict[Future[Any], tuple[Room, Guest]] = {}
        self._size = cache(_size)
        self._undecided: dict[str, SeedResult] = {}
        """The earlier try of each job that follows one, by the job's name."""

    def _begin_jobs(self, near: Workers, far: Workers, left_s: float) -> bool:
        work = self._work
        source = self._machines = self._machines or self._connect(far)
        # The emptiest machine comes first, so it is the one that waits for a run that must be alone.
        machines = sorted(source.look(), key=lambda machine: len(machine.room.guests))
        if isinstance(source, ThisMachine):
            while work.shrinks and source.room.admits(guest := Guest()):
                job = work.shrinks.popleft()
                self._enter(near.submit(job.call), work.shrinks, job, source.room, guest)
        elif isinstance(source, RemoteMachines):
            self._fill(near, work.shrinks, left_s=0)
            self._skip_impossible(source)
        waiting = list(self._batches)
        for machine in machines:
            self._fill_machine(machine, waiting, left_s)
        return not (self._batches or self._open(left_s))

    def _connect(self, workers: Workers) -> Machines:
        work = self._work
        if not isinstance(workers, Cluster):
            return ThisMachine(workers, work.jobs)
        assert work.store is not None
        courses = [(course.campaign, course.where) for course in work.courses]
        return RemoteMachines(workers.client, courses, work.store, work.swept, work.jobs)

    def _skip_impossible(self, machines: RemoteMachines) -> None:
        """End each campaign that no worker can run.  One that has begun waits, because its workers may come back."""
        courses, skipped = self._work.courses, self._swept.coverage.skipped
        for course in courses:
            if course.left and not course.begun and (reason := machines.why_not(course.what)):
                course.left, course.unable = 0, True
                name, backend = course.what
                if all(other.unable for other in courses if other.where.backend == backend):
                    skipped[f"backend {backend}"] = reason
                if all(other.unable for other in courses if other.campaign.name == name):
                    skipped[name] = machines.why_not(next(one.what for one in courses if one.what[0] == name)) or reason

    def _fill_machine(self, machine: Machine, waiting: list[Job], left_s: float) -> None:
        """Begin jobs of `waiting`, and then new ones, while the machine has room."""
        room, emptying = machine.room, False
        for job in list(waiting):
            if machine.can(job.course.what) and not emptying:
                waiting.remove(job)
                if room.admits(guest := self._guest(job.course, alone=bool(job.earlier))):
                    self._batches.remove(job)
                    self._enter(machine.submit(job.course.what, job.call), self._batches, job, room, guest)
                else:
                    emptying = True
        while courses := [course for course in self._open(left_s) if machine.can(course.what)]:
            course = self._work.choose(courses)
            guest = self._guest(course)
            if not room.admits(guest) or (emptying and not room.outlasts(guest)):
                break
            job = self._next_batch(course, left_s)
            assert isinstance(job.call, partial)
            job = job._replace(call=partial(job.call, shared=True))
            self._enter(machine.submit(course.what, job.call), self._batches, job, room, guest)

    def _guest(self, course: Course, *, alone: bool = False) -> Guest:
        nodes, first_s = self._size(course)
        return Guest(nodes, course.longest_s or first_s, alone)

    def _enter(self, future: Future[Any], queue: deque[Job], job: Job, room: Room, guest: Guest) -> None:
        room.enter(future, guest)
        self._places[future] = room, guest
        self._swept.at_once = max(self._swept.at_once, room.most)
        self._track(future, queue, job)

    def _returned(self, future: Future[Any], queue: deque[Job], job: Job) -> None:
        room, guest = self._places.pop(future, (Room(), Guest()))
        room.leave(future)
        if queue is self._batches and not future.cancelled():
            if (error := future.exception()) is None:
                (run,) = future.result()
                reason: RetryReason | None = "neighbours" if run.in_doubt and guest.had_neighbours else run.retry
                if reason is not None:
                    job.course.spent_s += run.wall_s
                    self._undecided[job.name] = run
                    return self._try_alone(job, reason, run.kept)
            elif isinstance(error, BadInput) and guest.had_neighbours:  # perhaps the nodes did not start in time
                say(f"{job.name}: beside other runs: {error}", *getattr(error, "__notes__", ()))
                return self._try_alone(job, "neighbours", None)
            elif isinstance(error, BadInput) and self._goes_elsewhere(job, error):
                return None
        return super()._returned(future, queue, job)

    def _goes_elsewhere(self, job: Job, error: BadInput) -> bool:
        """A worker that lacks the subject's program must not end the campaign for all, but the search is not green."""
        if not (isinstance(self._machines, RemoteMachines) and self._machines.avoid(error, job.course.what)):
            return False
        self._swept.lost.append(f"{job.name}: {error}; {error.__notes__[-1].strip()}, which gets no more such runs")
        job.course.busy -= 1
        self._batches.append(job)
        return True

    def _try_alone(self, job: Job, reason: RetryReason, kept: str | None) -> None:
        if kept is not None:
            mark_retried(Path(kept), Retried(1, reason))
        earlier = (Try(1, reason, kept),)
        job.course.busy -= 1
        assert isinstance(job.call, partial)
        self._batches.append(job._replace(call=partial(job.call, shared=False, earlier=earlier), earlier=earlier))

    def _take_last_results(self) -> None:
        """An anomaly whose try alone did not end in time is neither confirmed nor refuted."""
        for future in [future for future in self.running if future.done() and not future.cancelled()]:
            if future.exception() is None:
                self._returned(future, *self.running.pop(future))
        super()._take_last_results()
        for job in self._batches:
            self._swept.coverage.retries += [earlier.reason for earlier in job.earlier]
            if (run := self._undecided.get(job.name)) and run.anomalies and not run.as_expected:
                said = f"{', '.join(run.anomalies)} beside other runs, and no time was left to try it alone"
                self._swept.lost.append(f"{job.name}: {said}: {run.kept}")
