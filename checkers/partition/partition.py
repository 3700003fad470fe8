"""Partition: a node that is cut off from a quorum detects it in time, and recovers in time.

A node reports its state: healthy, partitioned or recovering.  A quorum has n - f members, and the node is one of them.
The node is cut off while it surely reaches fewer members in total.  For each correct node, the checker compares the
reported states with the nodes that it could reach:

    `undetected`                 the node was cut off for longer than the time allowed for detection, and was not
                                 partitioned after this time.  Time in which it was dead or paused does not count.
    `healthy-while-cut-off`      the node had detected that it was cut off, and called itself healthy before this ended
    `not-recovered`              the node surely could reach a quorum for the whole time allowed for recovery, and did
                                 not become healthy in this time
    `false-alarm`                the node became partitioned, although it surely could reach a quorum during the whole
                                 time allowed for detection
    `bad-transition`             the node changed its state in a way that is not allowed
    `healthy-before-reconciled`  the node called itself healthy and lacked earlier stable writes

Early in a run, a node may not be connected to each peer yet.  An alarm is then false if the node could still reach a
quorum of the members that it had reported, or if the alarm outlasts the time to connect.

Unknown: the machine had no idle CPU for at least half of the time in question; the run ended before a node had to
be healthy; some events of a node are lost; the network is too slow or lossy even without faults.

Cannot see: a state that a node never reports, and a partition by faults that only slow links down or lose frames.

For maintainers: Byzantine members may or may not answer.  They count as reachable for the first two anomalies, and not
for the next two.  For `not-recovered`, only links without any fault count.  For `false-alarm`, only links count that
lose nothing, have no limited rate and are fast enough (`reach.spare_ns`).  After a fault, peers count again when they
have had time to reconnect and answer (reconnect_ns + exchange_ns).

Definition: docs/specification 1, 3, 4, 7 and 10.  The header's `quorum` has `size` and the bounds.  The times are
detection_ns and recovery_ns.  See `evidence.reach`, `states`, `rejoining` and `starved`.  Complexity: O(1) an event,
O(n^2) a fault.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache, partial
from typing import Any

from checkers.checker import Checker, Count, Options
from checkers.evidence.evidence import Evidence
from checkers.evidence.reach import spare_ns
from checkers.evidence.spans import FOREVER, Span, without
from checkers.history import QuorumEntry
from checkers.partition.rejoining import rejoining
from checkers.partition.states import NodeStates, follow
from checkers.traits import Property, Traits
from checkers.verdict import (
    Anomaly,
    CheckResult,
    Doubt,
    Note,
    Reason,
    not_tested,
    percentiles_ms,
    result,
)

NAME = "partition"
EXCUSED_MAX = 20
"""The most excused anomalies that are listed.  One is enough to make the result unknown."""


class PartitionOptions(Options, frozen=True, kw_only=True):
    """`detections_min`: a run with fewer detected partitions is never valid.

    The default is 1 if a correct node was cut off for longer than the detection bound, and 0 otherwise.
    """

    detections_min: Count | None = None


def check(evidence: Evidence, options: PartitionOptions) -> CheckResult:
    """Compare detections and recoveries with their bounds.  Never valid without a roster or with too few detections."""
    nodes = {number: NodeStates(number, evidence) for number in sorted(evidence.correct)}
    anomalies = follow(evidence, nodes)
    quorum = evidence.header.quorum
    if quorum is None:
        return result(NAME, anomalies, unknown=["there is no roster, so there is nothing to be cut off from"])
    if not any(one.node in nodes for one in evidence.told("state")):
        return result(NAME, anomalies, unknown=["no correct node reported its state"])
    unreconciled, mute = rejoining(evidence)
    times = _Times(evidence, quorum, nodes)
    times.judge()
    wanted = int(times.anything_to_detect()) if options.detections_min is None else options.detections_min
    excused = sorted(times.excused, key=lambda doubt: doubt.load != "own")
    unknown: list[Reason] = [*excused[:EXCUSED_MAX], *mute]
    if len(times.detections) < wanted:
        few = f"{len(times.detections)} partitions were detected, at least {wanted} are needed"
        # A node whose peers are late may be partitioned before the fault, and then has nothing to detect.
        busy = excused[0] if excused else evidence.starvation(Span(0, evidence.end))
        unknown.append(Doubt(busy.load, f"{few}; the machine was busy") if busy and times.anything_to_detect() else few)
    unknown += times.unknown()
    figures: dict[str, Any] = {
        "detections": len(times.detections),
        **percentiles_ms("detection", times.detections),
        "detection_bound_ms": quorum.detection_ns / 1e6,
        "recoveries": len(times.recoveries),
        **percentiles_ms("recovery", times.recoveries),
        "recovery_bound_ms": quorum.recovery_ns / 1e6,
    }
    return result(NAME, [*anomalies, *unreconciled, *times.anomalies], unknown=unknown, figures=figures)


class _Times:
    """Compares the times when nodes could reach a quorum with the states that they reported."""

    def __init__(self, evidence: Evidence, quorum: QuorumEntry, nodes: dict[int, NodeStates]) -> None:
        header = evidence.header
        self._evidence, self._reach = evidence, evidence.reach
        self._quorum = quorum
        self._nodes = nodes
        self._network = header.network
        spare = spare_ns(header)
        self._calm = spare > 0 and not header.network.loss
        size = quorum.size if self._calm else FOREVER
        settle_ns = header.deadline.reconnect_ns + header.deadline.exchange_ns
        self._cut_off = self._reach.cut_off(quorum.size)
        self._undisturbed = self._reach.connected(size)
        self._connected = self._reach.connected(size, settle_ns=settle_ns, slow_ns=max(spare, 0))
        self._connected_at_once = cache(partial(self._reach.connected, slow_ns=max(spare, 0)))
        self._settled_at = settle_ns + quorum.detection_ns
        self.anomalies: list[Anomaly] = []
        self.excused: list[Doubt] = []
        self.detections: list[int] = []
        self.recoveries: list[int] = []
        self._tardy: set[int] = set()  # nodes that did not recover in time, excused or not

    def judge(self) -> None:
        """Judge how fast each node detected partitions and recovered, and whether it gave false alarms."""
        bound = self._quorum.detection_ns
        for number, node in self._nodes.items():
            cut_off = self._cut_off[number]
            if not node.lost:
                self._judge_detection(node)
                self._judge_recovery(node)
            self._judge_alarms(node)
            felt = [span._replace(begin=self._reach.may_have_begun(span.begin)) for span in cut_off]
            self.detections += _detections(node, cut_off, felt, bound)
            self.recoveries += _recoveries(node, self._undisturbed[number])

    def unknown(self) -> list[Note]:
        """The reasons for unknown: a slow or lossy network, a run that ended early, or lost events."""
        unknown: list[Note] = []
        if not self._calm:
            slow, lost_share = f"{2 * self._network.latency_ms:.0f} ms", f"{self._network.loss:.0%}"
            unknown.append(
                f"without any fault round trips take up to {slow} and {lost_share} of the frames are lost: which "
                "nodes could reach a quorum is not known"
            )
        late = [number for number, node in self._nodes.items() if self._unfinished(node)]
        if late:
            unknown.append(f"the run ended before nodes {late} were healthy again, and before they had to be")
        lost = [number for number, node in self._nodes.items() if node.lost]
        if lost:
            unknown.append(not_tested(f"some events of nodes {lost} are lost, so their detections were not judged"))
        return unknown

    def anything_to_detect(self) -> bool:
        """Whether a node was cut off for longer than the detection bound."""
        return any(due < until for node in self._nodes.values() for _, due, until in self._dues(node))

    def _dues(self, node: NodeStates) -> Iterator[tuple[int, int, int]]:
        """(begin, time by which the node must have detected the cut, end) of each time that a node was cut off.

        The end is earlier if the node's later events are not known.
        """
        still = self._reach.still(node.number)
        for begin, end in (piece for span in self._cut_off[node.number] for piece in without(span, still)):
            yield begin, begin + self._quorum.detection_ns, min(end, node.heard_until)

    def _unfinished(self, node: NodeStates) -> bool:
        """Whether the node could reach a quorum at the end and was not healthy, but still had time to recover."""
        connected = self._undisturbed[node.number]
        if node.lost or node.changes[-1].state == "healthy" or not connected or connected[-1].end < node.heard_until:
            return False
        return node.number not in self._tardy

    def _judge_detection(self, node: NodeStates) -> None:
        bound = self._quorum.detection_ns
        for begin, due, until in self._dues(node):
            if due >= until:
                continue
            if node.at(due) == "partitioned":
                self._judge_staying(node, Span(due, until))
                continue
            said = (
                f"node {node.number} was cut off from a quorum for {(until - begin) / 1e6:.0f} ms, and was "
                f"still {node.at(due)} after {bound / 1e6:.0f} ms"
            )
            events = node.events_within(begin, until)
            data = {"node": node.number, "begin_ns": begin}
            self._late(node, Span(begin, due), Anomaly("undetected", said, events, data))

    def _judge_staying(self, node: NodeStates, rest: Span) -> None:
        """Report a node that had detected the partition and called itself healthy before the partition ended."""
        for change in node.changes:
            if change.state == "healthy" and rest.begin < change.t < rest.end:
                said = f"node {node.number} calls itself healthy though it was cut off from a quorum, and knew it"
                data = {"node": node.number}
                self.anomalies.append(Anomaly("healthy-while-cut-off", said, [change.event], data))

    def _judge_recovery(self, node: NodeStates) -> None:
        bound = self._quorum.recovery_ns
        for unhealthy in node.unhealthy():
            for begin, end in self._undisturbed[node.number]:
                since = max(begin, unhealthy.begin)
                due = since + bound
                if due >= min(end, node.heard_until) or due >= unhealthy.end:
                    continue
                said = (
                    f"node {node.number} could reach a quorum and was not healthy, and was still {node.at(due)} "
                    f"{bound / 1e6:.0f} ms later"
                )
                events = node.events_within(since, due)
                data = {"node": node.number, "begin_ns": since}
                self._tardy.add(node.number)
                self._late(node, Span(since, due), Anomaly("not-recovered", said, events, data))

    def _judge_alarms(self, node: NodeStates) -> None:
        bound = self._quorum.detection_ns
        for change in node.changes:
            connected = any(begin + bound <= change.t < end for begin, end in self._connected[node.number])
            if change.state == "partitioned" and (connected or self._is_early_false_alarm(node, change.t)):
                said = f"node {node.number} calls itself partitioned"
                said += ", and could reach a quorum of correct members all along"
                found = Anomaly("false-alarm", said, [change.event], {"node": node.number})
                self._late(node, Span(change.t - bound, change.t), found)

    def _is_early_false_alarm(self, node: NodeStates, t: int) -> bool:
        """Whether an alarm is false although the node may not yet have been connected to each peer.

        A node that has reported r of n members may have lacked the other n - r.  So it still has a quorum if it can
        reach so many more than that.
        """
        if not self._calm or not 0 <= t < self._settled_at or node.at(t - 1) != "healthy":
            return False
        if node.at(self._settled_at) == "partitioned" and self._reached_from_start(node, 0, self._settled_at):
            return True
        reports = (told for told in self._evidence.told("state") if told.node == node.number and told.t < t)
        counts = [told.data.get("reachable") for told in reports if told.data.get("to") == "healthy"]
        if not counts or type(counts[-1]) is not int:
            return False
        return self._reached_from_start(node, max(0, len(self._evidence.header.nodes) - counts[-1]), t)

    def _reached_from_start(self, node: NodeStates, spare_members: int, until: int) -> bool:
        spans = self._connected_at_once(self._quorum.size + spare_members)[node.number]
        return any(begin <= 0 and until < end for begin, end in spans)

    def _late(self, node: NodeStates, meanwhile: Span, anomaly: Anomaly) -> None:
        """Report the anomaly.  If the node's machine had no idle CPU meanwhile, excuse it."""
        starvation = self._evidence.starvation(meanwhile, node.number)
        if starvation:
            self.excused.append(starvation.about(anomaly.message))
        else:
            self.anomalies.append(anomaly)


def _detections(node: NodeStates, cut_off: list[Span], felt: list[Span], bound: int) -> list[int]:
    """How long each detection took since the cut was surely in force.  0 if the node noticed the cut earlier.

    A detection counts until `bound` after the end of the cut.
    """
    found = []
    for change in node.changes:
        if change.state == "partitioned":
            began = [
                sure.begin
                for sure, whole in zip(cut_off, felt, strict=True)
                if whole.begin <= change.t <= whole.end + bound
            ]
            found += [max(0, change.t - max(began))] if began else []
    return found


def _recoveries(node: NodeStates, connected: list[Span]) -> list[int]:
    """The duration of each recovery since a quorum could be reached.

    The duration is 0 if the node recovered before that was certain.
    """
    found = []
    partitioned = False
    for change in node.changes:
        partitioned = partitioned or change.state == "partitioned"
        if change.state == "healthy" and partitioned:
            began = [begin for begin, end in connected if begin <= change.t < end]
            found.append(change.t - max(began) if began else 0)
            partitioned = False
    return found


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=(
        "undetected",
        "healthy-while-cut-off",
        "not-recovered",
        "false-alarm",
        "bad-transition",
        "healthy-before-reconciled",
    ),
    options=PartitionOptions,
    usual=lambda run: run.roster,
    rest_on_cuts=("undetected", "healthy-while-cut-off"),
    traits=Traits(judges=Property.PERFORMANCE),
)
