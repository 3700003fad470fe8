"""The requests of the load, with those that never began.  The writes of one request count as one operation."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.history import ENDS_LOAD, Header, Level

MORE_LOAD = "more-load"
"""The event of a run whose load goes on after the plan's `enough_ns`."""
LOAD_WAITED = "load-waited"
"""The event after the load has waited for nodes that were still restarting.  Its data is a `LoadWait`."""


class LoadWait(NamedTuple):
    """All that was planned for `at_ns` or later came `for_ns` later."""

    at_ns: int
    for_ns: int


def delayed_by(waits: Iterable[LoadWait], at_ns: int) -> int:
    """Convert a time of the plan to the time of a run with these waits."""
    return at_ns + sum(wait.for_ns for wait in waits if wait.at_ns <= at_ns)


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
    client: str = ""


class PlannedLoad(msgspec.Struct, frozen=True):
    """What checkers read of a plan."""

    load_ns: int
    operation_timeout_ns: int
    operations: list[Planned]
    enough_ns: int | None = None


class Requests(NamedTuple):
    """`ended` has no requests to nodes with a twin.  `patience_ns` is the clients' timeout, 0 if unknown."""

    ended: list[Operation]
    flying: list[Operation]
    never_begun: list[Planned]
    patience_ns: int

    @classmethod
    def of(cls, evidence: Evidence, load: PlannedLoad | None = None) -> Requests:
        """`never_begun` has the requests that were due a whole timeout before the end of the load."""
        load = load or load_as_run(evidence)
        patience_ns = load.operation_timeout_ns
        twinned = evidence.nodes_under("twins")
        ended = _one_a_request(op for op in evidence.operations if op.node not in twinned)
        end_ns = next((event.t for _, event in evidence.faults if ENDS_LOAD in event.evidence), load.load_ns)
        left_out = never_begun(evidence, load, due_by_ns=end_ns - patience_ns)
        return cls(ended, _one_a_request(evidence.unfinished), left_out, patience_ns)


def _one_a_request(operations: Iterable[Operation]) -> list[Operation]:
    """One operation of each request that a client has sent."""
    asked = [one for one in operations if one.invoke.by_client]
    return [*{_request(one.invoke.op, one.invoke.request): one for one in asked}.values()]


def _request(operation: int, request: int | None) -> int | tuple[int]:
    """A key that only the operations of one request have in common."""
    return operation if request is None else (request,)


def planned_load(header: Header) -> PlannedLoad:
    """It is empty if the header has no plan."""
    try:
        return msgspec.convert(header.plan, PlannedLoad)
    except msgspec.ValidationError:
        return PlannedLoad(0, 0, [])


def load_as_run(evidence: Evidence) -> PlannedLoad:
    """The planned load, without the part that the run did not need.  Only then does it have an `enough_ns`."""
    load = _after_waits(planned_load(evidence.header), evidence)
    end_ns = load.enough_ns
    if end_ns is None or end_ns >= load.load_ns or any(evidence.told(MORE_LOAD)):
        return PlannedLoad(load.load_ns, load.operation_timeout_ns, load.operations)
    operations = [planned for planned in load.operations if planned.at_ns < end_ns]
    return PlannedLoad(end_ns, load.operation_timeout_ns, operations, end_ns)


def _after_waits(load: PlannedLoad, evidence: Evidence) -> PlannedLoad:
    """The load with the times at which its operations really became due."""
    waits = [LoadWait(event.data["at_ns"], event.data["for_ns"]) for event in evidence.told(LOAD_WAITED)]
    if not waits:
        return load
    operations = [replace(planned, at_ns=delayed_by(waits, planned.at_ns)) for planned in load.operations]
    enough_ns = load.enough_ns and delayed_by(waits, load.enough_ns)
    return replace(load, load_ns=delayed_by(waits, load.load_ns), operations=operations, enough_ns=enough_ns)


def never_begun(evidence: Evidence, load: PlannedLoad, *, due_by_ns: int) -> list[Planned]:
    """The requests of an open load that were due by this time, and that no client began.

    Empty if the run was stopped early.
    """
    if evidence.begun("heal") is None:
        return []
    of_clients = [one for one in load.operations if one.seen is None and one.action != "digest" and one.object != ""]
    due = [one for one in of_clients if one.at_ns <= due_by_ns and not one.closed]
    begun = {_request(one.invoke.op, one.invoke.request) for one in (*evidence.operations, *evidence.unfinished)}
    waiting = {request: one for one in due if (request := _request(one.id, one.request)) not in begun}
    return [*waiting.values()]
