"""Decides which of the subject's claims a run has tested, and which it has broken.

A *claim* is a promise of the subject, such as "it survives a power loss".  Its `Needs` describe the evidence for it,
for example a power loss that took effect.  `Facts` describe a run in the same terms.  A valid run has *tested* a claim
if its facts satisfy the claim's needs.  A worker asks that after each run.  `testable` asks it of a plan, assuming that
all its faults will take effect, so a search knows before its first run which claims it can test.

A failed run has *broken* these claims:

- the claim that names the checker of its anomaly, or else the guarantee of the affected object's type;
- a claim to tolerate a fault, if the shrunk schedule still has that fault, or if this is the claim's *own short run*:
  a run of a bundled campaign that exists to test that claim.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

from checkers.compose import CHECKERS, traits_of
from checkers.exposure.calls import only_called
from checkers.history import BEYOND_BACKEND, NOTHING_TO_HIT
from checkers.long_wait import LATE, LOSSES, STUCK
from checkers.service import failover, latency, recovery, workers
from checkers.traits import Property
from checkers.verdict import Anomaly, CheckResult
from faults.kinds import kind_of
from faults.kinds.failover import Failover
from faults.kinds.operator import Operator
from faults.planned import PlannedFault
from harness.backends.registry import has_virtual_time
from harness.explain.summary import hits_on_subject
from harness.fit.fit import fault_kinds
from harness.plan.custom import workload_of
from harness.plan.plan import Plan, fault_nodes
from harness.run.execution import Result
from harness.subjects.claims import (
    FAILOVER,
    RECOVERY,
    RESETS,
    Claim,
    Needs,
)


class Facts(NamedTuple):
    """What happened in a run, or would happen in a plan, in the terms of a claim's `Needs`."""

    faults: frozenset[str]
    """The kinds of the faults that took effect, and the other names that claims have for them."""
    checkers: frozenset[str]
    """The checkers that had something to judge, and passed."""
    types: frozenset[str]
    """The data types and workloads for which a request succeeded."""
    seeds: bool
    """Whether the nodes knew only their seed nodes at the start, and had to discover the others."""
    actions: frozenset[str] | None
    """The actions and write levels that succeeded.  None for a plan, in which any of them may succeed."""
    budgets: bool = False
    """Whether the latency budgets of the subject file were checked."""
    real_time: bool = False
    campaign: str = ""

    def satisfy(self, needs: Needs) -> bool:
        """Return whether a valid run with these facts is evidence for a claim with these needs."""
        if needs.campaigns:
            return self.campaign in needs.campaigns
        if (needs.budgets and not self.budgets) or (needs.real_time and not self.real_time):
            return False
        if needs.faults:
            has_fault = not self.faults.isdisjoint(needs.faults)
        else:  # any fault will do, and a claim about budgets needs none
            has_fault = bool(self.faults) or needs.budgets
        has_checker = not needs.checker or needs.checker in self.checkers
        has_action = not needs.action or self.actions is None or needs.action in self.actions
        has_type = not needs.types or not self.types.isdisjoint(needs.types)
        return has_fault and has_checker and has_action and has_type and (self.seeds or not needs.seeds)


def facts_of_plan(plan: Plan, *, simulated: bool) -> Facts:
    """Return the facts that a run of the plan would have at best: each fault takes effect, and each check passes."""
    kinds = {kind for kinds_of_fault in fault_kinds(plan).values() for kind in kinds_of_fault}
    unavailable = {name for name, checker in CHECKERS.items() if checker.why_not(simulated=simulated)}
    checkers = {check.name for check in plan.checks if check.name not in unavailable}
    if recovery.NAME in checkers and any(role.workers for role in plan.roles):
        checkers.add(workers.CHECK)
    return Facts(
        faults=frozenset(kinds.union(_fault_aliases(plan.faults))),
        checkers=frozenset(checkers),
        types=frozenset(name for entry in plan.objects for name in (entry.type, entry.workload)),
        seeds=bool(plan.cluster.seeds),
        actions=None,
        budgets=_judges_claimed_budgets(plan),
        real_time=not simulated,
        campaign=plan.campaign,
    )


def facts_of_run(result: Result, effective_kinds: Collection[str]) -> Facts:
    """Return the facts of a finished run.  `effective_kinds` are the kinds of the faults that took effect."""
    plan = result.plan
    hits = hits_on_subject(result.verdict)
    called = only_called(event for _, event in result.evidence.faults)
    # An operator's action without a known effect tests nothing.  A change of members also restarts its node.
    idle = {planned.id for planned in plan.faults if planned.id in called and isinstance(planned.fault, Operator)}
    effective = [planned for planned in plan.faults if hits.get(planned.id) and planned.id not in idle]
    succeeded = [op for op in result.evidence.operations if op.ok and op.invoke.by_client]
    served = {op.object for op in succeeded}
    passed = {check.checker for check in result.verdict.results if _has_passed(check)}
    if any(check.figures.get(workers.TESTED) for check in result.verdict.results):
        passed.add(workers.CHECK)
    actions = {name for op in succeeded for name in (op.action, op.invoke.level)}
    if any(check.figures.get("jobs_resent") for check in result.verdict.results):
        actions.add("resend")
    return Facts(
        faults=frozenset((*effective_kinds, *_fault_aliases(effective))),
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


def _has_passed(check: CheckResult) -> bool:
    """Return whether a checker tested something and found no anomaly.

    Its verdict alone does not show that, because a checker that had nothing to judge says "valid", too.
    """
    is_untested = any(remark.topic == "not-tested" and remark.checker == check.checker for remark in check.remarks)
    return check.validity == "valid" and not is_untested


def _fault_aliases(faults: Iterable[PlannedFault]) -> Iterator[str]:
    """Yield the other names by which claims refer to these faults.

    These are the fault's kind in a campaign file, its name under `tolerates` in a subject file, and "leader" if the
    fault is aimed at the leader.
    """
    for planned in faults:
        yield kind_of(planned.fault)
        if word := planned.fault.tolerance():
            yield word
        if planned.leader:
            yield "leader"


def tested_claims(claims: Sequence[Claim], result: Result, facts: Facts) -> list[str]:
    """Return the names of the claims for which this run is evidence."""
    if result.verdict.validity != "valid" or not result.as_expected:
        return []
    tested = [claim.name for claim in claims if facts.satisfy(claim.needs)]
    if _has_failed_over(result) is not True:
        return [name for name in tested if name != FAILOVER]
    return tested


def claims_under_resets(claims: Sequence[Claim], result: Result, facts: Facts) -> list[str]:
    """Return the claims that held in this run although a connection reset or a lost reply took effect.

    Only claims that a retry could break are considered, because only those need such a run.
    """
    with_resets = [claim._replace(needs=_under_resets(claim.needs)) for claim in claims if claim.needs_resets]
    return tested_claims(with_resets, result, facts)


def _under_resets(needs: Needs) -> Needs:
    """Return `needs` with a reset or a lost reply as the fault, and without the action.

    The action may succeed in another run instead: a client resends a job only if it has missed the reply.
    """
    return needs._replace(faults=RESETS, action="")


def node_away(plan: Plan) -> tuple[int, int] | None:
    """Return the node that the failover fault of a plan takes down, and the number of nodes that could lead.

    Return None if the plan has no such fault, or if the fault is aimed at the leader.
    """
    failovers = [planned for planned in plan.faults if isinstance(planned.fault, Failover)]
    if not failovers or any(planned.leader is True for planned in failovers):
        return None
    return fault_nodes(failovers[0])[0], plan.electable


def impossible_claims(claims: Sequence[Claim], result: Result) -> dict[str, str]:
    """Return the claims whose own short run has shown that their fault has nothing to hit, each with the reason.

    For example, a program that looks up no names cannot get a wrong address.
    """
    own_claims = [claim for claim in claims if result.plan.campaign in claim.runs]
    return _reasons_by_claim(own_claims, result, key=NOTHING_TO_HIT)


def claims_beyond_backend(claims: Sequence[Claim], result: Result) -> dict[str, str]:
    """Return the claims that this run has shown to need another backend, each with the reason.

    For example, the simulator learns only during a run that native code writes the files, so that a simulated power
    loss cannot affect them.
    """
    return _reasons_by_claim(claims, result, key=BEYOND_BACKEND)


def _reasons_by_claim(claims: Sequence[Claim], result: Result, *, key: str) -> dict[str, str]:
    """Return what the evidence of a fault has under `key`, by each claim that needs such a fault."""
    kinds = fault_kinds(result.plan)
    reasons: dict[str, str] = {}
    for _, event in result.evidence.faults:
        if reason := event.evidence.get(key):
            kinds_of_fault = set(kinds.get(event.fault, ()))
            needing = [claim for claim in claims if kinds_of_fault.intersection(claim.needs.faults)]
            reasons |= {claim.name: str(reason) for claim in needing if not claim.needs.types}
    return reasons


def claim_caveats(claims: Sequence[Claim], result: Result) -> dict[str, str]:
    """Return a caveat for each claim whose fault has only called a method in this run, or whose data no one reads."""
    called = only_called(event for _, event in result.evidence.faults)
    caveats: dict[str, str] = {}
    for planned in result.plan.faults:
        if planned.id in called:
            names = set(_fault_aliases([planned])) - {"leader"}
            caveat = f"only called: {called[planned.id]}"
            caveats |= {claim.name: caveat for claim in claims if names.intersection(claim.needs.faults)}
    unread = sorted({entry.type for entry in result.plan.objects if not entry.finals and not workload_of(entry).reads})
    if unread:
        caveat = f"no action of {', '.join(unread)} reads back what was written"
        caveats |= {claim.name: caveat for claim in claims if "durability" in claim.checkers}
    return caveats


def broken_claims(claims: Sequence[Claim], result: Result, facts: Facts) -> list[str]:
    """Return the names of the claims that this run has broken.

    Even a valid run can break the failover claim: if that claim is only implied, a missing failover is no anomaly.
    """
    broken = set(anomalies_by_claim(claims, result))
    if broken:
        own_claims = [claim for claim in claims if claim.is_tested_by(result.plan.campaign)]
        broken.update(claims_about_faults(own_claims, facts))
    if _has_failed_over(result) is False:
        broken.add(FAILOVER)
    return [claim.name for claim in claims if claim.name in broken]


def anomalies_by_claim(claims: Sequence[Claim], result: Result) -> dict[str, list[str]]:
    """Return the unexpected anomalies of a run as "checker/anomaly", by the claim that each breaks.

    This goes by checkers and data types alone.  `claims_about_faults` has the claims that depend on the faults.
    """
    by_claim: dict[str, list[str]] = {}
    for check in result.verdict.results:
        for anomaly in check.anomalies:
            if anomaly.name not in result.plan.expect.allowed:
                for claim in _claims_of_anomaly(claims, check.checker, anomaly, result.plan):
                    by_claim.setdefault(claim, []).append(f"{check.checker}/{anomaly.name}")
    return {claim: list(dict.fromkeys(names)) for claim, names in by_claim.items()}


def claims_about_faults(claims: Sequence[Claim], facts: Facts) -> list[str]:
    """Return the claims that a failure breaks if it depends on the faults in `facts`.

    A type's guarantee and an optional claim are never among them, because only their checkers can break those.
    """
    about_faults = [claim for claim in claims if not claim.optional and not claim.needs.types]
    return [claim.name for claim in about_faults if _has_faults_of(claim, facts)]


def claims_in_doubt(claims: Sequence[Claim], kinds: Collection[str]) -> list[str]:
    """Return the claims that a failure under faults of these `kinds` may break.  Only shrinking can tell for sure."""
    empty = frozenset[str]()
    return claims_about_faults(claims, Facts(frozenset(kinds), empty, empty, seeds=False, actions=empty))


def _has_faults_of(claim: Claim, facts: Facts) -> bool:
    """Return whether the facts include the fault or the setup that the claim is about."""
    needs = claim.needs
    if needs.campaigns:  # a claim without checkers of its own is about the cluster of these campaigns
        return facts.campaign in needs.campaigns and not claim.checkers
    return not facts.faults.isdisjoint(needs.faults) or (needs.seeds and facts.seeds)


def _claims_of_anomaly(claims: Sequence[Claim], checker: str, anomaly: Anomaly, plan: Plan) -> list[str]:
    """Return the names of the claims that one anomaly of `checker` breaks."""
    if anomaly.name in (LATE, STUCK) and checker in LOSSES:  # the write may only be delayed, and not lost
        return [RECOVERY]
    names = {checker, f"{checker}/{anomaly.name}"}
    if naming_claims := [claim.name for claim in claims if names.intersection(claim.checkers)]:
        return naming_claims
    if traits_of(checker).judges is Property.PERFORMANCE:  # a slow answer breaks no guarantee of a type
        return []
    objects = [entry for entry in plan.objects if entry.name == anomaly.data.get("object")]
    objects = objects or [entry for entry in plan.objects if entry.checker == checker] or list(plan.objects)
    types = {name for entry in objects for name in (entry.type, entry.workload)}
    type_claims = [claim.name for claim in claims if types.intersection(claim.needs.types)]
    return type_claims or [RECOVERY]  # a subject without data has no guarantee of a type


def _has_failed_over(result: Result) -> bool | None:
    """Return whether the cluster kept serving while a node was down, or None if the run did not test that."""
    figures = (check.figures for check in result.verdict.results if check.checker == failover.NAME)
    served: bool | None = next(figures, {}).get(failover.SERVED)
    return served
