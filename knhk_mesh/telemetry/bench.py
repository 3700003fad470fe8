"""Measures how long it takes to record the duration of a phase, and to convert the durations to a histogram.

`python -m knhk_mesh.telemetry.bench` prints the ns for each duration as JSON.  The ways to record are measured in
turns, in many short batches, so that other load on the machine affects all of them.

With the argument `commits`, it prints what a signature check costs, and a commit with few or many operations.
"""

from __future__ import annotations

import json
import statistics
import sys
import time
from array import array
from collections.abc import Callable
from functools import partial

from hdrh.histogram import HdrHistogram

from knhk_mesh.crdt import TYPES
from knhk_mesh.crdt.dot import Stamp
from knhk_mesh.formats.commits import (
    INCARNATION_BYTES,
    NO_COMMIT,
    Commit,
    Operation,
    make_commit,
    network_id,
    open_commit,
)
from knhk_mesh.identity import SEED_BYTES, Signer, verify
from knhk_mesh.telemetry import PhaseTimes
from knhk_mesh.telemetry.histograms import DIGITS, HIGHEST_NS, LOWEST_NS, histogram_of

BATCHES = 300
SPANS = 1000
FOLDED = 200_000
FOLDS = 20
WARM_UP = 3
OPERATIONS = (1, 8, 64)
"""The operations in the commits that are measured."""
COMMIT_TURNS = 100
COMMITS_PER_TURN = 5
NETWORK = network_id("bench")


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
        loop = _time(nothing)
        spans["span"].append((_time(partial(span, phases)) - loop) / SPANS)
        spans["clock"].append((_time(clock) - loop) / SPANS)
        spans["record_value"].append((_time(partial(record_value, histogram)) - loop) / SPANS)
    # From 1 us to 1 s, as real phases: most are short.
    times = array("Q", (1000 + 10 ** (number % 7) * (number % 1000) for number in range(FOLDED)))
    folds = [_time(partial(histogram_of, times)) / FOLDED for _ in range(WARM_UP + FOLDS)]
    return {**spans, "fold": folds[WARM_UP:]}


def measure_commits() -> dict[str, object]:
    """Return the median ns of one signature check, and of one commit by the number of its operations.

    A commit is verified, decoded and applied to a set.  A merge does that too, and also enters the commit in the log.
    """
    commits = {operations: _commit_of(operations) for operations in OPERATIONS}
    signed = commits[1]
    check_signature = partial(verify, signed.author, signed.wire.header, signed.wire.signature)
    signature_ns: list[float] = []
    commit_ns: dict[int, list[float]] = {operations: [] for operations in OPERATIONS}
    for _ in range(COMMIT_TURNS):
        signature_ns.append(_time_of_one(check_signature))
        for operations, commit in commits.items():
            commit_ns[operations].append(_time_of_one(partial(verify_and_apply, commit)))
    return {
        "signature_ns": statistics.median(signature_ns),
        "commit_ns": {operations: statistics.median(readings) for operations, readings in commit_ns.items()},
    }


def _commit_of(operations: int) -> Commit:
    return make_commit(
        Signer(bytes(SEED_BYTES)),
        network=NETWORK,
        incarnation=bytes(INCARNATION_BYTES),
        seq=0,
        prev=NO_COMMIT,
        deps=(),
        clock=1,
        operations=[Operation("set", "gset", "add", element) for element in range(operations)],
    )


def verify_and_apply(sent: Commit) -> object:
    """Open a commit as its receiver does, and return a new set with its operations."""
    commit = open_commit(NETWORK, sent.wire)
    target = TYPES["gset"]()
    for index, operation in enumerate(commit.operations):
        target.apply(operation.action, operation.value, Stamp(commit.clock, commit.author, (commit.id, index)))
    return target


def _time_of_one(work: Callable[[], object]) -> float:
    return _time(lambda: [work() for _ in range(COMMITS_PER_TURN)]) / COMMITS_PER_TURN


def _time(work: Callable[[], object]) -> float:
    """The processor time of `work` in ns.  Other processes do not count."""
    begun = time.thread_time_ns()
    work()
    return time.thread_time_ns() - begun


if __name__ == "__main__":
    print(json.dumps(measure_commits() if sys.argv[1:] == ["commits"] else measure()))
