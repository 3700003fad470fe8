"""Runs one seed of every campaign, and prints the verdicts and failures: `knhk campaigns` and `make campaign`.

The campaigns run in the simulator first, and then a few of them on real nodes.  Failures are shrunk only after the
last run, because shrinking would take the CPUs that real nodes need.
"""

from __future__ import annotations

import os
import sys
import time
from collections import deque
from collections.abc import Sequence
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
"""The campaigns that also run on real nodes, unless an option names others."""
TIME_WAS_OVER = "the time of --for was over"
NEXT = (
    "What to try next:",
    "  ./knhk list                              what each campaign shows",
    "  ./knhk run halves --seed 7               one run, with its evidence",
    "  ./knhk mutants reads_from_a_cache        a planted bug, and the check that finds it",
    "  make test                                the tests",
)
"""Hints for a newcomer.  They are printed after a successful run of the reference mesh in a checkout."""


class Row(CampaignProgress):
    """One row of the output: a campaign on one backend.  It has a single seed, whose result is `last_run`."""

    @property
    def name(self) -> str:
        """The campaign's name, with the backend if it is not the simulator."""
        return self.path.stem if self.where.backend == "sim" else f"{self.path.stem} ({self.where.backend})"

    @property
    def verdict(self) -> str:
        """The verdict as printed, such as "valid" or "invalid, as expected".  "skipped" means that there was no run."""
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
    """Run the `simulated` and the `real` campaigns once with `seed`, and return the exit code.

    Print each verdict when its run ends, then what was tested, and then each distinct failure.  `verbose` adds a table
    of all campaigns.  If the user has `named` the campaigns, the output says why each skipped one was skipped.

    After `seconds`, no further simulated campaign starts, and running ones are abandoned after a grace period.
    """
    started_at = time.monotonic()
    deadline = started_at + (seconds or inf)
    cores = os.cpu_count() or 1
    needs_docker = subject is not None and find_project().backend(subject) == "docker"
    real_backend = "docker" if needs_docker else "local"
    in_simulator = [Row.of(path, where_to("sim", subject), [seed], named=named) for path in simulated]
    on_real_nodes = [Row.of(path, where_to(real_backend, subject), [seed], named=named) for path in real]
    rows = [*in_simulator, *on_real_nodes]
    runnable = [row for row in rows if row.seeds_left]
    run_order = rows
    if seconds:
        run_order = [*broadest_first(in_simulator, seed), *broadest_first(on_real_nodes, seed)]
    totals = _run_rows(run_order, cores, store, seconds=seconds, started_at=started_at)

    for row in runnable:
        if row.last_run is None and row.error is None and not row.result.lacking:
            row.result.lacking = [TIME_WAS_OVER]
    for row in rows:
        _write_json_record(row)
    if verbose:
        say("")
        headings = ("campaign", "what it shows", "verdict", "faults", "virtual s")
        say_table(headings, map(_table_cells, rows), numbers_from=3)
    totals.coverage.named = named
    totals.coverage.store(store, omissions(totals))
    say("", *ending_lines(totals, [], store=None, verbose=verbose), f"time: {time.monotonic() - started_at:.0f} s")
    not_started = [row for row in rows if row.error]
    if in_checkout() and subject is None and totals.exit_code == EXIT_VALID:
        say("", *NEXT)
    shrink_s = max(deadline - time.monotonic(), GRACE_S)
    _shrink_and_print_failures(rows, cores, store, shrink_s, verbose=verbose)
    if not_started:
        say(*not_started[0].result.error, file=sys.stderr)
    if totals.unstored is not None:
        say(f"not stored: {totals.unstored}", file=sys.stderr)
    return totals.exit_code


def broadest_first(rows: Sequence[Row], seed: int) -> list[Row]:
    """Order the campaigns so that a time limit cuts off only what earlier campaigns have already tested.

    The user's own campaigns come first.  A greedy set cover follows: the next campaign is always the one that adds the
    most checkers and kinds of faults.  The remaining campaigns keep their order.
    """
    ordered = [row for row in rows if not row.path.resolve().is_relative_to(CAMPAIGNS)]
    bundled = [row for row in rows if row not in ordered]
    would_add = {row: coverage_of(row, seed) for row in bundled if row.seeds_left}
    while any(would_add.values()):
        broadest = max(would_add, key=lambda row: len(would_add[row]))
        added = would_add.pop(broadest)
        would_add = {row: names - added for row, names in would_add.items()}
        ordered.append(broadest)
    return ordered + [row for row in rows if row not in ordered]


def coverage_of(row: Row, seed: int) -> set[str]:
    """Return the checkers and the kinds of faults that this seed would use, such as "checker convergence"."""
    where = row.where
    plan = plan_for(row.campaign, seed, where, source=row.path.name, outline=True)
    plan = without_skipped(plan, skipped_faults(plan, where.backend, where.subject))
    simulated = has_virtual_time(where.backend)
    unavailable = {name for name, checker in CHECKERS.items() if checker.why_not(simulated=simulated)}
    checkers = {f"checker {check.name}" for check in plan.checks if check.name not in unavailable}
    faults = {f"fault {kind_named(name)}" for fault in plan.faults for name in capabilities_needed(fault)}
    return checkers | faults


def _run_rows(rows: Sequence[Row], cores: int, store: Path, *, seconds: float | None, started_at: float) -> SweepTotals:
    """Run the campaigns, and print each verdict after a progress counter.

    The counter normally counts runs, as in "[ 3/40]".  Under a time limit it would never reach its total, so for the
    runs that `seconds` limits it counts seconds, as in "[12/60 s]".
    """
    runnable = [row for row in rows if row.seeds_left]
    simulated_count = sum(has_virtual_time(row.where.backend) for row in runnable)
    real_count = len(runnable) - simulated_count
    real_jobs = max(1, cores // CORES_A_RUN)
    in_simulator = f"{counted(simulated_count, 'campaign')} in the simulator, {cores} at a time"
    on_real_nodes = f"{counted(real_count, 'campaign')} on real processes, {real_jobs} at a time"
    limit = f": as many as begin within {seconds:g} s" if seconds else ""
    if simulated_count:
        say(in_simulator + limit, on_real_nodes)
    else:
        say(in_simulator, on_real_nodes + limit)
    totals = SweepTotals()
    done = 0
    total = real_count if seconds else len(runnable)
    for row in simulated_then_real(rows, cores, real_jobs, store, totals, started_at + (seconds or inf)):
        if not isinstance(row, Row) or row.verdict == "skipped":
            continue
        limit_applies = has_virtual_time(row.where.backend) or not simulated_count
        if seconds and limit_applies:
            _print_verdict(row, f"[{min(time.monotonic() - started_at, seconds):2.0f}/{seconds:.0f} s]")
        else:
            done += 1
            _print_verdict(row, f"[{done:2}/{total}]")
    return totals


def _print_verdict(row: Row, counter: str) -> None:
    headline = f"{counter} {row.name}: {row.verdict}"
    details = [*row.result.error, *(attempt.line() for attempt in row.result.retried)]
    # Print a failure's directory now, in case the user interrupts before the summary.  Scripts read these lines.
    if failed := row.result.shown:
        if failed.main_anomaly:
            headline += f": {failed.main_anomaly}"
        details += failed.summary[:2]  # the outcome and the verdict
        if failed.kept:
            details.append(f"run: {failed.kept}")
    say(headline, *(f"    {line}" for line in details))


def _write_json_record(row: Row) -> None:
    """Write the row's line of `--json`."""
    fields: dict[str, object] = {"campaign": row.path.stem, "backend": row.where.backend}
    if row.last_run:
        fields |= msgspec.structs.asdict(row.last_run)
    else:
        fields |= {"validity": "unknown", "lacking": row.result.lacking}
    if row.error:
        fields["error"] = row.result.error
    record(fields)


def _table_cells(row: Row) -> tuple[str, ...]:
    description = "; ".join(row.result.lacking) or row.campaign.shows
    if row.last_run is None:
        return row.name, description, row.verdict, "-", "-"
    effective_faults, all_faults = row.last_run.faults
    return row.name, description, row.verdict, f"{effective_faults} of {all_faults}", f"{row.last_run.virtual_s:.0f}"


def _shrink_and_print_failures(rows: Sequence[Row], jobs: int, store: Path, seconds: float, *, verbose: bool) -> None:
    """Shrink the failures for `seconds`, and print the smallest of each group of duplicates.  `verbose` prints all."""
    failures = [(row, run) for row in rows for run in row.result.unexpected]
    shrinks: deque[Job] = deque()
    for row, run in failures:
        shrink = partial(explain, row.path, run, row.where, AT_ONCE_S)
        shrinks.append(Job(row, [run.seed], shrink, then=row.result.smallest.extend))
    list(search(Work([], jobs, store, shrinks=shrinks), Until(seconds)))
    failures.sort(key=_smallest_first)
    groups = [[failure] for failure in failures] if verbose else distinct(failures)
    for (row, run), *duplicates in reversed(groups):  # the smallest comes last, and so stays on the screen
        say("", *(run.lines if verbose else run.summary))
        if duplicates:
            names = ", ".join(duplicate.name for duplicate, _ in duplicates)
            say(f"the same anomaly is in: {names}")
        schedule = row.result.smallest or explain(row.path, run, row.where, shrink_s=0)
        say(*schedule)


def _smallest_first(failure: tuple[Row, SeedResult]) -> tuple[bool, float, str]:
    """Return the sort key of a failure: by the size of its shrunk schedule, with unknown runs last."""
    row, run = failure
    return run.validity == "unknown", smallest_size(run.kept), row.name
