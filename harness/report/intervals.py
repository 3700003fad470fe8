"""Draws the operations that are not linearizable as intervals, with the faults shaded behind them.

Only the order of the events matters, so they have equal distances.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from math import inf
from typing import Any

from checkers.evidence.evidence import Evidence
from checkers.jepsen.pairing import FaultSpan
from checkers.names import NO_NAMES, NodeNames, names_in
from checkers.places import named_in_data
from checkers.verdict import Anomaly, CheckResult
from harness.report.cycle import finding
from harness.report.html import Markup, page, tag, validity

ROWS_MAX, FAULTS_MAX = 30, 8
LEFT, PLOT, ROW, FAULT_ROW, CHARACTER = 110, 720, 44, 22, 8


def intervals(anomaly: Anomaly, faults: Iterable[FaultSpan], names: NodeNames = NO_NAMES) -> Markup:
    calls: list[dict[str, Any]] = anomaly.data["calls"][-ROWS_MAX:]
    times = {call[edge] for call in calls for edge in ("start", "end") if edge in call}
    first, last = min(times), max(times)
    shaded = [
        (max(begin, first - 1), min(end, last + 1), what) for begin, end, what in faults if begin < last and end > first
    ]
    shaded = shaded[-FAULTS_MAX:]
    ordered = sorted({first - 1, last + 1, *times, *(time for fault in shaded for time in fault[:2])})
    x = {time: LEFT + PLOT * place // (len(ordered) - 1) for place, time in enumerate(ordered)}
    top = FAULT_ROW * len(shaded)
    height, width = top + ROW * len(calls) + 8, LEFT + PLOT
    parts = []
    for row, (begin, end, what) in enumerate(shaded):
        y = FAULT_ROW * row
        parts += [tag("rect", x=x[begin], y=y, width=x[end] - x[begin], height=height - y, class_="fault")]
        parts += [tag("text", what, x=x[begin] + 4, y=y + 15, class_="what")]
        width = max(width, x[begin] + CHARACTER * len(what))
    for row, call in enumerate(calls):
        y, left, right = top + ROW * row, x[call["start"]], x[call.get("end", last + 1)]
        words, process = f"{call['words']} ({named_in_data(call)})", call["process"]
        parts += [
            tag("text", names.in_text(process) if isinstance(process, str) else f"process {process}", x=0, y=y + 34),
            tag("text", words, x=left, y=y + 18),
            tag(
                "rect", x=left, y=y + 24, width=right - left, height=12, rx=3, class_="ok" if "end" in call else "open"
            ),
        ]
        width = max(width, left + CHARACTER * len(words))
    picture = tag("svg", *parts, width=width, height=height, class_="intervals", role="img", aria_label=anomaly.message)
    more = anomaly.data["count"] - len(calls)
    legend = "Time runs to the right, not to scale. A dashed operation may take effect at any later time, or never."
    legend += f" {more} earlier operations are not drawn." if more else ""
    return tag("div", picture, tag("p", legend, class_="soft"), class_="scroll")


def fault_spans(evidence: Evidence) -> Iterator[FaultSpan]:
    """Yield the faults of a run, with lines of the history as times."""
    begun = {event.fault: line for line, event in evidence.faults if event.stage == "injected"}
    ended = {event.fault: line for line, event in evidence.faults if event.stage in ("lifted", "skipped")}
    for entry in evidence.header.faults:
        if entry.id in begun:
            yield begun[entry.id], ended.get(entry.id, inf), names_in(evidence.header).in_text(entry.what)


def history_page(results: dict[str, CheckResult]) -> str:
    """The page about the histories of other tools, by the names of their files."""
    parts = [tag("h1", "Checked histories")]
    for name, found in sorted(results.items(), key=lambda item: not item[1].anomalies):
        parts += [tag("h2", f"{name}: ", validity(found.validity)), *(tag("p", note) for note in found.notes)]
        for anomaly in found.anomalies:
            parts.append(finding(anomaly))
            if "calls" in anomaly.data:
                parts.append(intervals(anomaly, anomaly.data["faults"]))
    return page("Checked histories", *parts)
