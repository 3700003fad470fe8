"""A part of `visibility`: an operation names each earlier one that its node had seen, and that it must replace.

The value of a read is computed from the names in the commits.  So a name that is missing must be found here.

What a node had seen is not only taken from its commit.  It had also seen all that its last read included, if that read
had ended before the write began.  An operation is suspected if it does not name such an earlier one.  It is cleared if
another operation names the earlier one, and does not depend on the suspected one.

An update of a map is an operation at several depths: on the map, and on the value under its key.  A name counts for the
depth at which it replaces, and for all values below.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator
from typing import Any, NamedTuple

from checkers.evidence.commits import Commit
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.types import TYPES
from checkers.types.data_type import DataType
from checkers.types.fold import Dot
from checkers.verdict import Anomaly

ANOMALY = "seen-and-left"
Past = tuple[int, ...]
"""The length of each chain."""


class _Step(NamedTuple):
    """An operation at one depth.  `part` is what it is about, such as an element of a set under a key of a map."""

    part: tuple[Any, ...]
    kind: DataType
    action: str


class _Suspect(NamedTuple):
    commit: Commit
    object: str
    action: str
    depth: int
    left: Dot


def seen_and_left(evidence: Evidence) -> Iterator[Anomaly]:
    """Find the operations that leave an earlier one in force, such as a remove that does not name an add."""
    commits, types = evidence.commits, {entry.name: entry.type for entry in evidence.header.objects}
    seen = _Seen(evidence)
    named: dict[Dot, list[tuple[Commit, int]]] = defaultdict(list)  # by which commit, at which depth
    in_force: dict[tuple[Any, ...], dict[Dot, None]] = defaultdict(dict)
    suspects: list[_Suspect] = []
    for commit in commits:
        for place, operation in enumerate(commit.data["operations"]):
            if types.get(operation["object"]) != operation["type"]:
                continue
            dot = commit.id, place
            for depth, (part, kind, action) in enumerate(_steps(operation)):
                if action in kind.replaces:
                    earlier = in_force[part]
                    for id, at in operation["value"][1]:
                        named[id, at].append((commit, depth))
                        earlier.pop((id, at), None)
                    if earlier and commits.position(commit.id):
                        pasts = seen.before(commit)
                        for left in [*earlier]:
                            if any(_has(past, commits.position(left[0])) for past in pasts):
                                suspects.append(_Suspect(commit, operation["object"], action, depth, left))
                                del earlier[left]
                if action in kind.replaced and not any(at <= depth for _, at in named.get(dot, ())):
                    in_force[part][dot] = None
    nodes = {entry.agent: entry.index for entry in evidence.header.nodes}
    for commit, name, action, depth, left in suspects:
        own, first = commits.position(commit.id), commits.get(left[0])
        naming = [(other, at) for other, at in named.get(left, ()) if at <= depth]
        if any(other is commit and at < depth for other, at in naming):  # its batch has removed the key
            continue
        if first and all(_has(commits.reach([other.id]), own) for other, _ in naming):
            node = nodes[commit.author]
            message = f"{name}: node {node} had seen commit {left[0][:12]}, and its {action} in commit "
            message += f"{commit.id[:12]} does not name operation {left[1]} of it"
            yield Anomaly(ANOMALY, message, [first.number, commit.number], {"nodes": [node], "object": name})


def _steps(operation: dict[str, Any]) -> Iterator[_Step]:
    """Yield the operation at each depth, the outermost first."""
    type, action = operation["type"], operation["action"]
    part: tuple[Any, ...] = (operation["object"],)
    kind = TYPES[type]
    if not kind.replaced:
        return
    value = kind.asked(operation)
    while kind.replaced:
        part += (type, kind.key(value))
        yield _Step(part, kind, action)
        if action != "update":
            return
        _, type, action, value = value
        kind = TYPES[type]


class _Seen:
    """What the authors of commits had seen."""

    def __init__(self, evidence: Evidence) -> None:
        self._evidence = evidence
        self._reads: dict[int, list[Operation]] = defaultdict(list)
        self._writes: dict[str, Operation] = {}  # the first one of each commit
        for op in evidence.operations:
            if op.ok and op.complete.visible is not None and op.action == "read":
                self._reads[op.node].append(op)
            elif op.ok and op.writes and op.complete.commit is not None:
                first = self._writes.setdefault(op.complete.commit, op)
                if op.start_ns < first.start_ns:
                    self._writes[op.complete.commit] = op

    def before(self, commit: Commit) -> list[Past | None]:
        """Return the past that the commit names, and that of its node's last read before it."""
        evidence = self._evidence
        pasts = [evidence.commits.reach(commit.parents)]
        write = self._writes.get(commit.id)
        if write is None:
            return pasts
        reads = self._reads[write.node]
        count = bisect_left(reads, write.start_ns, key=lambda read: read.end_ns)
        if count:
            read, wipes = reads[count - 1], evidence.wipes
            is_lost = wipes.within(write.node, read.start_ns, write.end_ns) or wipes.untold(write.end_ns, write.node)
            if not is_lost:
                pasts.append(evidence.commits.reach(read.complete.visible or ()))
        return pasts


def _has(past: Past | None, position: tuple[int, int] | None) -> bool:
    """Whether the commit at `position` is known to be in `past`."""
    return past is not None and position is not None and past[position[0]] >= position[1]
