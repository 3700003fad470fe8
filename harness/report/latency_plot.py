"""Draws a missed budget: the latency over time, with the budget, the faults and the time to recover."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from math import ceil, floor, log10
from typing import NamedTuple

from checkers.evidence.evidence import Evidence
from checkers.evidence.spans import FOREVER, Span, without
from checkers.service.latency_budget import LatencyBudget
from checkers.service.waits import all_waits, calm_times
from checkers.verdict import Anomaly
from checkers.words import duration
from harness.plan.limits import SECOND
from harness.report.html import Markup, joined, tag
from harness.run.records.latencies import options_of

WIDTH, HEIGHT = 720, 240
LEFT, RIGHT, TOP, BOTTOM = 62, 16, 10, 24
STEPS_MAX, LABELS_MAX = 120, 10
"""A long load has longer steps than a second, and a short one shorter steps."""
STEPS_MIN = 8
LOWEST_MS = 0.1


class _Axes(NamedTuple):
    end_ns: int
    lowest_power: int
    highest_power: int

    def x(self, ns: float) -> float:
        return round(LEFT + (WIDTH - LEFT - RIGHT) * min(max(ns, 0), self.end_ns) / self.end_ns, 1)

    def y(self, ms: float) -> float:
        share = (log10(max(ms, LOWEST_MS)) - self.lowest_power) / (self.highest_power - self.lowest_power)
        return round(HEIGHT - BOTTOM - (HEIGHT - BOTTOM - TOP) * share, 1)


def latency_plot(evidence: Evidence, anomaly: Anomaly) -> Markup | None:
    """Return None unless the anomaly is that of a budget for latency."""
    options = options_of(evidence)
    budget = next((budget for budget in options.budgets if budget.name == anomaly.data.get("budget")), None)
    if budget is None:
        return None
    waits = [wait for wait in all_waits(evidence) if budget.action in (wait.action, "") and budget.counts(wait)]
    end_ns = max((wait.span.begin for wait in waits), default=0) + 1
    step_ns = max(min(SECOND, end_ns // STEPS_MIN), end_ns // STEPS_MAX, 1)
    of_steps: dict[int, list[float]] = defaultdict(list)
    values = [max(ms, LOWEST_MS) for ms in (budget.max_ms, *(wait.least_ns / 1e6 for wait in waits))]
    axes = _Axes(end_ns, floor(log10(min(values))), floor(log10(max(values))) + 1)
    for wait in waits:
        ms = 10.0**axes.highest_power if wait.is_unserved else wait.least_ns / 1e6
        of_steps[wait.span.begin // step_ns * step_ns].append(ms)
    plot = tag(
        "svg",
        *_bands(calm_times(evidence, recovery_ns=options.recovery_ns(budget)), axes, "recovering"),
        *_bands(calm_times(evidence), axes, "faulted"),
        *_grid(axes),
        tag("path", d=f"M{LEFT} {axes.y(budget.max_ms)}H{WIDTH - RIGHT}", class_="specification"),
        _steps(of_steps, step_ns, 50, axes, "faults"),
        _steps(of_steps, step_ns, budget.percentile, axes, "quiet"),
        viewBox=f"0 0 {WIDTH} {HEIGHT}",
        class_="hdr over-time",
        role="img",
        aria_label=f"{budget.measure} over the time of the load",
    )
    legend = _legend(budget, step_ns, has_faults=bool(evidence.faults))
    if any(wait.is_unserved for wait in waits):
        return joined(plot, legend, tag("p", "Requests that were not served are at the upper edge.", class_="soft"))
    return joined(plot, legend)


def _bands(calm: list[Span], axes: _Axes, name: str) -> Iterator[Markup]:
    for span in without(Span(-FOREVER, FOREVER), calm):
        left, right = axes.x(span.begin), axes.x(span.end)
        yield tag(
            "rect", x=left, y=TOP, width=round(max(1, right - left), 1), height=HEIGHT - BOTTOM - TOP, class_=name
        )


def _grid(axes: _Axes) -> Iterator[Markup]:
    for power in range(axes.lowest_power, axes.highest_power + 1):
        y = axes.y(10**power)
        yield tag("path", d=f"M{LEFT} {y}H{WIDTH - RIGHT}", class_="grid")
        yield tag("text", duration(10**power / 1000), x=LEFT - 6, y=y + 4, text_anchor="end")
    seconds = axes.end_ns // SECOND
    for second in range(0, seconds + 1, max(1, ceil(seconds / LABELS_MAX))):
        yield tag("text", f"{second} s", x=axes.x(second * SECOND), y=HEIGHT - 6, text_anchor="middle")


def _steps(of_steps: dict[int, list[float]], step_ns: int, percentile: float, axes: _Axes, name: str) -> Markup:
    """A step without requests is a gap in the line."""
    path = []
    for begin, values in sorted(of_steps.items()):
        ms = sorted(values)[ceil(len(values) * percentile / 100) - 1]
        move = "L" if begin - step_ns in of_steps else "M"
        path.append(f"{move}{axes.x(begin)} {axes.y(ms)}H{axes.x(begin + step_ns)}")
    return tag("path", d="".join(path), class_=name)


def _legend(budget: LatencyBudget, step_ns: int, *, has_faults: bool) -> Markup:
    lines = {
        "quiet": f"{budget.measure}, for each {duration(step_ns / SECOND)}",
        "faults": "median",
        "specification": f"the budget, {budget.max_ms:g} ms",
    }
    samples = [(tag("path", d="M0 6H30", class_=name), words) for name, words in lines.items()]
    bands = {"faulted": "a fault or a burst"} if has_faults else {}
    if has_faults and budget.recovers_within_s:
        bands["recovering"] = "the time to recover"
    samples += [(tag("rect", width=30, height=12, class_=name), words) for name, words in bands.items()]
    entries = (
        tag("li", tag("svg", sample, width=30, height=12, class_="hdr", aria_hidden="true"), words)
        for sample, words in samples
    )
    return tag("ul", *entries, class_="legend")
