"""Writes one of our runs as a history for Jepsen's tools."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from math import inf
from operator import itemgetter
from typing import Any

from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.history import ObjectEntry
from checkers.jepsen.edn import Keyword, dumps
from checkers.linear import leases
from checkers.linear.runs import MODEL_OF
from checkers.queue import runs as queues
from checkers.transactions.models import WORKLOADS
from checkers.types import TYPES

_SIGNS = {"increment": 1, "decrement": -1}
_UPDATES = ("write", "enqueue", "transfer")
"""Jepsen's checkers take the argument of these from the completion, as they do for all updates of our own workloads."""
_STEPS = ("r", "w", "read", "write", "append")


def edn_lines(evidence: Evidence, object: str | None = None) -> Iterator[str]:
    """Yield one map for each event on `object`, or on all objects.  Several objects are independent keys."""
    events = sorted([*_operations(evidence, object), *_faults(evidence)], key=itemgetter(0))
    for index, (_, event) in enumerate(events):
        yield dumps({Keyword(name): value for name, value in {"index": index, **event}.items()})


def needs_keys(evidence: Evidence) -> bool:
    """Whether the values must name their objects.  The objects of our transactions share no key, so those need not."""
    objects = evidence.header.objects
    all_transactions = any(all(entry.workload == workload for entry in objects) for workload in WORKLOADS)
    return len(objects) > 1 and not all_transactions


def _operations(evidence: Evidence, object: str | None) -> Iterator[tuple[int, dict[str, Any]]]:
    entries = {entry.name: entry for entry in evidence.header.objects}
    keyed = object is None and needs_keys(evidence)
    transfers = (op for op in evidence.ops(object=object) if op.action == "transfer" and isinstance(op.value, dict))
    banks = {op.object: op.value.get("from") for op in transfers}
    drained_at = {
        entry.name: queues.drained_at(evidence, entry)
        for entry in entries.values()
        if queues.NAME in (entry.workload, entry.checker)
    }
    for op, process in _with_processes(evidence.ops(object=object)):
        entry = entries.get(op.object)
        reads = op.action in (entry.reads if entry else ("read",)) or op.invoke.reads_by_value
        action, value, result = _call_of(op, entry, reads=reads)
        if op.object in banks and isinstance(result, dict) and reads:
            result = {_account(name, banks[op.object]): balance for name, balance in result.items()}
        final = op.final
        if op.object in drained_at:
            # A reader cannot tell whether a node that refuses holds messages.  So only a finished drain is marked.
            final = final and op.ok and op.invoked_at >= drained_at[op.object]
        halves = [(op.invoked_at, op.start_ns, "invoke", value)]
        if op.completed_at > op.invoked_at:
            halves.append((op.completed_at, op.end_ns, op.outcome, result))
        for line, time, kind, shown in halves:
            event: dict[str, Any] = {"time": time, "type": Keyword(kind), "process": process, "f": Keyword(action)}
            event["value"] = [op.object, shown] if keyed else shown
            event["node"] = op.node
            if kind in ("fail", "info"):
                event["error"] = op.complete.error
            if final:
                event["final?"] = True
            yield line, event


def _with_processes(operations: Iterable[Operation]) -> Iterator[tuple[Operation, int]]:
    """Yield the operations by their start, each with the number of its process in Jepsen's sense.

    Such a process has one operation at a time, and none after an unknown outcome.  A client's batch has several
    operations at once, so a client may need several processes.
    """
    numbers: dict[tuple[str, int], int] = {}
    free_at: dict[tuple[str, int], float] = {}
    for op in sorted(operations, key=lambda op: op.invoked_at):
        slot = 0
        while free_at.get((op.process, slot), 0) > op.invoked_at:
            slot += 1
        free_at[op.process, slot] = inf if op.outcome == "info" else op.completed_at
        yield op, numbers.setdefault((op.process, slot), len(numbers))


def _call_of(op: Operation, entry: ObjectEntry | None, *, reads: bool) -> tuple[str, Any, Any]:
    """Return the action, the value of the invocation and that of the completion.  The last often repeats the second."""
    is_crdt = entry is not None and entry.type in TYPES
    action, value = op.action, op.value
    if is_crdt and action in _SIGNS:
        action, value = "add", _SIGNS[action] * value
    # Without a token, the completion is nil.  If it repeated the owner, a reader would take that for the token.
    returns_token = entry is not None and entry.type == leases.TYPE and action == leases.ACQUIRE
    if reads or returns_token:
        shows_result = True
    elif is_crdt or op.result is None:
        shows_result = False
    else:
        repeats_value = (entry is not None and entry.workload in MODEL_OF) or action in _UPDATES
        shows_result = value is None or not repeats_value
    result = op.result if op.ok and shows_result else value
    return action, _in_jepsens_form(action, value), _in_jepsens_form(action, result)


def _in_jepsens_form(action: str, value: Any) -> Any:
    """JSON has no keywords.  Jepsen expects them in the steps of a transaction, and as the fields of a transfer."""
    if action == "transfer" and isinstance(value, dict):
        return {Keyword(name): inner for name, inner in value.items()}
    steps = isinstance(value, list | tuple) and all(map(_is_step, value))
    if steps and (action == "txn" or all(step[0] in _STEPS for step in value)):
        return [[Keyword(step[0]), *step[1:]] for step in value]
    return value


def _is_step(value: Any) -> bool:
    return isinstance(value, list | tuple) and len(value) in (2, 3) and isinstance(value[0], str)


def _account(name: Any, sample: Any) -> Any:
    """JSON has made strings of the account numbers in a read."""
    return int(name) if type(sample) is int and isinstance(name, str) and name.isdecimal() else name


def _faults(evidence: Evidence) -> Iterator[tuple[int, dict[str, Any]]]:
    entries = {entry.id: entry for entry in evidence.header.faults}
    for line, event in evidence.faults:
        if event.stage != "observed":
            entry = entries[event.fault]
            action = Keyword(f"{'start' if event.stage == 'injected' else 'stop'}-{entry.fault}")
            fields = {"type": Keyword("info"), "process": Keyword("nemesis"), "f": action, "value": entry.what}
            yield from [(line, {"time": event.t, **fields})] * 2  # Jepsen's nemesis has an invocation and a completion
