"""Lets a search do without the long wait for lost writes and idle workers (`harness.run.after_heal.long_wait`)."""

from __future__ import annotations

from msgspec.structs import replace

from checkers.long_wait import LONG_WAIT
from checkers.service.workers import OVERTIME
from checkers.verdict import Verdict
from harness.explain.render import failing_anomalies
from harness.plan.plan import LongWait, Plan
from harness.run.execution import Result


def has_waited_long(run: Result) -> bool:
    may_wait = run.plan.recovery is not None and bool(run.plan.recovery.long_wait)
    return may_wait and any(run.evidence.told(LONG_WAIT, OVERTIME))


def without_long_wait(plan: Plan) -> Plan:
    """The plan's runs still tell a loss from a system that is stuck at the deadline."""
    assert plan.recovery is not None
    return replace(plan, recovery=replace(plan.recovery, long_wait=LongWait(for_ns=0, events=0)))


def name_without_wait(name: str, waited: Verdict, hasty: Verdict) -> str | None:
    """Return what the `hasty` verdict calls the anomaly `name` of the verdict that has `waited`, or None."""
    shown = failing_anomalies(hasty)
    if name in shown:
        return name
    checker, _, _ = name.partition("/")
    renamed = (other for other in shown if other not in failing_anomalies(waited))
    return next((other for other in renamed if other.startswith(f"{checker}/")), None)
