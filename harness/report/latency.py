"""Percentiles of latency, calm beside faulted: of one run by action, and of each campaign over all its seeds."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

import msgspec

from checkers.evidence.evidence import Evidence
from checkers.history import SubjectEntry
from checkers.words import duration
from harness.backends.registry import has_virtual_time
from harness.report.html import Markup, table, tag
from harness.run.records.latencies import HIGHEST_US, WINDOWS, small_histogram, waits_by_window

PERCENTILES = {"p50": 2, "p99": 100, "p99.9": 1000, "max": 1}
"""Each with the number of requests that it needs."""
ROWS_SHOWN = 12
METHOD = (
    "Faulted requests overlap a fault, or the time that a budget allows for the recovery. "
    "A request that failed is slower than all others, unless it was correctly refused. "
    "One that timed out counts with the time that its client waited. A dash stands for too few requests."
)
ONLY_WAITS = "The simulator measures only waits. In runs without a budget, it also delays loops and threads on purpose."


class Percentiles(msgspec.Struct, frozen=True):
    requests: int = 0
    ms: dict[str, float] = {}


class CampaignLatency(msgspec.Struct, frozen=True, kw_only=True):
    """All requests of so many `runs` of one subject, in one campaign on one backend."""

    subject: SubjectEntry
    campaign: str
    backend: str
    runs: int
    calm: Percentiles
    faulted: Percentiles


class MergedLatencies:
    """Adds up the histograms of `harness.run.records.latencies`."""

    def __init__(self) -> None:
        self._histograms: dict[tuple[tuple[str, str], str, str], dict[str, Any]] = {}
        self._subjects: dict[tuple[str, str], SubjectEntry] = {}
        self._runs: Counter[tuple[tuple[str, str], str, str]] = Counter()

    def add(self, subject: SubjectEntry, campaign: str, backend: str, encoded: Mapping[str, str]) -> None:
        if not encoded:
            return
        key = subject.identity, campaign, backend
        self._subjects[subject.identity] = subject
        if key not in self._histograms:
            self._histograms[key] = {window: small_histogram() for window in WINDOWS}
        with suppress(Exception):  # the library has many errors for a damaged text, and the run still counts elsewhere
            for window, text in encoded.items():
                self._histograms[key][window].decode_and_add(text)
            self._runs[key] += 1

    def rows(self) -> list[CampaignLatency]:
        """Those with the most requests come first, because their percentiles say the most."""
        rows = [
            CampaignLatency(
                subject=self._subjects[identity],
                campaign=campaign,
                backend=backend,
                runs=runs,
                calm=percentiles_of(self._histograms[identity, campaign, backend]["calm"]),
                faulted=percentiles_of(self._histograms[identity, campaign, backend]["faulted"]),
            )
            for (identity, campaign, backend), runs in self._runs.items()
        ]
        return sorted(rows, key=lambda row: (has_virtual_time(row.backend), -row.calm.requests - row.faulted.requests))


def percentiles_of(histogram: Any) -> Percentiles:
    requests = histogram.get_total_count()
    enough = [name for name, needed in PERCENTILES.items() if requests >= needed]
    percentiles = {name: 100.0 if name == "max" else float(name.removeprefix("p")) for name in enough}
    return Percentiles(
        requests, {name: histogram.get_value_at_percentile(at) / 1000 for name, at in percentiles.items()}
    )


def campaigns_section(rows: Sequence[CampaignLatency], subjects: Mapping[tuple[str, str], str]) -> Iterator[Markup]:
    if not rows:
        return
    heads = ["subject", "campaign", "backend", "runs"]
    cells = [
        [subjects[row.subject.identity], row.campaign, row.backend, f"{row.runs:,}", *_cells(row.calm, row.faulted)]
        for row in rows
    ]
    if len(subjects) == 1:
        heads, cells = heads[1:], [row[1:] for row in cells]
    yield tag("h2", "Latency, over all seeds")
    yield _table(heads, cells[:ROWS_SHOWN], numbers=1)
    if others := cells[ROWS_SHOWN:]:
        yield tag("details", tag("summary", f"{len(others)} more"), _table(heads, others, numbers=1))
    yield _method(simulated=any(has_virtual_time(row.backend) for row in rows))


def run_section(evidence: Evidence) -> Iterator[Markup]:
    waits = waits_by_window(evidence)
    actions = sorted({wait.action for some in waits.values() for wait in some})
    if not actions:
        return
    rows = []
    for action in ["", *actions] if len(actions) > 1 else actions:
        chosen = ([wait for wait in waits.get(window, ()) if action in ("", wait.action)] for window in WINDOWS)
        rows.append([action or "all", *_cells(*(percentiles_of(small_histogram(some)) for some in chosen))])
    yield tag("h2", "Latency")
    yield _table(["action"], rows)
    yield _method(simulated=has_virtual_time(evidence.header.backend))


def _table(heads: Sequence[str], rows: Sequence[Sequence[str]], *, numbers: int = 0) -> Markup:
    of_windows = [head for window in WINDOWS for head in (f"{window} requests", *PERCENTILES)]
    return table([*heads, *of_windows], rows, numbers=numbers + len(of_windows))


def _cells(*windows: Percentiles) -> Iterator[str]:
    for found in windows:
        yield tag("strong", f"{found.requests:,}")
        yield from (_time(found.ms[name]) if name in found.ms else "-" for name in PERCENTILES)


def _time(ms: float) -> str:
    return "not served" if ms * 1000 >= HIGHEST_US else duration(ms / 1000)


def _method(*, simulated: bool) -> Markup:
    return tag("p", METHOD, f" {ONLY_WAITS}" if simulated else None, class_="soft")
