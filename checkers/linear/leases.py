"""Leases: the writes of two holders of a lock do not mix, although a holder may lose its lock at any time.

    `stale-holder`  a holder's write was accepted after that of a later holder
    `stale-token`   an earlier holder had an integer token, and a later holder got no greater token, or none

A client holds the lock from its acquire until it tries to release.  Holder B is later than holder A if B's acquire
began after A's had ended, if B's first write began after A's first write had ended, or if B's integer token is greater.
A late write that no other holder's write precedes is no anomaly: a store that only remembers the greatest token accepts
it.

Unknown: fewer than two holders have written.

Cannot see: a write with an unknown outcome; a store that acknowledges a write and loses it; a lease that ends too
early.

For maintainers: Complexity: O(n log n).
"""

from __future__ import annotations

from math import inf

from msgspec.structs import replace

from checkers.calls import Call
from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.linear.holds import ACQUIRE as ACQUIRE
from checkers.linear.holds import NOT_TESTED, STALE_HOLDER, STALE_TOKEN, Lock, too_few_holders
from checkers.linear.holds import RELEASE as RELEASE
from checkers.linear.holds import WRITE as WRITE
from checkers.verdict import (
    Anomaly,
    CheckResult,
    not_tested,
    result,
)

NAME, TYPE = "leases", "lease"
LONG_LEASE = "If a lease outlasts the pauses of its holder, shorten it, or raise round_s in the subject file"


def check(evidence: Evidence, options: Options) -> CheckResult:
    """Judge each lock apart."""
    anomalies: list[Anomaly] = []
    writers = late = 0
    for name in (entry.name for entry in evidence.header.objects if entry.type == TYPE):
        lock = _lock_of(list(evidence.ops(object=name)))
        for found in lock.anomalies():
            anomalies.append(replace(found, message=f"{name}: {found.message}", data={"object": name}))
        writers += lock.writers()
        late += lock.late_writes()
    unknown = too_few_holders(writers)
    figures = {"holders": writers, "late_writes": late} | ({"too_few_answers": True} if unknown else {})
    notes = [] if late else [not_tested(f"{NOT_TESTED}. {LONG_LEASE}", checker=NAME)]
    return result(NAME, anomalies, unknown=unknown, notes=notes, figures=figures)


def _lock_of(operations: list[Operation]) -> Lock:
    node_of = {op.number: op.node for op in operations}
    return Lock(map(_call, operations), lambda acquire: f"node {node_of[acquire.line]}")


def _call(op: Operation) -> Call:
    end = op.completed_at if op.ok else inf
    return Call(op.action, op.value, op.result, op.invoked_at, end, process=op.process, line=op.number)


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=(STALE_HOLDER, STALE_TOKEN),
    usual=lambda run: TYPE in run.types,
    needs_all_data=True,
)
