"""Read-only mode: a side without a quorum stops taking writes and still reads, and a side with one goes on.

The subject's file gives the quorum, and the times to detect a partition and to recover from it.  This checker needs no
certificates and no reports of the nodes.  It compares the clients' results with the faults:

    `write-without-quorum`  a node acknowledged a write, although its side had lacked a quorum for longer than the time
                            to detect that
    `refused-with-quorum`   a node refused a write, or served none of several, although it had reached a quorum for
                            longer than the time to recover.  That is a false alarm, or a read-only mode without end
    `read-needs-quorum`     a node without a quorum refused a read, or answered none of several

A side has all nodes that an open link in any direction joins.  For `refused-with-quorum`, a node must reach a quorum of
correct nodes directly, over links that lose nothing and whose round trips take less than a quarter of the time to
detect.  The start of a run counts as the end of a partition.  Both times have 250 ms more, for late timers.

Unknown: the machine had no idle CPU for at least half of the time in question.

Cannot see: a wrong state that ends between two requests, a node that counts a peer which it hears but cannot reach, and
runs in which members are removed or added.

For maintainers: `quorum_times` has the times.  Complexity: O(log n) an operation, O(n^2) a fault.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator
from itertools import chain
from typing import Any, NamedTuple

from checkers.checker import Checker
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.serving import is_refusal
from checkers.evidence.spans import Span
from checkers.service.errors import frequent_errors
from checkers.service.quorum_times import CHECK, SECOND, Apart, QuorumOptions, QuorumTimes, is_write
from checkers.service.refusals import may_be_refused
from checkers.traits import Property, Traits
from checkers.verdict import Anomaly, CheckResult, Reason, result
from checkers.words import counted, nodes

NAME = CHECK
ACKNOWLEDGED, REFUSED, UNREAD = "write-without-quorum", "refused-with-quorum", "read-needs-quorum"
SEVERAL = 3
"""If so many requests get no answer and none succeeds, a node does not serve."""
EVENTS_SHOWN = 5


class _Finding(NamedTuple):
    """A full machine `meanwhile` would explain the anomaly."""

    anomaly: Anomaly
    meanwhile: Span


def check(evidence: Evidence, options: QuorumOptions) -> CheckResult:
    """Invalid if a node answered otherwise than its side demands."""
    sides = _Sides(evidence, options)
    anomalies = []
    unknown: list[Reason] = []
    for anomaly, meanwhile in chain(sides.acknowledged(), sides.refused(), sides.unread()):
        if busy := evidence.starvation(meanwhile):
            unknown.append(busy.about(anomaly.message))
        else:
            anomalies.append(anomaly)
    figures = sides.figures()
    if options.both_sides and not figures["writes_without_quorum"]:
        unknown.append("no write met a side that had to know that it lacks a quorum")
    if options.both_sides and not figures["writes_with_quorum"]:
        unknown.append("no write met a side with a quorum while a fault was in force")
    return result(NAME, anomalies, unknown=unknown, figures=figures)


class _Sides:
    """The clients' requests to the correct nodes, sorted by what the node had to do."""

    def __init__(self, evidence: Evidence, options: QuorumOptions) -> None:
        self._evidence, self._options = evidence, options
        self._times = QuorumTimes(evidence, options)
        self._objects = {entry.name: entry for entry in evidence.header.objects}
        requests = [op for op in (*evidence.operations, *evidence.recovery) if op.object in self._objects]
        self._writes = [op for op in requests if is_write(op, evidence.header)]
        self._writes_apart = self._by_time_apart(self._writes)
        self._reads_apart = self._by_time_apart([op for op in requests if not is_write(op, evidence.header)])
        self._writes_to_serve = [op for op in self._writes if self._times.must_serve(op)]

    def _by_time_apart(self, requests: list[Operation]) -> dict[tuple[int, Apart], list[Operation]]:
        found: dict[tuple[int, Apart], list[Operation]] = {}
        for op in requests:
            if apart := self._times.must_refuse(op):
                found.setdefault((op.node, apart), []).append(op)
        return found

    def acknowledged(self) -> Iterator[_Finding]:
        for (node, apart), writes in self._writes_apart.items():
            if taken := [op for op in writes if op.ok]:
                last = taken[-1]
                message = (
                    f"node {node} acknowledged {counted(len(taken), 'write')} without a quorum of {self._times.size}, "
                    f"the last one {_seconds(last.start_ns - apart.begin)} after it had lost the quorum; "
                    f"detect_s is {self._options.detect_s:g}"
                )
                if impostors := self._evidence.nodes_under("wrong-key"):
                    message += f"; {nodes(impostors)} must not count while signing with a wrong key"
                yield _Finding(_anomaly(ACKNOWLEDGED, message, taken), Span(apart.begin, last.start_ns))

    def unread(self) -> Iterator[_Finding]:
        if self._options.elects:
            return
        for (node, _), reads in self._reads_apart.items():
            if failed := _unserved([op for op in reads if op.invoke.level != "quorum"], may_refuse=False):
                message = (
                    f"node {node} had no quorum, and did not answer {counted(len(failed), 'read')}; "
                    f"clients got {frequent_errors(failed)}"
                )
                yield _Finding(_anomaly(UNREAD, message, failed), Span(failed[0].start_ns, failed[-1].end_ns))

    def refused(self) -> Iterator[_Finding]:
        """Judge each time between two changes of the faults alone, so that earlier successes hide nothing."""
        elects = self._options.elects
        changes = sorted(event.t for _, event in self._evidence.faults)
        groups: dict[tuple[int, int | None], list[Operation]] = {}
        for op in self._writes_to_serve:
            if op.ok or not (is_refusal(op) and may_be_refused(self._objects[op.object], op.action)):
                groups.setdefault((bisect_right(changes, op.start_ns), None if elects else op.node), []).append(op)
        for writes in groups.values():
            if failed := _unserved(writes, may_refuse=elects):
                meanwhile = Span(failed[0].start_ns - int(self._options.detect_s * SECOND), failed[-1].end_ns)
                yield _Finding(_anomaly(REFUSED, self._refused_words(failed), failed), meanwhile)

    def _refused_words(self, failed: list[Operation]) -> str:
        last = failed[-1]
        ends = [apart.end for apart in self._times.apart[last.node] if apart.end <= last.start_ns]
        if ends and not any(op.ok and op.node == last.node and ends[-1] < op.start_ns for op in self._writes):
            since = f"again for {_seconds(last.start_ns - ends[-1])}"
        else:
            since = "for longer"
        return (
            f"{nodes({op.node for op in failed})} did not take {counted(len(failed), 'write')}; recover_s is "
            f"{self._options.recover_s:g}, and a quorum of {self._times.size} had been in reach {since}; "
            f"clients got {frequent_errors(failed)}"
        )

    def figures(self) -> dict[str, Any]:
        is_disturbed = self._evidence.disturbed.after
        figures: dict[str, Any] = {
            "quorum": self._times.size,
            "writes_without_quorum": sum(map(len, self._writes_apart.values())),
            "reads_without_quorum": sum(map(len, self._reads_apart.values())),
            "writes_with_quorum": sum(is_disturbed(op.invoked_at) for op in self._writes_to_serve),
        }
        stops, returns = [], []
        for node, apart in self._writes_apart:
            taken = [op.start_ns for op in self._writes if op.ok and op.node == node and op.start_ns >= apart.begin]
            stops.append(max((t for t in taken if t < apart.end), default=apart.begin) - apart.begin)
            returns += [t - apart.end for t in taken if t >= apart.end][:1]
        if stops:
            figures["stopped_after_ms"] = max(stops) / 1e6
        if returns:
            figures["wrote_again_after_ms"] = max(returns) / 1e6
        return figures


def _unserved(requests: list[Operation], *, may_refuse: bool) -> list[Operation]:
    """Return the requests that show that their nodes do not serve.  A single lost answer does not."""
    if len(requests) >= SEVERAL and not any(op.ok for op in requests):
        return requests
    return [] if may_refuse else [op for op in requests if is_refusal(op)]


def _anomaly(name: str, message: str, requests: list[Operation]) -> Anomaly:
    events = [op.number for op in requests[-EVENTS_SHOWN:]]
    return Anomaly(name, message, events, {"node": requests[-1].node})


def _seconds(ns: int) -> str:
    return f"{ns / SECOND:.1f} s"


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=(ACKNOWLEDGED, REFUSED, UNREAD),
    options=QuorumOptions,
    usual=lambda run: False,
    rest_on_cuts=(ACKNOWLEDGED, UNREAD),
    traits=Traits(judges=Property.PERFORMANCE),
)
