"""Converts a client's request to the operations of one commit.

An operation must have the same effect on every replica.  So its details are resolved here with the state of this node,
for example the dots that a remove removes.

Each operation of a batch has seen those before it, so the batch has the effect of its operations one after the other.
The node's objects must not change yet, because a later operation may be refused, and a copy of a large object would
take long.  So the batch is also applied to empty objects.  An operation names what it finds in both.

Each write to a register gets the time that this register needs, so a wrong clock affects only the registers that it has
written.  The time follows from the state before the batch.  So two writes to one register have the same time, and the
second one wins by its index.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Any, NamedTuple

from msgspec.structs import replace

from knhk_mesh.crdt import CrdtType, InvalidOperation, Stamp, type_called
from knhk_mesh.crdt.crdt_type import Scope
from knhk_mesh.crdt.write_time import WriteTime, time_after
from knhk_mesh.formats.commits import BODY_BYTES_MAX, OPERATIONS_MAX, Operation, check_operation, fits_a_commit
from knhk_mesh.ledger.named_dots import THIS_COMMIT, send_dots_ahead
from knhk_mesh.ledger.state import ObjectKey, VersionedState
from knhk_mesh.requests import ClientOperation


class Prepared(NamedTuple):
    """The operations of a commit, and the dots that go ahead of it (`named_dots`).

    `resolved` has for each operation what the client is told about it (`CrdtType.resolved`).  `time` is empty unless
    the commit writes a register.
    """

    operations: list[Operation]
    dots_ahead: list[bytes]
    resolved: tuple[dict[str, int], ...]
    time: WriteTime


def prepare_operations(state: VersionedState, asked: Sequence[ClientOperation], wall_ns: int) -> Prepared:
    """The commit that does what a client `asked`, when the wall clock shows `wall_ns`.  Raises InvalidOperation."""
    if not asked:
        raise InvalidOperation("operations: at least one")
    if len(asked) > OPERATIONS_MAX:
        raise _too_large()
    batch = _Batch(state)
    operations: list[Operation] = []
    for index, one in enumerate(asked):
        try:
            operations.append(batch.prepare(one, index))
        except InvalidOperation as error:
            raise InvalidOperation(f"operations[{index}]: {error}") from None
    resolved = tuple(type_called(one.type).resolved(one.action, one.value) for one in operations)
    operations, time = _with_times(operations, [_time_of(state, one, wall_ns) for one in asked])
    if fits_a_commit(operations, time):
        return Prepared(operations, [], resolved, time)
    operations, dots_ahead = send_dots_ahead(operations)
    if not fits_a_commit(operations, time):
        raise _too_large()
    return Prepared(operations, dots_ahead, resolved, time)


def _time_of(state: VersionedState, asked: ClientOperation, wall_ns: int) -> WriteTime:
    """The time of a valid operation.  It is empty unless the operation writes a register."""
    seen = state.shown(asked.type, asked.object).time_to_exceed(asked.action, asked.value)
    return () if seen is None else time_after(seen, wall_ns)


def _with_times(operations: list[Operation], times: list[WriteTime]) -> tuple[list[Operation], WriteTime]:
    """The operations, and the most frequent of their `times` for the commit.  Only the other times take more bytes."""
    counts = Counter(time for time in times if time)
    usual = max(counts, key=counts.__getitem__, default=())
    pairs = zip(operations, times, strict=True)
    return [one if time in ((), usual) else replace(one, time=time) for one, time in pairs], usual


def _too_large() -> InvalidOperation:
    limits = f"{OPERATIONS_MAX} operations and {BODY_BYTES_MAX} bytes"
    return InvalidOperation(f"operations: more than a commit holds, which is {limits}")


class _Batch:
    """Prepares the operations of one request, in their order."""

    def __init__(self, state: VersionedState) -> None:
        self._state = state
        self._objects: dict[ObjectKey, CrdtType] = {}  # with only the operations of this batch
        self._cleared: set[tuple[ObjectKey, Scope]] = set()  # where the batch has named all that the node had

    def prepare(self, asked: ClientOperation, index: int) -> Operation:
        key = (asked.type, asked.object)
        kind = type_called(asked.type)
        if key not in self._objects:
            self._objects[key] = kind()
        of_batch = self._objects[key]
        value: Any = of_batch.prepare(asked.action, asked.value)
        operation = Operation(asked.object, asked.type, asked.action, value)
        check_operation(operation)
        if kind.NAMES_SEEN:
            of_batch.apply(asked.action, value, Stamp(clock=0, author=b"", dot=(THIS_COMMIT, index)))
        scope = kind.scope(asked.action, asked.value)
        if scope is None or self._is_cleared(key, scope):
            return operation
        self._cleared.add((key, scope))
        of_node: Any = self._state.shown(*key).prepare(asked.action, asked.value)
        # THIS_COMMIT is the least id, so the dots still ascend.
        return replace(operation, value=[asked.value, [*value[1], *of_node[1]]])

    def _is_cleared(self, key: ObjectKey, scope: Scope) -> bool:
        """Whether an earlier operation had this scope or a wider one, such as the key of the map around it."""
        return any((key, scope[:length]) in self._cleared for length in range(1, len(scope) + 1))
