"""Visibility: a read shows the result of the operations that it includes, and a node does not forget commits.

Every read names its heads, the last commits that its value was computed from.  It includes these commits and all that
they depend on.  The authors reported what is in their commits, so the checker can compute the value again.
It compares these reports with what the clients have sent and read.

    `wrong-value`         a read does not show the value that the included commits give
    `went-backwards`      a read does not include a commit that an earlier read of the node included
    `own-write-unseen`    a node acknowledged a write, and a read of this node that began afterwards does not include it
    `seen-and-left`       an operation does not name an earlier one that its node had seen and that it had to replace or
                          remove.  An earlier one that another operation may have replaced first does not count
    `batch-out-of-order`  the commit of a request with several operations has another effect than they have one after
                          the other
    `unrequested-write`   the commits of correct nodes have a write more often than clients have sent it.  A write that
                          was refused does not count as sent
    `write-not-in-commit` a write was acknowledged with a commit that does not contain it, although it would change the
                          object
    `wrong-effect`        the answer to a write says that it took away another number of earlier operations than it
                          names in its commit

`went-backwards` and `own-write-unseen` break "monotonic reads" and "read your writes" (Terry et al., "Session
guarantees", PDIS 1994).  A read that began before another read of its node was answered may be older.  After the loss
of a disk, the node's earlier reads and writes no longer count.

Unknown: no read names heads, or most reads name commits that no author reported.

Cannot see: a read that names too few heads and shows their value.

For maintainers: `checkers.types` defines the operations, and shares no code with the mesh.  Complexity: O(1) a commit
and node, O(size) a read of a set.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from operator import itemgetter
from typing import Any

from msgspec import Struct

from checkers.checker import Checker, Options
from checkers.evidence.elements import SetState
from checkers.evidence.evidence import Evidence, in_order
from checkers.evidence.operations import Operation
from checkers.evidence.views import Graph, View
from checkers.evidence.wipes import Wipe
from checkers.types import TYPES
from checkers.values import batches, replacing, requested
from checkers.verdict import Anomaly, CheckResult, result

NAME = "visibility"


def check(evidence: Evidence, options: Options) -> CheckResult:
    """Invalid with any anomaly.  Unknown if no read could be checked."""
    # These come first, so that their tables are freed before the judge makes its own.
    of_commits = [*replacing.seen_and_left(evidence), *requested.differences(evidence)]
    judge = _Judge(evidence)
    for one in in_order(evidence.wipes.told, evidence.operations):
        if isinstance(one, Wipe):
            judge.on_wipe(one)
        elif one.ok and one.invoke.object in judge.types:
            judge.on_operation(one)
    judge.judge_values([*judge.views])
    judge.anomalies += [*of_commits, *batches.out_of_order(evidence)]
    anomalies = sorted(judge.anomalies, key=lambda one: one.events[-1])
    notes = [f"{count} reads {why} were skipped" for why, count in judge.passed_over.items() if count]
    unknown = [] if judge.checked else ["no read named commits by which it could be checked"]
    if 0 < judge.checked < judge.passed_over["of unknown commits"]:
        unknown.append("most reads name commits that no author reported")
    figures = {"reads_checked": judge.checked, "commits": len(evidence.commits)}
    return result(NAME, anomalies, unknown=unknown, notes=notes, figures=figures)


class _Read(Struct, gc=False):
    """A read that included the first `commits` commits of its node's view.  -1 if its value is not judged."""

    operation: Operation
    commits: int


class _Written(Struct, gc=False):
    """An operation of a commit, and its place in the commit."""

    commit: int
    place: int
    operation: dict[str, Any]
    data: dict[str, Any]


class _Judge:
    """Follows which commits the reads of each node include, and judges the reads.

    The values are judged afterwards, one object after the other.  Otherwise the CPU would spend most of its time
    on waiting for memory.
    """

    def __init__(self, evidence: Evidence) -> None:
        self.types = {entry.name: entry.type for entry in evidence.header.objects}
        self.anomalies: list[Anomaly] = []
        self.checked = 0
        self.passed_over = Counter({"without heads": 0, "of unknown commits": 0, "overlapping": 0})
        self.views: dict[int, View] = {}
        self._graph = Graph(evidence.commits)
        self._pending = evidence.wipes.pending
        self._wiped: dict[int, int] = {}  # the time of each node's last wipe
        self._reads: dict[int, dict[str, list[_Read]]] = {}
        self._sets: defaultdict[tuple[int, str], SetState] = defaultdict(SetState)
        self._own: dict[int, list[Operation]] = {}  # acknowledged writes that no read of the node has included yet
        self._written: dict[str, list[_Written]] = {name: [] for name in self.types}
        for number, commit in enumerate(evidence.commits):
            for place, operation in enumerate(commit.data["operations"]):
                if self.types.get(operation["object"]) == operation["type"]:
                    written = _Written(number, place, operation, commit.data)
                    self._written[operation["object"]].append(written)

    def on_wipe(self, wipe: Wipe) -> None:
        """Forget the node's earlier reads and writes, because it lost its disk."""
        self._replace_view(wipe.node)
        self._own.pop(wipe.node, None)
        self._wiped[wipe.node] = wipe.until

    def on_operation(self, operation: Operation) -> None:
        """Judge an answered read.  Remember an acknowledged write, which later reads must include."""
        if operation.invoke.action == "read":
            count = self._on_read(operation)
            reads = self._reads.setdefault(operation.invoke.node, {})
            reads.setdefault(operation.invoke.object, []).append(_Read(operation, count))
        elif operation.complete.commit is not None and not self._spans_wipe(operation):
            self._own.setdefault(operation.invoke.node, []).append(operation)

    def _spans_wipe(self, operation: Operation) -> bool:
        """Whether the answer may have been on its way while the node lost its disk."""
        return operation.invoke.t < self._wiped.get(operation.invoke.node, operation.invoke.t)

    def _on_read(self, operation: Operation) -> int:
        """Judge which commits a read includes.  Returns their number, or -1 if the read's value is not to be judged."""
        node, visible = operation.invoke.node, operation.complete.visible
        if visible is None:
            self.passed_over["without heads"] += 1
            return -1
        if self._spans_wipe(operation):
            self.passed_over["overlapping"] += 1
            return -1
        view = self.views.get(node) or self._replace_view(node)
        heads = frozenset(map(self._graph.number, visible))
        new = view.unseen(heads)
        if new is None:
            self.passed_over["of unknown commits"] += 1
            return -1
        backwards = False
        if not view.move(heads, new):
            if operation.invoke.t <= view.answered:
                view.forget(new)
                self.passed_over["overlapping"] += 1
                return -1
            backwards = not self._pending.after(operation.number)
            if backwards:
                said = f"node {node} had seen commits that it no longer sees in a read of {operation.invoke.object}"
                self._found("went-backwards", said, operation)
            view = self._replace_view(node)
            view.move(heads, view.unseen(heads) or [])
        view.answered = max(view.answered, operation.complete.t)
        self.checked += 1
        return -1 if backwards or self._lacks_own_writes(view, operation) else view.count

    def _replace_view(self, node: int) -> View:
        self.judge_values([node])
        self.views[node] = View(self._graph)
        return self.views[node]

    def judge_values(self, nodes: list[int]) -> None:
        """Judge the values that these nodes have shown since the last call, before their views are replaced."""
        reads = {node: self._reads.pop(node) for node in nodes if node in self._reads}
        for name in self.types if reads else ():
            for node, some in reads.items():
                if name in some:
                    self._judge_object(node, name, some[name])

    def _judge_object(self, node: int, name: str, reads: list[_Read]) -> None:
        kind = TYPES[self.types[name]]
        fold = kind.fold()
        coming = self._included(node, name) if any(one.commits > 0 for one in reads) else []
        for read in reads:
            operation, count = read.operation, read.commits
            shown = operation.complete.value
            if kind.shows == "elements":
                state = self._sets[node, name]
                state.follow(operation)
                shown = state.members
            if count < 0:
                continue
            while coming and coming[-1][0] < count:
                _, written = coming.pop()
                fold.take(written.operation, written.place, written.data)
            problem = fold.differs(shown)
            if problem is not None:
                self._found("wrong-value", f"{name}: node {node} {problem}", operation)

    def _included(self, node: int, name: str) -> list[tuple[int, _Written]]:
        """The operations on an object that the node's reads have included, the first one last."""
        place = self.views[node].place
        found = [(at, one) for one in self._written[name] if (at := place[one.commit]) >= 0]
        return sorted(found, key=itemgetter(0), reverse=True)

    def _lacks_own_writes(self, view: View, operation: Operation) -> bool:
        node, begun = operation.invoke.node, operation.invoke.t
        unseen = [one for one in self._own.get(node, ()) if not view.includes(one.complete.commit)]
        if not unseen:
            self._own.pop(node, None)
            return False
        late = [one for one in unseen if one.complete.t < begun]
        self._own[node] = [one for one in unseen if one.complete.t >= begun]
        if not late or self._pending.after(operation.number):
            return False
        writes = "a write" if len(late) == 1 else f"{len(late)} writes"
        said = f"node {node} does not see {writes} that it had acknowledged before the read began"
        self._found("own-write-unseen", said, operation, *(one.number for one in late[:5]))
        return True

    def _found(self, name: str, said: str, operation: Operation, *events: int) -> None:
        data = {"nodes": [operation.invoke.node], "object": operation.invoke.object}
        self.anomalies.append(Anomaly(name, said, [*events, operation.number], data))


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=(
        "wrong-value",
        "went-backwards",
        "own-write-unseen",
        replacing.ANOMALY,
        batches.ANOMALY,
        requested.UNREQUESTED,
        requested.NOT_COMMITTED,
        requested.WRONG_EFFECT,
    ),
    usual=lambda run: not run.types.isdisjoint(TYPES),
    offers="visibility",
)
