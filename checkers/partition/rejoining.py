"""Rejoining: a node that recovers calls itself healthy only after it has everything that a quorum had accepted.

    `healthy-before-reconciled`   a node called itself healthy, and lacked a stable write that had been acknowledged
                                  before its recovery began

A recovery begins when the node reports it, or when the node is killed.  To recover is to reconcile
with a quorum (docs/specification 1), and a quorum has every stable write.  A node reports a commit after it is on disk,
so the report may come one exchange later.  Whatever the node reports, its next read must include those writes.

Complexity: O(1) an acknowledgement and acceptance, O(acknowledgements) a recovery.  Cannot see: commits without a
certificate; a node that catches up before its next read, if its reports are wrong or if it has lost its disk.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import Counter, defaultdict
from collections.abc import Iterable
from math import inf
from operator import attrgetter
from typing import NamedTuple

from checkers.evidence.evidence import Evidence, Struck, in_order
from checkers.evidence.operations import Operation
from checkers.verdict import (
    Anomaly,
    Remark,
    not_tested,
)

NAMED_MAX = 5


class _Recovery(NamedTuple):
    """A recovery of `node` from `began` to `healthy`.  Event number `event` reports its end."""

    node: int
    began: int
    healthy: int
    event: int


def rejoining(evidence: Evidence) -> tuple[list[Anomaly], list[Remark]]:
    """Returns one anomaly for each recovery that ended too early, and what could not be judged."""
    acknowledged = _stable_writes(evidence)
    known = _known(evidence)
    untold = _untold(evidence, known)
    reporting = {event.node for event in evidence.told("accepted")}
    uncounted_starts = [start for start in evidence.told("started") if "held" not in start.data]
    reads: dict[int, list[Operation]] = defaultdict(list)
    for op in sorted(evidence.operations, key=attrgetter("start_ns")):
        if op.ok and op.complete.visible is not None:
            reads[op.node].append(op)
    anomalies = []
    mute: set[int] = set()
    for node, began, healthy, event in _recoveries(evidence):
        due = healthy + evidence.header.deadline.exchange_ns
        if node in evidence.lossy or due > evidence.heard_until(node):
            continue
        certified = acknowledged[: bisect_left(acknowledged, (began, ""))]
        commits = dict.fromkeys(commit for _, commit in certified)  # the writes of a batch share one commit
        missing = [commit for commit in commits if known[node].get(commit, inf) > due]
        if missing and node not in reporting:
            mute.add(node)
            missing = []
        restarts = [start.t for start in uncounted_starts if start.node == node][1:]
        perhaps_held = _before_last_restart(certified, restarts, until=healthy) - known[node].keys()
        missing = [commit for commit in missing if commit not in perhaps_held]
        events = [event]
        if len(missing) <= untold[node]:
            since = healthy if evidence.header.backend == "sim" else due  # the time of a real event is less exact
            read = _next_read(evidence, reads[node], since)
            missing = [] if read is None else _not_included(evidence, commits, read)
            events += [] if read is None else [read.number]
        if missing:
            message = (
                f"node {node} called itself healthy {(healthy - began) / 1e6:.0f} ms after it began to recover and "
                f"lacked {len(missing)} stable writes that had been acknowledged before"
            )
            data = {"node": node, "ids": missing[:NAMED_MAX]}
            anomalies.append(Anomaly("healthy-before-reconciled", message, events, data))
    if not mute:
        return anomalies, []
    note = f"nodes {sorted(mute)} reported no accepted commits, so their recoveries were not judged"
    return anomalies, [not_tested(note)]


def _next_read(evidence: Evidence, reads: list[Operation], since: int) -> Operation | None:
    """Return the first of a node's reads that began after `since`, unless the node may have stopped meanwhile."""
    index = bisect_right(reads, since, key=attrgetter("start_ns"))
    if index == len(reads):
        return None
    read = reads[index]
    stops = evidence.reach.still(read.node)
    return None if any(stop.begin <= read.end_ns and since <= stop.end for stop in stops) else read


def _not_included(evidence: Evidence, commits: Iterable[str], read: Operation) -> list[str]:
    """Return those of `commits` that the read is known to lack."""
    past = evidence.commits.reach(read.complete.visible or ())
    positions = {commit: evidence.commits.position(commit) for commit in commits}
    return [commit for commit, at in positions.items() if past is not None and at and past[at[0]] < at[1]]


def _stable_writes(evidence: Evidence) -> list[tuple[int, str]]:
    """Return the time and the commit of each stable write that a correct node has acknowledged."""
    return [
        (op.complete.t, op.complete.commit)
        for op in evidence.operations
        if op.ok and op.invoke.level == "stable" and op.node in evidence.correct and op.complete.commit is not None
    ]


def _before_last_restart(writes: list[tuple[int, str]], restarts: list[int], *, until: int) -> set[str]:
    """Return the commits that the node may have accepted without a report.

    A real node's last reports end with its process.  A commit that it truly lacked is reported when it arrives.
    """
    last_restart = max((t for t in restarts if t <= until), default=-inf)
    return {commit for t, commit in writes if t < last_restart}


def _known(evidence: Evidence) -> dict[int, dict[str, int]]:
    """For each node, the commits that it reported and the time of the first report."""
    known: dict[int, dict[str, int]] = {node: {} for node in evidence.correct}
    for one in evidence.told("accepted", "committed"):
        if one.node in known:
            for commit in one.data["ids"] if one.name == "accepted" else (one.data["id"],):
                known[one.node].setdefault(commit, one.t)
    return known


def _untold(evidence: Evidence, known: dict[int, dict[str, int]]) -> Counter[int]:
    """For each node, how many commits it may hold without having reported them.

    A kill can come between the disk write and the report.  The node says at its start how many commits it holds.
    """
    untold: Counter[int] = Counter()
    for one in evidence.told("started"):
        held, told = one.data.get("held", 0), known.get(one.node, {})
        untold[one.node] = max(untold[one.node], held - sum(t <= one.t for t in told.values()))
    return untold


def _recoveries(evidence: Evidence) -> list[_Recovery]:
    """The recoveries of correct nodes that ended with the state healthy."""
    since: dict[int, int] = {}
    found = []
    for one in in_order(evidence.outages, evidence.told("state")):
        if isinstance(one, Struck):
            if one.event.stage == "injected":
                since.update(dict.fromkeys(evidence.kills.get(one.event.fault, ()), one.event.t))
        elif one.data.get("to") == "recovering":
            since[one.node] = one.t
        elif one.data.get("to") == "healthy" and one.node in since and one.node in evidence.correct:
            if one.t < since[one.node]:
                continue  # it was healthy before the kill, and the event was fetched late
            found.append(_Recovery(one.node, since.pop(one.node), one.t, one.number))
    return found
