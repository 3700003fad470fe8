"""The requests of the load, with those that never began.  The writes of one request count as one operation."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

import msgspec

from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.history import Header, Level


class Planned(msgspec.Struct, frozen=True, gc=False):
    id: int
    at_ns: int
    node: int
    action: str
    object: str | None = None
    seen: float | None = None
    level: Level = "local"
    request: int | None = None
    closed: bool = False


class _Plan(msgspec.Struct, frozen=True):
    load_ns: int
    operation_timeout_ns: int
    operations: list[Planned]


class Requests(NamedTuple):
    """`ended` has no requests to nodes with a twin.  `patience_ns` is the clients' time-out, 0 if unknown."""

    ended: list[Operation]
    flying: list[Operation]
    never_begun: list[Planned]
    patience_ns: int

    @classmethod
    def of(cls, evidence: Evidence) -> Requests:
        twinned = evidence.nodes_under("twins")
        ended = _one_a_request(op for op in evidence.operations if op.node not in twinned)
        return cls(ended, _one_a_request(evidence.unfinished), *_never_begun(evidence))


def _one_a_request(operations: Iterable[Operation]) -> list[Operation]:
    """One operation of each request that a client has sent."""
    asked = [one for one in operations if one.invoke.by_client]
    return [*{_request(one.invoke.op, one.invoke.request): one for one in asked}.values()]


def _request(operation: int, request: int | None) -> int | tuple[int]:
    """A key that only the operations of one request have in common."""
    return operation if request is None else (request,)


def _never_begun(evidence: Evidence) -> tuple[list[Planned], int]:
    """The operations that clients should have begun during the load and did not, and the clients' time-out.

    Empty if the header has no plan, or if the run was stopped early.
    """
    due, patience_ns = _due_early(evidence.header)
    if evidence.begun("heal") is None:
        return [], patience_ns
    begun = {_request(one.invoke.op, one.invoke.request) for one in (*evidence.operations, *evidence.unfinished)}
    waiting = {request: one for one in due if (request := _request(one.id, one.request)) not in begun}
    return [*waiting.values()], patience_ns


def _due_early(header: Header) -> tuple[list[Planned], int]:
    try:
        plan = msgspec.convert(header.plan, _Plan)
    except msgspec.ValidationError:
        return [], 0
    patience = plan.operation_timeout_ns
    clients = [one for one in plan.operations if one.seen is None and one.action != "digest" and one.object != ""]
    return [one for one in clients if one.at_ns <= plan.load_ns - patience and not one.closed], patience
