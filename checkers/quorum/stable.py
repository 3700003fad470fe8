"""Stable writes and quorum reads: a stable write is never lost, and every later quorum read sees it.

    `stable-write-lost`  the final read of a core node lacks a stable write. It does not include the write's commit, or
                         lacks the added element although no remove can have removed it (`Elements.protected`).
    `certificate-of-another-write`   a stable write was acknowledged with a commit that does not contain it. An
                                     operation in a commit counts for one write only.
    `stale-quorum-read`  a quorum read began after a stable write was acknowledged, and does not include its commit

Core nodes are the correct nodes that must become equal after the heal.

Each stable write has a certificate.  It says that q members, a quorum, have the commit and its past on disk.  A quorum
read reconciles with q members.  Two quorums share 2q - n > f members.  So at least one member that kept the commit
answers the read, as long as at most f members are Byzantine or lost their disks (Malkhi and Reiter, "Byzantine quorum
systems", 1998).

Unknown: a final read of a core node is missing; no quorum read was answered; a final read, or most of the stable writes
or quorum reads, have commits that no author reported.  Complexity: O(chains) a commit, a read, and a write and core
node.  Cannot see: writes and reads whose commits no author reported.  They are counted.
"""

from __future__ import annotations

from collections import Counter
from operator import attrgetter
from typing import Any, NamedTuple

from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import FOREVER
from checkers.history import Element, HistoryError, as_set_read
from checkers.types import TYPES
from checkers.verdict import Anomaly, Doubt
from checkers.words import short

_CLOCK = tuple[int, ...]


class _Final(NamedTuple):
    """A final read, the commits that it includes, and the elements that it shows if it reads a set."""

    read: Operation
    clock: _CLOCK | None
    members: frozenset[Element] | None


class StableWrites:
    """Judges whether stable writes last, and whether quorum reads see them.

    `writes` and `reads` are those that correct nodes answered ok.  After `judge`, `notes` and `unknown` say what limits
    the evidence.
    """

    def __init__(self, evidence: Evidence) -> None:
        self._evidence = evidence
        self._core = evidence.header.core
        self._commits = evidence.commits
        mine = [one for one in evidence.operations if one.node in evidence.correct]
        reads = [one for one in mine if one.invoke.level == "quorum"]
        self.reads_asked = len(reads)
        self.reads = [one for one in reads if one.ok and one.invoke.action == "read"]
        self.writes = [one for one in mine if one.ok and one.writes and one.invoke.level == "stable"]
        self.notes: list[str] = []
        self.unknown: list[str | Doubt] = []

    def unfounded(self) -> list[Anomaly]:
        """Stable writes that their commit does not contain.  An operation in a commit counts for one write only."""
        left: dict[str, Counter[tuple[str, ...]]] = {}
        found = []
        for write in self.writes:
            invoke, commit = write.invoke, self._commits.get(write.complete.commit or "")
            if commit is None:
                continue
            operations = left.setdefault(commit.id, Counter(map(_operation, commit.data["operations"])))
            asked = (invoke.object, invoke.action, repr(invoke.value))
            operations[asked] -= 1
            if operations[asked] < 0:
                said = (
                    f"{invoke.object}: node {write.node} acknowledged {' '.join(asked[1:])} as stable with commit "
                    f"{commit.id[:12]}, which does not hold it, or held it for another write"
                )
                data = {"node": write.node, "object": invoke.object, "commit": commit.id}
                found.append(Anomaly("certificate-of-another-write", said, [write.number], data))
        return found

    def judge(self) -> list[Anomaly]:
        """Report lost stable writes and stale quorum reads."""
        return [*self._lost(), *self._stale()]

    def _lost(self) -> list[Anomaly]:
        finals = [
            self._final(op)
            for op in self._evidence.operations
            if op.ok and op.invoke.action == "read" and op.invoke.final and op.node in self._core
        ]
        self._doubt_final_reads(finals)
        anomalies = []
        unreported = 0
        for write in self.writes:
            position = self._position(write)
            if position is None:
                unreported += 1
            lacking = [final.read for final in finals if self._lacks(write, position, final)]
            if not lacking:
                continue
            anomaly = self._is_lost(write, lacking)
            may_still_spread = {read.node for read in lacking} != set(self._core)
            if may_still_spread and (busy := self._evidence.too_busy):
                self.unknown.append(busy.about(anomaly.message))
            else:
                anomalies.append(anomaly)
        message = f"the commits of {unreported} stable writes were not reported by their authors"
        if unreported * 2 > len(self.writes):
            self.unknown.append(message)
        elif unreported:
            self.notes.append(message)
        return anomalies

    def _doubt_final_reads(self, finals: list[_Final]) -> None:
        """Add a reason for unknown if the final reads could not show each loss."""
        if not self._core:
            self.unknown.append("there is no core node that has to have the stable writes")
        pairs = {(final.read.node, final.read.invoke.object) for final in finals}
        objects_read = Counter(node for node, _ in pairs)
        missing = [node for node in self._core if objects_read[node] < len(self._evidence.header.objects)]
        if missing and self.writes:
            self.unknown.append(f"a final read of core nodes {missing} is missing")
        first_write_at = min((write.complete.t for write in self.writes), default=FOREVER)
        blind = sum(final.clock is None and final.read.invoke.t > first_write_at for final in finals)
        if blind:
            self.unknown.append(f"{blind} final reads do not name the commits that they include, or name unknown ones")

    def _final(self, read: Operation) -> _Final:
        members = None
        if read.invoke.object in self._evidence.writes:
            shown = as_set_read(read.complete.value)
            if shown.base is not None:
                raise HistoryError(f"op {read.invoke.op} is a final read, and does not stand whole")
            members = frozenset(shown.add)
        return _Final(read, self._clock(read), members)

    def _element_of(self, write: Operation) -> Element | None:
        """The element that the write added to a set, or None."""
        adds = write.invoke.action == "add" and write.invoke.object in self._evidence.writes
        return write.invoke.value if adds else None

    def _lacks(self, write: Operation, position: tuple[int, int] | None, final: _Final) -> bool:
        if final.read.invoke.t < write.complete.t:
            return False
        if position is not None and final.clock is not None and final.clock[position[0]] < position[1]:
            return True
        element, name = self._element_of(write), write.invoke.object
        if final.read.invoke.object != name or final.members is None or element is None:
            return False
        return element not in final.members and self._evidence.writes[name].protected(element, write)

    def _is_lost(self, write: Operation, lacking: list[Operation]) -> Anomaly:
        name, commit, element = write.invoke.object, write.complete.commit, self._element_of(write)
        nodes = sorted({read.node for read in lacking})
        what = f"commit {str(commit)[:12]}" if element is None else f"element {short(element)}"
        said = f"{name}: {what}, acknowledged as stable by node {write.node}, is not on nodes {nodes} in the end"
        data = {"object": name, "commit": commit, "element": element, "nodes": nodes}
        return Anomaly("stable-write-lost", said, [write.number, *(read.number for read in lacking)][:20], data)

    def _stale(self) -> list[Anomaly]:
        """Report quorum reads that do not include a stable write that was acknowledged before they began.

        The reads are judged in the order in which they began.  Each must include, for every chain, the last commit that
        a stable write had certified by then.  A chain is linear, so that commit includes the earlier ones.
        """
        writes = sorted(self.writes, key=attrgetter("complete.t"))
        furthest: dict[int, tuple[int, Operation]] = {}
        found: list[Anomaly] = []
        at = passed_over = 0
        for read in sorted(self.reads, key=attrgetter("invoke.t")):
            while at < len(writes) and writes[at].complete.t < read.invoke.t:
                position = self._position(writes[at])
                if position is not None and position[1] > furthest.get(position[0], (0, None))[0]:
                    furthest[position[0]] = (position[1], writes[at])
                at += 1
            clock = self._clock(read)
            if clock is None:
                passed_over += 1
                continue
            unseen = [write for place, (count, write) in furthest.items() if clock[place] < count]
            if unseen:
                found.append(_stale(read, unseen))
        if passed_over:
            self.notes.append(f"{passed_over} quorum reads of unknown commits were skipped")
        if passed_over * 2 > len(self.reads):
            self.unknown.append("most quorum reads name commits that no author reported")
        return found

    def _clock(self, read: Operation) -> _CLOCK | None:
        return None if read.complete.visible is None else self._commits.reach(read.complete.visible)

    def _position(self, write: Operation) -> tuple[int, int] | None:
        return None if write.complete.commit is None else self._commits.position(write.complete.commit)


def _operation(told: dict[str, Any]) -> tuple[str, ...]:
    """An operation of a commit, in the form of a client's request."""
    return (told["object"], told["action"], repr(TYPES[told["type"]].asked(told)))


def _stale(read: Operation, unseen: list[Operation]) -> Anomaly:
    first = unseen[0]
    ago = (read.invoke.t - first.complete.t) / 1e6
    said = (
        f"{read.invoke.object}: a quorum read on node {read.node} does not see what node {first.node} had acknowledged "
        f"as stable {ago:.1f} ms before it began"
    )
    data = {"nodes": [read.node], "commits": [write.complete.commit for write in unseen]}
    return Anomaly("stale-quorum-read", said, [*(write.number for write in unseen), read.number], data)
