"""Transactions: the reads and writes of a run obey the claimed consistency model.

Each object is judged apart, with its own keys.  A write that a final read lacks is lost under every model.

On the registers of a causal store, each plain read or write is a transaction of one step, whose key is the register.
These registers are judged together, because a chain of causes leads from one to another.

A session is a process of the history.  It ends with an unknown outcome, and outlives a restart of its node.  Under
`causal` or `read-atomic`, a node acknowledges writes that only its own disk has.  So after the loss of a disk, no
anomaly counts.

For maintainers: The value of an operation `txn` is its list of steps, and its result is that list with the reads filled
in.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from itertools import takewhile
from operator import itemgetter
from typing import Any

from msgspec.structs import replace

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.history import History
from checkers.traits import Traits
from checkers.transactions.isolation import NAME, isolated
from checkers.transactions.models import ANOMALIES, DEFAULT, WEAK_MODELS, models_named
from checkers.verdict import (
    Anomaly,
    CheckResult,
    result,
    worst,
)

ACTION = "txn"
PLAIN_REGISTERS = "weak-register"
"""The bundled workload whose plain reads and writes this checker judges."""


class TransactionOptions(Options, frozen=True, kw_only=True):
    """`consistency` names a model, or several with commas between them."""

    consistency: str = DEFAULT

    def __post_init__(self) -> None:
        models_named(self.consistency)


def check(evidence: Evidence, options: TransactionOptions) -> CheckResult:
    found = _check(evidence, options)
    lost_disks = evidence.wipes.told if evidence.forgets_from is None else []  # `compose` excuses data in memory
    if not (found.anomalies and lost_disks and claims_only_weak(options.consistency)):
        return found
    first_loss_ns = min(wipe.since for wipe in lost_disks)
    events = list(takewhile(lambda event: event.t < first_loss_ns, evidence.events))
    earlier = _check(Evidence(History(evidence.header, events)), options)
    if earlier.anomalies:
        return earlier
    names = ", ".join(dict.fromkeys(anomaly.name for anomaly in found.anomalies))
    excuse = f"excused: {names} after a node lost data with its disk"
    return replace(earlier, notes=[excuse, *earlier.notes])


def claims_only_weak(consistency: str) -> bool:
    """Whether the models named are such that each node may serve alone.

    `read-committed` and `read-uncommitted` alone do not say so: they are the levels of databases with one primary.
    """
    strongest = set(models_named(consistency)).difference(("read-uncommitted", "read-committed"))
    return bool(strongest) and strongest.issubset(WEAK_MODELS)


def _check(evidence: Evidence, options: TransactionOptions) -> CheckResult:
    objects: dict[str, list[Operation]] = {}
    for op in evidence.ops(ACTION):
        objects.setdefault(op.object, []).append(op)
    groups = list(objects.values())
    if plain := _plain_operations(evidence):
        groups.append(plain)
    results = [_judge_with_leavers(operations, options.consistency, evidence.vouching) for operations in groups]
    if not results:
        return result(NAME, [], unknown=["no transaction was sent"])
    if len(results) == 1:
        return results[0]
    return _joined(results)


def _plain_operations(evidence: Evidence) -> list[Operation]:
    """Return the reads and writes of all registers that name this checker, as transactions."""
    registers = [
        entry.name
        for entry in evidence.header.objects
        if entry.workload == PLAIN_REGISTERS or (entry.type == "register" and entry.checker == NAME)
    ]
    return [_as_transaction(op) for name in registers for op in evidence.ops(object=name)]


def _as_transaction(op: Operation) -> Operation:
    """A compare-and-set, which only a script can send, reads the old value and writes the new one."""
    asked: list[list[Any]]
    if op.action == "read":
        asked, done = [["r", op.object, None]], [["r", op.object, op.result]]
    elif op.action == "cas" and isinstance(op.value, list) and len(op.value) == 2:
        old, new = op.value
        asked = done = [["r", op.object, old], ["w", op.object, new]]
    elif op.action == "write":
        asked = done = [["w", op.object, op.value]]
    else:
        asked = done = [[op.action, op.object, op.value]]  # the scan refuses this, and names its line
    return op._replace(invoke=replace(op.invoke, value=asked), complete=replace(op.complete, value=done))


def _joined(results: list[CheckResult]) -> CheckResult:
    """One result for several objects, with its anomalies in the order that they have for one object."""
    results = sorted(results, key=lambda found: found.validity != "unknown")  # the first note tells why it is unknown
    anomalies = [anomaly for found in results for anomaly in found.anomalies]
    anomalies.sort(key=lambda anomaly: ANOMALIES.index(anomaly.name))
    leading_names = [found.anomalies[0].name for found in results if found.anomalies]
    if "lost-write" in leading_names:
        anomalies.sort(key=lambda anomaly: anomaly.name != "lost-write")
    notes = dict.fromkeys(note for found in results for note in found.notes)
    joined = result(NAME, anomalies, notes=notes, figures=_joined_figures(results))
    remarks = dict.fromkeys(remark for found in results for remark in found.remarks)
    return replace(joined, validity=worst(found.validity for found in results), remarks=list(remarks))


def _joined_figures(results: list[CheckResult]) -> dict[str, Any]:
    """Counts add up, and lists of names are united."""
    counts: Counter[str] = Counter()
    for found in results:
        counts.update({figure: value for figure, value in found.figures.items() if isinstance(value, int)})
    joined: dict[str, Any] = dict(counts)
    for figure in ("rules_out", "allowed"):
        joined[figure] = sorted({name for found in results for name in found.figures.get(figure, ())})
    return joined


def _judge_with_leavers(operations: list[Operation], consistency: str, vouching: Collection[int]) -> CheckResult:
    """Under a weak model, a node that leaves for good may take its writes along.  Its sessions are still judged."""
    found = _judge(operations, consistency)
    has_lost = any(anomaly.name == "lost-write" for anomaly in found.anomalies)
    if not (has_lost and claims_only_weak(consistency)) or all(op.node in vouching for op in operations):
        return found
    without_final_reads = [op._replace(invoke=replace(op.invoke, final=False)) for op in operations]
    found = _judge(without_final_reads, consistency)
    if found.anomalies:
        return found
    return _judge([op if op.node in vouching else _unanswered(op) for op in operations], consistency)


def _unanswered(op: Operation) -> Operation:
    return op._replace(complete=replace(op.complete, outcome="info")) if op.ok else op


def _judge(operations: list[Operation], consistency: str) -> CheckResult:
    invocations = [(op.invoked_at, op.process, "invoke", op.value) for op in operations]
    completions = [(op.completed_at, op.process, op.outcome, op.result if op.ok else op.value) for op in operations]
    events = sorted([*invocations, *completions], key=itemgetter(0))
    workload = "rw-register" if any(map(_uses_registers, operations)) else "list-append"
    final_reads = {op.completed_at for op in operations if op.final and op.ok}
    try:
        found = isolated(events, workload, consistency, final=final_reads)
    except ValueError as error:  # an answer has the wrong form, which says nothing about isolation
        return result(NAME, [], unknown=[str(error)])
    _name_nodes(found.anomalies, operations)
    return found


def _name_nodes(anomalies: list[Anomaly], operations: list[Operation]) -> None:
    """Give each transaction of a cycle its node, for the picture.  The scan knows only processes."""
    cycles = [anomaly.data["cycle"] for anomaly in anomalies if "cycle" in anomaly.data]
    if not cycles:
        return
    nodes = {op.completed_at: op.node for op in operations}
    for cycle in cycles:
        for transaction in cycle["transactions"]:
            if transaction["line"] in nodes:
                transaction["node"] = nodes[transaction["line"]]


def _uses_registers(op: Operation) -> bool:
    """The steps tell the workload, because a user's own workload may name this checker."""
    if op.action != ACTION:
        return True
    steps = op.value if isinstance(op.value, list) else []
    return any(isinstance(step, list) and step[:1] == ["w"] for step in steps)


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=ANOMALIES,
    options=TransactionOptions,
    usual=lambda run: False,  # a workload names it
    needs_all_data=True,
    traits=Traits(under_any_fault=True),
)
