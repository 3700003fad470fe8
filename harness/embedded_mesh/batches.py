"""The workload and the checker for `write_batch` and `watch`.

A batch adds a number to a set and to a copy of that set.  It also adds a draft to the set, and removes it again.
`read_both` reads the set, the copy, and the set once more.  `watch` returns all that a watcher of the set has seen.
A watcher wakes for each change, so it sees a draft that a read would miss.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator
from itertools import pairwise
from random import Random
from typing import Any

from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.functions import judges
from checkers.history import Element
from checkers.verdict import Anomaly, Unknown
from checkers.words import short
from harness.plan.workloads.workload import Shares, Workload

TYPE = "batched-set"
READS = ("read", "read_both", "watch")


def operations(shares: Shares, random: Random, values: Iterator[Element]) -> Iterator[tuple[str, Any]]:
    while True:
        yield "add_batch", next(values)
        for action in random.sample(READS[1:], 2):
            yield action, None


@judges("safety", under_any_fault=True, at_any_time=True)
def batches_are_whole(evidence: Evidence) -> Generator[Anomaly, None, dict[str, int]]:
    """A node shows all of a batch or none of it, and a watcher gets the newest value.

        `partial-batch`  a node shows a draft, or a number in only one of the two sets
        `lost-batch`     a node does not show a batch that it has acknowledged or shown before
        `stale-watch`    the same, in the values that `watch` has yielded

    A node may lack what it has lost with its disk.
    """
    reads = 0
    for name in (entry.name for entry in evidence.header.objects if entry.type == TYPE):
        done = list(evidence.ops(outcome="ok", object=name))
        for read in (op for op in done if op.action in READS):
            reads += 1
            yield from _partial_batches(read)
            yield from _missing_batches(evidence, read, done)
    if not reads:
        raise Unknown("no read of the batches was answered")
    return {"reads": reads}


def _views(op: Operation) -> list[set[Element]]:
    """Return the sets that the operation has shown, in their order."""
    if op.action == "add_batch":
        return [{op.value}]
    return [set(view) for view in op.result] if op.action == "read_both" else [set(op.result)]


def _partial_batches(read: Operation) -> Iterator[Anomaly]:
    """Batches arrive between the three reads of `read_both`.  So a later view may have more, but never less."""
    views = _views(read)
    parts: set[Element] = {element for view in views for element in view if isinstance(element, str)}
    for earlier, later in pairwise(views):
        parts |= earlier - later
    if parts:
        message = f"{read.object}: node {read.node} shows only a part of a batch: {short(sorted(parts, key=str))}"
        yield Anomaly("partial-batch", message, [read.number])


def _missing_batches(evidence: Evidence, read: Operation, done: list[Operation]) -> Iterator[Anomaly]:
    shown = _views(read)[0]
    for earlier in done:
        if earlier.node != read.node or earlier.completed_at > read.invoked_at:
            continue
        missing = _views(earlier)[-1] - shown
        if missing and not evidence.wipes.within(read.node, earlier.start_ns, read.end_ns):
            anomaly = "stale-watch" if read.action == "watch" else "lost-batch"
            message = f"{read.object}: {read.action} on node {read.node} lacks {short(sorted(missing, key=str))}"
            yield Anomaly(anomaly, f"{message}, which that node had before", [earlier.number, read.number])
            return


WORKLOAD = Workload(
    type=TYPE,
    operations=operations,
    reads=READS,
    final_reads=READS,
    checker=batches_are_whole,
    anomalies=("partial-batch", "lost-batch", "stale-watch"),
    example=([("add_batch", 7)], [7]),
    empty=[],
    claim="a node shows all of a batch or none of it, and a watcher gets the newest value",
)
