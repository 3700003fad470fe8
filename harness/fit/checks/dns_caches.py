"""Lengthens the deadline of a plan with faults of DNS, because a correct program may cache an answer for some time."""

from __future__ import annotations

from msgspec.structs import replace

from faults.kinds.dns import Dns
from faults.kinds.kind import BaseFault
from faults.kinds.new_address import NewAddress
from harness.fit.checks.deadline import planned_deadline_ns, with_deadline
from harness.plan.limits import DEADLINE_S, SECOND
from harness.plan.plan import Plan

DEADLINE_NS_MAX = int(DEADLINE_S.le or 0) * SECOND
ADDRESS_CACHED_S, FAILURE_CACHED_S = 30, 10
"""The defaults of the JVM, which ignores the time to live of a record."""


def with_time_for_caches(plan: Plan) -> Plan:
    more_s = max((_cached_s(planned.fault) for planned in plan.faults), default=0)
    if not more_s:
        return plan
    longer = with_deadline(plan, min(planned_deadline_ns(plan) + more_s * SECOND, DEADLINE_NS_MAX))
    note = f"{more_s} s more to recover, because programs may cache an answer of DNS for so long"
    return replace(longer, subject_deadline_ns=plan.subject_deadline_ns, fitted=(*plan.fitted, note))


def _cached_s(fault: BaseFault) -> int:
    if isinstance(fault, NewAddress):
        return ADDRESS_CACHED_S
    return FAILURE_CACHED_S if isinstance(fault, Dns) else 0
