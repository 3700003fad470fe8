"""Finds the requests that no budget counts, because their nodes had no quorum.

With `gate_local_writes`, such a node must refuse all but local reads.  The faults say when a node surely had no quorum.
Afterwards, and at the start of the run, the node must first hear its peers.  That time ends when the node becomes
healthy, and lasts at most as long as the detection of a partition.

A subject with `[quorum]` in its file reports no state.  Its writes may fail whenever it need not take them.
"""

from __future__ import annotations

from collections.abc import Iterable

from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import Span
from checkers.service.quorum_times import QuorumTimes, claimed_quorum, is_write


def allowed_failures(evidence: Evidence, requests: Iterable[Operation]) -> set[int]:
    """The event numbers of the failed writes whose nodes may have lacked a quorum.  Empty unless one is claimed."""
    claim = claimed_quorum(evidence.header)
    if claim is None:
        return set()
    times = QuorumTimes(evidence, claim)
    return {op.number for op in requests if not op.ok and is_write(op, evidence.header) and not times.must_serve(op)}


def demanded_refusals(evidence: Evidence, requests: Iterable[Operation]) -> set[int]:
    """The event numbers of the requests that had to fail.  Empty unless the run gates local writes."""
    quorum = evidence.header.quorum
    if quorum is None or not quorum.gated:
        return set()
    recoveries = [change for change in evidence.told("state") if change.data.get("to") == "healthy"]
    closed: dict[int, list[Span]] = {}
    for node, cut_off in evidence.reach.cut_off(quorum.size).items():
        for begin, end in (Span(0, 0), *cut_off):
            healthy = min((change.t for change in recoveries if change.node == node and change.t >= end), default=end)
            closed.setdefault(node, []).append(Span(begin, min(healthy, end + quorum.detection_ns)))
    return {
        op.number
        for op in requests
        if op.outcome == "fail"
        and (op.writes or op.invoke.level == "quorum")
        and any(begin <= op.complete.t < end for begin, end in closed.get(op.node, ()))
    }
