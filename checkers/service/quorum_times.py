"""The times in which a node must refuse writes, and those in which it must take them, if its subject claims a quorum.

The claim is the options of the checker `read_only`.  The times follow from the faults alone, so no report of a node is
needed.  Between the two kinds of times, both answers are right:

    must refuse   the node's side has surely had fewer members than the quorum for the time to detect that.  A side has
                  all nodes that an open link in any direction joins, also by way of other nodes.  So a node may count a
                  peer that it only hears, or only hears of.  A Byzantine node counts as a member
    must serve    the node has surely had good links in both directions to a quorum of correct nodes for the time to
                  recover.  The start of a run counts as the end of a partition
"""

from __future__ import annotations

from bisect import bisect_right
from typing import Annotated, Literal, NamedTuple

import msgspec
from msgspec import Meta

from checkers.checker import Options
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import FOREVER, Span, without
from checkers.history import Header

CHECK = "read_only"
SECOND = 1_000_000_000
TIMER_NS = 250_000_000
"""A timer may be so late.  A replayed message may also be so much newer than the last one that a node has heard."""
ROUND_TRIP_SHARE = 0.25
"""A link or a disk is good if a round trip or a sync takes less than this share of the time to detect."""
SYNCS_IN_A_ROW = 10
"""A node may sync so often before it sends its next message."""

Size = Literal["n - f", "majority"]
Seconds = Annotated[float, Meta(gt=0, le=300)]


class QuorumOptions(Options, frozen=True, kw_only=True):
    """`size`, `detect_s` and `recover_s` are those of the table `[quorum]` in the subject's file.

    With `elects`, only a leader may take writes, and a side has `detect_s` plus `recover_s` to elect one.  Such a
    subject need not answer reads without a quorum.  With `both_sides`, a run is unknown unless clients have met a side
    without a quorum, and a side with one.
    """

    size: Size = "n - f"
    detect_s: Seconds = 1.0
    recover_s: Seconds = 5.0
    elects: bool = False
    both_sides: bool = False


class Apart(NamedTuple):
    """A time in which a node ran without a quorum.  From `due` on it must refuse."""

    begin: int
    due: int
    end: int


def claimed_quorum(header: Header) -> QuorumOptions | None:
    options = next((check.options for check in header.checks if check.name == CHECK), None)
    return None if options is None else msgspec.convert(options, QuorumOptions)


class QuorumTimes:
    """`apart` and `serving` have the times of each correct node, in order."""

    def __init__(self, evidence: Evidence, claim: QuorumOptions) -> None:
        header = evidence.header
        members = len(header.nodes)
        self.size = members // 2 + 1 if claim.size == "majority" else members - header.faulty
        self._evidence = evidence
        self._detect_ns, self._recover_ns = int(claim.detect_s * SECOND), int(claim.recover_s * SECOND)
        self.apart: dict[int, list[Apart]] = {node: [] for node in evidence.correct}
        self.serving: dict[int, list[Span]] = {node: [] for node in evidence.correct}
        if evidence.nodes_under("member"):  # the quorum changes with the members, at times that no event has
            return
        self._find_apart()
        if self._is_good_without_faults():
            self._find_serving(elects=claim.elects)

    def must_refuse(self, op: Operation) -> Apart | None:
        """Return the time without a quorum in which the whole request lay, if the node had to know of it."""
        times = self.apart.get(op.node, ())
        return next((apart for apart in times if apart.due <= op.start_ns and op.end_ns <= apart.end), None)

    def must_serve(self, op: Operation) -> Span | None:
        """Return the time with a quorum in which the whole request lay, if the node had to serve in it."""
        spans = self.serving.get(op.node, [])
        index = bisect_right(spans, Span(op.start_ns, FOREVER)) - 1
        return spans[index] if index >= 0 and op.end_ns <= spans[index].end else None

    def _find_apart(self) -> None:
        """A restart or a pause begins the time to detect anew.  Messages that are under way put it off."""
        header, reach = self._evidence.header, self._evidence.reach
        if any(entry.rate_kb_s for entry in header.faults):  # a narrow link may hold messages for any time
            return
        latency_ms = header.network.latency_ms + self._most_added_latency_ms()
        allowed_ns = self._detect_ns + TIMER_NS + int(2 * latency_ms * 1e6)
        for node, spans in reach.on_smaller_side(self.size).items():
            if node in self.apart:
                running = (piece for span in spans for piece in without(span, reach.still(node)))
                self.apart[node] = [Apart(max(0, begin), max(0, begin) + allowed_ns, end) for begin, end in running]

    def _most_added_latency_ms(self) -> float:
        """Return the most latency that the faults have added at any one time."""
        latencies = {entry.id: entry.latency_ms for entry in self._evidence.header.faults}
        in_force: dict[str, float] = {}
        most = 0.0
        for _, event in self._evidence.faults:
            if event.stage == "injected":
                in_force[event.fault] = latencies.get(event.fault, 0.0)
                most = max(most, sum(in_force.values()))
            elif event.stage in ("lifted", "skipped"):
                in_force.pop(event.fault, None)
        return most

    def _is_good_without_faults(self) -> bool:
        header = self._evidence.header
        sync_ns = header.plan.get("cluster", {}).get("disk_sync_ns_max", 0)
        has_quick_disks = SYNCS_IN_A_ROW * sync_ns < ROUND_TRIP_SHARE * self._detect_ns
        return has_quick_disks and not header.network.loss and self._spare_ns() > 0

    def _spare_ns(self) -> int:
        return int(ROUND_TRIP_SHARE * self._detect_ns - 2 * self._evidence.header.network.latency_ms * 1e6)

    def _find_serving(self, *, elects: bool) -> None:
        settle_ns = self._recover_ns + TIMER_NS
        connected = self._evidence.reach.connected(self.size, settle_ns=settle_ns, slow_ns=self._spare_ns())
        changes = [event.t for _, event in self._evidence.faults] if elects else []
        elections = [Span(t, t + self._detect_ns + settle_ns) for t in sorted(changes)]
        for node in self.serving:
            self.serving[node] = [piece for span in connected[node] for piece in without(span, elections)]


def is_write(op: Operation, header: Header) -> bool:
    """Whether a client asks for a change.  A user's workload names its own reads."""
    reads = next((entry.reads for entry in header.objects if entry.name == op.object), ())
    return bool(op.object) and op.writes and op.action not in reads and not op.invoke.reads_by_value
