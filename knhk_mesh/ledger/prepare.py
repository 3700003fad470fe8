"""Converts a client's request to the operations of one commit.

An operation must have the same effect on every replica.  So its details are resolved here with the state of this node,
for example the dots that a remove removes.
"""

from __future__ import annotations

from collections.abc import Sequence

from knhk_mesh.crdt import InvalidOperation, type_called
from knhk_mesh.formats.commits import BODY_BYTES_MAX, OPERATIONS_MAX, Operation, check_operation, fits_a_commit
from knhk_mesh.ledger.state import VersionedState
from knhk_mesh.requests import ClientOperation


def prepare_operations(
    state: VersionedState, asked: Sequence[ClientOperation]
) -> tuple[list[Operation], tuple[dict[str, int], ...]]:
    """The operations of a commit that does what a client `asked`.  Raises InvalidOperation.

    Also returns for each one what the client is told about it (`CrdtType.resolved`).
    """
    operations: list[Operation] = []
    resolved: list[dict[str, int]] = []
    for index, one in enumerate(asked):
        try:
            value = state.shown(one.type, one.object).prepare(one.action, one.value)
            operation = Operation(one.object, one.type, one.action, value)
            check_operation(operation)
        except InvalidOperation as error:
            raise InvalidOperation(f"operations[{index}]: {error}") from None
        operations.append(operation)
        resolved.append(type_called(one.type).resolved(one.action, value))
    if not operations:
        raise InvalidOperation("operations: at least one")
    if not fits_a_commit(operations):
        limits = f"{OPERATIONS_MAX} operations and {BODY_BYTES_MAX} bytes"
        raise InvalidOperation(f"operations: more than a commit holds, which is {limits}")
    return operations, tuple(resolved)
