"""The ticks of one run: an HDR plot for each phase, with the budgets as level lines, and the table of percentiles.

An HDR plot stretches the tail.  Each step to the right adds a nine: 90 %, 99 %, 99.9 %.  Its ticks are on a logarithmic
axis, because the specification and the measurements are orders of magnitude apart.  All phases share both axes.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Mapping
from itertools import accumulate
from math import ceil, log10
from typing import Any, NamedTuple

import msgspec

from checkers.cost import ticks
from checkers.cost.windows import Counts, Windows, merge
from harness.explain.ticks_table import budget_notes, ticks_cells
from harness.report.html import Markup, joined, table, tag
from harness.report.stored import StoredRun

NINES_STEP = 0.05
PHASES_MAX = 12
"""A subject names its own phases.  The table has all of them."""
WIDTH, HEIGHT = 360, 190
LEFT, RIGHT, TOP, BOTTOM = 62, 24, 8, 22
LABELS_MAX = 7
LEGEND = {
    "quiet": "without faults",
    "faults": "under faults",
    "specification": "specification",
    "floor": "floor, for the median",
    "own": "own budget, for the median",
}


class Ticks(msgspec.Struct, frozen=True):
    """What a page needs of a run's ticks.  `figures` are those of the checker.

    `curves` is {phase: {"quiet" or "faults": ticks}}, with one value for each NINES_STEP that the samples support.
    """

    figures: dict[str, Any]
    curves: dict[str, dict[str, list[float]]]


def ticks_of(run: StoredRun) -> Ticks | None:
    """Return the ticks of all correct nodes together, as the checker has judged them.  None if it has not."""
    results = [result for result in run.verdict.results if result.checker == ticks.NAME]
    if not results or not results[0].figures.get("rows"):
        return None
    curves: dict[str, dict[str, list[float]]] = {}
    if run.evidence is not None:
        windows = [window for window in Windows(run.evidence.events).closed if window.node in run.evidence.correct]
        for (phase, faulted), counts in merge(windows).items():
            if counts:
                curves.setdefault(phase, {})["faults" if faulted else "quiet"] = percentile_curve(counts)
    return Ticks(results[0].figures, curves)


def percentile_curve(counts: Counts) -> list[float]:
    """Return the ticks at each NINES_STEP.  The curve ends where less than one sample would be above it."""
    durations = sorted(counts)
    reached = list(accumulate(counts[duration] for duration in durations))
    samples = reached[-1]
    curve = []
    for step in range(int(log10(samples) / NINES_STEP) + 1):
        rank = round(samples * (1 - 10 ** -(step * NINES_STEP)))
        curve.append(round(durations[bisect_left(reached, rank)] / ticks.TICK_NS, 1))
    return curve


def ticks_section(measured: Ticks) -> Iterator[Markup]:
    yield from _plots(measured)
    headers, cells = ticks_cells(measured.figures)
    yield table(headers, cells, numbers=len(headers) - 2)
    yield tag("p", " ".join(budget_notes(measured.figures)), class_="soft")


class _Axes(NamedTuple):
    """The ends of the axes.  The vertical one begins at a tenth of a tick only if something is that fast."""

    nines: int
    lowest_power: int
    highest_power: int

    def x(self, nines: float) -> float:
        return round(LEFT + (WIDTH - LEFT - RIGHT) * nines / self.nines, 1)

    def y(self, value: float) -> float:
        power = log10(max(value, 10**self.lowest_power))
        share = (power - self.lowest_power) / (self.highest_power - self.lowest_power)
        return round(HEIGHT - BOTTOM - (HEIGHT - BOTTOM - TOP) * share, 1)


def _plots(measured: Ticks) -> Iterator[Markup]:
    budgets = {row["phase"]: _median_budgets(row) for row in measured.figures["rows"]}
    phases = [phase for phase in budgets if phase in measured.curves][:PHASES_MAX]
    if not phases:
        return
    curves = [curve for phase in phases for curve in measured.curves[phase].values()]
    values = [value for curve in curves for value in curve]
    values += [value for phase in phases for value in budgets[phase].values()]
    axes = _Axes(
        nines=max(1, ceil((max(map(len, curves)) - 1) * NINES_STEP)),
        lowest_power=-1 if min(values) < 1 else 0,
        highest_power=ceil(log10(max(*values, 10))),
    )
    drawn = {name for phase in phases for name in (*measured.curves[phase], *budgets[phase])}
    yield tag("ul", *(_legend_entry(name) for name in LEGEND if name in drawn), class_="legend")
    plots = [_plot(phase, measured.curves[phase], budgets[phase], axes) for phase in phases]
    yield tag("div", *plots, class_="phases")


def _median_budgets(row: Mapping[str, Any]) -> dict[str, float]:
    return {name: allowed["p50"] for name, allowed in row["budgets"].items() if "p50" in allowed}


def _legend_entry(name: str) -> Markup:
    sample = tag("svg", tag("path", d="M0 6H30", class_=name), width=30, height=12, class_="hdr", aria_hidden="true")
    return tag("li", sample, LEGEND[name])


def _plot(phase: str, curves: Mapping[str, list[float]], budgets: Mapping[str, float], axes: _Axes) -> Markup:
    parts = list(_grid(axes))
    for name, allowed in budgets.items():
        parts.append(tag("path", d=f"M{LEFT} {axes.y(allowed)}H{WIDTH - RIGHT}", class_=name))
    for name, curve in curves.items():
        points = [f"{axes.x(step * NINES_STEP)} {axes.y(value)}" for step, value in enumerate(curve)]
        parts.append(tag("path", d=f"M{'L'.join(points)}", class_=name))
    label = f"Ticks of {phase} by percentile"
    plot = tag("svg", *parts, viewBox=f"0 0 {WIDTH} {HEIGHT}", class_="hdr", role="img", aria_label=label)
    return tag("figure", tag("figcaption", joined(tag("strong", phase), ": ticks by percentile")), plot)


def _grid(axes: _Axes) -> Iterator[Markup]:
    powers = range(axes.lowest_power, axes.highest_power + 1)
    for power in powers[:: ceil(len(powers) / LABELS_MAX)]:
        y = axes.y(10**power)
        yield tag("path", d=f"M{LEFT} {y}H{WIDTH - RIGHT}", class_="grid")
        yield tag("text", f"{10**power:,}" if power < 7 else f"1e{power}", x=LEFT - 6, y=y + 4, text_anchor="end")
    for nines in (log10(2), *range(1, axes.nines + 1)):
        x = axes.x(nines)
        yield tag("path", d=f"M{x} {TOP}V{HEIGHT - BOTTOM}", class_="grid")
        yield tag("text", f"{100 - 100 * 10**-nines:.8g} %", x=x, y=HEIGHT - 5, text_anchor="middle")
