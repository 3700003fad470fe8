"""Queue: each acknowledged message comes out, and no other.  `checkers.queue.messages` defines the anomalies.

The drain is the final dequeues.  It has finished when each node that serves has found the queue empty, after the last
message came out.  One empty node proves nothing, because a message may wait on another.

Unknown: a drain did not finish, or no enqueue was acknowledged.
"""

from __future__ import annotations

from collections.abc import Collection
from math import inf

from msgspec.structs import replace

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import Span
from checkers.linear.model import ANY, Call, frozen
from checkers.queue.messages import ANOMALIES, count_messages
from checkers.service.errors import frequent_errors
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


def check(evidence: Evidence, options: QueueOptions) -> CheckResult:
    """Judge each queue apart."""
    anomalies: list[Anomaly] = []
    unknown, notes = [], []
    figures = {"enqueued": 0, "dequeued": 0, "unknown_dequeues": 0}
    for entry in evidence.header.objects:
        if NAME not in (entry.workload, entry.checker):
            continue
        operations = [op for op in evidence.ops(object=entry.name) if op.action in ACTIONS]
        drain = [op for op in operations if op.final]
        empty_at = _empty_at(drain, evidence, entry.type)
        if empty_at == -inf:
            failed = [op for op in drain if not op.ok]
            errors = f"; its dequeues got {frequent_errors(failed)}" if failed else ""
            unknown.append(f"{entry.name}: the drain did not finish{errors}")
        calls = [_call(op) for op in operations if op.outcome != "fail"]
        forgettable = {op.number for op in operations if op.ok and evidence.wipes.may_lose(op)}
        try:
            for found in count_messages(calls, empty_at=empty_at, repeats=options.repeats, forgettable=forgettable):
                if isinstance(found, str):
                    notes.append(f"{entry.name}: {found}")
                else:
                    message = f"{entry.name}: {found.message}"
                    anomalies.append(replace(found, message=message, data={"object": entry.name}))
        except Unknown as error:
            unknown += [f"{entry.name}: {error}"] if empty_at != -inf else []
        figures["enqueued"] += sum(call.ok and call.action == "enqueue" for call in calls)
        figures["dequeued"] += sum(call.ok and call.action == "dequeue" and call.result is not None for call in calls)
        figures["unknown_dequeues"] += sum(not call.ok and call.action == "dequeue" for call in calls)
    busy = evidence.starvation(Span(evidence.healed or 0, evidence.end))
    reasons: list[str | Doubt] = [busy.about(reason) if busy else reason for reason in unknown]
    if not figures["enqueued"]:
        reasons.append("no enqueue was acknowledged")
    return result(NAME, anomalies, unknown=reasons, notes=notes, figures=figures)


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
)
