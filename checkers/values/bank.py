"""Bank: each read has a total of 0, and the transfers explain the final balances.  All accounts begin at 0.

    `wrong-total`    the balances of a read do not add up to 0
    `wrong-balance`  the transfers cannot explain a final balance
    `nil-balance`    a balance is not an integer

Cannot see: a stale read, write skew, or lost transfers whose amounts the transfers of unknown outcome could also
explain.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, TypeGuard

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.traits import Traits
from checkers.values.balances import WRONG_BALANCE, Bounds
from checkers.verdict import Anomaly, CheckResult, Reason, direction_of, no_final_read, result

NAME = "bank"
WRONG_TOTAL, NIL_BALANCE = "wrong-total", "nil-balance"


def check(evidence: Evidence, _options: Options) -> CheckResult:
    anomalies: list[Anomaly] = []
    unknown: list[Reason] = []
    judged = 0
    for name in (entry.name for entry in evidence.header.objects if entry.type == NAME):
        operations = [op for op in (*evidence.operations, *evidence.unfinished) if op.object == name]
        reads = [op for op in operations if op.action == "read" and op.ok]
        anomalies += filter(None, map(_wrong_total, reads))
        finals = {op.node: op for op in reads if op.final and op.node in evidence.header.core}
        if absent := evidence.unread(name, finals):
            unknown.append(no_final_read(name, absent))
        transfers = [op for op in operations if op.action == "transfer" and op.outcome != "fail"]
        for read in finals.values():
            anomalies += _wrong_balance(read, transfers)
        judged += len(reads)
    return result(NAME, anomalies, unknown=unknown, figures={"reads": judged})


def _are_balances(value: Any) -> TypeGuard[dict[Any, int]]:
    return isinstance(value, dict) and all(type(balance) is int for balance in value.values())


def _wrong_total(read: Operation) -> Anomaly | None:
    where, data = f"{read.object}: node {read.node} read {read.result!r:.200}", {"object": read.object}
    if not _are_balances(read.result):
        return Anomaly(NIL_BALANCE, f"{where}, which is no map from accounts to integers", [read.number], data)
    total = sum(read.result.values())
    if not total:
        return None
    message = f"{where}, with a total of {total} and not 0"
    return Anomaly(WRONG_TOTAL, message, [read.number], data | direction_of(total, 0))


def _wrong_balance(read: Operation, transfers: list[Operation]) -> Iterator[Anomaly]:
    if not _are_balances(read.result):
        return
    bounds = Bounds((op.value, op.ok and op.number < read.invoked_at) for op in transfers)
    if wrong := bounds.first_wrong(read.result):
        message = f"{read.object}: account {wrong.account} ends with {wrong.found} on node {read.node}"
        data = {"object": read.object}
        yield Anomaly(WRONG_BALANCE, f"{message}, but its transfers add up to {wrong.expected}", [read.number], data)


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=(WRONG_TOTAL, WRONG_BALANCE, NIL_BALANCE),
    usual=lambda run: False,
    needs_all_data=True,
    traits=Traits(under_any_fault=True),
)
