"""A part of `visibility`: the commits of correct nodes have the writes that clients have sent, and no others.

The value of a read is computed from what the authors report.  So a node that changes, repeats or drops a write before
it signs the commit would agree with itself.  The harness knows the requests, and compares the commits with them.

Any node may commit a request, and a commit may join requests.  A node may leave out an operation that changes nothing,
so only actions that always change their object must be in the commit.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator
from itertools import chain
from typing import Any

from checkers.evidence.commits import Commit
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.types import TYPES
from checkers.verdict import Anomaly
from checkers.words import short

UNREQUESTED, NOT_COMMITTED, WRONG_EFFECT = "unrequested-write", "write-not-in-commit", "wrong-effect"
Write = tuple[str, str, Any]
"""An object, an action and a client's value."""


def differences(evidence: Evidence) -> Iterator[Anomaly]:
    if not evidence.header.plan:  # only a history that the harness has recorded is known to have all requests
        return
    types = {entry.name: entry.type for entry in evidence.header.objects if entry.type in TYPES}
    nodes = {entry.agent: entry.index for entry in evidence.header.nodes}
    requests: Counter[Write] = Counter()
    acknowledged: dict[str, list[tuple[Write, Operation]]] = defaultdict(list)
    for op in chain(evidence.operations, evidence.unfinished, evidence.recovery):
        if op.object in types and op.writes and op.outcome != "fail":
            write = op.object, op.action, _frozen(op.value)
            requests[write] += 1
            if op.ok and op.complete.commit:
                acknowledged[op.complete.commit].append((write, op))
    for commit in evidence.commits:
        node = nodes[commit.author]
        if node not in evidence.correct:
            continue
        counts_of_names: dict[Write, set[int]] = defaultdict(set)
        for write, names in _writes_of(commit, types):
            counts_of_names[write].add(names)
            requests[write] -= 1
            if requests[write] < 0:
                yield _unrequested(node, commit, write)
        for write, op in acknowledged.get(commit.id, ()):
            counts = counts_of_names.get(write)
            replaced = op.result.get("dots") if isinstance(op.result, dict) else None
            if counts is None and _always_changes(types[op.object], op.action):
                yield _wrong_answer(NOT_COMMITTED, op, commit, "which does not contain it")
            elif counts is not None and isinstance(replaced, int) and replaced not in counts:
                problem = f"in which it takes away {min(counts)} earlier operations; the answer says {replaced}"
                yield _wrong_answer(WRONG_EFFECT, op, commit, problem)


def _always_changes(type: str, action: str) -> bool:
    """Such an operation stays in force until another one names it.  The other types have checkers of their own."""
    return action in TYPES[type].replaced and action != "disable"


def _writes_of(commit: Commit, types: dict[str, str]) -> Iterator[tuple[Write, int]]:
    """Yield each write, with the number of earlier operations that it names."""
    for operation in commit.data["operations"]:
        if types.get(operation["object"]) == operation["type"]:
            kind, action = TYPES[operation["type"]], operation["action"]
            names = len(operation["value"][1]) if action in kind.names_seen else 0
            yield (operation["object"], action, _frozen(kind.asked(operation))), names


def _frozen(value: Any) -> Any:
    return tuple(map(_frozen, value)) if isinstance(value, list | tuple) else value


def _wrong_answer(name: str, op: Operation, commit: Commit, problem: str) -> Anomaly:
    message = f"{op.object}: node {op.node} acknowledged {op.action} {short(op.value)} with commit {commit.id[:12]}"
    events = sorted([commit.number, op.number])
    return Anomaly(name, f"{message}, {problem}", events, {"nodes": [op.node], "object": op.object})


def _unrequested(node: int, commit: Commit, write: Write) -> Anomaly:
    name, action, value = write
    message = f"{name}: commit {commit.id[:12]} of node {node} has {action} {short(value)}, "
    message += "more often than clients have sent it without a refusal"
    return Anomaly(UNREQUESTED, message, [commit.number], {"nodes": [node], "object": name})
