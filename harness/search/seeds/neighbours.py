"""Decides whether a run that shared its machine with other runs must be tried again alone.

Neighbours can make nodes late, but cannot make them lose a write or give a wrong answer.  So only a verdict that
depends on time is in doubt.  A real run may never show its anomaly again, so every other anomaly stands.
"""

from __future__ import annotations

from checkers.compose import check, traits_of
from checkers.evidence.load import lasted
from checkers.evidence.spans import Span
from checkers.history import History, NodeEvent
from checkers.traits import Property
from checkers.verdict import Verdict
from harness.plan.plan import Plan
from harness.run.execution import Result

DEADLINE_SHARE = 0.1
"""A missed deadline stands if outside load filled the machine for less than this share of the time after the heal."""
EXCUSED_SHARE = 0.5
"""A run that passed is in doubt from this share on.  Alone, it might have shown that the subject fills the machine."""


def needs_retry_alone(outcome: Result) -> bool:
    """Return whether the verdict may be the work of neighbours, if the run had any."""
    if outcome.as_expected:
        return not outcome.plan.may_fill_machine and _crowded_share(outcome, since=0) >= EXCUSED_SHARE
    failed = _failed_checkers(outcome.verdict, outcome.plan)
    if not failed:  # the load of a subject that spins is measured apart from that of its neighbours
        return outcome.verdict.load != "own"
    judged = {traits_of(checker, outcome.verdict).judges for checker in failed}
    if Property.SAFETY in judged:
        return False
    missed_a_deadline = Property.LIVENESS in judged
    if missed_a_deadline and _crowded_share(outcome, since=outcome.evidence.healed or 0) < DEADLINE_SHARE:
        return False
    return _is_lateness(outcome, sorted(failed))


def _failed_checkers(verdict: Verdict, plan: Plan) -> set[str]:
    """Return the checkers that have found an anomaly which the plan does not expect."""
    allowed = plan.expect.allowed
    return {result.checker for result in verdict.results for anomaly in result.anomalies if anomaly.name not in allowed}


def _crowded_share(outcome: Result, *, since: int) -> float:
    """Return the share of the run from `since` on in which outside load left no idle CPU."""
    evidence = outcome.evidence
    outside = lasted((time for time in evidence.starved if not time.own), Span(since, evidence.end))
    return outside / max(1, evidence.end - since)


def _is_lateness(outcome: Result, checkers: list[str]) -> bool:
    """Return whether the checkers would excuse all their anomalies on a machine that was full all the time.

    A user's checker is not imported here, so it finds nothing.  Its word that it depends on time is enough.
    """
    history, end = outcome.history, outcome.evidence.end
    full = [
        NodeEvent(node=node, name="starved", monotonic=end, wall=0, t=end, data={"for_ns": end, "own": False})
        for node in range(outcome.plan.cluster.nodes)
    ]
    others = [event for event in history.events if not (isinstance(event, NodeEvent) and event.name == "starved")]
    verdict = check(History(history.header, [*others, *full]), names=checkers)
    return not _failed_checkers(verdict, outcome.plan)
