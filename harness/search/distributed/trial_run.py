"""The trial run: the client and each Dask worker simulate the same seed, and must get the same result.

That finds a difference that no list of files and variables has, if it changes this run.  A subject may read a file
outside of its project, for example.  Runs on real nodes never agree exactly, so they have no trial run.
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
LOOK_EVERY_S = 0.05

RunOnWorker = Callable[[partial[Any]], Awaitable[list[SeedResult]]]


def platform_here() -> str:
    """Return what may rightly change the trace of a native program, such as the kernel and the places of libraries."""
    models: list[str] = []
    with suppress(OSError):
        models = re.findall(r"(?m)^(?:model name|CPU part)\s*: (.*)", Path("/proc/cpuinfo").read_text())
    places = [sys.prefix, *(os.environ.get(name) for name in SEARCH_PATHS)]
    return repr([platform.platform(), models[:1], os.geteuid(), places])


class TrialRun:
    """Compares workers with the client, which makes its own runs in `local`.

    The first of these begins at once, so that its process is not forked from a thread of Dask.
    """

    def __init__(self, campaigns: Sequence[CampaignProgress], local: Workers) -> None:
        self._local, self._platform = local, platform_here()
        self._call = _call_for(campaigns)
        self._own_runs = [local.submit(self._call)] if self._call is not None else []
        self._has_failed_here = False

    async def difference(self, run_on_worker: RunOnWorker, its_platform: str) -> str:
        """Return how the worker's run differs from the client's, or "".  Raises the errors of `run_on_worker`.

        A difference must show twice, because a subject that is not deterministic says nothing against a worker.
        """
        if self._call is None:
            return ""
        with_trace = self._call.keywords["where"].subject.kind.in_python or its_platform == self._platform
        outcomes_here, outcomes_there = set(), set()
        for number in range(2):
            if number == len(self._own_runs):
                self._own_runs.append(self._local.submit(self._call))
            try:
                (there,) = await run_on_worker(self._call)
            except (BadInput, RuntimeError):
                if await self._own_run(number) is None:  # so the worker is not to blame, and the search reports it
                    return ""
                raise
            if (here := await self._own_run(number)) is None:
                return ""
            outcomes_here.add(_outcome(here, with_trace=with_trace))
            outcomes_there.add(_outcome(there, with_trace=with_trace))
            if outcomes_here & outcomes_there or len(outcomes_here) > 1:
                return ""
        return (
            f"its run of {self._call.keywords['campaign'].name} seed {SEED} differs from the client's; "
            "the subject may read a file outside of its project, or a variable that was not sent"
        )

    async def _own_run(self, number: int) -> SeedResult | None:
        """Return None if the client cannot run the subject.  All workers share this run, so none may cancel it."""
        future = self._own_runs[number]
        while not future.done():
            await asyncio.sleep(LOOK_EVERY_S)
        if has_result(future):
            run: SeedResult = future.result()[0]
            return run
        if not self._has_failed_here:
            self._has_failed_here = True
            error = str(future.exception()).partition("\n")[0]
            say(f"the workers are compared with no run of the client, because it failed: {error}", file=sys.stderr)
        return None


def _call_for(campaigns: Sequence[CampaignProgress]) -> partial[Any] | None:
    """The campaigns of the opening have short runs."""
    runnable = [progress for progress in campaigns if not progress.result.lacking]
    if not runnable or not all(has_virtual_time(progress.where.backend) for progress in runnable):
        return None
    first = min(runnable, key=lambda progress: not progress.in_opening)
    return partial(
        run_batch,
        campaign=first.campaign,
        seeds=[SEED],
        where=first.where,
        store=None,
        keep_all=False,
        seems_deterministic=True,
    )


def _outcome(run: SeedResult, *, with_trace: bool) -> tuple[object, ...]:
    return run.validity, tuple(run.anomalies), run.trace_hash if with_trace else None
