"""The numbers behind the charts of a run's page.  `assets/charts.js` draws them.

Times are in seconds, and latencies in milliseconds.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from operator import itemgetter
from typing import Any

from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import FOREVER
from checkers.names import names_in
from checkers.verdict import Anomaly
from harness.report.marks import node_events, short
from harness.run.records.latencies import options_of

POINTS_MAX = 20_000
"""Of more operations than that, only a part of the ordinary ones is drawn."""
BUCKETS = 120
NINES_STEP = 0.05
OUTCOMES = ("ok", "fail", "info")


def chart_data(evidence: Evidence, anomaly: Anomaly | None) -> dict[str, Any]:
    """Return the data for the charts of a run.  The events that `anomaly` names are marked.

    Of a long run, the data has only one in `every` ordinary operations.
    """
    numbers = set(anomaly.events) if anomaly is not None else set()
    asked = [one for one in (*evidence.operations, *evidence.unfinished) if not one.invoke.is_probe]
    asked.sort(key=lambda one: one.invoke.t)
    every = max(1, -(-len(asked) // POINTS_MAX))
    drawn = [
        one
        for at, one in enumerate(asked)
        if at % every == 0 or not one.ok or not numbers.isdisjoint((one.invoked_at, one.completed_at))
    ]
    operations = [_operation(one, numbers, evidence.end) for one in drawn]
    operations += [
        [_s(one.t), None, one.node, 0, 0, 1, *one.lines] for one in node_events(evidence, numbers, ()) if one.number
    ]
    names = names_in(evidence.header)
    return {
        "end": _s(evidence.end),
        "nodes": [one.index for one in evidence.header.nodes],
        "names": [names.of(node.index) for node in evidence.header.nodes],
        "every": every,
        "operations": sorted(operations, key=itemgetter(0)),
        "faults": [[begin, end, names.in_text(what)] for begin, end, what in _faults(evidence)],
        "states": list(_states(evidence)),
        "budgets": [[budget.max_ms, f"budget for {budget.measure}"] for budget in options_of(evidence).budgets],
        "throughput": _throughput(asked, evidence.end),
        "percentiles": _percentiles(asked),
    }


def _s(t: int) -> float:
    return round(t / 1e9, 5)


def _operation(one: Operation, numbers: set[int], end: int) -> list[Any]:
    """[begin, latency, node, outcome, whether it writes, whether `numbers` has one of its events, words].

    `numbers` are the events that the anomaly names.  An unfinished operation lasts until `end`.
    """
    invoke = one.invoke
    until = end if one.complete.t == FOREVER else one.complete.t
    words = " ".join(filter(None, [invoke.action, "" if invoke.value is None else short(invoke.value), invoke.object]))
    against = not numbers.isdisjoint((one.invoked_at, one.completed_at))
    latency = round((until - invoke.t) / 1e6, 3)
    outcome = OUTCOMES.index(one.complete.outcome)
    return [_s(invoke.t), latency, invoke.node, outcome, int(one.writes), int(against), words]


def _faults(evidence: Evidence) -> Iterator[list[Any]]:
    """[begin, end, words] for each time that a fault was in force."""
    entries = {one.id: one for one in evidence.header.faults}
    begun: dict[str, int] = {}
    for _, event in evidence.faults:
        if event.stage == "injected":
            begun[event.fault] = event.t
        elif event.stage in ("lifted", "skipped") and event.fault in begun:
            yield [_s(begun.pop(event.fault)), _s(event.t), entries[event.fault].what]
    for fault, t in begun.items():
        yield [_s(t), _s(evidence.end), entries[fault].what]


def _states(evidence: Evidence) -> Iterator[list[Any]]:
    """[begin, end, node, state] for each time that a node was not healthy, such as "partitioned" or "dead"."""
    since: dict[int, tuple[int, str]] = {}
    for told in evidence.told("state"):
        t, state = since.pop(told.node, (0, "healthy"))
        if state != "healthy":
            yield [_s(t), _s(told.t), told.node, state]
        since[told.node] = told.t, str(told.data.get("to"))
    for node, (t, state) in since.items():
        if state != "healthy":
            yield [_s(t), _s(evidence.end), node, state]
    dead: dict[str, int] = {}
    for _, event in evidence.outages:
        if event.stage == "injected":
            dead[event.fault] = event.t
        elif event.stage == "lifted" and event.fault in dead:
            for node in evidence.kills.get(event.fault, ()):
                yield [_s(dead[event.fault]), _s(event.t), node, "dead"]


def _throughput(asked: Iterable[Operation], end: int) -> list[list[float]]:
    """The beginnings of equal time spans, then for each outcome the operations a second that began in each span."""
    width = max(1, end // BUCKETS)
    counts = [[0] * (end // width + 1) for _ in OUTCOMES]
    for one in asked:
        counts[OUTCOMES.index(one.complete.outcome)][min(one.invoke.t, end) // width] += 1
    times = [_s(at * width) for at in range(len(counts[0]))]
    return [times, *([round(one * 1e9 / width, 1) for one in some] for some in counts)]


def _percentiles(asked: Iterable[Operation]) -> dict[str, Any]:
    """The percentiles of the latencies of acknowledged operations, by kind, such as "reads" or "stable writes".

    `nines` are the places on the axis: 1 is 90 %, 2 is 99 %, and so on.
    """
    latencies: dict[str, list[int]] = {}
    for one in asked:
        if one.ok:
            level = "" if one.invoke.level == "local" else f"{one.invoke.level} "
            latencies.setdefault(f"{level}{'writes' if one.writes else 'reads'}", []).append(
                one.complete.t - one.invoke.t
            )
    most = max(map(len, latencies.values()), default=1)
    nines = [round(at * NINES_STEP, 2) for at in range(100) if 10 ** (at * NINES_STEP) <= most]
    return {"nines": nines, "lines": {name: _curve(sorted(some), nines) for name, some in sorted(latencies.items())}}


def _curve(ordered: Sequence[int], nines: Iterable[float]) -> list[float | None]:
    """The latency at each percentile in `nines` (1 is 90 %, 2 is 99 %), and None where there are too few samples."""
    size = len(ordered)
    return [
        round(ordered[min(size - 1, int(size * (1 - 10**-at)))] / 1e6, 3) if 10**at <= size else None for at in nines
    ]
