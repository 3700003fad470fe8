"""The latency of a run without faults and under them, in histograms so small that a store keeps them for every run.

Percentiles of several runs cannot be averaged, but their histograms can be added.  Each is an HdrHistogram of
microseconds with two digits, in its compressed form.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from statistics import median_low
from typing import Any

import msgspec

from checkers.evidence.evidence import Evidence
from checkers.service import latency
from checkers.service.waits import Wait, Window, in_windows

HIGHEST_US, DIGITS = 3_600_000_000, 2
"""The highest value stands for a request that was not served."""
WINDOWS: tuple[Window, ...] = ("calm", "faulted")


def options_of(evidence: Evidence) -> latency.LatencyOptions:
    """Return the options of the run's check `latency`.  Without that check, there are no budgets."""
    written = next((check.options for check in evidence.header.checks if check.name == latency.NAME), {})
    return msgspec.convert(written, latency.LatencyOptions)


def waits_by_window(evidence: Evidence) -> dict[Window, list[Wait]]:
    """The windows leave out the warm-up of the run's budgets, and their time to recover is faulted.

    A request that was not served counts as in a budget.  If its client gave up, or its refusal may be rightful, it
    counts only if it took longer than the median answer.
    """
    options = options_of(evidence)
    warm_up_ns = max((budget.warm_up_s for budget in options.budgets), default=0) * 1e9
    recovery_ns = max(map(options.recovery_ns, options.budgets), default=0)
    waits = list(in_windows(evidence, recovery_ns=recovery_ns))
    median_ns = median_low([wait.least_ns for _, wait in waits if wait.ending == "ok"] or [0])
    found: dict[Window, list[Wait]] = {}
    for window, wait in waits:
        counts = wait.is_served or wait.is_unserved or wait.least_ns > median_ns
        if wait.span.begin >= warm_up_ns and counts:
            found.setdefault(window, []).append(wait)
    return found


def small_histogram(waits: Iterable[Wait] = ()) -> Any:
    from hdrh.histogram import HdrHistogram

    histogram = HdrHistogram(1, HIGHEST_US, DIGITS)
    for us, count in Counter(HIGHEST_US if wait.is_unserved else wait.least_ns // 1000 for wait in waits).items():
        histogram.record_value(min(us, HIGHEST_US), count)
    return histogram


def encoded_latencies(evidence: Evidence) -> dict[str, str]:
    return {window: small_histogram(waits).encode().decode() for window, waits in waits_by_window(evidence).items()}
