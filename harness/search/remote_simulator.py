"""The search loop for simulated runs on the workers of a dask cluster.

Each batch gets a new process, which first compares its machine's files with those of the search.  A worker with other
files is refused, and its batch goes to another worker.  The search ends early if all workers are refused.
"""

from __future__ import annotations

import pickle
import sys
from collections import deque
from concurrent.futures import Future
from functools import partial
from pathlib import Path
from typing import Any

from harness.search.loop import Loop
from harness.search.remote_worker import digests, first_difference, in_own_process
from harness.search.seed import SeedResult
from harness.search.work import CampaignProgress, Job, Until, Work
from harness.search.workers import Cluster, Workers
from harness.support.output import say


class OtherFiles(Exception):
    """A worker's files are not those of the search.  The arguments are its address and the difference."""


class RemoteSimulatorLoop(Loop):
    _cluster: Cluster

    def __init__(self, work: Work, until: Until) -> None:
        super().__init__(work, until, real=False)
        self._expected = digests((progress.campaign, progress.where) for progress in work.campaigns)

    def _begin_jobs(self, shrink_workers: Workers, batch_workers: Workers, left_s: float) -> bool:
        assert isinstance(batch_workers, Cluster)
        self._cluster = batch_workers
        has_workers = super()._begin_jobs(shrink_workers, batch_workers, left_s)
        if not batch_workers.all_refused:
            return has_workers
        while self._batches:  # nobody will run them, so waiting is of no use
            job = self._batches.pop()
            job.progress.seeds_begun -= len(job.seeds)
        return True

    def _batch(self, progress: CampaignProgress, seeds: list[int], estimate_s: float) -> Job:
        job = super()._batch(progress, seeds, estimate_s)
        # The batch is pickled apart, because another version of the harness may be unable to load it.
        work = partial(_run_if_same_files, self._expected, pickle.dumps(job.call))
        return job._replace(call=partial(_simulate, pickle.dumps(work), str(Path.cwd())))

    def _returned(self, future: Future[Any], queue: deque[Job], job: Job) -> None:
        error = None if future.cancelled() else future.exception()
        if not isinstance(error, OtherFiles):
            super()._returned(future, queue, job)
            return
        address, difference = error.args
        if address not in self._cluster.refused:
            self._cluster.refused.add(address)
            self._totals.ledger.lost.append(f"dask worker {address} is not used: {difference}")
            say(self._totals.lost[-1], file=sys.stderr)
        job.progress.batches_running -= 1
        queue.append(job)


def _simulate(work: bytes, directory: str) -> list[SeedResult]:
    """The task of a dask worker.  Raises OtherFiles."""
    from distributed import get_worker

    result: list[SeedResult] | str = in_own_process(work, directory)
    if isinstance(result, str):
        raise OtherFiles(get_worker().address, result)
    return result


def _run_if_same_files(expected: dict[str, str], batch: bytes) -> list[SeedResult] | str:
    """Return the results of the pickled `batch`, or how this machine's files differ."""
    if difference := first_difference(expected):
        return difference
    results: list[SeedResult] = pickle.loads(batch)()
    return results
