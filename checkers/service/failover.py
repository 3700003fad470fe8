"""Failover: while any one node is away, the other nodes serve.

    `no-failover`  under the fault `failover`, a read or a new write did not succeed on the other nodes, although all
                   other faults were lifted, and a deadline had passed.  If several nodes served during the load, and
                   not only a leader, each of them must serve again.  Otherwise one node is enough.  It is also an
                   anomaly if none of the other nodes serves a key that the load has used

With `claimed = false`, the anomaly is only a note.  It is also a note if the cluster later needed the adapter's
`recover`, because earlier faults may then be why it did not serve.

Unknown: the machine had no idle CPU for half of the time waited.

Cannot see: the writes of a user's workload; a node that the load has never asked.

For maintainers: The figure `served` says whether the others served.  See `evidence.serving` and `repeated_load`.
Complexity: O(1) an operation.
"""

from __future__ import annotations

from collections.abc import Iterator

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import Span
from checkers.history import FaultEntry
from checkers.service import repeated_load
from checkers.service.errors import frequent_errors
from checkers.traits import Property, Traits
from checkers.verdict import Anomaly, CheckResult, Doubt, result
from checkers.words import nodes

NAME = "failover"
NO_FAILOVER = "no-failover"
SERVED = "served"
CLAIM = "majority = true in the subject file claims that the others serve while any one node is away"


class FailoverOptions(Options, frozen=True, kw_only=True):
    """With `claimed`, the subject must fail over.  `by_majority` says that `majority = true` has made that claim."""

    claimed: bool = True
    by_majority: bool = False


def check(evidence: Evidence, options: FailoverOptions) -> CheckResult:
    """Invalid if the other nodes did not serve while one was away."""
    anomalies: list[Anomaly] = []
    unknown: list[Doubt] = []
    notes: list[str] = []
    figures: dict[str, bool] = {}
    needed_an_operator = any(evidence.told("recover"))
    for fault, requests in _requests_by_fault(evidence):
        failed = _unserved(evidence, requests)
        if not failed:
            figures.setdefault(SERVED, True)
            continue
        message = _message(fault, failed)
        if needed_an_operator:
            notes.append(f"{message}; but the cluster needed the adapter's recover even with all its nodes")
            continue
        busy = evidence.starvation(Span(requests[0].start_ns, failed[-1].end_ns))
        if busy and not evidence.are_stuck(failed, {op.node for op in failed}):
            if options.claimed:
                unknown.append(busy.about(message))
            continue
        figures[SERVED] = False
        if options.claimed:
            anomalies.append(_anomaly(fault, failed, f"{message}; {CLAIM}" if options.by_majority else message))
        else:
            notes.append(message)
    return result(NAME, anomalies, unknown=unknown, notes=notes, figures=figures)


def _requests_by_fault(evidence: Evidence) -> Iterator[tuple[FaultEntry, list[Operation]]]:
    for fault in evidence.header.faults:
        if fault.fault != NAME:
            continue
        requests = [op for op in evidence.operations if op.process.startswith(f"nemesis/{fault.id}/")]
        if requests:
            yield fault, sorted(requests, key=lambda op: op.invoked_at)


def client_of(fault: str, request: int | str, node: int) -> str:
    """Return the name under which a node gets all tries of one request."""
    return f"nemesis/{fault}/{request}/{node}"


def each_must_serve(evidence: Evidence, type: str, action: str) -> frozenset[int]:
    """Return the nodes that must serve this action unless they are away.  It is empty if any one node is enough."""
    serving = evidence.serving(type, action)
    return serving.nodes.intersection(evidence.header.core) if serving.side_by_side else frozenset()


def _unserved(evidence: Evidence, requests: list[Operation]) -> list[Operation]:
    """Return the failed tries of the last request, if it was not served.  No other request follows such a one."""
    last = requests[-1]
    if repeated_load.series_of(last):
        return repeated_load.unserved(requests, evidence.header.deadline.total_ns)
    request, _, _ = last.process.rpartition("/")
    tries = [op for op in requests if op.process.startswith(f"{request}/")]
    served = {op.node for op in tries if op.ok}
    if not served:
        return tries
    types = {entry.name: entry.type for entry in evidence.header.objects}
    type = types.get(last.object) or types.get(last.object.rpartition("-")[0], "")  # a lock's write has a new object
    failing = each_must_serve(evidence, type, last.action) - served
    return [op for op in tries if op.node in failing]


def _message(fault: FaultEntry, failed: list[Operation]) -> str:
    what = repeated_load.in_words(failed[-1])
    waited_s = (failed[-1].end_ns - failed[0].start_ns) / 1e9
    return (
        f"{failed[-1].object}: no {what} succeeded on {nodes(sorted({op.node for op in failed}))} "
        f"in {waited_s:.1f} s, while only {nodes(fault.nodes)} was away; clients got {frequent_errors(failed)}"
    )


def _anomaly(fault: FaultEntry, failed: list[Operation], message: str) -> Anomaly:
    last_try = {op.node: op.number for op in failed}
    data = {"object": failed[-1].object, "action": failed[-1].action, "away": list(fault.nodes)}
    return Anomaly(NO_FAILOVER, message, sorted(last_try.values()), data)


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=(NO_FAILOVER,),
    options=FailoverOptions,
    usual=lambda run: False,
    traits=Traits(judges=Property.LIVENESS),
)
