"""Decides whether a run on real nodes must be retried alone, because it shared its machine with other runs.

Such *neighbours* take CPU time.  That can make nodes late, but it cannot make them lose a write or give a wrong answer.
So only a verdict that depends on time is retried.  Any other anomaly is final, because a real run may never
reproduce it.

`run_seed` asks this after each attempt that may have had neighbours, and `ClusterLoop` makes the retry.  The evidence
is in the history: the backend records each period in which the machine had no idle CPU, and whether the load came from
the run itself or from outside.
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

MISSED_DEADLINE_OVERLOAD = 0.1
"""A missed deadline is final if outside load filled the machine for less than this share of the recovery phase."""
PASSED_RUN_OVERLOAD = 0.5
"""A run that passed is retried if outside load filled the machine for at least this share of it.  That load may have
hidden a subject that uses up all CPUs by itself."""


def needs_retry_alone(outcome: Result) -> bool:
    """Return whether neighbours, if the run had any, may have caused its verdict."""
    if outcome.as_expected:
        return not outcome.plan.may_fill_machine and _overloaded_share(outcome, since=0) >= PASSED_RUN_OVERLOAD
    failed = _failed_checkers(outcome.verdict, outcome.plan)
    if not failed:  # no unexpected anomaly, as in an unknown run; retry unless the subject itself made the overload
        return outcome.verdict.load != "own"
    violated = {traits_of(checker, outcome.verdict).judges for checker in failed}
    if Property.SAFETY in violated:
        return False
    if Property.LIVENESS in violated:
        heal_ns = outcome.evidence.healed or 0
        if _overloaded_share(outcome, since=heal_ns) < MISSED_DEADLINE_OVERLOAD:
            return False
    return _overload_could_explain(outcome, sorted(failed))


def _failed_checkers(verdict: Verdict, plan: Plan) -> set[str]:
    """Return the checkers that have found an anomaly which the plan does not expect."""
    allowed = plan.expect.allowed
    return {result.checker for result in verdict.results for anomaly in result.anomalies if anomaly.name not in allowed}


def _overloaded_share(outcome: Result, *, since: int) -> float:
    """Return the share of the run after the time `since` in which outside load left no idle CPU."""
    evidence = outcome.evidence
    outside_periods = (period for period in evidence.starved if not period.own)
    overloaded_ns = lasted(outside_periods, Span(since, evidence.end))
    return overloaded_ns / max(1, evidence.end - since)


def _overload_could_explain(outcome: Result, checkers: list[str]) -> bool:
    """Return whether the `checkers` would find no anomaly if outside load had filled the machine for the whole run.

    Checkers know best which of their anomalies depend on time, so they are run again on a history that says so.  A
    user's checker is not imported here, and finds nothing.  Its declaration that it depends on time is trusted.
    """
    history, end = outcome.history, outcome.evidence.end
    always_overloaded = [
        NodeEvent(node=node, name="starved", monotonic=end, wall=0, t=end, data={"for_ns": end, "own": False})
        for node in range(outcome.plan.cluster.nodes)
    ]
    others = [event for event in history.events if not (isinstance(event, NodeEvent) and event.name == "starved")]
    verdict = check(History(history.header, [*others, *always_overloaded]), names=checkers)
    return not _failed_checkers(verdict, outcome.plan)
