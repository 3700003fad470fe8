"""The dots that an operation names, where its commit cannot hold them as they are.

A remove names each add that it takes away, by the id of the add's commit.  Two cases need more:

    * The add is in the same commit.  A commit's id is a hash of its body, so the body cannot contain it.  The dot has
      THIS_COMMIT in place of the id.
    * The dots do not fit into the body, because the key has had a thousand updates.  Then they go *ahead*: the commits
      right before it in its chain have only dots, each with the index of the operation that names it.

Commits with dots ahead change no object.  So a peer shows the whole remove or nothing of it, however many commits carry
it.  The result depends only on a commit and its chain, and a node's work stays in proportion to the bytes that it got.
"""

from __future__ import annotations

import struct
from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from knhk_mesh.crdt import TYPES
from knhk_mesh.crdt.dot import COMMIT_ID_BYTES, Dot, sorted_dots
from knhk_mesh.crdt.dotted import DOTS_MAX
from knhk_mesh.formats.commits import Commit, Operation

THIS_COMMIT = bytes(COMMIT_ID_BYTES)

_DOT_AHEAD = struct.Struct(">H32sI")
"""The index of the operation that names the dot, and the dot: a commit's id and an index."""


def send_dots_ahead(operations: Sequence[Operation]) -> tuple[list[Operation], list[bytes]]:
    """The operations without their dots, and the `dots_ahead` of each commit that must come before them."""
    without_dots: list[Operation] = []
    packed: list[bytes] = []
    for index, operation in enumerate(operations):
        if _names_dots(operation):
            asked, dots = operation.value
            packed += [_DOT_AHEAD.pack(index, *dot) for dot in dots]
            without_dots.append(replace(operation, value=[asked, []]))
        else:
            without_dots.append(operation)
    starts = range(0, len(packed), DOTS_MAX)
    return without_dots, [b"".join(packed[start : start + DOTS_MAX]) for start in starts]


def operations_of(commit: Commit, held: Mapping[bytes, Commit]) -> Sequence[Operation]:
    """The operations of `commit`, each with all its dots and their real ids.  `held` has the commit's past, by id."""
    if not commit.operations:
        return ()
    ahead = _dots_ahead_of(commit, held)
    if not ahead and THIS_COMMIT not in commit.wire.body:
        return commit.operations
    operations = list(commit.operations)
    for index, operation in enumerate(operations):
        if not _names_dots(operation):
            continue
        asked, own_dots = operation.value
        dots: set[Dot] = set()
        for commit_id, place in (*own_dots, *ahead.get(index, ())):
            is_earlier_in_commit = commit_id == THIS_COMMIT and place < index
            dots.add((commit.id if is_earlier_in_commit else commit_id, place))
        operations[index] = replace(operation, value=[asked, sorted_dots(dots)])
    return operations


def _dots_ahead_of(commit: Commit, held: Mapping[bytes, Commit]) -> dict[int, list[Dot]]:
    """The dots that have gone ahead of `commit`, by the index of their operation."""
    ahead: dict[int, list[Dot]] = {}
    earlier = held.get(commit.prev)
    while earlier is not None and earlier.dots_ahead and not earlier.operations:
        # Only a Byzantine author ends in the middle of a dot.  All nodes ignore that rest alike.
        whole = len(earlier.dots_ahead) // _DOT_AHEAD.size * _DOT_AHEAD.size
        for index, commit_id, place in _DOT_AHEAD.iter_unpack(earlier.dots_ahead[:whole]):
            ahead.setdefault(index, []).append((commit_id, place))
        earlier = held.get(earlier.prev)
    return ahead


def _names_dots(operation: Operation) -> bool:
    kind = TYPES[operation.type]
    return operation.action in kind.NAMES_SEEN and kind.scope(operation.action, operation.value[0]) is not None
