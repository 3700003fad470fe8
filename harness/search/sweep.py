"""Runs a given list of seeds, and explains a failed run by its smallest schedule.

The pytest plugin, `knhk mutants` and `knhk campaigns` use these functions, because they know their seeds in advance.
`timed_sweep.py` is for searches that choose their own seeds.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from math import inf
from pathlib import Path

from harness.backends.registry import has_virtual_time
from harness.fit.fit import SIMULATOR, RunTarget, plan_for
from harness.outcome.ledger import Ledger
from harness.outcome.needed_claims import give_up_lines
from harness.plan.campaign import read_campaign
from harness.plan.stored_plan import read_plan
from harness.project import Project
from harness.run.records.store import PLAN
from harness.search.search import search
from harness.search.seeds.seed import SeedResult
from harness.search.summary.coverage import Coverage
from harness.search.summary.results import SweepResult, SweepTotals
from harness.search.work import CampaignProgress, Until, Work
from harness.shrink.smallest import REPEAT, find_smallest, found_lines, run_command, unshrunk_lines
from harness.support.errors import BadInput


def sweep_campaign(
    path: Path,
    *,
    seeds: Sequence[int],
    jobs: int = 1,
    until_caught: bool = False,
    where: RunTarget = SIMULATOR,
    store: Path | None = None,
    shrink_s: float = 0.0,
    coverage: Coverage | None = None,
    ledger: Ledger | None = None,
    named: bool = False,
    project: Project | None = None,
) -> SweepResult:
    """Run `seeds` of the campaign at `path`, and add the runs to `coverage` and `ledger`.  Raises BadInput.

    With `until_caught`, stop at the first failure, which is an unexpected verdict other than unknown.  With
    `shrink_s`, spend that many seconds on shrinking the first unexpected run that has an anomaly.  `named` says that
    the user has asked for this campaign by its name.
    """
    work = Work(
        [CampaignProgress.of(path, where, seeds, named=named)],
        jobs,
        store,
        SweepTotals(ledger or Ledger(), coverage=coverage or Coverage()),
        inline=jobs == 1,
        project=project,
    )
    (progress,) = search(work, Until(failure_ends="campaign" if until_caught else "nothing"))
    if progress.error is not None:
        raise progress.error
    if shrink_s and progress.result.shown:
        progress.result.smallest = explain(path, progress.result.shown, where, shrink_s)
    return progress.result


def simulated_then_real(
    campaigns: Sequence[CampaignProgress],
    simulated_jobs: int,
    real_jobs: int,
    store: Path | None,
    totals: SweepTotals,
    deadline: float = inf,
) -> Iterator[CampaignProgress]:
    """Run the simulated campaigns, and then those on real nodes.  Yield each campaign when it has ended.

    The two never overlap, because the simulator would take the CPUs that real nodes need.  No simulated run starts
    after `deadline`, which is a monotonic time.  The deadline applies to real runs only if no simulated run has begun.
    """
    in_simulator = [progress for progress in campaigns if has_virtual_time(progress.where.backend)]
    on_real_nodes = [progress for progress in campaigns if not has_virtual_time(progress.where.backend)]
    yield from search(Work(in_simulator, simulated_jobs, store, totals), _until_deadline(deadline))
    if any(progress.seeds_begun for progress in campaigns):
        deadline = inf
    yield from search(Work(on_real_nodes, real_jobs, store, totals), _until_deadline(deadline))


def _until_deadline(deadline: float) -> Until:
    return Until(max(0.001, deadline - time.monotonic()))


def explain(path: Path, result: SeedResult, where: RunTarget, shrink_s: float) -> list[str]:
    """Shrink a failed run of the campaign at `path` for `shrink_s` seconds, and return its schedule as lines of text.

    If `shrink_s` is 0, or if no smaller schedule is found, the lines show the whole schedule.  The last line has the
    command that reproduces the failure.
    """
    campaign = read_campaign(path)
    plan = plan_for(campaign, result.seed, where, source=path.name)
    directory = Path(result.kept) if result.kept is not None else None
    if directory is not None and result.compared_s:
        # The comparison with accepted bugs may have stored a variant of the plan, without the faults of such a bug.
        with suppress(BadInput):
            plan = read_plan(directory / PLAN)
    smallest = None
    if shrink_s:
        smallest = find_smallest(plan, result.anomalies, where=where, beside=directory, budget_s=shrink_s)
    lines = found_lines(smallest) if smallest else unshrunk_lines(plan, directory, where)
    has_command = lines[-1].startswith(REPEAT)
    command_line = lines.pop() if has_command else f"{REPEAT}{run_command(path, result.seed, where)}"
    if campaign.is_bundled:
        lines += give_up_lines(where.subject, result.claims_broken, smallest.outcome.plan if smallest else None)
    return [*lines, command_line]
