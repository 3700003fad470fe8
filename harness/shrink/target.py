"""The failure that a smaller plan must still show.

A run shows it if the same checker finds an anomaly of the same name.  A crash must also have the same cause, and a
missed budget must be the same budget, with the same most frequent error.  A number that was too high
must not become too low.
"""

from __future__ import annotations

from typing import NamedTuple

from msgspec.structs import replace

from checkers.compose import traits_of
from checkers.service import recovery
from checkers.traits import Traits
from checkers.verdict import DIRECTION, Anomaly, Verdict
from faults.kinds.leave import Leave
from faults.planned import At
from harness.explain.leaders import without_questions
from harness.explain.render import causes, failing_anomalies
from harness.plan.campaign import Expect
from harness.plan.check import check_plan
from harness.plan.plan import Plan
from harness.run.execution import Result
from harness.shrink.clues import anomalies_named
from harness.shrink.long_wait import has_waited_long
from harness.support.errors import BadInput

SHARES_OF_THE_LOAD = ("ok_min", "info_max")
"""A correct subject misses these budgets, too, if only the operations under a fault are left."""


class Cause(NamedTuple):
    """What tells anomalies of one name apart: an error, and the budget that was missed, if any."""

    error: str
    budget: str = ""


class Target(NamedTuple):
    """`name` is a checker with its anomaly, such as "durability/lost-write".  With `cause` None, any cause counts."""

    name: str
    cause: Cause | None = None
    direction: str = ""

    @classmethod
    def of(cls, name: str, verdict: Verdict) -> Target:
        """Return the anomaly `name`, with the cause that it has in `verdict`."""
        if not traits_for(name, verdict).has_causes:
            return cls(name, direction=next(iter(directions(verdict, name)), ""))
        return cls(name, _cause(verdict, name))

    def is_shown(self, verdict: Verdict) -> bool:
        if self.name not in failing_anomalies(verdict):
            return False
        if self.direction and self.direction not in directions(verdict, self.name):
            return False
        return self.cause is None or self.cause == _cause(verdict, self.name)

    def is_worth_a_run(self, candidate: Plan, best: Plan) -> bool:
        """Return whether `candidate`, which was made from `best`, can run, and whether its failure would be a bug."""
        try:
            check_plan(candidate, "")
        except BadInput:
            return False
        if _seed_leaves_sooner(candidate, best):
            return False
        budget = self.cause.budget if self.cause else ""
        has_less_load = len(candidate.operations) < len(best.operations)
        return not (budget in SHARES_OF_THE_LOAD and candidate.faults and has_less_load)


def _seed_leaves_sooner(candidate: Plan, best: Plan) -> bool:
    """Correct nodes stay apart, too, if their seed leaves before they have met."""
    starts_ns = _leaves_of_seeds(best)
    return any(at_ns < starts_ns.get(fault_id, 0) for fault_id, at_ns in _leaves_of_seeds(candidate).items())


def _leaves_of_seeds(plan: Plan) -> dict[str, int]:
    """Return the time of each fault that lets a seed leave, by the fault's id."""
    seeds = set(plan.cluster.seeds)
    return {
        planned.id: planned.start.at_ns
        for planned in plan.faults
        if isinstance(planned.fault, Leave)
        and isinstance(planned.start, At)
        and seeds.intersection(planned.fault.nodes)
    }


def checker_of(name: str) -> str:
    return name.partition("/")[0]


def traits_for(name: str, verdict: Verdict | None) -> Traits:
    """Return the traits of the checker of the anomaly `name`.  Only a user's checker needs the `verdict`."""
    return traits_of(checker_of(name), verdict)


def judged_only_for(plan: Plan, name: str, *, with_recovery: bool = False) -> Plan:
    """Return the plan with which a search begins: only the checker of the anomaly `name` judges it.

    The requests after the final reads go with the check `recovery`, unless `with_recovery` keeps that check, too.
    """
    kept = {checker_of(name), recovery.NAME} if with_recovery else {checker_of(name)}
    checks = tuple(check for check in plan.checks if check.name in kept)
    return replace(without_questions(plan), checks=checks, expect=Expect())


def needs_recovery(run: Result, name: str) -> bool:
    """Return whether the run may owe the anomaly `name` to its requests after the final reads."""
    first_line = min((op.invoked_at for op in run.evidence.recovery), default=None)
    if first_line is None:
        return False
    if len(run.plan.roles) > 1 and has_waited_long(run):  # only new writes tell a loss from services that are stuck
        return True
    last_lines = [max(anomaly.events, default=first_line) for anomaly in anomalies_named(run.verdict, name)]
    if traits_for(name, run.verdict).has_causes:  # the earlier ones may have another cause
        return any(line >= first_line for line in last_lines)
    return all(line >= first_line for line in last_lines)


def leading_anomaly(verdict: Verdict, name: str) -> Anomaly | None:
    """Return the anomaly of this name that a small plan shows best."""
    named = anomalies_named(verdict, name)
    return min(named, key=lambda anomaly: anomaly.data.get("budget") in SHARES_OF_THE_LOAD, default=None)


def directions(verdict: Verdict, name: str) -> list[str]:
    """Return "too high" or "too low" for each anomaly of this name that has a direction."""
    return [str(found.data[DIRECTION]) for found in anomalies_named(verdict, name) if DIRECTION in found.data]


def _cause(verdict: Verdict, name: str) -> Cause | None:
    own_results = [result for result in verdict.results if result.checker == checker_of(name)]
    if crashes := causes(replace(verdict, results=own_results)):
        return Cause(crashes[0])
    anomaly = leading_anomaly(verdict, name)
    if anomaly is None or "budget" not in anomaly.data:
        return None
    return Cause(str(anomaly.data.get("error")), str(anomaly.data["budget"]))
