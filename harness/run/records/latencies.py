"""Reduces a run's latencies to two histograms, so small that the store can keep them for each run of a sweep.

There is one for each *window*: "calm" has the requests without a fault, and "faulted" those during a fault or the
recovery from it.  A `Wait` is the time for which one request has waited.  Its `least_ns` is the part of
that time which the subject has certainly caused.

The report needs histograms because the percentiles of several runs cannot be averaged, while histograms can be added.
Each is a compressed HdrHistogram of microseconds, with two significant digits.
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

DIGITS = 2
HIGHEST_US = 3_600_000_000
"""The highest value of a histogram, one hour.  It also stands for a request that was not served."""
WINDOWS: tuple[Window, ...] = ("calm", "faulted")


def options_of(evidence: Evidence) -> latency.LatencyOptions:
    """Return the options of the run's `latency` check.  If the run has no such check, they have no budgets."""
    written = next((check.options for check in evidence.header.checks if check.name == latency.NAME), {})
    return msgspec.convert(written, latency.LatencyOptions)


def waits_by_window(evidence: Evidence) -> dict[Window, list[Wait]]:
    """Return the waits of the run's requests, grouped by window.

    The rules are those of the latency budgets.  Requests during a budget's warm-up are left out, and its recovery time
    counts as faulted.  A request that the subject failed to serve is included.  If the client gave up first, or a
    refusal may have been correct, the request is included only if it took longer than the median answer.
    """
    options = options_of(evidence)
    warm_up_ns = max((budget.warm_up_s for budget in options.budgets), default=0) * 1e9
    recovery_ns = max(map(options.recovery_ns, options.budgets), default=0)
    waits = list(in_windows(evidence, recovery_ns=recovery_ns))
    median_ns = median_low([wait.least_ns for _, wait in waits if wait.ending == "ok"] or [0])
    by_window: dict[Window, list[Wait]] = {}
    for window, wait in waits:
        is_included = wait.is_served or wait.is_unserved or wait.least_ns > median_ns
        if wait.span.begin >= warm_up_ns and is_included:
            by_window.setdefault(window, []).append(wait)
    return by_window


def small_histogram(waits: Iterable[Wait] = ()) -> Any:
    """Return an HdrHistogram of `waits`.  Without an argument it is empty, so that others can be added to it."""
    from hdrh.histogram import HdrHistogram

    histogram = HdrHistogram(1, HIGHEST_US, DIGITS)
    for us, count in Counter(HIGHEST_US if wait.is_unserved else wait.least_ns // 1000 for wait in waits).items():
        histogram.record_value(min(us, HIGHEST_US), count)
    return histogram


def encoded_latencies(evidence: Evidence) -> dict[str, str]:
    """Return the histogram of each window as compressed text, for the store."""
    return {window: small_histogram(waits).encode().decode() for window, waits in waits_by_window(evidence).items()}
