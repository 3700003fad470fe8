"""Availability: each node answers, and the share of answered operations stays within its budget.

    `over-budget`    the share of ok outcomes is too small, or that of info (unknown) outcomes too great
    `unserved-node`  a core node answered no operation, although no fault disturbed it.  Plain operations, stable writes
                     and quorum reads are judged separately
    `slow-start`     a real node needed more than `start_max_s` for a restart, and the run had no room for that: the
                     load had to wait, or a budget is missed if all requests count

This checker reports the latency of the answers, but only the checker `latency` judges it.

A planned operation that never began, because its client was still waiting, counts as unanswered.  Such an operation
does not count if it was due less than one timeout before the end of the load.

Writes that a client sent in one request count as one operation, because the node answers them together.  Writes to a
node with a twin do not count.  Refusals that `gate_local_writes` demands do not count in `ok_min`.  If the subject
claims a quorum, a failed write counts only if the checker `read_only` would have demanded it.

A real node is down for longer than its kill was planned, because its process must end and start.  Requests that fail
in this extra time do not count in the shares of ok outcomes, if they went to that node or had no quorum without it.
A node that is up and refuses always counts.

Unknown: too few operations, or none for a budget; a budget was missed only through operations that were late, and the
machine had no idle CPU for at least half of the load; a start was slow, and no CPU was idle for half of it.

Cannot see: operations that never began, if the history was stored without its plan or they depend on an earlier read;
operations without an answer when the history ends.

For maintainers: See `unserved`, `waits`, `gate`, `downtime` and `lateness`.
Complexity: O(1) an event, O(n log n) at the end.
"""

from __future__ import annotations

from collections import Counter
from typing import Annotated, Any, NamedTuple

import msgspec

from checkers.checker import Checker, Count, Options, Share
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import Span
from checkers.history import Level
from checkers.service.downtime import ExtraDowntime
from checkers.service.errors import commonest_error
from checkers.service.gate import allowed_failures, demanded_refusals
from checkers.service.lateness import Lateness
from checkers.service.requests import LOAD_WAITED, Planned, Requests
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
    `start_max_s` limits each restart of a real node, if some share of operations must succeed.  Nodes that start
    together share the time in which the machine had no idle core.
    """

    ok_min: Share = 0.0
    info_max: Share = 1.0
    calm_ok_min: Share = 0.0
    stable_ok_min: Share = 0.0
    quorum_ok_min: Share = 0.0
    operations_min: Count = 1
    start_max_s: Annotated[float, msgspec.Meta(gt=0)] = 10.0

    def of_levels(self) -> dict[str, float]:
        """The least share of ok outcomes for each level."""
        return {"local": self.ok_min, "stable": self.stable_ok_min, "quorum": self.quorum_ok_min}


class _Outcomes(NamedTuple):
    """The number of operations by outcome: of all that began, by level, and by whether a fault was in force.

    Only `levels` includes operations that never began.  `demanded` has the event numbers of demanded refusals.
    `levels` lacks the operations that failed in extra downtime, and `in_downtime` has their event numbers.
    """

    begun: Counter[str]
    levels: dict[str, Counter[str]]
    windows: dict[str, Counter[str]]
    demanded: set[int]
    in_downtime: set[int]

    @property
    def total(self) -> Counter[str]:
        return sum(self.levels.values(), Counter[str]()) - Counter(fail=len(self.demanded - self.in_downtime))

    def left_out_of(self, budget: str) -> set[int]:
        """The event numbers of the operations that do not count against this budget."""
        if budget == "info_max":
            return set()
        return self.in_downtime | self.demanded if budget == "ok_min" else self.in_downtime


def check(evidence: Evidence, options: AvailabilityOptions) -> CheckResult:
    """Invalid if a budget is missed or a node answered no client.  Unknown with too few operations."""
    asked, flying, never_begun, patience_ns = requests = Requests.of(evidence)
    everything = _count(evidence, asked, never_begun)
    figures = _figures(everything, asked)
    if without_quorum := allowed_failures(evidence, asked):
        asked = [op for op in asked if op.number not in without_quorum]
        everything = _count(evidence, asked, never_begun)
    downtime = ExtraDowntime(evidence)
    outcomes = _count(evidence, asked, never_begun, downtime) if downtime.restarts else everything
    latencies = [wait.ns for wait in waits_of(evidence, requests) if wait.ending == "ok"]
    figures |= percentiles_ms("latency", latencies)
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
        if_punctual = _if_punctual(evidence, asked, never_begun, lateness, downtime)
        at_best = _over_budget(if_punctual, options, evidence, asked)
        missed = {anomaly.data["budget"] for anomaly in at_best}
        unknown += [starvation.about(anomaly.message) for anomaly in anomalies if anomaly.data["budget"] not in missed]
        anomalies = [anomaly for anomaly in anomalies if anomaly.data["budget"] in missed]
    if downtime.restarts and _needed_allowance(everything, options, evidence, asked):
        slow_starts, doubtful_starts = _slow_starts(downtime, options, evidence)
        anomalies += slow_starts
        unknown += doubtful_starts
    waiting = [
        Asked(one.level, one.node, one.at_ns, one.at_ns + patience_ns, "never", late=True) for one in never_begun
    ]
    budgets = options.of_levels()
    judged = [Asked.of(one, late=lateness.explains(one)) for one in (*asked, *flying) if budgets[one.invoke.level] > 0]
    by_node, doubts, notes = unserved(evidence, [*judged, *waiting], budgets, patience_ns=patience_ns)
    if outcomes.demanded and options.ok_min:
        notes.append(f"ok_min leaves out {len(outcomes.demanded)} refusals of nodes that had no quorum")
    if without_quorum and any(budgets.values()):
        notes.append(f"the budgets leave out {len(without_quorum)} failed writes whose nodes may have had no quorum")
    if outcomes.in_downtime and any(budgets.values()):
        notes.append(f"the budgets leave out {len(outcomes.in_downtime)} requests that met a node's stop or start")
    return result(NAME, anomalies + by_node, unknown=[*unknown, *doubts], notes=notes, figures=figures)


def _needed_allowance(
    everything: _Outcomes, options: AvailabilityOptions, evidence: Evidence, asked: list[Operation]
) -> bool:
    """Whether a budget may have held only because restarts got extra time.  Otherwise it has room for them."""
    if not any(options.of_levels().values()):
        return False
    return any(evidence.told(LOAD_WAITED)) or bool(_over_budget(everything, options, evidence, asked))


def _slow_starts(
    downtime: ExtraDowntime, options: AvailabilityOptions, evidence: Evidence
) -> tuple[list[Anomaly], list[Doubt]]:
    anomalies, doubts = [], []
    for restart in downtime.restarts:
        if downtime.own_seconds(restart) <= options.start_max_s:
            continue
        limit = f"the limit is start_max_s = {options.start_max_s:g}"
        message = f"node {restart.node} needed {restart.seconds:.1f} s to start again; {limit}"
        if starvation := evidence.starvation(restart.span):
            doubts.append(starvation.about(message))
        else:
            data = {"node": restart.node, "seconds": restart.seconds}
            anomalies.append(Anomaly("slow-start", message, [restart.number], data))
    return anomalies, doubts


def _count(
    evidence: Evidence, asked: list[Operation], never_begun: list[Planned], downtime: ExtraDowntime | None = None
) -> _Outcomes:
    found = _Outcomes(
        Counter(),
        {level: Counter() for level in _LEVELS},
        {unit: Counter() for unit in _UNITS},
        demanded_refusals(evidence, asked),
        set(),
    )
    faulted = evidence.disturbed.after
    counted = Counter((one.complete.outcome, one.invoke.level, faulted(one.invoked_at)) for one in asked)
    for (outcome, level, disturbed), count in counted.items():
        found.begun[outcome] += count
        found.levels[level][outcome] += count
        found.windows["faulted" if disturbed else "calm"][outcome] += count
    for planned in never_begun:
        if not (downtime and downtime.explains(planned.node, planned.level, Span(planned.at_ns, planned.at_ns))):
            found.levels[planned.level][_NEVER] += 1
    if downtime is not None:
        for op in asked:
            if not op.ok and downtime.explains(op.node, op.invoke.level, Span(op.start_ns, op.end_ns)):
                found.levels[op.invoke.level] -= Counter([op.outcome])
                found.in_downtime.add(op.number)
    return found


def _if_punctual(
    evidence: Evidence, asked: list[Operation], never_begun: list[Planned], lateness: Lateness, downtime: ExtraDowntime
) -> _Outcomes:
    """The outcomes if every late operation had succeeded."""
    punctual = [
        operation._replace(complete=msgspec.structs.replace(operation.complete, outcome="ok"))
        if lateness.explains(operation)
        else operation
        for operation in asked
    ]
    outcomes = _count(evidence, punctual, [], downtime)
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
            left_out = outcomes.left_out_of(key)
            counted = (op for op in asked if op.number not in left_out)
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
    anomalies=("over-budget", "unserved-node", "slow-start"),
    options=AvailabilityOptions,
    usual=lambda run: bool(run.types),
    traits=Traits(judges=Property.PERFORMANCE, needs_whole_run=True, has_causes=True),
)
