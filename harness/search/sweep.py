"""Runs given seeds of campaigns, and explains the runs with an unexpected verdict."""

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
    """Run `seeds` of the campaign at `path`, and add them to `coverage` and `ledger`.  Raises BadInput.

    With `until_caught`, stop at the first unexpected verdict that is not unknown.  With `shrink_s`, search so long for
    the smallest schedule of the first unexpected run with an anomaly.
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
    simulated: int,
    real: int,
    store: Path | None,
    totals: SweepTotals,
    until: float = inf,
) -> Iterator[CampaignProgress]:
    """Run `simulated` runs at a time in the simulator.  Then real nodes have the machine alone, `real` runs at a time.

    No simulated run begins after the monotonic time `until`.  If all runs are real, `until` limits those.
    """
    in_simulator = [progress for progress in campaigns if has_virtual_time(progress.where.backend)]
    on_real_nodes = [progress for progress in campaigns if not has_virtual_time(progress.where.backend)]
    yield from search(Work(in_simulator, simulated, store, totals), _until_time(until))
    if any(progress.seeds_begun for progress in campaigns):
        until = inf
    yield from search(Work(on_real_nodes, real, store, totals), _until_time(until))


def _until_time(monotonic: float) -> Until:
    return Until(max(0.001, monotonic - time.monotonic()))


def one_seed_each(
    runs: Sequence[tuple[Path, RunTarget]], *, seed: int, simulated: int, real: int, store: Path | None
) -> Iterator[tuple[int, SeedResult]]:
    """Run each campaign in `runs` once.  Yield (index in `runs`, result) as each run ends.  Raises BadInput."""
    campaigns = [CampaignProgress.of(path, where, [seed]) for path, where in runs]
    for progress in simulated_then_real(campaigns, simulated, real, store, SweepTotals()):
        if progress.error is not None:
            raise progress.error
        if progress.last_run is not None:
            yield campaigns.index(progress), progress.last_run


def explain(path: Path, result: SeedResult, where: RunTarget, shrink_s: float) -> list[str]:
    """Search for the smallest schedule that shows an anomaly of `result`.  The last line repeats the failure."""
    campaign = read_campaign(path)
    plan = plan_for(campaign, result.seed, where, source=path.name)
    beside = Path(result.kept) if result.kept is not None else None
    if beside is not None and result.compared_s:  # the stored run may lack the faults of an accepted bug
        with suppress(BadInput):
            plan = read_plan(beside / PLAN)
    found = find_smallest(plan, result.anomalies, where=where, beside=beside, budget_s=shrink_s) if shrink_s else None
    lines = found_lines(found) if found else unshrunk_lines(plan, beside, where)
    repeat = lines.pop() if lines[-1].startswith(REPEAT) else f"{REPEAT}{run_command(path, result.seed, where)}"
    if campaign.is_bundled:
        lines += give_up_lines(where.subject, result.claims_broken, found.outcome.plan if found else None)
    return [*lines, repeat]
