"""Runs one seed of a campaign, with all its tries, and stores or counts the run.

This is what a worker of a search does.  The seed's verdict counts, unless a rule of `harness.outcome.rules` leaves the
seed out.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from checkers.history import History
from harness.backends.registry import has_virtual_time
from harness.backends.simulator.forked.proxy import processor_time
from harness.explain.summary import hits_on_subject
from harness.fit.availability import single_node
from harness.fit.availability.service_stops import why_service_may_stop
from harness.fit.cluster.pace import slower_round_s
from harness.fit.draws import size
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import plan_obstacles
from harness.outcome.actions import count_actions
from harness.outcome.attacks import attacks_in
from harness.outcome.evidence import (
    anomalies_by_claim,
    broken_claims,
    claim_caveats,
    claims_under_resets,
    facts_of_run,
    impossible_claims,
    node_away,
    tested_claims,
)
from harness.outcome.partial_faults import coverage_of_run
from harness.outcome.rules import Attempt, lacks_only_answers, rule_for
from harness.outcome.seed_result import SeedResult as SeedResult
from harness.outcome.seed_result import Try as Try
from harness.outcome.seed_result import left_out
from harness.plan.campaign import Campaign
from harness.plan.plan import Plan
from harness.run.execution import TRIES, Result, execute, retry_reason, store_outcome, until_decided
from harness.run.extra_runs.determinism import RARE_RERUN_EVERY, RERUN_EVERY
from harness.run.records.counted_work import WorkMeter
from harness.run.records.header import subject_entry
from harness.run.records.store import (
    Counted,
    Retried,
    RunDirectory,
    count_run,
    remove_run,
)
from harness.search.failures.signature import symptoms_of
from harness.search.failures.stored_failures import settle
from harness.search.known_bugs.accepted import AcceptedBugs, Judgement
from harness.search.seeds.neighbours import needs_retry_alone
from harness.search.seeds.result_builder import anomaly_sentence, restart_time, seed_result
from harness.search.seeds.skipped_runs import mark_skipped
from harness.search.seeds.unfinished import store_interrupted_run
from harness.subjects.claims import claims_of
from harness.support.errors import LOG_FOLLOWS, BadInput, NotStarted
from harness.workers.pool import tell_past_heal

ANSWERED_MIN = 20


def run_seed(
    campaign: Campaign,
    seed: int,
    where: RunTarget,
    store: Path | None,
    *,
    keep_all: bool = False,
    count: bool = True,
    shared: bool = False,
    earlier: Sequence[Try] = (),
    accepted: AcceptedBugs | None = None,
    seems_deterministic: bool = False,
) -> SeedResult:
    """Run one seed of a campaign.  If there is a `store`, store or count the run there.

    A simulated run is stored only if its verdict is unexpected, or with `keep_all`.  Otherwise it is counted, if
    `count` is true.  A real run cannot be repeated, so each of its tries is stored.

    A `shared` run may have neighbours on its machine.  It gets one try, and the caller decides about another one,
    which it tells of the `earlier` try.

    A failed run that shows only `accepted` bugs is counted like one that has passed.
    """
    tell_past_heal(False)
    plan = plan_for(campaign, seed, where, source=campaign.name)
    if obstacles := plan_obstacles(plan, where.backend, where.subject):
        return left_out(seed, "cannot-run", obstacles)
    simulated = has_virtual_time(where.backend)
    stores_each_try = keep_all or not simulated
    # The opening has seed 0, so the sample would double each of its runs.  A swarm's seed 0 follows at once.
    is_sampled = not campaign.fit.opening
    if (
        seems_deterministic and seed % RARE_RERUN_EVERY != RARE_RERUN_EVERY - RERUN_EVERY
    ):  # so not the first run of each campaign
        is_sampled = False
    tries = _Tries(plan, where, store, list(earlier), stores_each=stores_each_try, sampled=is_sampled)
    is_alone_on_trial = single_node.is_single_node_trial(campaign, where.subject)
    may_stop = why_service_may_stop(plan, where.subject, campaign=campaign)
    begun_s = processor_time()
    try:
        outcome = tries.run_once() if simulated or shared else tries.run_until_decided()
    except NotStarted as error:
        problem = error.problem.removesuffix(LOG_FOLLOWS)
        if size.may_be_refused(plan, campaign, where.subject):
            return left_out(seed, "size-refused", [size.refusal_message(plan, problem)])
        if is_alone_on_trial:
            return left_out(seed, "one-node-does-not-serve", [f"{single_node.DOES_NOT_SERVE}: {problem}"])
        raise
    cost_s = processor_time() - begun_s
    retry = retry_reason(outcome) if shared else None

    attempt = Attempt(campaign, where.subject, outcome, may_stop)
    if found := rule_for(attempt):
        rule, detail = found
        if tries.kept is not None:
            mark_skipped(Path(tries.kept), detail)
        result = replace(
            left_out(seed, rule.name, [detail]), wall_s=outcome.wall_s, work_s=outcome.work_s, kept=tries.kept
        )
        return replace(result, retried=tries.repeated, in_doubt=retry is not None, retry=retry)

    comparing = WorkMeter()
    judgement, compared_s = _compare_with_accepted(outcome, where, accepted)
    wall_s, work_s, trace_hash = outcome.wall_s, outcome.work_s + comparing.work_s, outcome.trace_hash
    if not stores_each_try:
        outcome = judgement.run
        if not outcome.as_expected and not judgement.file:
            tries.store_afterwards(outcome)
    result = _with_claims(seed_result(outcome, tries.kept, tries.repeated), outcome, where)
    # Only a new plan counts for the list.  A stored one may be shrunk, or have the numbers of another cluster's list.
    hits = hits_on_subject(outcome.verdict)
    result = replace(result, listed=coverage_of_run(outcome.plan, hits, has_verdict=result.validity != "unknown"))
    if advice := _advice_on_pace(attempt):
        result = replace(result, lines=_with_advice(result.lines, advice), summary=_with_advice(result.summary, advice))
    if is_alone_on_trial:  # it had no peers, which says nothing about the subject's messages
        result = replace(result, peer_messages=None)
    elif not simulated:
        result = replace(result, restart_s=restart_time(outcome.evidence))
    elif where.subject.kind.own_clients and not where.subject.kind.in_python and outcome.as_expected:
        result = replace(result, operation_s=_cost_of_operation(outcome, cost_s))
        result = replace(result, operation_work_s=_cost_of_operation(outcome, outcome.work_s))
    if compared_s:
        result = replace(_as_judged(result, judgement, outcome), wall_s=wall_s, compared_s=compared_s)
        result = replace(result, work_s=work_s, trace_hash=trace_hash)
    unstored = tries.unstored
    if count and store is not None and result.as_expected and result.kept is None:
        unstored = unstored or count_result(store, campaign.name, where, result)
    return replace(result, unstored=unstored, in_doubt=shared and needs_retry_alone(outcome), retry=retry)


def _compare_with_accepted(outcome: Result, where: RunTarget, accepted: AcceptedBugs | None) -> tuple[Judgement, float]:
    """Return the judgement and the time that it took, which is 0 if there was nothing to compare."""
    if accepted is None or not accepted.bugs or not symptoms_of(outcome.plan, outcome.verdict):
        return Judgement("", outcome, []), 0.0
    tell_past_heal(True)  # a search whose time is over must wait for the answer
    begun = time.monotonic()
    return accepted.judge(outcome, where), time.monotonic() - begun


def _as_judged(result: SeedResult, judgement: Judgement, outcome: Result) -> SeedResult:
    """An accepted run counts as expected.  Any other run is shrunk for the anomalies that are not accepted."""
    if judgement.file:
        if result.kept is not None:
            settle(Path(result.kept), f"is the accepted bug {judgement.file}", accepted=judgement.file)
        return replace(result, as_expected=True, accepted=judgement.file, lines=[], summary=[])
    anomalies = [name for name in dict.fromkeys(s.anomaly for s in judgement.symptoms) if name in result.anomalies]
    if not anomalies:
        return result
    return replace(
        result, anomalies=anomalies, main_anomaly=anomalies[0], sentence=anomaly_sentence(outcome, anomalies[0])
    )


def _advice_on_pace(attempt: Attempt) -> str:
    """A run that lacks only answers may be too short for the subject.  Only a fitted campaign follows `round_s`."""
    campaign, subject, outcome = attempt.campaign, attempt.subject, attempt.result
    if outcome.as_expected or outcome.verdict.validity != "unknown" or not lacks_only_answers(attempt):
        return ""
    if subject.file is None or not campaign.fit.enabled:
        return ""
    round_s = slower_round_s(campaign, subject.round_s or subject.kind.round_s)
    return f"if the system is that slow by design, give it longer runs: round_s = {round_s:g} in {subject.file.name}"


def _with_advice(lines: list[str], advice: str) -> list[str]:
    """The directory of the run stays the last line."""
    return [*lines[:-1], advice, lines[-1]] if lines[-1].startswith("run: ") else [*lines, advice]


def _cost_of_operation(outcome: Result, cost_s: float) -> float | None:
    """Return None if so few requests were answered that the figure would say nothing."""
    answered = sum(operation.ok for operation in outcome.evidence.operations)
    return cost_s / answered if answered >= ANSWERED_MIN else None


def _with_claims(result: SeedResult, outcome: Result, where: RunTarget) -> SeedResult:
    claims, facts = claims_of(where.subject), facts_of_run(outcome, result.kinds)
    return replace(
        result,
        claims_tested=tested_claims(claims, outcome, facts),
        claims_under_resets=claims_under_resets(claims, outcome, facts),
        claims_broken=broken_claims(claims, outcome, facts),
        claim_anomalies=anomalies_by_claim(claims, outcome),
        claims_impossible=impossible_claims(claims, outcome),
        claim_caveats=claim_caveats(outcome),
        attacks=attacks_in(outcome),
        actions=count_actions(outcome.evidence),
        node_away=node_away(outcome.plan),
    )


@dataclass
class _Tries:
    """The tries of one plan, and the directory of the last try.  A problem of the store changes no verdict."""

    plan: Plan
    where: RunTarget
    store: Path | None
    repeated: list[Try]
    """The tries that another one has followed."""
    stores_each: bool
    sampled: bool
    _directory: RunDirectory | None = None
    _why_no_directory: str | None = None

    @property
    def kept(self) -> str | None:
        return str(self._directory.path) if self._directory else None

    @property
    def unstored(self) -> str | None:
        return self._directory.unstored if self._directory else self._why_no_directory

    def run_once(self) -> Result:
        if self.stores_each:
            self._make_directory()
        return _execute_or_clear_up(self.plan, self.where, self._directory, self.store, sampled=self.sampled)

    def run_until_decided(self) -> Result:
        # A try beside neighbours does not count against the limit.
        last_number = TRIES + sum(earlier.reason == "neighbours" for earlier in self.repeated)
        return until_decided(self.run_once, self._note_repeated, range(len(self.repeated) + 1, last_number + 1))

    def store_afterwards(self, outcome: Result) -> None:
        self._make_directory()
        if self._directory is not None:
            store_outcome(outcome, self._directory)

    def _note_repeated(self, last: Retried) -> None:
        if self._directory is not None:
            self._directory.mark_retried(last)
        self.repeated.append(Try(last.number, last.reason, self.kept))

    def _make_directory(self) -> None:
        self._directory = self._why_no_directory = None
        if self.store is None:
            return
        try:
            self._directory = RunDirectory.in_store(self.store, self.plan.campaign, self.plan.seed)
        except BadInput as error:
            self._why_no_directory = str(error)


def _execute_or_clear_up(
    plan: Plan, where: RunTarget, directory: RunDirectory | None, store: Path | None, *, sampled: bool
) -> Result:
    """Run the plan.  If there is no verdict, leave no run in the store; of an interrupted run, keep the logs."""
    started = time.monotonic()
    histories: list[History] = []
    path = directory.path if directory is not None else None
    try:
        return execute(
            plan,
            backend=where.backend,
            subject=where.subject,
            directory=directory,
            record_messages=False,
            sampled=sampled,
            begun=histories.append,
            healed=partial(tell_past_heal, True),
        )
    except BadInput:  # the nodes did not start
        if path is not None:
            remove_run(path)
        raise
    except KeyboardInterrupt:
        if store is not None:
            history = histories[-1] if histories else None
            wall_s = time.monotonic() - started
            store_interrupted_run(
                store, plan, history, run=path, wall_s=wall_s, virtual=has_virtual_time(where.backend)
            )
        raise


def run_batch(
    campaign: Campaign,
    seeds: Sequence[int],
    where: RunTarget,
    store: Path | None,
    keep_all: bool,
    count: bool = True,
    stop_early: bool = False,
    shared: bool = False,
    earlier: Sequence[Try] = (),
    accepted: AcceptedBugs | None = None,
    seems_deterministic: bool = False,
    stop_at_failure: bool = True,
) -> list[SeedResult]:
    """Run several seeds, one after the other.  The search loop calls this function in its workers.

    With `stop_early`, return the results so far after a failure, and if a later seed is interrupted or cannot run.  So
    a seed that hangs takes no failure with it.  Without `stop_at_failure`, a failure is no reason to stop.
    """
    results: list[SeedResult] = []
    for seed in seeds:
        try:
            result = run_seed(
                campaign,
                seed,
                where,
                store,
                keep_all=keep_all,
                count=count,
                shared=shared,
                earlier=earlier,
                accepted=accepted,
                seems_deterministic=seems_deterministic,
            )
        except (BadInput, KeyboardInterrupt):
            if stop_early and results:
                break
            raise
        results.append(result)
        if stop_early and stop_at_failure and not result.as_expected and not result.lacking:
            break
    return results


def count_result(store: Path, campaign: str, where: RunTarget, result: SeedResult, fingerprint: str = "") -> str | None:
    """Count a run that is not stored.  Return the reason if that fails."""
    run = Counted(
        campaign=campaign,
        backend=where.backend,
        seed=result.seed,
        virtual_s=result.virtual_s,
        wall_s=result.wall_s,
        figures=result.figures,
        transport=result.transport,
        unmet=result.unmet,
        fingerprint=fingerprint,
        subject=subject_entry(where.subject),
        untested=result.untested,
        sometimes=result.sometimes,
        latencies=result.latencies,
        accepted=result.accepted,
        trace_hash=result.trace_hash,
    )
    return count_run(store, run)
