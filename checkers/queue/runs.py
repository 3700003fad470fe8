"""Queue: each acknowledged message comes out, and no other.

    `lost`        more acknowledged messages never came out than the dequeues of unknown outcome can have taken
    `unexpected`  a message came out that was not enqueued before, or whose enqueue failed
    `duplicated`  a message came out more often than it was enqueued, and `repeats` is false

After the heal, the harness drains the queue.  The drain has finished when each node that serves has found the queue
empty, after the last message came out.  One empty node proves nothing, because a message may wait on another.

A dequeue that raises an exception before the first fault accounts for no message: nothing but a bug explains that loss.

Unknown: a drain did not finish, or no enqueue was acknowledged.

Cannot see: the order of messages; as many losses as there are dequeues of unknown outcome.

For maintainers: `checkers.queue.messages` counts the messages.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from math import inf

from msgspec.structs import replace

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import Span
from checkers.history import Header, ObjectEntry
from checkers.linear.model import ANY, Call, frozen
from checkers.queue.messages import ANOMALIES, count_messages
from checkers.service.calm_errors import calm_requests
from checkers.service.errors import frequent_errors
from checkers.service.lateness import TIME_OUTS
from checkers.traits import Traits
from checkers.verdict import Anomaly, CheckResult, Doubt, Unknown, result

NAME = "queue"
ACTIONS = ("enqueue", "dequeue")


class QueueOptions(Options, frozen=True, kw_only=True):
    """With `repeats`, a message may come out more than once."""

    repeats: bool = False


def is_drained(evidence: Evidence, type: str, empty: Collection[int]) -> bool:
    """Whether it is enough that the nodes in `empty` have no message.  If followers refuse, one node is enough."""
    if all(node in empty for node in evidence.header.core):
        return bool(empty)
    return bool(empty) and any(evidence.serving(type, action).followers_refuse for action in ACTIONS)


def may_repeat(header: Header, entry: ObjectEntry) -> bool:
    """Whether this checker judges the object, and allows its messages to come out more than once."""
    allowed = any(check.name == NAME and check.options.get("repeats") for check in header.checks)
    return allowed and NAME in (entry.workload, entry.checker)


def is_accounted_for(evidence: Evidence, name: str) -> bool:
    """Whether each acknowledged message of the queue has come out, or a dequeue of unknown outcome may have it.

    No later dequeue can then make a message `lost`.
    """
    enqueued = Counter(frozen(op.value) for op in evidence.ops("enqueue", outcome="ok", object=name))
    dequeued = Counter(frozen(op.result) for op in evidence.ops("dequeue", outcome="ok", object=name))
    takers = {op.number for op in evidence.ops("dequeue", outcome="info", object=name)} - _raised_in_calm(evidence)
    return (enqueued - dequeued).total() <= len(takers)


def _raised_in_calm(evidence: Evidence) -> set[int]:
    """Return the numbers of the dequeues that ended in an error other than a timeout, although no fault had begun."""
    if evidence.too_busy:  # a client library may report its own timeout as an exception
        return set()
    dequeues = [op for op in calm_requests(evidence) if op.action == "dequeue" and op.outcome == "info"]
    return {op.number for op in dequeues if op.complete.error not in TIME_OUTS}


def check(evidence: Evidence, options: QueueOptions) -> CheckResult:
    """Judge each queue apart."""
    anomalies: list[Anomaly] = []
    unknown: list[str] = []
    notes: list[str] = []
    all_calls: list[Call] = []
    raised = _raised_in_calm(evidence)
    for entry in evidence.header.objects:
        if NAME not in (entry.workload, entry.checker):
            continue
        operations = [op for op in evidence.ops(object=entry.name) if op.action in ACTIONS]
        drain = [op for op in operations if op.final]
        empty_at = _empty_at(drain, evidence, entry.type)
        is_emptied = empty_at != -inf
        if not is_emptied:
            unknown.append(f"{entry.name}: {_unfinished(drain)}")
        calls = [_call(op) for op in operations if op.outcome != "fail" and op.number not in raised]
        all_calls += calls
        forgettable = {op.number for op in operations if op.ok and evidence.wipes.may_lose(op)}
        try:
            for found in count_messages(calls, empty_at=empty_at, repeats=options.repeats, forgettable=forgettable):
                if isinstance(found, str):
                    notes.append(f"{entry.name}: {found}")
                else:
                    message = f"{entry.name}: {found.message}"
                    anomalies.append(replace(found, message=message, data={"object": entry.name}))
        except Unknown as error:
            if is_emptied:  # else the unfinished drain is the reason
                unknown.append(f"{entry.name}: {error}")
    figures = _figures(all_calls)
    busy = evidence.starvation(Span(evidence.healed or 0, evidence.end))
    reasons: list[str | Doubt] = [busy.about(reason) if busy else reason for reason in unknown]
    if not figures["enqueued"]:
        if not reasons:
            figures["too_few_answers"] = True
        reasons.append("no enqueue was acknowledged")
    return result(NAME, anomalies, unknown=reasons, notes=notes, figures=figures)


def _unfinished(drain: list[Operation]) -> str:
    if failed := [op for op in drain if not op.ok]:
        return f"the drain did not finish; its dequeues got {frequent_errors(failed)}"
    return "the drain did not finish"


def _figures(calls: list[Call]) -> dict[str, int]:
    dequeues = [call for call in calls if call.action == "dequeue"]
    return {
        "enqueued": sum(call.ok and call.action == "enqueue" for call in calls),
        "dequeued": sum(call.ok and call.result is not None for call in dequeues),
        "unknown_dequeues": sum(not call.ok for call in dequeues),
    }


def drained_at(evidence: Evidence, entry: ObjectEntry) -> float:
    """The line from which the final dequeues of a queue found it empty.  Infinite if its drain did not finish."""
    drain = [op for op in evidence.ops("dequeue", object=entry.name) if op.final]
    empty_at = _empty_at(drain, evidence, entry.type)
    return inf if empty_at == -inf else empty_at


def _empty_at(drain: list[Operation], evidence: Evidence, type: str) -> float:
    """The line after which the drain found the queue empty, or -inf."""
    last = max((op.completed_at for op in drain if op.ok and op.result is not None), default=0)
    empty = {op.node: op.invoked_at for op in drain if op.ok and op.invoked_at > last}
    return min(empty.values()) if is_drained(evidence, type, empty) else -inf


def _call(op: Operation) -> Call:
    shown, end = (frozen(op.result), op.completed_at) if op.ok else (ANY, inf)
    return Call(op.action, frozen(op.value), shown, op.invoked_at, end, line=op.number)


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=ANOMALIES,
    options=QueueOptions,
    usual=lambda run: False,  # a workload names it
    traits=Traits(under_any_fault=True),
)
