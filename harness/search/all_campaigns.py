"""Runs every campaign once, some also on real processes, and prints the verdicts and failures: `make campaign`.

Nothing else runs beside real nodes, so failures are shrunk after the last run.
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

from harness.backends.registry import has_virtual_time
from harness.explain.schedule import targets
from harness.project import find_project
from harness.run.where import where_to
from harness.search.loop import Course, Job, Until, Work, search
from harness.search.results import NOT_STARTED, Swept, distinct
from harness.search.smallest import AT_ONCE_S, smallest_size
from harness.search.sweep import explain, simulated_then_real
from harness.search.workers import CORES_A_RUN, GRACE_S
from harness.support.output import record, say, say_table
from harness.support.places import in_checkout

REAL = ("baseline", "halves", "kills")
"""The campaigns that also run on real processes, unless an option names others."""
NEXT = (
    "What to try next:",
    "  ./knhk run halves --seed 7               one run, with its evidence",
    "  ./knhk mutants reads_from_a_cache        a planted bug, and the check that finds it",
    "  make test                                the tests",
)


class Row(Course):
    """One seed of a campaign on one backend.  `last` is its run."""

    @property
    def name(self) -> str:
        """The campaign's name, with the backend if it is not the simulator."""
        return self.path.stem if self.where.backend == "sim" else f"{self.path.stem} ({self.where.backend})"

    @property
    def verdict(self) -> str:
        """The validity, and whether it is expected.  An expected "valid" stands alone, and "skipped" means no run."""
        if self.last is None:
            return NOT_STARTED if self.error else "abandoned" if self.abandoned else "skipped"
        if not self.last.as_expected:
            return f"{self.last.validity}, NOT as expected"
        return "valid" if self.last.validity == "valid" else f"{self.last.validity}, as expected"


def run_all(
    simulated: Sequence[Path],
    real: Sequence[Path],
    *,
    seed: int,
    store: Path,
    subject: Path | None = None,
    seconds: float | None = None,
    verbose: bool = False,
) -> int:
    """Run each campaign once with `seed`: `simulated` in the simulator, and `real` on local processes.

    Print each verdict when its run ends, then a table, then each distinct failure.  Return the exit code.  After
    `seconds`, simulated campaigns that still wait are left out, and running ones are abandoned after a grace.
    """
    begun = time.monotonic()
    cores = os.cpu_count() or 1
    on_processes = max(1, cores // CORES_A_RUN)
    in_images = subject is not None and find_project().backend(subject) == "docker"
    rows = [Row.of(path, where_to("sim", subject), [seed]) for path in simulated]
    rows += [Row.of(path, where_to("docker" if in_images else "local", subject), [seed]) for path in real]
    runnable = [row for row in rows if row.left]
    virtual = sum(has_virtual_time(row.where.backend) for row in runnable)
    say(f"{virtual} campaigns in the simulator, {cores} at a time")
    say(f"{len(runnable) - virtual} campaigns on real processes, {on_processes} at a time")
    swept, until, done = Swept(), begun + (seconds or inf), 0
    for course in simulated_then_real(rows, cores, on_processes, store, swept, until):
        if isinstance(course, Row) and course.verdict != "skipped":
            done += 1
            _say_verdict(course, f"[{done:2}/{len(runnable)}]")
    late = [row for row in runnable if not (row.last or row.error)]
    for row in late:
        row.result.lacking = ["the time of --for was over"]
        swept.coverage.skip(row.campaign.name, row.where, *row.result.lacking)
    for row in rows:
        fields = (
            msgspec.structs.asdict(row.last) if row.last else {"validity": "unknown", "lacking": row.result.lacking}
        )
        error = {"error": row.result.error} if row.error else {}
        record({"campaign": row.path.stem, "backend": row.where.backend, **fields, **error})
    say("")
    shown = [row for row in rows if verbose or row.verdict != "skipped"]
    say_table(("campaign", "what it shows", "verdict", "faults", "virtual s"), map(_cells, shown), numbers_from=3)
    swept.coverage.store(store)
    say("", *swept.coverage.lines(verbose=verbose), *(f"lost: {job}" for job in swept.lost))
    left_out = ", ".join(row.name for row in late if not row.abandoned)
    abandoned = ", ".join(row.name for row in late if row.abandoned)
    errors = [row for row in rows if row.error]
    say(
        f"{len(rows)} campaigns, {swept.failed.total()} not as expected, in {time.monotonic() - begun:.0f} s"
        f"; {len(rows) - len(runnable) + len(late)} of them skipped",
        *([f"left out for lack of time: {left_out}; `knhk campaigns` runs all"] if left_out else []),
        *([f"abandoned, because the time was over: {abandoned}"] if abandoned else []),
        *([f"{NOT_STARTED}: {', '.join(row.name for row in errors)}"] if errors else []),
        *(["", *NEXT] if in_checkout() and subject is None and not swept.failed and not errors else []),
    )
    _print_failures(rows, cores, store, max(until - time.monotonic(), GRACE_S), verbose=verbose)
    if errors:
        say(*errors[0].result.error, file=sys.stderr)
    if swept.unstored is not None:
        say(f"not stored: {swept.unstored}", file=sys.stderr)
    return swept.exit_code


def _say_verdict(row: Row, number: str) -> None:
    found, lines = "", [*row.result.error, *(earlier.line() for earlier in row.result.retried)]
    if run := row.result.shown:  # scripts read these lines, and an interrupt must not hide where the run is
        found = "".join(f": {name}" for name in targets(run.anomalies)[:1])
        lines += [run.summary[0], *(line for line in run.summary if line.startswith(("verdict: ", "run: ")))]
    say(f"{number} {row.name}: {row.verdict}{found}", *(f"    {line}" for line in lines))


def _print_failures(rows: Sequence[Row], jobs: int, store: Path, seconds: float, *, verbose: bool) -> None:
    """Shrink the failures for `seconds`.  Of those that are the same, explain the smallest; with `verbose`, all."""
    failed = [(row, run) for row in rows for run in row.result.unexpected]
    shrinks = deque(
        Job(row, [run.seed], partial(explain, row.path, run, row.where, AT_ONCE_S), row.result.smallest.extend)
        for row, run in failed
    )
    list(search(Work([], jobs, store, shrinks=shrinks), Until(seconds)))
    failed.sort(key=lambda pair: (smallest_size(pair[1].kept), pair[0].name))
    for (row, run), *others in reversed([[pair] for pair in failed] if verbose else distinct(failed)):
        say("", *(run.lines if verbose else run.summary))
        if others:
            say(f"the same anomaly is in: {', '.join(other.name for other, _ in others)}")
        say(*row.result.smallest or explain(row.path, run, row.where, 0))


def _cells(row: Row) -> tuple[str, ...]:
    figures = ("{} of {}".format(*row.last.faults), f"{row.last.virtual_s:.0f}") if row.last else ("-", "-")
    return row.name, "; ".join(row.result.lacking) or row.campaign.shows, row.verdict, *figures
