"""Runs every campaign once, some also on real processes, and prints the verdicts and failures: `make campaign`.

Nothing else runs beside real nodes, so failures are shrunk after the last run.
"""

from __future__ import annotations

import os
import sys
import time
from collections import deque
from collections.abc import Iterable, Sequence
from functools import partial
from math import inf
from pathlib import Path

import msgspec

from checkers.compose import CHECKERS
from checkers.words import counted
from faults.planned import capabilities_needed
from harness.backends.registry import has_virtual_time
from harness.backends.support import kind_named
from harness.fit.fit import plan_for
from harness.fit.runnable.abilities import skipped_faults, without_skipped
from harness.plan.bundled import CAMPAIGNS
from harness.project import find_project
from harness.run.target import where_to
from harness.search.loops.workers import CORES_A_RUN, GRACE_S
from harness.search.search import search
from harness.search.seeds.seed import SeedResult
from harness.search.summary.ending import ending_lines, omissions
from harness.search.summary.results import NOT_STARTED, SweepTotals, distinct
from harness.search.sweep import explain, simulated_then_real
from harness.search.work import CampaignProgress, Job, Until, Work
from harness.shrink.smallest import AT_ONCE_S, smallest_size
from harness.support.errors import EXIT_VALID
from harness.support.output import record, say, say_table
from harness.support.places import in_checkout

REAL = ("baseline", "halves", "kills")
"""The campaigns that also run on real processes, unless an option names others."""
TIME_WAS_OVER = "the time of --for was over"
NEXT = (
    "What to try next:",
    "  ./knhk list                              what each campaign shows",
    "  ./knhk run halves --seed 7               one run, with its evidence",
    "  ./knhk mutants reads_from_a_cache        a planted bug, and the check that finds it",
    "  make test                                the tests",
)


class Row(CampaignProgress):
    """One seed of a campaign on one backend.  `last_run` is its run."""

    @property
    def name(self) -> str:
        """The campaign's name, with the backend if it is not the simulator."""
        return self.path.stem if self.where.backend == "sim" else f"{self.path.stem} ({self.where.backend})"

    @property
    def verdict(self) -> str:
        """The validity, and whether it is expected.  An expected "valid" stands alone, and "skipped" means no run."""
        run = self.last_run
        if run is None and self.error:
            return NOT_STARTED
        if run is None:
            return "abandoned" if self.abandoned else "skipped"
        if not run.as_expected:
            return f"{run.validity}, NOT as expected"
        if run.accepted:
            return "invalid, accepted"
        return "valid" if run.validity == "valid" else f"{run.validity}, as expected"


def run_all(
    simulated: Sequence[Path],
    real: Sequence[Path],
    *,
    seed: int,
    store: Path,
    subject: Path | None = None,
    seconds: float | None = None,
    verbose: bool = False,
    named: bool = False,
) -> int:
    """Run each campaign once with `seed`: `simulated` in the simulator, and `real` on local processes.

    Print each verdict when its run ends, then what was tested, then each distinct failure.  `verbose` adds a table
    of all campaigns.  Return the exit code.  After `seconds`, simulated campaigns that still wait are left out, and
    running ones are abandoned after a grace.  With such a limit, the first campaigns are those that together have each
    checker and each kind of fault.  If the user has `named` the campaigns, each skipped one gets its reason.
    """
    begun = time.monotonic()
    until = begun + (seconds or inf)
    cores = os.cpu_count() or 1
    in_images = subject is not None and find_project().backend(subject) == "docker"
    real_backend = "docker" if in_images else "local"
    in_simulator = [Row.of(path, where_to("sim", subject), [seed], named=named) for path in simulated]
    on_real_nodes = [Row.of(path, where_to(real_backend, subject), [seed], named=named) for path in real]
    rows = [*in_simulator, *on_real_nodes]
    runnable = [row for row in rows if row.seeds_left]
    if seconds:
        in_turn = [*broadest_first(in_simulator, seed), *broadest_first(on_real_nodes, seed)]
    else:
        in_turn = rows
    totals = _run_rows(in_turn, cores, store, seconds=seconds, begun=begun)

    for row in runnable:
        if row.last_run is None and row.error is None and not row.result.lacking:
            row.result.lacking = [TIME_WAS_OVER]
    for row in rows:
        _record_row(row)
    if verbose:
        say("")
        say_table(("campaign", "what it shows", "verdict", "faults", "virtual s"), map(_cells, rows), numbers_from=3)
    totals.coverage.named = named
    totals.coverage.store(store, omissions(totals))
    say("", *ending_lines(totals, [], store=None, verbose=verbose), f"time: {time.monotonic() - begun:.0f} s")
    not_started = [row for row in rows if row.error]
    if in_checkout() and subject is None and totals.exit_code == EXIT_VALID:
        say("", *NEXT)
    _print_failures(rows, cores, store, max(until - time.monotonic(), GRACE_S), verbose=verbose)
    if not_started:
        say(*not_started[0].result.error, file=sys.stderr)
    if totals.unstored is not None:
        say(f"not stored: {totals.unstored}", file=sys.stderr)
    return totals.exit_code


def _run_rows(rows: Sequence[Row], cores: int, store: Path, *, seconds: float | None, begun: float) -> SweepTotals:
    """Run the campaigns, and print each verdict when its run ends.

    The count before a verdict must reach its end.  So it counts seconds for the runs that `seconds` limits.
    """
    runnable = [row for row in rows if row.seeds_left]
    simulated = sum(has_virtual_time(row.where.backend) for row in runnable)
    real = len(runnable) - simulated
    real_at_once = max(1, cores // CORES_A_RUN)
    in_simulator = f"{counted(simulated, 'campaign')} in the simulator, {cores} at a time"
    on_real_nodes = f"{counted(real, 'campaign')} on real processes, {real_at_once} at a time"
    limit = f": as many as begin within {seconds:g} s" if seconds else ""
    if simulated:
        say(in_simulator + limit, on_real_nodes)
    else:
        say(in_simulator, on_real_nodes + limit)
    totals = SweepTotals()
    done = 0
    total = real if seconds else len(runnable)
    for row in simulated_then_real(rows, cores, real_at_once, store, totals, begun + (seconds or inf)):
        if not isinstance(row, Row) or row.verdict == "skipped":
            continue
        if seconds and (has_virtual_time(row.where.backend) or not simulated):
            _say_verdict(row, f"[{min(time.monotonic() - begun, seconds):2.0f}/{seconds:.0f} s]")
        else:
            done += 1
            _say_verdict(row, f"[{done:2}/{total}]")
    return totals


def _say_verdict(row: Row, number: str) -> None:
    headline = f"{number} {row.name}: {row.verdict}"
    details = [*row.result.error, *(earlier.line() for earlier in row.result.retried)]
    if failed := row.result.shown:  # scripts read these lines, and an interrupt must not hide where the run is
        if failed.main_anomaly:
            headline += f": {failed.main_anomaly}"
        details += failed.summary[:2]  # the outcome and the verdict
        if failed.kept:
            details.append(f"run: {failed.kept}")
    say(headline, *(f"    {line}" for line in details))


def _record_row(row: Row) -> None:
    """Write the row's line of `--json`."""
    fields: dict[str, object] = {"campaign": row.path.stem, "backend": row.where.backend}
    if row.last_run:
        fields |= msgspec.structs.asdict(row.last_run)
    else:
        fields |= {"validity": "unknown", "lacking": row.result.lacking}
    if row.error:
        fields["error"] = row.result.error
    record(fields)


def _print_failures(rows: Sequence[Row], jobs: int, store: Path, seconds: float, *, verbose: bool) -> None:
    """Shrink the failures for `seconds`.  Of those that are the same, explain the smallest; with `verbose`, all."""
    failed = [(row, run) for row in rows for run in row.result.unexpected]
    shrinks: deque[Job] = deque()
    for row, run in failed:
        shrink = partial(explain, row.path, run, row.where, AT_ONCE_S)
        shrinks.append(Job(row, [run.seed], shrink, then=row.result.smallest.extend))
    list(search(Work([], jobs, store, shrinks=shrinks), Until(seconds)))
    failed.sort(key=_smallest_first)
    groups = [[failure] for failure in failed] if verbose else distinct(failed)
    for (row, run), *others in reversed(groups):  # the smallest comes last, and so stays on the screen
        say("", *(run.lines if verbose else run.summary))
        if others:
            say(f"the same anomaly is in: {_names(other for other, _ in others)}")
        schedule = row.result.smallest or explain(row.path, run, row.where, shrink_s=0)
        say(*schedule)


def _smallest_first(failure: tuple[Row, SeedResult]) -> tuple[bool, float, str]:
    row, run = failure
    return run.validity == "unknown", smallest_size(run.kept), row.name


def _names(rows: Iterable[Row]) -> str:
    return ", ".join(row.name for row in rows)


def _cells(row: Row) -> tuple[str, ...]:
    description = "; ".join(row.result.lacking) or row.campaign.shows
    if row.last_run is None:
        return row.name, description, row.verdict, "-", "-"
    effective_faults, all_faults = row.last_run.faults
    return row.name, description, row.verdict, f"{effective_faults} of {all_faults}", f"{row.last_run.virtual_s:.0f}"


def broadest_first(campaigns: Sequence[Row], seed: int) -> list[Row]:
    """Return first a few campaigns that together have each checker and each kind of fault, and then the others.

    The user's own campaigns stay before those.  After them, the next campaign is always the one that adds the most.
    The others keep their order.
    """
    first = [progress for progress in campaigns if not progress.path.resolve().is_relative_to(CAMPAIGNS)]
    bundled = [progress for progress in campaigns if progress not in first]
    untested = {progress: coverage_of(progress, seed) for progress in bundled if progress.seeds_left}
    while any(untested.values()):
        broadest = max(untested, key=lambda progress: len(untested[progress]))
        added = untested.pop(broadest)
        untested = {progress: tested - added for progress, tested in untested.items()}
        first.append(broadest)
    return first + [progress for progress in campaigns if progress not in first]


def coverage_of(progress: CampaignProgress, seed: int) -> set[str]:
    """Return the names of the checkers and of the kinds of faults in this seed of the campaign."""
    where = progress.where
    plan = plan_for(progress.campaign, seed, where, source=progress.path.name, outline=True)
    plan = without_skipped(plan, skipped_faults(plan, where.backend, where.subject))
    simulated = has_virtual_time(where.backend)
    unable = {name for name, checker in CHECKERS.items() if checker.why_not(simulated=simulated)}
    checkers = {f"checker {check.name}" for check in plan.checks if check.name not in unable}
    faults = {f"fault {kind_named(name)}" for fault in plan.faults for name in capabilities_needed(fault)}
    return checkers | faults
