"""Footprint: the nodes' traffic and memory stay within their budgets.  Both are measured from outside the nodes.

    `too-much-traffic`  the correct nodes together sent more than `traffic_a_commit` bytes for each commit
    `memory-grows`      the memory of a correct node grew by more than `memory_a_commit` bytes for each commit, during
                        the whole load.  In the simulator the budget is `heap_per_commit`

A commit is a request with writes that may have been carried out.  The load is divided into PARTS parts, and memory must
grow in all but one of them to count.  So a module that is loaded once does not count, and a leak does.

Unknown: a budget is set, and there was no commit, or the traffic or memory of a correct node was not measured.  Real
nodes are judged by their processes, simulated ones by their objects.

Cannot see: a leak within the budget, or one that begins late.  A runtime that collects its garbage after the load looks
like a leak, and needs a higher budget.

For maintainers: The growth is PARTS times that of the part with the second smallest growth.  Complexity: O(1) an event.
"""

from __future__ import annotations

from bisect import bisect_right
from itertools import pairwise

from checkers.checker import Budget, Checker, Options
from checkers.cost.leaks import heaps
from checkers.cost.work import LATE_FACTOR, PossibleCommits
from checkers.evidence.evidence import Evidence, Told
from checkers.evidence.spans import Condition, Span
from checkers.traits import Property, Traits
from checkers.verdict import Anomaly, CheckResult, Doubt, result

NAME = "footprint"
PARTS = 4
SAMPLES_MIN = 2 * PARTS


class FootprintOptions(Options, frozen=True, kw_only=True):
    """The budgets in bytes.  A figure without a budget is only reported."""

    traffic_a_commit: Budget | None = None
    memory_a_commit: Budget | None = None
    heap_per_commit: Budget | None = None


def check(evidence: Evidence, options: FootprintOptions) -> CheckResult:
    """Invalid if a budget is exceeded.  Unknown if a budget is set and evidence is missing."""
    commits = PossibleCommits(evidence)
    reports = {
        event.node: event
        for event in evidence.told("traffic")
        if event.node in evidence.correct and isinstance(event.data.get("bytes"), int)
    }
    sent = None
    if reports and commits.total:
        sent = sum(report.data["bytes"] for report in reports.values()) / commits.total
    longest_life = {node: max(_lives(evidence, node, commits), key=len) for node in sorted(evidence.correct)}
    growth = {node: grown for node, samples in longest_life.items() if (grown := _growth(samples)) is not None}
    anomalies: list[Anomaly] = []
    unknown: list[str | Doubt] = []
    if options.traffic_a_commit is not None:
        finding = _judge_traffic(evidence, reports, sent, options.traffic_a_commit)
        if isinstance(finding, Anomaly):
            anomalies.append(finding)
        elif finding is not None:
            unknown.append(finding)
    budget = options.heap_per_commit if evidence.header.backend == "sim" else options.memory_a_commit
    if budget is not None:
        anomalies += [
            _grows(node, longest_life[node], grown, budget) for node, grown in growth.items() if grown > budget
        ]
        if unseen := sorted(evidence.correct - growth.keys()):
            unknown.append(f"there were too few memory samples or commits to judge nodes {unseen}")
    figures = {}
    if sent is not None:
        figures["traffic_a_commit"] = round(sent, 1)
    if growth:
        figures["memory_a_commit"] = round(max(growth.values()), 1)
    return result(NAME, anomalies, unknown=unknown, figures=figures)


def _judge_traffic(
    evidence: Evidence, reports: dict[int, Told], sent: float | None, budget: float
) -> Anomaly | Doubt | str | None:
    """Return the anomaly, or the reason why the traffic is unknown.  `sent` and `budget` are bytes for each commit."""
    if sent is not None and sent > budget:
        message = f"the nodes sent {sent:,.0f} bytes for each commit, the budget is {budget:,.0f}"
        busy = evidence.starvation(Span(0, evidence.end))
        if busy and sent <= LATE_FACTOR * budget:
            return busy.about(message)
        return Anomaly("too-much-traffic", message, [report.number for report in reports.values()])
    if silent := sorted(evidence.correct - reports.keys()):
        return f"the traffic of nodes {silent} is unknown"
    if sent is None:
        return "there was no commit"
    return None


def _lives(evidence: Evidence, node: int, commits: PossibleCommits) -> list[list[_Sample]]:
    """The memory samples of a node during the load, one list for each of its processes."""
    loading = Condition()
    for number, phase in evidence.phases:
        loading.set(number, phase.phase == "load")
    ends = [number for number, event in evidence.faults if node in evidence.kills.get(event.fault, ())]
    lives: list[list[_Sample]] = [[] for _ in range(len(ends) + 1)]
    sizes = [(event.number, event.data.get("rss_bytes")) for event in evidence.told("memory") if event.node == node]
    for number, size in sizes or [(heap.event, heap.size) for heap in heaps(evidence, node)]:
        if loading.after(number) and isinstance(size, int):
            lives[bisect_right(ends, number)].append((number, commits.after(number), size))
    return lives


def _grows(node: int, samples: list[_Sample], grown: float, budget: float) -> Anomaly:
    first, last = samples[0], samples[-1]
    said = (
        f"node {node} keeps {grown:,.0f} bytes more for each commit, the budget is {budget:,.0f}: "
        f"{first[2] / 1e6:.0f} MB became {last[2] / 1e6:.0f} MB"
    )
    return Anomaly("memory-grows", said, [first[0], last[0]], {"node": node, "bytes": grown})


_Sample = tuple[int, int, int]
"""(event, commits so far, bytes)"""


def _growth(samples: list[_Sample]) -> float | None:
    """The growth in bytes for each commit: PARTS times that of the part with the second smallest growth.

    None if there are too few samples, or no commits between them.
    """
    if len(samples) < SAMPLES_MIN or samples[-1][1] == samples[0][1]:
        return None
    marks = [samples[(len(samples) - 1) * part // PARTS][2] for part in range(PARTS + 1)]
    grown = sorted(after - before for before, after in pairwise(marks))
    return max(0, PARTS * grown[1]) / (samples[-1][1] - samples[0][1])


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=("too-much-traffic", "memory-grows"),
    options=FootprintOptions,
    traits=Traits(judges=Property.PERFORMANCE, needs_whole_run=True),
)
