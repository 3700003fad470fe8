"""Chooses the few lines of the nodes' logs that most likely explain an anomaly.

1. A line and its stack form one `Entry`.
2. Entries of one node that differ only in numbers are folded into the one that is nearest to the anomaly, unless a
   shown event lies between them.
3. Each entry has a cost, and the cheapest are chosen one by one.  An entry is cheap if it is grave, rare, near a cited
   event or a fault, and from a node that the anomaly cites.  Each choice makes similar entries dearer, so that the
   hundred lines of one restart do not crowd out an election.

A fatal line is always chosen.  Any other line must lie between BEFORE_NS before the first shown event and a moment
after the last cited one.  An earlier line may be about a fault that is not shown.  A later one cannot be the cause, but
in that moment the peers tell what the node has sent them.

`show` prints 24 lines, and the run's page 60.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from heapq import nsmallest
from math import inf, log2
from typing import NamedTuple

from harness.run.records.log import Line
from harness.subjects.adapter.log import PRINT
from harness.support.log_text import Severity, has_time, readable, severity_of, shape_of

MOMENT_NS = 50_000_000
"""Times that differ by less count as equally near."""
BEFORE_NS = 1_000_000_000
CANDIDATES_PER_CHOICE = 40
_LEVELS = {
    "deadlock": Severity.FATAL,
    "exception": Severity.ERROR,
    "CRITICAL": Severity.ERROR,
    "ERROR": Severity.ERROR,
    "WARNING": Severity.WARNING,
}
# A cost of 1 is as much as twice the distance.
_BY_SEVERITY = {Severity.ORDINARY: 0, Severity.WARNING: -1, Severity.ERROR: -3, Severity.FATAL: -100}
_ONLY_NEAR_A_FAULT, _OTHER_NODE, _AS_IN_THE_SET_UP, _TWICE_AS_COMMON = 2, 1, 1, 0.5
_SAME_SHAPE_CHOSEN, _SAME_BURST_CHOSEN = 1.5, 0.5


class Focus(NamedTuple):
    """The times of the cited events and of the other shown events, and the nodes of the cited ones."""

    cited_ns: Sequence[int]
    others_ns: Sequence[int]
    nodes: Collection[int]
    late_ns: int = 0
    """The time of a line may be later than the truth by so much."""


@dataclass
class Entry:
    """`words` is the readable first line, and `stack` the lines that belong to it.  It stands for `count` entries."""

    line: Line
    words: str
    stack: list[str]
    severity: Severity
    shape: str
    count: int = 1
    cost: float = 0.0


def chosen_entries(log: Sequence[Line], focus: Focus, count: int) -> list[Entry]:
    """Return at most `count` entries, by time."""
    entries = list(_entries(log))
    _set_costs(entries, focus)
    entries = _in_time(entries, focus)
    if len(entries) <= count:
        return entries
    candidates = nsmallest(CANDIDATES_PER_CHOICE * count, _folded(entries, focus), key=lambda entry: entry.cost)
    shapes, bursts = Counter[str](), Counter[tuple[int, int]]()

    def cost_now(entry: Entry) -> float:
        return entry.cost + _SAME_SHAPE_CHOSEN * shapes[entry.shape] + _SAME_BURST_CHOSEN * bursts[_burst(entry)]

    left = {id(entry): entry for entry in candidates}
    for _ in range(min(count, len(candidates))):
        best = left.pop(id(min(left.values(), key=cost_now)))
        shapes[best.shape] += 1
        bursts[_burst(best)] += 1
    chosen = {id(entry) for entry in candidates} - left.keys()
    return [entry for entry in entries if id(entry) in chosen]


def _burst(entry: Entry) -> tuple[int, int]:
    return entry.line.node, entry.line.at_ns // MOMENT_NS


def _entries(log: Sequence[Line]) -> Iterator[Entry]:
    last_of_node: dict[int, Entry] = {}
    severities: dict[str, Severity] = {}  # by shape, because a long log has few shapes
    for line in log:
        last = last_of_node.get(line.node)
        if last is not None and _continues(last, line):
            last.stack += line.texts
            continue
        words = readable(line.texts[0])
        if not words:
            continue
        shape = shape_of(words)
        if shape not in severities:
            severities[shape] = severity_of(words)
        severity = severities[shape] if line.level == PRINT else _LEVELS.get(line.level, Severity.ORDINARY)
        last_of_node[line.node] = entry = Entry(line, words, line.texts[1:], severity, shape)
        yield entry


def _continues(entry: Entry, line: Line) -> bool:
    """A stack is indented.  But Go's is not, so a fatal line also takes all that follows it without a time stamp."""
    if line.level != PRINT or entry.line.level != PRINT or line.at_ns - entry.line.at_ns > MOMENT_NS:
        return False
    text = line.texts[0]
    if text[:1].isspace() or text.startswith("Caused by: "):
        return True
    if entry.words.startswith("Traceback ("):  # it ends with its exception
        return not entry.stack or entry.stack[-1][:1].isspace()
    return entry.severity is Severity.FATAL and not has_time(text)


def _set_costs(entries: Sequence[Entry], focus: Focus) -> None:
    common = Counter(entry.shape for entry in entries)
    of_set_up = {entry.shape for entry in entries if entry.line.at_ns < 0}
    cited, others = sorted(focus.cited_ns), sorted(focus.others_ns)
    for entry in entries:
        at = entry.line.at_ns
        entry.cost = min(_distance(at, cited), _distance(at, others) + _ONLY_NEAR_A_FAULT)
        entry.cost += _BY_SEVERITY[entry.severity] + _TWICE_AS_COMMON * log2(common[entry.shape])
        if entry.line.node not in focus.nodes:
            entry.cost += _OTHER_NODE
        if entry.shape in of_set_up:
            entry.cost += _AS_IN_THE_SET_UP


def _distance(at: int, times: Sequence[int]) -> float:
    index = bisect_left(times, at)
    nearest = min((abs(at - time) for time in times[max(0, index - 1) : index + 1]), default=inf)
    return log2(1 + nearest / MOMENT_NS)


def _in_time(entries: Sequence[Entry], focus: Focus) -> list[Entry]:
    begin = min([*focus.cited_ns, *focus.others_ns]) - BEFORE_NS
    if min(focus.cited_ns) > BEFORE_NS:
        begin = max(0, begin)  # the set-up is long over
    end = max(focus.cited_ns) + focus.late_ns + MOMENT_NS
    return [entry for entry in entries if begin <= entry.line.at_ns <= end or entry.severity is Severity.FATAL]


def _folded(entries: Sequence[Entry], focus: Focus) -> list[Entry]:
    borders = sorted([*focus.cited_ns, *focus.others_ns])
    groups: dict[tuple[int, int, str], list[Entry]] = {}
    for entry in entries:
        groups.setdefault((bisect_left(borders, entry.line.at_ns), entry.line.node, entry.shape), []).append(entry)
    folded = []
    for group in groups.values():
        nearest = min(group, key=lambda entry: entry.cost)
        nearest.count = len(group)
        folded.append(nearest)
    return folded
