"""Makes a run poll the nodes for their decisions, if the subject offers `decisions`.

A consensus system decides one value at each *height*, a position in its log or chain.  The checker `decisions` compares
what the nodes report, and finds a *fork*: two different values at one height.  `plan_for` applies this step to every
plan, also to that of a user's campaign.
"""

from __future__ import annotations

from msgspec.structs import replace

from checkers.history import CheckEntry
from checkers.values.decisions import FORK, NAME
from harness.plan.limits import MILLISECOND, SECOND
from harness.plan.plan import Plan
from harness.subjects.decisions import OFFER
from harness.subjects.subject import Subject, previous_of

POLL_INTERVAL_NS = 250 * MILLISECOND
"""The default interval between two polls."""
SERVER_POLL_INTERVAL_NS = SECOND
"""The interval for a server, whose client may need one request for each height."""
POLLS_MAX = 100
"""The most polls in a run.  Each answer lists all heights so far, so the cost would otherwise grow quadratically."""


def with_decisions(plan: Plan, subject: Subject) -> Plan:
    """Return the plan with a poll interval and the checker.  Whichever of them the plan already has is kept."""
    if OFFER not in subject.offers:
        return plan
    if reason := _why_not_compared(plan, subject):
        notes = (*plan.fitted, f"no decisions are compared: {reason}")
        return replace(plan, fitted=tuple(dict.fromkeys(notes)))
    checks = plan.checks
    if not any(check.name == NAME for check in checks):
        checks = (CheckEntry(NAME), *checks)
    is_server = subject.kind.has_adapter and not subject.kind.in_python
    shortest_ns = SERVER_POLL_INTERVAL_NS if is_server else POLL_INTERVAL_NS
    every_ns = max(shortest_ns, plan.load_ns // POLLS_MAX)
    return replace(plan, checks=checks, decisions_every_ns=plan.decisions_every_ns or every_ns)


def _why_not_compared(plan: Plan, subject: Subject) -> str:
    """Return why this plan must not compare decisions, or ""."""
    has_check = any(check.name == NAME for check in plan.checks)
    if plan.expect.anomalies and FORK not in plan.expect.allowed and not has_check:
        return "the campaign expects other anomalies"
    if plan.cluster.start_as == "previous" and subject.previous and OFFER not in previous_of(subject).offers:
        return "the previous version does not offer them"
    return ""
