"""The workload and the checker for stable writes and quorum reads.  Clients add unique elements to a set."""

from __future__ import annotations

from collections.abc import Generator, Iterator
from random import Random
from typing import Any

from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.functions import judges
from checkers.history import Element
from checkers.verdict import Anomaly, Unknown
from checkers.words import short
from harness.plan.workloads.workload import Shares, Workload

TYPE = "stable-set"


def operations(shares: Shares, random: Random, values: Iterator[Element]) -> Iterator[tuple[str, Any]]:
    while True:
        if random.random() < shares.reads:
            yield "read_quorum", None
        else:
            yield "add_stable", next(values)


@judges("safety", under_any_fault=True)
def stable_writes_stay(evidence: Evidence) -> Generator[Anomaly, None, dict[str, int]]:
    """A stable write that has returned is never lost, whichever voters a later read asks.

        `stale-quorum-read`    a quorum read lacks a stable write that returned before the read began
        `lost-stable-write`    the final read of a node lacks a stable write
        `refused-and-written`  a read shows a write that the node has refused

    Cannot see: whether the campaign stays within the mesh's limit of f voters that lack their data at one time.
    """
    stable_writes = quorum_reads = 0
    for name in (entry.name for entry in evidence.header.objects if entry.type == TYPE):
        stable = list(evidence.ops("add_stable", outcome="ok", object=name))
        refused = list(evidence.ops("add_stable", outcome="fail", object=name))
        by_quorum = list(evidence.ops("read_quorum", outcome="ok", object=name))
        finals = {op.node: op for op in evidence.ops("read", outcome="ok", object=name) if op.final}
        for read in by_quorum:
            yield from _missing("stale-quorum-read", "a quorum read", read, stable)
        for read in finals.values():
            yield from _missing("lost-stable-write", "the final read", read, stable)
        for write in refused:
            if shown := [read for read in (*by_quorum, *finals.values()) if write.value in read.result]:
                message = f"{name}: node {write.node} refused to add {write.value}, and node {shown[0].node} shows it"
                yield Anomaly("refused-and-written", message, [write.number, shown[0].number])
        stable_writes += len(stable)
        quorum_reads += len(by_quorum)
    if not stable_writes:
        raise Unknown("no stable write has succeeded; the nodes have voters only in a cluster of four or more")
    return {"stable_writes": stable_writes, "quorum_reads": quorum_reads}


def _missing(anomaly: str, kind: str, read: Operation, stable: list[Operation]) -> Iterator[Anomaly]:
    shown = set(read.result)
    if missing := [write for write in stable if write.completed_at < read.invoked_at and write.value not in shown]:
        elements = short([write.value for write in missing])
        message = f"{read.object}: {kind} on node {read.node} lacks the stable writes {elements}"
        yield Anomaly(anomaly, message, [missing[0].number, read.number])


WORKLOAD = Workload(
    type=TYPE,
    operations=operations,
    reads=("read", "read_quorum"),
    final_reads=("read",),
    checker=stable_writes_stay,
    anomalies=("stale-quorum-read", "lost-stable-write", "refused-and-written"),
    empty=[],
    claim="a quorum read has each stable write that returned before it",
)
