"""Checks that a Dask worker tests the same subject as the client: both simulate one seed, and must get the same result.

The *client* is the machine where the user has typed the command.  `dask_client` makes this *trial run* when a worker
joins, and refuses a worker whose result differs.  The worker has the client's files and variables by then, but the
subject may also depend on something that was not sent, such as a file outside of its project.  The trial run finds such
a difference, provided that it changes this one run.

Runs on real nodes never agree exactly, so a search with real nodes has no trial run.
"""

from __future__ import annotations

import asyncio
import os
import platform
import re
import sys
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

from harness.backends.registry import has_virtual_time
from harness.backends.simulator.lockstep.environment import SEARCH_PATHS
from harness.search.loops.workers import Workers, has_result
from harness.search.seeds.seed import SeedResult, run_batch
from harness.search.work import CampaignProgress
from harness.support.errors import BadInput
from harness.support.output import say

SEED = 0
"""The seed of the trial run."""
POLL_INTERVAL_S = 0.05

RunOnWorker = Callable[[partial[Any]], Awaitable[list[SeedResult]]]
"""Runs a batch of seeds on one worker, and returns their results."""


def describe_platform() -> str:
    """Return a text with the facts of this machine that may rightly change the trace of a native program.

    These are the kernel, the CPU model, the user, and the folders from which libraries are loaded.
    """
    cpu_models: list[str] = []
    with suppress(OSError):
        cpu_models = re.findall(r"(?m)^(?:model name|CPU part)\s*: (.*)", Path("/proc/cpuinfo").read_text())
    search_paths = [sys.prefix, *(os.environ.get(name) for name in SEARCH_PATHS)]
    return repr([platform.platform(), cpu_models[:1], os.geteuid(), search_paths])


class TrialRun:
    """Compares each worker's trial run with the client's.  The client makes its own runs in `local`, at most two.

    Its first run begins at once, so that the process for it is forked before Dask starts any thread.
    """

    def __init__(self, campaigns: Sequence[CampaignProgress], local: Workers) -> None:
        self._local, self._platform = local, describe_platform()
        self._job = _trial_job(campaigns)
        self._client_runs = [local.submit(self._job)] if self._job is not None else []
        self._has_reported_failure = False

    async def difference(self, run_on_worker: RunOnWorker, worker_platform: str) -> str:
        """Return a message if the worker's run differs from the client's, or else "".

        After a difference, both run again.  The worker is blamed only if the client's two runs agree, and neither of
        the worker's matches them, because a subject that is not deterministic says nothing against a worker.

        An error of `run_on_worker` is raised, unless the client cannot run the subject either.
        """
        if self._job is None:
            return ""
        is_python_subject = self._job.keywords["where"].subject.kind.in_python
        with_trace = is_python_subject or worker_platform == self._platform
        client_outcomes, worker_outcomes = set(), set()
        for attempt in range(2):
            if attempt == len(self._client_runs):
                self._client_runs.append(self._local.submit(self._job))
            try:
                (worker_run,) = await run_on_worker(self._job)
            except (BadInput, RuntimeError):
                if await self._client_run(attempt) is None:  # the subject is broken, which the search will report
                    return ""
                raise
            client_run = await self._client_run(attempt)
            if client_run is None:
                return ""
            client_outcomes.add(_comparable(client_run, with_trace=with_trace))
            worker_outcomes.add(_comparable(worker_run, with_trace=with_trace))
            is_nondeterministic = len(client_outcomes) > 1
            if client_outcomes & worker_outcomes or is_nondeterministic:
                return ""
        return (
            f"its run of {self._job.keywords['campaign'].name} seed {SEED} differs from the client's; "
            "the subject may read a file outside of its project, or a variable that was not sent"
        )

    async def _client_run(self, attempt: int) -> SeedResult | None:
        """Wait for one of the client's own runs, and return it.  Return None if the client cannot run the subject."""
        future = self._client_runs[attempt]
        # Poll, and do not await the future.  All workers share it, so cancelling one worker's wait must not cancel it.
        while not future.done():
            await asyncio.sleep(POLL_INTERVAL_S)
        if has_result(future):
            run: SeedResult = future.result()[0]
            return run
        if not self._has_reported_failure:
            self._has_reported_failure = True
            error = str(future.exception()).partition("\n")[0]
            say(f"the workers are compared with no run of the client, because it failed: {error}", file=sys.stderr)
        return None


def _trial_job(campaigns: Sequence[CampaignProgress]) -> partial[Any] | None:
    """Return the job that makes the trial run, or None if the search has real nodes, or nothing to run."""
    runnable = [progress for progress in campaigns if not progress.result.lacking]
    if not runnable or not all(has_virtual_time(progress.where.backend) for progress in runnable):
        return None
    # Prefer a campaign of the opening, with which a timed sweep begins, because those have short runs.
    chosen = next((progress for progress in runnable if progress.in_opening), runnable[0])
    return partial(
        run_batch,
        campaign=chosen.campaign,
        seeds=[SEED],
        where=chosen.where,
        store=None,
        keep_all=False,
        seems_deterministic=True,
    )


def _comparable(run: SeedResult, *, with_trace: bool) -> tuple[object, ...]:
    """Return the parts of a result that must be equal: the verdict, the anomalies, and perhaps the trace hash."""
    return run.validity, tuple(run.anomalies), run.trace_hash if with_trace else None
