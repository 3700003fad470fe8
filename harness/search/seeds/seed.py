"""Runs seeds of a campaign.  The search loop calls `run_batch` in a worker process, which calls `run_seed` for each.

`run_seed` takes these steps:

1. It compiles the seed into a plan, and skips the seed if the backend cannot run that plan.
2. It runs the plan.  On real nodes, it retries an attempt that was inconclusive.
3. It skips the seed if a rule of `harness.outcome.rules` says that the run is no fair test.
4. If the run has failed, it checks whether the failure is only a known bug that the user has *accepted*.
5. It returns a `SeedResult`, which is small enough to send back to the loop.

A run is either *stored*, as a directory with its history, or only *counted*, as one line in the store.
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
    claims_beyond_backend,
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
"""The minimum number of successful requests from which the cost per request is worth computing."""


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
    """Run one seed of a campaign, and return its result.  Raises BadInput, for example if the nodes do not start.

    If there is a `store`, each attempt on real nodes is stored, because it cannot be replayed exactly.  A simulated run
    is stored only if its verdict is unexpected, or with `keep_all`.  Otherwise it is counted, unless `count` is false.
    A run that shows only `accepted` bugs is treated like one that has passed.

    `shared` says that other runs may use the machine at the same time.  The seed then gets a single attempt, and the
    caller decides about a retry.  For that retry, the caller passes the first attempt as `earlier`.

    `seems_deterministic` says that earlier seeds gave the same trace when run twice, so fewer seeds need that check.
    """
    tell_past_heal(False)  # a sweep whose time is over may abandon this run, until its faults have ended
    plan = plan_for(campaign, seed, where, source=campaign.name)
    if obstacles := plan_obstacles(plan, where.backend, where.subject):
        return left_out(seed, "cannot-run", obstacles)
    simulated = has_virtual_time(where.backend)
    attempts = _Attempts(
        plan,
        where,
        store,
        retried=list(earlier),
        stores_each=keep_all or not simulated,
        may_check_determinism=_may_check_determinism(campaign, seed, seems_deterministic=seems_deterministic),
    )
    is_single_node_trial = single_node.is_single_node_trial(campaign, where.subject)
    # If the plan's faults may stop even a correct system, a rule can later skip a run that has too few answers.
    may_stop = why_service_may_stop(plan, where.subject, campaign=campaign)
    cpu_before_s = processor_time()
    try:
        outcome = attempts.run_once() if simulated or shared else attempts.run_until_decided()
    except NotStarted as error:
        # If the harness has chosen an unusual cluster size, the subject is entitled to refuse it.
        problem = error.problem.removesuffix(LOG_FOLLOWS)
        if size.may_be_refused(plan, campaign, where.subject):
            return left_out(seed, "size-refused", [size.refusal_message(plan, problem)])
        if is_single_node_trial:
            return left_out(seed, "one-node-does-not-serve", [f"{single_node.DOES_NOT_SERVE}: {problem}"])
        raise
    cpu_s = processor_time() - cpu_before_s
    retry = retry_reason(outcome) if shared else None

    attempt = Attempt(campaign, where.subject, outcome, may_stop)
    if match := rule_for(attempt):
        rule, detail = match
        if attempts.directory is not None:
            mark_skipped(Path(attempts.directory), detail)
        return replace(
            left_out(seed, rule.name, [detail]),
            wall_s=outcome.wall_s,
            work_s=outcome.work_s,
            kept=attempts.directory,
            retried=attempts.retried,
            in_doubt=retry is not None,
            retry=retry,
        )

    comparison_meter = WorkMeter()
    judgement, compared_s = _compare_with_accepted(outcome, where, accepted)
    wall_s, trace_hash = outcome.wall_s, outcome.trace_hash
    work_s = outcome.work_s + comparison_meter.work_s
    if not attempts.stores_each:
        outcome = judgement.run  # may be a rerun that still fails without the faults of an accepted bug
        is_accepted = bool(judgement.file)
        if not outcome.as_expected and not is_accepted:
            attempts.store_afterwards(outcome)

    result = _with_evidence(seed_result(outcome, attempts.directory, attempts.retried), outcome, where)
    if advice := _advice_on_pace(attempt):
        result = replace(result, lines=_with_advice(result.lines, advice), summary=_with_advice(result.summary, advice))
    if is_single_node_trial:  # the node had no peers, so its silence says nothing about the subject
        result = replace(result, peer_messages=None)
    else:
        result = _with_measurements(result, outcome, where, cpu_s)
    if compared_s:  # the run has failed, and was compared with the accepted bugs
        result = _with_judgement(result, judgement, outcome)
        # Report the time and the trace of the seed's own plan, and not those of a rerun.
        result = replace(result, wall_s=wall_s, compared_s=compared_s, work_s=work_s, trace_hash=trace_hash)

    store_error = attempts.store_error
    if count and store is not None and result.as_expected and result.kept is None:
        store_error = store_error or count_result(store, campaign.name, where, result)
    return replace(result, unstored=store_error, in_doubt=shared and needs_retry_alone(outcome), retry=retry)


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
    """Run several seeds, one after the other, and return their results.  See `run_seed` for most arguments.

    With `stop_early`, there may be fewer results than seeds, so that a later seed that hangs cannot hide a failure.
    The batch then returns after an unexpected verdict, unless `stop_at_failure` is false.  It also returns the results
    so far if a seed after the first one is interrupted, or cannot run.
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
        is_unexpected = not result.as_expected and not result.lacking
        if stop_early and stop_at_failure and is_unexpected:
            break
    return results


def count_result(store: Path, campaign: str, where: RunTarget, result: SeedResult, fingerprint: str = "") -> str | None:
    """Append a line to the store for a run that gets no directory.  Return the error message if that fails."""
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


# Running the plan


def _may_check_determinism(campaign: Campaign, seed: int, *, seems_deterministic: bool) -> bool:
    """Return whether this seed may be run twice, to check that both runs have the same trace.

    Of the seeds that may, `execute` reruns only one in RERUN_EVERY, beginning with seed 0.
    """
    if campaign.fit.opening:
        # A sweep begins with seed 0 of each of these short campaigns, so every one of them would run twice.
        return False
    if seems_deterministic:
        # In each block of RARE_RERUN_EVERY seeds, allow only the last one that `execute` would rerun.  The first would
        # be seed 0, which would double the first run of each campaign.
        return seed % RARE_RERUN_EVERY == RARE_RERUN_EVERY - RERUN_EVERY
    return True


@dataclass
class _Attempts:
    """Runs one plan once or several times, and keeps track of where the latest attempt is stored.

    An error of the store changes no verdict.  The run goes on without a directory, and `store_error` says why.
    """

    plan: Plan
    where: RunTarget
    store: Path | None
    retried: list[Try]
    """All attempts before the latest one."""
    stores_each: bool
    """Whether each attempt gets its directory before it starts, whatever its verdict will be."""
    may_check_determinism: bool
    _directory: RunDirectory | None = None
    _why_no_directory: str | None = None

    @property
    def directory(self) -> str | None:
        return str(self._directory.path) if self._directory else None

    @property
    def store_error(self) -> str | None:
        return self._directory.unstored if self._directory else self._why_no_directory

    def run_once(self) -> Result:
        """Run the plan.  If it ends without a verdict, remove its directory, but keep the logs after an interrupt."""
        if self.stores_each:
            self._make_directory()
        started_at = time.monotonic()
        histories: list[History] = []
        path = self._directory.path if self._directory is not None else None
        try:
            return execute(
                self.plan,
                backend=self.where.backend,
                subject=self.where.subject,
                directory=self._directory,
                record_messages=False,
                sampled=self.may_check_determinism,
                begun=histories.append,
                healed=partial(tell_past_heal, True),
            )
        except BadInput:  # the nodes did not start
            if path is not None:
                remove_run(path)
            raise
        except KeyboardInterrupt:
            if self.store is not None:
                history = histories[-1] if histories else None
                wall_s = time.monotonic() - started_at
                virtual = has_virtual_time(self.where.backend)
                store_interrupted_run(self.store, self.plan, history, run=path, wall_s=wall_s, virtual=virtual)
            raise

    def run_until_decided(self) -> Result:
        """Run the plan until an attempt is conclusive, but at most TRIES times."""
        # An attempt that other runs on the machine may have disturbed does not count against the limit.
        last_number = TRIES + sum(attempt.reason == "neighbours" for attempt in self.retried)
        return until_decided(self.run_once, self._mark_retried, range(len(self.retried) + 1, last_number + 1))

    def store_afterwards(self, outcome: Result) -> None:
        """Store a run that was made without a directory."""
        self._make_directory()
        if self._directory is not None:
            store_outcome(outcome, self._directory)

    def _mark_retried(self, attempt: Retried) -> None:
        if self._directory is not None:
            self._directory.mark_retried(attempt)
        self.retried.append(Try(attempt.number, attempt.reason, self.directory))

    def _make_directory(self) -> None:
        self._directory = self._why_no_directory = None
        if self.store is None:
            return
        try:
            self._directory = RunDirectory.in_store(self.store, self.plan.campaign, self.plan.seed)
        except BadInput as error:
            self._why_no_directory = str(error)


# Completing the result


def _compare_with_accepted(outcome: Result, where: RunTarget, accepted: AcceptedBugs | None) -> tuple[Judgement, float]:
    """Return whether the run shows only accepted bugs, and the seconds spent.  0 means that nothing was compared."""
    if accepted is None or not accepted.bugs or not symptoms_of(outcome.plan, outcome.verdict):
        return Judgement("", outcome, []), 0.0
    tell_past_heal(True)  # a search whose time is over must wait for the answer
    started_at = time.monotonic()
    return accepted.judge(outcome, where), time.monotonic() - started_at


def _with_judgement(result: SeedResult, judgement: Judgement, outcome: Result) -> SeedResult:
    """Mark an accepted run as expected.  Of any other run, keep only the anomalies that are not accepted."""
    if judgement.file:
        if result.kept is not None:
            settle(Path(result.kept), f"is the accepted bug {judgement.file}", accepted=judgement.file)
        return replace(result, as_expected=True, accepted=judgement.file, lines=[], summary=[])
    not_accepted = dict.fromkeys(symptom.anomaly for symptom in judgement.symptoms)
    anomalies = [name for name in not_accepted if name in result.anomalies]
    if not anomalies:
        return result
    main_anomaly = anomalies[0]
    sentence = anomaly_sentence(outcome, main_anomaly)
    return replace(result, anomalies=anomalies, main_anomaly=main_anomaly, sentence=sentence)


def _with_evidence(result: SeedResult, outcome: Result, where: RunTarget) -> SeedResult:
    """Add what the run has tested: which claims of the subject, and which cases of the campaign `partial-faults`.

    This is not part of `seed_result`, which also serves replays.  A replayed plan may be shrunk, or may number its
    cases for another cluster.
    """
    claims, facts = claims_of(where.subject), facts_of_run(outcome, result.kinds)
    hits = hits_on_subject(outcome.verdict)
    return replace(
        result,
        claims_tested=tested_claims(claims, outcome, facts),
        claims_under_resets=claims_under_resets(claims, outcome, facts),
        claims_broken=broken_claims(claims, outcome, facts),
        claim_anomalies=anomalies_by_claim(claims, outcome),
        claims_impossible=impossible_claims(claims, outcome),
        claims_beyond_backend=claims_beyond_backend(claims, outcome),
        claim_caveats=claim_caveats(claims, outcome),
        attacks=attacks_in(outcome),
        actions=count_actions(outcome.evidence),
        node_away=node_away(outcome.plan),
        listed=coverage_of_run(outcome.plan, hits, has_verdict=result.validity != "unknown"),
    )


def _with_measurements(result: SeedResult, outcome: Result, where: RunTarget, cpu_s: float) -> SeedResult:
    """Add what a sweep needs to size later plans: the restart time of real nodes, or a simulated server's cost."""
    if not has_virtual_time(where.backend):
        return replace(result, restart_s=restart_time(outcome.evidence))
    is_native_server = where.subject.kind.own_clients and not where.subject.kind.in_python
    if not is_native_server or not outcome.as_expected:
        return result
    answered = sum(operation.ok for operation in outcome.evidence.operations)
    if answered < ANSWERED_MIN:
        return result
    return replace(result, operation_s=cpu_s / answered, operation_work_s=outcome.work_s / answered)


def _advice_on_pace(attempt: Attempt) -> str:
    """Return advice if the run is unknown only because too few requests were answered, or else "".

    The advice is to raise `round_s` in the subject file, the key by which campaigns are stretched for a slow subject.
    """
    campaign, subject, outcome = attempt.campaign, attempt.subject, attempt.result
    if outcome.as_expected or outcome.verdict.validity != "unknown" or not lacks_only_answers(attempt):
        return ""
    if subject.file is None or not campaign.fit.enabled:  # `round_s` has an effect only on fitted campaigns
        return ""
    round_s = slower_round_s(campaign, subject.round_s or subject.kind.round_s)
    return f"if the system is that slow by design, give it longer runs: round_s = {round_s:g} in {subject.file.name}"


def _with_advice(lines: list[str], advice: str) -> list[str]:
    """Append `advice`, but keep the run's directory as the last line."""
    if lines[-1].startswith("run: "):
        return [*lines[:-1], advice, lines[-1]]
    return [*lines, advice]
