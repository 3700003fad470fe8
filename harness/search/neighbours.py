"""Decides whether a run that shared its machine with other runs must be tried again alone.

Neighbours can make nodes late, but cannot make them lose a write or give a wrong answer.  So only a verdict that
depends on time is in doubt.  A real run may never show its anomaly again, so every other anomaly stands.
"""

from __future__ import annotations

from checkers.compose import check
from checkers.evidence.load import lasted
from checkers.evidence.spans import Span
from checkers.history import History, NodeEvent
from harness.run.execution import Result

BUDGETS = {"latency", "availability", "partition", "membership", "ticks", "work", "footprint", "selection"}
"""These checkers measure short times or rates, which a short burst of a neighbour can change."""
DEADLINES = {"recovery", "convergence", "owned_keys"}
"""These checkers wait for seconds after the heal."""
DEADLINE_SHARE = 0.1
"""A missed deadline stands if outside load filled the machine for less than this share of the time after the heal."""
EXCUSED_SHARE = 0.5
"""A run that passed is in doubt from this share on.  Alone, it might have shown that the subject fills the machine."""


def needs_try_alone(outcome: Result) -> bool:
    """Return whether the verdict may be the work of neighbours, if the run had any."""
    verdict, evidence = outcome.verdict, outcome.evidence
    if outcome.as_expected:
        return _crowded(outcome, 0) >= EXCUSED_SHARE
    allowed = outcome.plan.expect.allowed
    failed = {found.checker for found in verdict.results if any(one.name not in allowed for one in found.anomalies)}
    if not failed:
        return verdict.load != "own"  # the load of a subject that spins is measured apart from that of its neighbours
    if failed - BUDGETS - DEADLINES:
        return False
    if failed & DEADLINES and _crowded(outcome, evidence.healed or 0) < DEADLINE_SHARE:
        return False
    return _is_lateness(outcome, sorted(failed))


def _crowded(outcome: Result, since: int) -> float:
    """Return the share of the run from `since` on in which outside load left no idle processor."""
    evidence = outcome.evidence
    outside = lasted((time for time in evidence.starved if not time.own), Span(since, evidence.end))
    return outside / max(1, evidence.end - since)


def _is_lateness(outcome: Result, checkers: list[str]) -> bool:
    """Return whether the checkers would excuse all their anomalies on a machine that was full all the time."""
    history, end = outcome.history, outcome.evidence.end
    full = [
        NodeEvent(node=node, name="starved", monotonic=end, wall=0, t=end, data={"for_ns": end, "own": False})
        for node in range(outcome.plan.cluster.nodes)
    ]
    others = [event for event in history.events if not (isinstance(event, NodeEvent) and event.name == "starved")]
    verdict = check(History(history.header, [*others, *full]), names=checkers)
    return all(one.name in outcome.plan.expect.allowed for found in verdict.results for one in found.anomalies)
