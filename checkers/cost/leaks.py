"""Leaks: the memory of a node stops growing when the writes stop.  The simulator measures it from outside.

    `memory-leak`  a correct node still grew by more than `bytes_per_s` at the end of a long time without writes

Unknown: the run has no long time without writes, or it ran on real nodes.

Cannot see: a leak per write, which `footprint` limits; memory that only a library or a `functools` cache holds.  A
bounded buffer that is not full by the end looks like a leak, and needs a longer run.

For maintainers: The checker takes each node's longest time without a write or a restart.  Its first half is left for
catching up and for filling bounded buffers.  The second half is cut into four parts.  Memory leaks if every sample
exceeds all samples two or more parts earlier, and the last part still grows.  A single step or a periodic clean-up does
not look like that.

Complexity: O(1) per event.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from typing import NamedTuple

from checkers.checker import Budget, Checker, Options
from checkers.cost.work import PossibleCommits
from checkers.evidence.evidence import Evidence
from checkers.verdict import Anomaly, CheckResult, result

NAME = "leaks"
SAMPLES_MIN = 20


class LeaksOptions(Options, frozen=True, kw_only=True):
    """`bytes_per_s` is the growth that is allowed without writes."""

    bytes_per_s: Budget = 2.0


class Heap(NamedTuple):
    """One sample: the bytes that each attribute of a node holds."""

    event: int
    at_ns: int
    parts: dict[str, int]

    @property
    def size(self) -> int:
        return sum(self.parts.values())


def heaps(evidence: Evidence, node: int) -> list[Heap]:
    """The samples of one node."""
    found = []
    for event in evidence.told("heap"):
        parts = event.data.get("parts")
        if event.node == node and isinstance(parts, dict) and all(isinstance(size, int) for size in parts.values()):
            found.append(Heap(event.number, event.t, parts))
    return found


def check(evidence: Evidence, options: LeaksOptions) -> CheckResult:
    """Invalid if a node leaks.  Unknown if a node had no long time without writes."""
    commits = PossibleCommits(evidence)
    anomalies, unseen, rates = [], [], []
    for node in sorted(evidence.correct):
        starts = [event.number for event in evidence.told("started") if event.node == node]
        calms: dict[tuple[int, int], list[Heap]] = defaultdict(list)
        for heap in heaps(evidence, node):
            calms[bisect_right(starts, heap.event), commits.after(heap.event)].append(heap)
        calm = max(calms.values(), key=len, default=[])
        if len(calm) < SAMPLES_MIN:
            unseen.append(node)
            continue
        late = calm[len(calm) // 2 :]
        rates.append(_steady_growth(late))
        if rates[-1] > options.bytes_per_s:
            anomalies.append(_leak(node, late[0], late[-1], rates[-1]))
    doubt = f"too few memory samples of nodes {unseen}: use the simulator, with most of the load as load.quiet_s"
    figures = {"bytes_per_s": round(max(rates), 1)} if rates else {}
    return result(NAME, anomalies, unknown=[doubt] if unseen else [], figures=figures)


def _steady_growth(samples: list[Heap]) -> float:
    """Bytes per second, or 0 if the growth is not steady."""
    sizes, count = [heap.size for heap in samples], len(samples)
    first, second, third, last = (sizes[count * part // 4 : count * (part + 1) // 4] for part in range(4))
    steps = min(third) - max(first), min(last) - max(first + second), min(last) - min(third), max(last) - max(third)
    grown = sizes[-1] - sizes[0]
    if 16 * min(steps) < grown or min(steps) <= 0:  # even growth gives a quarter to each step
        return 0.0
    return grown * 1e9 / max(1, samples[-1].at_ns - samples[0].at_ns)


def _leak(node: int, first: Heap, last: Heap, rate: float) -> Anomaly:
    part = max(last.parts, key=lambda name: last.parts[name] - first.parts.get(name, 0))
    message = (
        f"node {node} grows by {rate:,.0f} bytes per second without any write, most in {part}: "
        f"{first.size:,} bytes became {last.size:,}"
    )
    return Anomaly("memory-leak", message, [first.event, last.event], {"node": node, "part": part})


CHECKER = Checker(name=NAME, check=check, anomalies=("memory-leak",), options=LeaksOptions, usual=lambda run: False)
