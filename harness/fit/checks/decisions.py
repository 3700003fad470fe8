"""Lets each run of a subject that offers `decisions` ask for them, in bundled campaigns and in a user's."""

from __future__ import annotations

from msgspec.structs import replace

from checkers.history import CheckEntry
from checkers.values.decisions import FORK, NAME
from harness.plan.limits import MILLISECOND, SECOND
from harness.plan.plan import Plan
from harness.subjects.decisions import OFFER
from harness.subjects.subject import Subject, previous_of

EVERY_NS = 250 * MILLISECOND
THROUGH_CLIENTS_EVERY_NS = SECOND
"""A server's client may need a request for each height."""
QUESTIONS_MAX = 100
"""Each answer has all heights so far.  So a long load asks more seldom, or its cost would grow with the square."""


def with_decisions(plan: Plan, subject: Subject) -> Plan:
    """Add the questions and their checker.  A second call adds only a checker that is missing."""
    if OFFER not in subject.offers:
        return plan
    if reason := _why_not(plan, subject):
        return replace(plan, fitted=tuple(dict.fromkeys((*plan.fitted, f"no decisions are compared: {reason}"))))
    checks = plan.checks
    if not any(check.name == NAME for check in checks):
        checks = (CheckEntry(NAME), *checks)
    is_server = subject.kind.has_adapter and not subject.kind.in_python
    every_ns = max(THROUGH_CLIENTS_EVERY_NS if is_server else EVERY_NS, plan.load_ns // QUESTIONS_MAX)
    return replace(plan, checks=checks, decisions_every_ns=plan.decisions_every_ns or every_ns)


def _why_not(plan: Plan, subject: Subject) -> str:
    is_named = any(check.name == NAME for check in plan.checks)
    if plan.expect.anomalies and FORK not in plan.expect.allowed and not is_named:
        return "the campaign expects other anomalies"
    if plan.cluster.start_as == "previous" and subject.previous and OFFER not in previous_of(subject).offers:
        return "the previous version does not offer them"
    return ""
