"""The figures of a nightly run that the report compares with earlier ones.

A trend compares like with like.  Convergence takes longer in a larger cluster, and a container is slower than the
simulator.  So each campaign has its own medians on each backend and over each transport.  Otherwise a trend would show
which campaigns happened to run.

A run on a full machine measures the machine.  It counts only if its campaign has no quiet run that night.  The figure
is then called disturbed: the report shows it, but in no trend.

These figures are disturbed:

- Convergence, latency and ticks on real nodes, if each run of the campaign had no idle processor for a quarter of its
  time, because of other load.
- The seeds per second on real nodes, if that happened to a quarter of all runs.
- The seeds per second in the simulator, if the machine was less than 10% idle, and other programs took a quarter of its
  processors.  Dask workers are not measured.

A figure's name is its key in nights.jsonl.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path
from statistics import median
from typing import NamedTuple

from checkers.evidence.evidence import Evidence
from checkers.history import HistoryError, read_header
from harness.backends.registry import has_virtual_time
from harness.plan.reading import read_lines
from harness.plan.stored_plan import read_plan
from harness.run.execution import meets
from harness.run.records.figures import BUSY_SHARE_MIN, had_busy_machine, load_figures, main_figures, transport_of
from harness.run.records.store import COUNTED, HISTORY, PLAN, RETRIED, VERDICT, Counted, read_verdict
from harness.search.recheck import stored_history
from harness.search.seeds.skipped_runs import why_skipped
from harness.search.summary.results import SweepTotals
from harness.support.errors import BadInput

TRENDS = {
    "converged_after_ms": "convergence in ms",
    "latency_p99_ms": "99th percentile latency in ms",
    "specification_exceeded_by": "ticks, times their specification",
    "budget_used": "ticks, times their budget",
}
"""Words for the figures of a run that have a trend."""


class Setting(NamedTuple):
    """What runs must share to be compared.  `transport` is empty if the nodes used none of ours."""

    campaign: str
    backend: str
    transport: str

    def __str__(self) -> str:
        over = f" over {self.transport.upper()}" if self.transport else ""
        return f"{self.campaign} on {self.backend}{over}"


class Figures(NamedTuple):
    values: dict[str, float]
    disturbed: list[str]
    """The names of the values that were measured on a full machine."""


def night_figures(
    store: Path, sweeps: Mapping[str, SweepTotals], *others: SweepTotals, beside_simulator: float = 0.0
) -> Figures:
    """Return the figures of the nightly run that has filled `store`, the most telling ones first.

    Those of the search lead.  Then come the runs that are stored whole, other runs on real nodes, and the simulator.
    `others` are searches with a fixed number of seeds, whose rate says nothing.  `beside_simulator` is the share of the
    processors that other programs took from the simulator.
    """
    searches = [*sweeps.values(), *others]
    seeds = sum(totals.seeds for totals in searches)
    passed = sum(totals.passed for totals in searches)
    figures = {"expected verdicts, %": 100 * passed / max(1, seeds)}
    disturbed = []
    for sweep, totals in sweeps.items():
        name = f"seeds a second, {sweep}"
        figures[name] = totals.rate
        full_share = totals.full_runs / totals.real_runs if totals.real_runs else beside_simulator
        if full_share >= BUSY_SHARE_MIN:
            disturbed.append(name)

    for name, readings in _readings(store).items():
        quiet = [reading.value for reading in readings if not reading.machine_was_full]
        if quiet:
            figures[name] = median(quiet)
        else:
            figures[name] = median(reading.value for reading in readings)
            disturbed.append(name)
    return Figures({name: round(value, 3) for name, value in figures.items()}, disturbed)


class _Reading(NamedTuple):
    value: float
    machine_was_full: bool


def _readings(store: Path) -> dict[str, list[_Reading]]:
    """Return what the passed runs have measured, by the name of the trend."""
    readings: dict[str, list[_Reading]] = {}
    for setting, of_run in (*_stored_runs(store), *_counted_runs(store)):
        for name, words in TRENDS.items():
            if name in of_run:
                readings.setdefault(f"{words}: {setting}", []).append(_Reading(of_run[name], had_busy_machine(of_run)))
    return readings


def _counted_runs(store: Path) -> Iterator[tuple[Setting, dict[str, float]]]:
    passed = [run for run in read_lines(store / COUNTED, Counted) if not run.fingerprint]
    for run in sorted(passed, key=lambda run: (has_virtual_time(run.backend), run.campaign, run.backend)):
        yield Setting(run.campaign, run.backend, run.transport or ""), run.figures


def _stored_runs(store: Path) -> Iterator[tuple[Setting, dict[str, float]]]:
    """Yield the stored runs that have passed, the oldest first.  A try that another one followed is left out."""
    runs = [path.parent for path in store.glob(f"*/*-*/{VERDICT}")]
    for run in sorted(runs, key=lambda run: run.name):
        try:
            plan, verdict, header = read_plan(run / PLAN), read_verdict(run), read_header(run / HISTORY)
            if not meets(plan.expect, verdict) or (run / RETRIED).exists() or why_skipped(run):
                continue
            figures = main_figures(verdict)
            if not has_virtual_time(header.backend):
                figures |= load_figures(Evidence(stored_history(run / HISTORY)))
        except (BadInput, HistoryError, OSError):
            continue  # the report names each run that cannot be read
        yield Setting(plan.campaign, header.backend, transport_of(plan, header.backend, header.subject)), figures
