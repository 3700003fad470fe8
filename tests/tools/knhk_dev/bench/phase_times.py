"""Measures how long it takes to record the duration of a phase, and to convert the durations to a histogram.

As a program, it prints the ns for each duration as JSON.  The ways to record are measured in
turns, in many short batches, so that other load on the machine affects all of them.
"""

from __future__ import annotations

import json
import time
from array import array
from functools import partial

from hdrh.histogram import HdrHistogram

from knhk_mesh.telemetry import PhaseTimes
from knhk_mesh.telemetry.bench import cpu_ns
from knhk_mesh.telemetry.histograms import DIGITS, HIGHEST_NS, LOWEST_NS, histogram_of

BATCHES = 300
SPANS = 1000
FOLDED = 200_000
FOLDS = 20
WARM_UP = 3


def nothing() -> None:
    """An empty loop.  Its time is subtracted from that of the measured loops."""
    for _ in range(SPANS):
        pass


def span(phases: PhaseTimes) -> None:
    """Record SPANS durations as a node does around each phase."""
    for _ in range(SPANS):
        start = phases.now()
        phases.merge(phases.now() - start)


def clock() -> None:
    """Read the clock twice for each of SPANS durations, as `span` does, and record nothing."""
    now = time.perf_counter_ns
    for _ in range(SPANS):
        now()
        now()


def record_value(histogram: HdrHistogram) -> None:
    """Record SPANS durations directly in a histogram, for comparison with `span`."""
    now = time.perf_counter_ns
    for _ in range(SPANS):
        start = now()
        histogram.record_value(now() - start)


def measure() -> dict[str, list[float]]:
    """Measure the ways to record durations, and their conversion to a histogram ("fold").

    Each list has the nanoseconds for one duration, one number for each batch.
    """
    spans: dict[str, list[float]] = {"span": [], "clock": [], "record_value": []}
    phases, histogram = PhaseTimes(time.perf_counter_ns), HdrHistogram(LOWEST_NS, HIGHEST_NS, DIGITS)
    for _ in range(BATCHES):
        loop = cpu_ns(nothing)
        spans["span"].append((cpu_ns(partial(span, phases)) - loop) / SPANS)
        spans["clock"].append((cpu_ns(clock) - loop) / SPANS)
        spans["record_value"].append((cpu_ns(partial(record_value, histogram)) - loop) / SPANS)
    # From 1 us to 1 s, as real phases: most are short.
    times = array("Q", (1000 + 10 ** (number % 7) * (number % 1000) for number in range(FOLDED)))
    folds = [cpu_ns(partial(histogram_of, times)) / FOLDED for _ in range(WARM_UP + FOLDS)]
    return {**spans, "fold": folds[WARM_UP:]}


if __name__ == "__main__":
    print(json.dumps(measure()))
