"""Transactions: the operations `txn` of a run obey a consistency model.

The value of such an operation is its list of steps, and its result is that list with the reads filled in.  Each object
is judged apart, with its own keys.  A write that a final read lacks is lost under every model.
"""

from __future__ import annotations

from collections import Counter
from operator import itemgetter
from typing import Any

from msgspec.structs import replace

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.transactions.isolation import NAME, isolated
from checkers.transactions.models import ANOMALIES, DEFAULT, models_named
from checkers.verdict import CheckResult, result, worst

ACTION = "txn"


class TransactionOptions(Options, frozen=True, kw_only=True):
    """`consistency` names a model, or several with commas between them."""

    consistency: str = DEFAULT

    def __post_init__(self) -> None:
        models_named(self.consistency)


def check(evidence: Evidence, options: TransactionOptions) -> CheckResult:
    objects: dict[str, list[Operation]] = {}
    for op in evidence.ops(ACTION):
        objects.setdefault(op.object, []).append(op)
    results = [_judge(operations, options.consistency) for operations in objects.values()]
    if len(results) < 2:
        return results[0] if results else result(NAME, [], unknown=["no transaction was sent"])
    results.sort(key=lambda found: found.validity != "unknown")
    anomalies = sorted((one for found in results for one in found.anomalies), key=lambda one: ANOMALIES.index(one.name))
    notes = list(dict.fromkeys(note for found in results for note in found.notes))
    joined = result(NAME, anomalies, notes=notes, figures=_joined([found.figures for found in results]))
    return replace(joined, validity=worst(found.validity for found in results))


def _joined(figures: list[dict[str, Any]]) -> dict[str, Any]:
    counts: Counter[str] = Counter()
    for one in figures:
        counts.update({name: value for name, value in one.items() if isinstance(value, int)})
    names = {key: sorted({name for one in figures for name in one.get(key, ())}) for key in ("rules_out", "allowed")}
    return {**counts, **names}


def _judge(operations: list[Operation], consistency: str) -> CheckResult:
    events = [(op.invoked_at, op.process, "invoke", op.value) for op in operations]
    events += [(op.completed_at, op.process, op.outcome, op.result if op.ok else op.value) for op in operations]
    events.sort(key=itemgetter(0))
    steps = (step for op in operations if isinstance(op.value, list) for step in op.value)
    registers = any(isinstance(step, list) and step[:1] == ["w"] for step in steps)
    final = {op.completed_at for op in operations if op.final and op.ok}
    try:
        return isolated(events, "rw-register" if registers else "list-append", consistency, final=final)
    except ValueError as error:
        return result(NAME, [], unknown=[str(error)])


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=ANOMALIES,
    options=TransactionOptions,
    usual=lambda run: False,  # a workload names it
)
