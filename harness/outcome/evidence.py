"""Which claims a run has tested, and which it has broken.

A run tests a claim if it is valid, and has what the claim `needs`.  The same question is asked of a plan, with the hope
that all its faults will take effect.  So a search knows before its first run which claims it can test.

A failed run breaks the claim that names the checker of its anomaly, or else the guarantee of the object's type.  It
also breaks a claim about faults, if it is that claim's own short run, or if its smallest schedule needs these faults.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

from checkers.compose import CHECKERS, traits_of
from checkers.long_wait import LATE, LOSSES, STUCK
from checkers.service import failover, latency, recovery, workers
from checkers.traits import Property
from checkers.verdict import Anomaly, CheckResult
from faults.kinds import kind_of
from faults.kinds.failover import Failover
from faults.planned import PlannedFault
from harness.backends.registry import has_virtual_time
from harness.explain.summary import hits_on_subject
from harness.fit.fit import fault_kinds
from harness.plan.plan import Plan, fault_nodes
from harness.run.execution import Result
from harness.subjects.claims import (
    FAILOVER,
    NOT_THE_SPECIFICATIONS,
    ONLY_THE_FILES,
    RECOVERY,
    RESETS,
    TICK_BUDGETS,
    Claim,
    Needs,
)


class Facts(NamedTuple):
    """What a run has had, in the terms of `Needs`.  `actions` is None for a plan, of which any action may succeed."""

    faults: frozenset[str]
    checkers: frozenset[str]
    types: frozenset[str]
    seeds: bool
    actions: frozenset[str] | None
    budgets: bool = False
    real_time: bool = False
    campaign: str = ""

    def meet(self, needs: Needs) -> bool:
        if needs.campaigns:
            return self.campaign in needs.campaigns
        if (needs.budgets and not self.budgets) or (needs.real_time and not self.real_time):
            return False
        has_fault = bool(self.faults.intersection(needs.faults) if needs.faults else self.faults or needs.budgets)
        has_checker = not needs.checker or needs.checker in self.checkers
        has_action = not needs.action or self.actions is None or needs.action in self.actions
        has_type = not needs.types or not self.types.isdisjoint(needs.types)
        return has_fault and has_checker and has_action and has_type and (self.seeds or not needs.seeds)


def facts_of_plan(plan: Plan, *, simulated: bool) -> Facts:
    kinds = {kind for of_fault in fault_kinds(plan).values() for kind in of_fault}
    unable = {name for name, checker in CHECKERS.items() if checker.why_not(simulated=simulated)}
    checkers = {check.name for check in plan.checks if check.name not in unable}
    if recovery.NAME in checkers and any(role.workers for role in plan.roles):
        checkers.add(workers.CHECK)
    return Facts(
        faults=frozenset(kinds.union(_other_names(plan.faults))),
        checkers=frozenset(checkers),
        types=frozenset(name for entry in plan.objects for name in (entry.type, entry.workload)),
        seeds=bool(plan.cluster.seeds),
        actions=None,
        budgets=_judges_claimed_budgets(plan),
        real_time=not simulated,
        campaign=plan.campaign,
    )


def facts_of_run(result: Result, effective_kinds: Collection[str]) -> Facts:
    """`effective_kinds` are the kinds of the faults that took effect."""
    plan = result.plan
    hits = hits_on_subject(result.verdict)
    effective = [planned for planned in plan.faults if hits.get(planned.id)]
    succeeded = [op for op in result.evidence.operations if op.ok and op.invoke.by_client]
    served = {op.object for op in succeeded}
    passed = {found.checker for found in result.verdict.results if _has_passed(found)}
    if any(found.figures.get(workers.TESTED) for found in result.verdict.results):
        passed.add(workers.CHECK)
    actions = {name for op in succeeded for name in (op.action, op.invoke.level)}
    if any(found.figures.get("jobs_resent") for found in result.verdict.results):
        actions.add("resend")
    return Facts(
        faults=frozenset((*effective_kinds, *_other_names(effective))),
        checkers=frozenset(passed),
        types=frozenset(
            name for entry in plan.objects if entry.name in served for name in (entry.type, entry.workload)
        ),
        seeds=bool(plan.cluster.seeds),
        actions=frozenset(actions),
        budgets=_judges_claimed_budgets(plan),
        real_time=not has_virtual_time(result.history.header.backend),
        campaign=plan.campaign,
    )


def _judges_claimed_budgets(plan: Plan) -> bool:
    return any(check.name == latency.NAME and check.options.get("claimed") for check in plan.checks)


def _has_passed(found: CheckResult) -> bool:
    """A checker may be valid because it had nothing to judge.  It then says that it was not tested."""
    is_untested = any(remark.topic == "not-tested" and remark.checker == found.checker for remark in found.remarks)
    return found.validity == "valid" and not is_untested


def _other_names(faults: Iterable[PlannedFault]) -> Iterator[str]:
    """Yield what claims call these faults, besides the kinds that a summary lists."""
    for planned in faults:
        yield kind_of(planned.fault)
        if word := planned.fault.tolerance():
            yield word
        if planned.leader:
            yield "leader"


def tested_claims(claims: Sequence[Claim], result: Result, facts: Facts) -> list[str]:
    if result.verdict.validity != "valid" or not result.as_expected:
        return []
    tested = [claim.name for claim in claims if facts.meet(claim.needs)]
    if _has_failed_over(result) is not True:
        return [name for name in tested if name != FAILOVER]
    return tested


def claims_under_resets(claims: Sequence[Claim], result: Result, facts: Facts) -> list[str]:
    """Return the claims that need a reset or a lost reply, if one took effect in this run and they held."""
    with_resets = [claim._replace(needs=_under_resets(claim.needs)) for claim in claims if claim.needs_resets]
    return tested_claims(with_resets, result, facts)


def _under_resets(needs: Needs) -> Needs:
    """The action may have succeeded in another run: a client resends a job only if it has missed the answer."""
    return needs._replace(faults=RESETS, action="")


def node_away(plan: Plan) -> tuple[int, int] | None:
    """Return the node that a failover keeps away, and among how many.  None if there is none, or it is the leader."""
    failovers = [planned for planned in plan.faults if isinstance(planned.fault, Failover)]
    if not failovers or any(planned.leader is True for planned in failovers):
        return None
    return fault_nodes(failovers[0])[0], plan.electable


def impossible_claims(claims: Sequence[Claim], result: Result) -> dict[str, str]:
    """Return why the backend cannot test a claim, if only the claim's short run could show that.

    For example, the simulator learns during a run that native code writes the files, which no power loss then reaches.
    """
    kinds = fault_kinds(result.plan)
    own = [claim for claim in claims if result.plan.campaign in claim.runs and not claim.needs.types]
    impossible: dict[str, str] = {}
    for _, event in result.evidence.faults:
        if reason := event.evidence.get("skipped"):
            of_fault = set(kinds.get(event.fault, ()))
            impossible |= {claim.name: str(reason) for claim in own if of_fault.intersection(claim.needs.faults)}
    return impossible


def claim_caveats(result: Result) -> dict[str, str]:
    """Return what a reader must know about a claim that this run has kept."""
    for found in result.verdict.results:
        if found.figures.get("specification_exceeded_by", 0) > 1:
            return {TICK_BUDGETS: ONLY_THE_FILES if found.figures.get("claimed") else NOT_THE_SPECIFICATIONS}
    return {}


def broken_claims(claims: Sequence[Claim], result: Result, facts: Facts) -> list[str]:
    """An optional claim can be broken by a valid run."""
    broken = set(anomalies_by_claim(claims, result))
    if broken:
        own = [claim for claim in claims if claim.is_tested_by(result.plan.campaign)]
        broken.update(claims_about_faults(own, facts))
    if _has_failed_over(result) is False:
        broken.add(FAILOVER)
    return [claim.name for claim in claims if claim.name in broken]


def anomalies_by_claim(claims: Sequence[Claim], result: Result) -> dict[str, list[str]]:
    """Return the anomalies that break each claim, whatever faults they need."""
    by_claim: dict[str, list[str]] = {}
    for found in result.verdict.results:
        for anomaly in found.anomalies:
            if anomaly.name not in result.plan.expect.allowed:
                for claim in _claims_of_anomaly(claims, found.checker, anomaly, result.plan):
                    by_claim.setdefault(claim, []).append(f"{found.checker}/{anomaly.name}")
    return {claim: list(dict.fromkeys(names)) for claim, names in by_claim.items()}


def claims_about_faults(claims: Sequence[Claim], facts: Facts) -> list[str]:
    """Return the claims that a failure breaks if it needs the faults in `facts`.

    Only its checkers can break the guarantee of a type, or an optional claim.
    """
    about_faults = [claim for claim in claims if not claim.optional and not claim.needs.types]
    return [claim.name for claim in about_faults if _has_faults_of(claim, facts)]


def claims_in_doubt(claims: Sequence[Claim], kinds: Collection[str]) -> list[str]:
    """Return the claims that a failure under faults of these `kinds` may break, as long as it is not shrunk."""
    nothing = frozenset[str]()
    return claims_about_faults(claims, Facts(frozenset(kinds), nothing, nothing, seeds=False, actions=nothing))


def _has_faults_of(claim: Claim, facts: Facts) -> bool:
    needs = claim.needs
    if needs.campaigns:  # without checkers of its own, the claim is about the cluster that these campaigns have
        return facts.campaign in needs.campaigns and not claim.checkers
    return not facts.faults.isdisjoint(needs.faults) or (needs.seeds and facts.seeds)


def _claims_of_anomaly(claims: Sequence[Claim], checker: str, anomaly: Anomaly, plan: Plan) -> list[str]:
    if anomaly.name in (LATE, STUCK) and checker in LOSSES:  # nothing shows that the write is gone
        return [RECOVERY]
    names = {checker, f"{checker}/{anomaly.name}"}
    if naming := [claim.name for claim in claims if names.intersection(claim.checkers)]:
        return naming
    if traits_of(checker).judges is Property.PERFORMANCE:  # slow answers are no wrong answers
        return []
    objects = [entry for entry in plan.objects if entry.name == anomaly.data.get("object")]
    objects = objects or [entry for entry in plan.objects if entry.checker == checker] or list(plan.objects)
    types = {name for entry in objects for name in (entry.type, entry.workload)}
    of_types = [claim.name for claim in claims if types.intersection(claim.needs.types)]
    return of_types or [RECOVERY]  # a subject without data has no guarantee of a type


def _has_failed_over(result: Result) -> bool | None:
    """Return None if the run does not show it."""
    figures = (found.figures for found in result.verdict.results if found.checker == failover.NAME)
    served: bool | None = next(figures, {}).get(failover.SERVED)
    return served
