"""A part of `visibility`: the commit of a batch has the effect of the request's operations, one after the other.

Both are applied to an empty object.  The request gets the type's meaning, with each operation having seen those before
it.  The commit gets the type's fold, in which an operation has seen only those that it names.  So this finds a node
that reorders a batch, and one that resolves each operation against the state before the batch.

A commit with more or fewer operations on the object than the request is not judged, because a node may join requests,
or leave out an operation that changes nothing.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from checkers.evidence.commits import Commit
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.types import TYPES, DataType
from checkers.types.fold import in_order
from checkers.types.update import Update
from checkers.verdict import Anomaly
from checkers.words import short

ANOMALY = "batch-out-of-order"


def out_of_order(evidence: Evidence) -> Iterator[Anomaly]:
    """One anomaly for each object of an acknowledged batch on which the commit has another effect than the request."""
    types = {entry.name: TYPES[entry.type] for entry in evidence.header.objects if entry.type in TYPES}
    batches: dict[tuple[int, str], list[Operation]] = {}
    for one in evidence.operations:
        if one.invoke.request is not None and one.ok and one.object in types and one.node in evidence.correct:
            batches.setdefault((one.invoke.request, one.object), []).append(one)
    for (_, name), batch in batches.items():
        commit = evidence.commits.get(batch[0].complete.commit or "")
        if commit is not None and len(batch) > 1:
            yield from _judge(name, types[name], sorted(batch, key=lambda one: one.invoked_at), commit)


def _judge(name: str, kind: DataType, batch: Sequence[Operation], commit: Commit) -> Iterator[Anomaly]:
    committed = [(place, one) for place, one in enumerate(commit.data["operations"]) if one["object"] == name]
    if len(committed) != len(batch):
        return
    fold = kind.fold()
    for place, operation in committed:
        fold.take(operation, place, commit.data)
    updates = [Update((one.action, one.value), number, past=(1 << number) - 1) for number, one in enumerate(batch)]
    expected, found = kind.meaning(updates), fold.value()
    if kind.shows == "elements":
        expected, found = in_order(expected), in_order(found)
    if found == expected:
        return
    node, actions = batch[0].node, short(", ".join(one.action for one in batch))
    message = f"{name}: node {node} acknowledged the batch {actions}, which in its order gives {short(expected)}"
    message += f"; its commit {commit.id[:12]} gives {short(found)}"
    events = [*(one.invoked_at for one in batch), batch[-1].number]
    yield Anomaly(ANOMALY, message, events, {"nodes": [node], "object": name})
