"""Availability: each node answers, and the share of answered operations stays within its budget.

    `over-budget`    the share of ok outcomes is too small, or that of info (unknown) outcomes too great
    `unserved-node`  a core node answered no operation, although no fault disturbed it.  Plain operations, stable writes
                     and quorum reads are judged separately

This checker reports the latency of the answers, but only the checker `latency` judges it.

A planned operation that never began, because its client was still waiting, counts as unanswered.  Such an operation
does not count if it was due less than one time-out before the end of the load.

Writes that a client sent in one request count as one operation, because the node answers them together.  Writes to a
node with a twin do not count.  Refusals that `gate_local_writes` demands do not count in `ok_min`.

Unknown: too few operations, or none for a budget; a budget was missed only through operations that were late, and the
machine had no idle processor for at least half of the load.

Cannot see: operations that never began, if the history was stored without its plan or they depend on an earlier read;
operations without an answer when the history ends.

For maintainers: See `unserved`, `waits`, `gate` and `lateness`.  Complexity: O(1) an event, O(n log n) at the end.
"""

from __future__ import annotations

from collections import Counter
from typing import Any, NamedTuple

import msgspec

from checkers.checker import Checker, Count, Options, Share
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import Span
from checkers.history import Level
from checkers.service.errors import commonest_error
from checkers.service.gate import demanded_refusals
from checkers.service.lateness import Lateness
from checkers.service.requests import Planned, Requests
from checkers.service.unserved import Asked, unserved
from checkers.service.waits import waits_of
from checkers.traits import Property, Traits
from checkers.verdict import Anomaly, CheckResult, Doubt, percentiles_ms, result

NAME = "availability"
_UNITS = ("calm", "faulted")
_LEVELS: tuple[Level, ...] = ("local", "stable", "quorum")
_NEVER = "never_begun"


class AvailabilityOptions(Options, frozen=True, kw_only=True):
    """`ok_min` is the least share of operations that must succeed, and `info_max` the most with an unknown outcome.

    `stable_ok_min` is for stable writes, and `quorum_ok_min` for quorum reads.
    `calm_ok_min` is for the operations that began while no fault was in force.  Operations that never began count in
    `ok_min`, `stable_ok_min` and `quorum_ok_min`.  With fewer than `operations_min` operations the result is unknown.
    """

    ok_min: Share = 0.0
    info_max: Share = 1.0
    calm_ok_min: Share = 0.0
    stable_ok_min: Share = 0.0
    quorum_ok_min: Share = 0.0
    operations_min: Count = 1

    def of_levels(self) -> dict[str, float]:
        """The least share of ok outcomes for each level."""
        return {"local": self.ok_min, "stable": self.stable_ok_min, "quorum": self.quorum_ok_min}


class _Outcomes(NamedTuple):
    """The number of operations by outcome: of all that began, by level, and by whether a fault was in force.

    Only `levels` includes operations that never began.  `demanded` has the event numbers of demanded refusals.
    """

    begun: Counter[str]
    levels: dict[str, Counter[str]]
    windows: dict[str, Counter[str]]
    demanded: set[int]

    @property
    def total(self) -> Counter[str]:
        return sum(self.levels.values(), Counter[str]()) - Counter(fail=len(self.demanded))


def check(evidence: Evidence, options: AvailabilityOptions) -> CheckResult:
    """Invalid if a budget is missed or a node answered no client.  Unknown with too few operations."""
    asked, flying, never_begun, patience_ns = requests = Requests.of(evidence)
    outcomes = _count(evidence, asked, never_begun)
    latencies = [wait.ns for wait in waits_of(evidence, requests) if wait.ending == "ok"]
    figures = _figures(outcomes, asked) | percentiles_ms("latency", latencies)
    count = outcomes.begun.total()
    if count < max(1, options.operations_min):
        few = f"{count} operations, at least {options.operations_min} are needed"
        return result(NAME, [], unknown=[few], figures=figures)
    anomalies = _over_budget(outcomes, options, evidence, asked)
    unknown: list[str | Doubt] = [*_nothing_to_judge(outcomes, options)]
    lateness = Lateness(evidence)
    heals = [phase.t for _, phase in evidence.phases if phase.phase == "heal"]
    starvation = evidence.starvation(Span(0, heals[-1])) if heals else None
    if starvation:
        at_best = _over_budget(_if_punctual(evidence, asked, never_begun, lateness), options, evidence, asked)
        missed = {anomaly.data["budget"] for anomaly in at_best}
        unknown += [starvation.about(anomaly.message) for anomaly in anomalies if anomaly.data["budget"] not in missed]
        anomalies = [anomaly for anomaly in anomalies if anomaly.data["budget"] in missed]
    waiting = [
        Asked(one.level, one.node, one.at_ns, one.at_ns + patience_ns, "never", late=True) for one in never_begun
    ]
    budgets = options.of_levels()
    judged = [Asked.of(one, late=lateness.explains(one)) for one in (*asked, *flying) if budgets[one.invoke.level] > 0]
    by_node, doubts, notes = unserved(evidence, [*judged, *waiting], budgets, patience_ns=patience_ns)
    if outcomes.demanded and options.ok_min:
        notes.append(f"ok_min leaves out {len(outcomes.demanded)} refusals of nodes that had no quorum")
    return result(NAME, anomalies + by_node, unknown=[*unknown, *doubts], notes=notes, figures=figures)


def _count(evidence: Evidence, asked: list[Operation], never_begun: list[Planned]) -> _Outcomes:
    found = _Outcomes(
        Counter(),
        {level: Counter() for level in _LEVELS},
        {unit: Counter() for unit in _UNITS},
        demanded_refusals(evidence, asked),
    )
    faulted = evidence.disturbed.after
    counted = Counter((one.complete.outcome, one.invoke.level, faulted(one.invoked_at)) for one in asked)
    for (outcome, level, disturbed), count in counted.items():
        found.begun[outcome] += count
        found.levels[level][outcome] += count
        found.windows["faulted" if disturbed else "calm"][outcome] += count
    for planned in never_begun:
        found.levels[planned.level][_NEVER] += 1
    return found


def _if_punctual(
    evidence: Evidence, asked: list[Operation], never_begun: list[Planned], lateness: Lateness
) -> _Outcomes:
    """The outcomes if every late operation had succeeded."""
    punctual = [
        operation._replace(complete=msgspec.structs.replace(operation.complete, outcome="ok"))
        if lateness.explains(operation)
        else operation
        for operation in asked
    ]
    outcomes = _count(evidence, punctual, [])
    for planned in never_begun:
        outcomes.levels[planned.level]["ok"] += 1
    return outcomes


def _figures(outcomes: _Outcomes, asked: list[Operation]) -> dict[str, Any]:
    by_action: dict[str, Counter[str]] = {}
    for (action, outcome), count in Counter((one.invoke.action, one.complete.outcome) for one in asked).items():
        by_action.setdefault(action, Counter())[outcome] = count
    return {
        "operations": outcomes.begun.total(),
        **{outcome: outcomes.begun[outcome] for outcome in ("ok", "fail", "info")},
        _NEVER: outcomes.total[_NEVER],
        "by_action": {action: dict(found) for action, found in sorted(by_action.items())},
        "by_level": {level: dict(found) for level, found in outcomes.levels.items() if found},
        "by_window": {unit: dict(found) for unit, found in outcomes.windows.items()},
    }


_SHARES = {
    "ok_min": "requests succeeded",
    "info_max": "requests had an unknown outcome",
    "calm_ok_min": "requests outside of faults succeeded",
    "stable_ok_min": "stable writes succeeded",
    "quorum_ok_min": "quorum reads succeeded",
}


def _over_budget(
    outcomes: _Outcomes, options: AvailabilityOptions, evidence: Evidence, asked: list[Operation]
) -> list[Anomaly]:
    shares = {
        "ok_min": _ok(outcomes.total),
        "info_max": outcomes.begun["info"] / outcomes.begun.total(),
        "calm_ok_min": _ok(outcomes.windows["calm"]),
        "stable_ok_min": _ok(outcomes.levels["stable"]),
        "quorum_ok_min": _ok(outcomes.levels["quorum"]),
    }
    found = []
    for key, share in shares.items():
        limit: float = getattr(options, key)
        if share > limit if key.endswith("max") else share < limit:
            counted = (op for op in asked if key != "ok_min" or op.number not in outcomes.demanded)
            against = [op for op in counted if _counts_against(key, op, evidence)]
            error = commonest_error(against)
            data = {"budget": key, "share": share, **({"error": error} if error else {})}
            said = f"{share:.2%} of the {_SHARES[key]}; the budget is {key} = {limit}"
            found.append(Anomaly("over-budget", said, [op.number for op in against[:20]], data))
    return found


def _counts_against(budget: str, one: Operation, evidence: Evidence) -> bool:
    """Whether this operation is one of those that made the run miss `budget`."""
    if budget == "info_max":
        return one.complete.outcome == "info"
    if budget == "calm_ok_min" and evidence.disturbed.after(one.invoked_at):
        return False
    return not one.ok and budget in ("ok_min", "calm_ok_min", f"{one.invoke.level}_ok_min")


def _nothing_to_judge(outcomes: _Outcomes, options: AvailabilityOptions) -> list[str]:
    none = (
        ("ok_min", options.ok_min, outcomes.total, "each request had to be refused"),
        ("calm_ok_min", options.calm_ok_min, outcomes.windows["calm"], "no operation began in calm"),
        ("stable_ok_min", options.stable_ok_min, outcomes.levels["stable"], "no stable write was asked for"),
        ("quorum_ok_min", options.quorum_ok_min, outcomes.levels["quorum"], "no quorum read was asked for"),
    )
    return [f"{said}, {key} cannot be judged" for key, budget, seen, said in none if not seen and budget > 0]


def _ok(outcomes: Counter[str]) -> float:
    """The share of ok outcomes; 1 if there were no operations."""
    return outcomes["ok"] / outcomes.total() if outcomes else 1.0


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=("over-budget", "unserved-node"),
    options=AvailabilityOptions,
    usual=lambda run: bool(run.types),
    traits=Traits(judges=Property.PERFORMANCE, needs_whole_run=True, has_causes=True),
)
