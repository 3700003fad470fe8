"""Runs new seeds of many campaigns until a limit is reached: `sweep --for`, `sweep --runs` and the nightly run.

`sweep_for` takes these steps:

1. If the user has named no campaign, it replays the subject's known failures: those of the corpus, and those that
   earlier sweeps have left in the store (`known_bugs/`).
2. If its backend cannot test a claim, it runs that claim's campaigns on another one (`other_backends`).  It does so
   again after the search, whose runs may have shown further such claims.
3. It searches.  First comes the *opening*, which has a short run for each claim of the subject.  `scheduling/` chooses
   the campaigns, and `loops/` runs them.  Meanwhile, `Triage` shrinks and stores the failures.
4. If the limit was too low for the opening, it works out a limit to recommend.

Each campaign counts its seeds upwards from the first seed, and skips those that have a verdict in the store.  So the
next sweep into that store tries other seeds.  The exception is a seed that failed, but was not stored because it
duplicated another failure: it runs again once that other failure is gone.  `--runs` ignores the store's seeds, and
always makes the same runs: see `RunList`.

A *claim* is a promise of the subject, such as "it survives a power loss".  A *shard* is one of several machines that
divide a sweep among them (`--shard`).

A simulated run that passes leaves only one line in the store.  On real nodes, every retried attempt is stored, too.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from math import ceil, inf
from pathlib import Path
from typing import NamedTuple

from harness.backends.registry import has_virtual_time
from harness.fit.fit import RunTarget
from harness.fit.runnable.obstacles import runnable_campaigns
from harness.outcome.ledger import Ledger
from harness.outcome.testable import claims_of_named_campaigns, claims_to_test
from harness.plan.bundled import large
from harness.plan.campaign import Campaign, read_campaign
from harness.project import find_project
from harness.run.records.store import SeedsRun
from harness.search.failures.shrink_time import ShrinkTime, budget_until
from harness.search.failures.stored_failures import nightly_stores
from harness.search.failures.triage import Triage, store_and_shrink
from harness.search.known_bugs.known_failures import KnownFailures, ReproducedFailure
from harness.search.known_bugs.replay_corpus import replay_corpus
from harness.search.known_bugs.replay_stored import replay_stored
from harness.search.other_backends import OtherBackends
from harness.search.scheduling.feedback import FeedbackScheduler
from harness.search.scheduling.opening import opening_has_ended, unfinished_opening
from harness.search.scheduling.partial_fault_seeds import PartialFaultSeeds
from harness.search.scheduling.scheduler import takes_single_seeds
from harness.search.scheduling.shard import UNSHARDED, Shard
from harness.search.search import search
from harness.search.seeds.seed import SeedResult
from harness.search.summary.results import SweepTotals
from harness.search.work import CampaignProgress, Until, Work
from harness.support.output import say
from harness.workers.room import processors

LARGE_S = 60.0
"""A large campaign that the user has not named starts no run in the last LARGE_S, so that the sweep ends in time."""
OPENING_SAFETY_FACTOR = 1.5
"""The estimated time of the opening's missing runs is multiplied by this, because the estimate is rough."""
KNOWN_FAILURES_SHARE = 0.25
"""The share of `--for` that replaying known failures may use.  If that takes longer, the sweep takes longer."""


@dataclass
class SweepOptions:
    """What a timed sweep runs, and on which workers."""

    campaigns: Sequence[tuple[Campaign, RunTarget]]
    jobs: int | None = 1
    """The number of worker processes.  None means as many as suit the machine."""
    dask: str | None = None
    """The address of a Dask scheduler, whose workers then run the seeds."""
    with_large: bool = False
    """Whether to add the bundled campaigns with large clusters.  They run only in the simulator."""
    must_test_claims: bool = False
    """Whether the sweep can pass only if it has tested the subject's claims.  True if no campaign was named."""
    watch: Callable[[], None] | None = None
    """Called about once a second."""
    obstacles: Mapping[str, str] = field(default_factory=dict)
    """The campaigns that cannot run here, each with the reason.  They are not in `campaigns`."""
    named: bool = False
    """Whether the user has named the campaigns."""
    already_run: Collection[str] = ()
    """The campaigns to leave out of the opening, because another part of the nightly run has them."""
    one_run_first: Sequence[tuple[Campaign, RunTarget]] = ()
    """Further campaigns on real nodes.  Each runs one seed before the search."""
    home: RunTarget | None = None
    """The sweep's own backend, if the claims that it cannot test must get their short runs on other backends."""
    earlier: Sequence[ReproducedFailure] = ()
    """The failures of earlier searches in the store that the caller has already reproduced."""
    runs: int | None = None
    """The number of `--runs`.  The time of such a sweep is infinite."""
    shard: Shard = UNSHARDED
    next_listed_seeds: Mapping[str, int] = field(default_factory=dict)
    """By backend, the seed of the campaign `partial-faults` at which the last nightly run has stopped."""


class KnownFailureScope(NamedTuple):
    """Which known failures a sweep replays."""

    subject: Path | None
    """The subject file, or None for the reference mesh."""
    only_backend: str | None = None
    """If set, failures on other real backends are skipped."""


def sweep_for(
    seconds: float,
    options: SweepOptions,
    *,
    store: Path,
    first_seed: int = 0,
    keep_all: bool = False,
    until_caught: bool = False,
    known_failure_scope: KnownFailureScope | None = None,
) -> SweepTotals:
    """Run new seeds of the campaigns for `seconds`, or until Ctrl-C, and return the totals.

    `keep_all` stores every run, and `until_caught` stops at the first failure.  Known failures are replayed only if
    `known_failure_scope` is given.
    """
    totals = SweepTotals(runs_asked=options.runs)
    counts_runs = options.runs is not None
    totals.ledger.shard = options.shard.label
    totals.ledger.counts_runs = counts_runs
    shrink_time = ShrinkTime(inf, options.jobs or processors())
    triage = Triage(totals, store, shrink_time, keep_all=keep_all, counts_work=counts_runs)
    earlier_failures = list(options.earlier)
    campaigns: list[CampaignProgress] = []
    search_s = seconds  # what the steps before the search leave of the time
    try:
        totals.ledger.merge(ledger_before_runs(options))
        if known_failure_scope is not None:
            started_at = time.monotonic()
            budget_s = seconds * KNOWN_FAILURES_SHARE
            earlier_failures += _replay_known_failures(
                known_failure_scope, store, totals, options.shard, until=started_at + budget_s
            )
            search_s -= min(time.monotonic() - started_at, budget_s)

        open_fingerprints = {failure.stored.fingerprint for failure in earlier_failures}
        seeds_in_store = None if counts_runs else SeedsRun(store, open_fingerprints)
        with_new_seeds = partial(_with_new_seeds, options=options, first_seed=first_seed, seeds_in_store=seeds_in_store)
        campaigns = [with_new_seeds(campaign, where) for campaign, where in options.campaigns]
        if campaigns and options.with_large and search_s > LARGE_S:
            large_campaigns = _large_campaigns(campaigns[0].where, totals)
            campaigns += [with_new_seeds(campaign, where, min_budget_s=LARGE_S) for campaign, where in large_campaigns]
        _mark_opening(campaigns, totals.ledger, options)
        for failure in earlier_failures:
            triage.add_earlier_failure(failure, next(iter(campaigns), None))

        if until_caught and _has_failed(totals):
            totals.ledger.ended_by_failure = True
            return totals
        run = partial(_run_to_their_end, triage=triage, until_caught=until_caught)
        other_backends = None
        if options.home is not None and campaigns:
            other_backends = OtherBackends(options.home, totals.ledger, first_seed, run)
        if options.shard.is_first:
            started_at = time.monotonic()
            for campaign, where in options.one_run_first:
                run([replace(with_new_seeds(campaign, where), seeds_left=1)])
            if other_backends is not None:
                other_backends.test_claims()
            search_s = max(search_s - (time.monotonic() - started_at), search_s / 2)
        if totals.ledger.ended_by_failure:
            return totals

        totals.spent_before_s = 0.0 if counts_runs else seconds - search_s
        triage.shrink_time.ends_at = time.monotonic() + search_s
        if until_caught:
            triage.jobs_at_end = options.jobs or processors()
        work = _TimedSweepWork(
            campaigns,
            options.jobs,
            store,
            totals,
            keep_all=keep_all,
            dask=options.dask,
            watch=options.watch,
            shard=options.shard,
            first_seed=first_seed,
            triage=triage,
        )
        until = Until(search_s, failure_ends="search" if until_caught else "nothing", runs=_run_limit(options))
        list(search(work, until))
        if other_backends is not None and (options.shard.is_first or _has_met_limit_of_backend(totals.ledger)):
            other_backends.test_claims()
    except KeyboardInterrupt:
        totals.ledger.interrupted = True
    finally:
        triage.close()
    if not totals.ledger.ended_by_failure:
        _recommend_limit(totals, campaigns, search_s)
    return totals


def _with_new_seeds(
    campaign: Campaign,
    where: RunTarget,
    *,
    options: SweepOptions,
    first_seed: int,
    seeds_in_store: SeedsRun | None,
    min_budget_s: float = 0.0,
) -> CampaignProgress:
    """Return the campaign with an endless supply of seeds: those of this shard that the store does not have."""
    stored_seeds = seeds_in_store.of(campaign.name) if seeds_in_store is not None else set()
    resumed_at = options.next_listed_seeds.get(where.backend)
    partial_fault_seeds = PartialFaultSeeds.of(campaign, where, first_seed, resumed_at=resumed_at)
    seeds: Iterator[int]
    if partial_fault_seeds is None:
        seeds = (seed for seed in options.shard.own_seeds(first_seed) if seed not in stored_seeds)
    else:
        seeds = partial_fault_seeds.seeds(options.shard, without=stored_seeds)
    return CampaignProgress(
        campaign,
        where,
        seeds,
        named=options.named,
        min_budget_s=min_budget_s,
        stored_runs=len(stored_seeds),
        partial_fault_seeds=partial_fault_seeds,
    )


def _run_limit(options: SweepOptions) -> float:
    """Return the limit of `--runs` for this shard.

    In the simulator, each shard goes through the same full list of runs, and picks its own.  Real runs have no such
    list, so the shards divide the number.
    """
    if options.runs is None:
        return inf
    is_simulated = all(has_virtual_time(where.backend) for _, where in options.campaigns)
    return options.runs if is_simulated else options.shard.share_of(options.runs)


def _has_met_limit_of_backend(ledger: Ledger) -> bool:
    """Return whether a run has shown that a claim needs another backend.  The first shard may not have had that run."""
    return any(evidence.needs_other_backend for evidence in ledger.evidence.values())


def _has_failed(totals: SweepTotals) -> bool:
    return totals.has_failure or any(check.result == "failed" for check in totals.ledger.checks)


def _replay_known_failures(
    scope: KnownFailureScope, store: Path, totals: SweepTotals, shard: Shard, *, until: float
) -> list[ReproducedFailure]:
    """Replay the corpus and the failures in `store`, and return the stored failures that still reproduce.

    Only the first shard replays the corpus.  Each shard replays its own store, which the others may not have.
    """
    known = KnownFailures(
        find_project(), scope.subject, store, totals.ledger, totals.coverage, until, scope.only_backend
    )
    if shard.is_first:
        totals.known += replay_corpus(known).terminal_lines()
    totals.known += replay_stored(known, [store, *nightly_stores(store / "nights")]).terminal_lines()
    for returned in known.returned:
        totals.returned.append(str(returned.run))
        totals.coverage.add(returned.campaign, returned.where, returned.result)
    return known.reproduced


def _run_to_their_end(campaigns: Sequence[CampaignProgress], *, triage: Triage, until_caught: bool) -> None:
    """Run the seeds that the campaigns have left, one at a time, however short the sweep is."""
    triage.shrink_time.ends_at = time.monotonic()
    work = _TimedSweepWork(campaigns, 1, triage.store, triage.totals, keep_all=triage.keep_all, triage=triage)
    list(search(work, Until(failure_ends="search" if until_caught else "nothing")))


def ledger_before_runs(options: SweepOptions) -> Ledger:
    """Return a ledger without runs, which lists the campaigns and the claims that the sweep should test.

    The ledger later adds up the runs, and decides the sweep's result.  Raises BadInput.
    """
    ledger = Ledger()
    for campaign, _ in options.campaigns:
        ledger.expect(campaign.name)
    for name, obstacle in options.obstacles.items():
        ledger.expect(name, obstacle=obstacle)
    if not options.must_test_claims:
        if options.named and options.campaigns:
            ledger.claims = claims_of_named_campaigns(options.campaigns[0][1].subject)
        return ledger
    ledger.must_test_claims = True
    targets = {where.backend: where for _, where in options.campaigns}
    for backend, target in targets.items():
        runnable = {campaign.name: campaign for campaign, where in options.campaigns if where.backend == backend}
        ledger.expect_claims(claims_to_test(target, runnable, options.obstacles))
    return ledger


def _mark_opening(campaigns: Sequence[CampaignProgress], ledger: Ledger, options: SweepOptions) -> None:
    """Set `in_opening` for the bundled campaigns that test a claim, and for others whose file asks for it."""
    testing_claims = {name for claim in ledger.claims.values() for name in claim.runs}.difference(options.already_run)
    for progress in campaigns:
        campaign = progress.campaign
        if campaign.is_bundled and ledger.must_test_claims:
            progress.in_opening = campaign.name in testing_claims
        else:
            progress.in_opening = campaign.fit.opening


def _recommend_limit(totals: SweepTotals, campaigns: Sequence[CampaignProgress], search_s: float) -> None:
    """Record which campaigns of the opening had no run, and which `--for` or `--runs` would be enough."""
    totals.opening_left = unfinished_opening(campaigns)
    if totals.runs_asked is not None:
        opening_runs = sum(progress.in_opening for progress in campaigns)
        totals.ledger.more_time = runs_option(2 * max(totals.runs_asked, opening_runs))
    elif totals.opening_left:
        totals.ledger.more_time = for_option(totals.spent_before_s + estimate_opening_s(totals, search_s))


def estimate_opening_s(totals: SweepTotals, seconds: float) -> float:
    """Return a generous estimate of the time that the whole opening needs, if it has not ended in `seconds`."""
    missing_s = sum(totals.opening_left.values())
    return max(seconds * 1.5, seconds + OPENING_SAFETY_FACTOR * missing_s)


def for_option(seconds: float) -> str:
    """Return an option such as "--for 40s" or "--for 2m", rounded up to a time that a person would choose."""
    if seconds <= 50:
        return f"--for {10 * ceil(seconds / 10)}s"
    return f"--for {ceil(seconds / 60)}m"


def runs_option(runs: float) -> str:
    """Return an option such as "--runs 70", rounded up to a multiple of ten."""
    return f"--runs {10 * ceil(runs / 10)}"


def _large_campaigns(where: RunTarget, totals: SweepTotals) -> list[tuple[Campaign, RunTarget]]:
    """Return the large campaigns that can run, and record the others as skipped.  Real nodes get none."""
    if not has_virtual_time(where.backend) or not where.subject.kind.large_campaigns:
        return []
    runnable, skipped = runnable_campaigns(large().values(), where)
    for name, reason in skipped:
        totals.coverage.skip(name, where, reason)
        totals.ledger.expect(name, obstacle=reason)
    return runnable


def campaigns_to_sweep(
    paths: Iterable[Path], where: RunTarget, dask: str | None
) -> tuple[list[tuple[Campaign, RunTarget]], list[tuple[str, str]]]:
    """Read the campaigns.  Return those that can run, and (name, reason) for each of the others.

    For real nodes on Dask, all count as runnable, because only the workers know what their machines can do.
    """
    if dask is None or has_virtual_time(where.backend):
        return runnable_campaigns(paths, where)
    return [(read_campaign(path), where) for path in paths], []


@dataclass(kw_only=True)
class _TimedSweepWork(Work):
    """Connects the search loop to the scheduler, which chooses campaigns, and to `triage`, which handles each run."""

    triage: Triage
    announces_failures: bool = True
    is_open_ended = True

    def __post_init__(self) -> None:
        self._scheduler = FeedbackScheduler(self.campaigns, self.totals.ledger)

    def choose_campaign(self, campaigns: Sequence[CampaignProgress]) -> CampaignProgress:
        return self._scheduler.choose(campaigns)

    def takes_single_seeds(self, progress: CampaignProgress) -> bool:
        return takes_single_seeds(progress)

    def queue_shrinks(self, *, has_new_runs: bool, workers: int) -> None:
        """Queue the next shrink, but not during the opening: a few slow failures could leave a claim untested."""
        if self.dask is not None:
            self.triage.shrink_time.workers = max(1, workers)
        if self.shrinks:
            return
        if has_new_runs and not opening_has_ended(self.campaigns):
            return
        if job := self.triage.next_shrink(has_new_runs=has_new_runs):
            self.shrinks.append(job)

    def record_run(self, progress: CampaignProgress, run: SeedResult) -> None:
        for attempt in run.retried:
            say(f"{progress.campaign.name} seed {run.seed}: {attempt.line()}")
        if self.totals.opening_ended_s is None and progress.in_opening and opening_has_ended(self.campaigns):
            self.totals.opening_ended_s = time.monotonic() - self.totals.begun
        self._scheduler.learn(progress, run)
        self.triage.add_run(progress, run)


def keep(
    campaign: Campaign, result: SeedResult, where: RunTarget, store: Path, until: float, idle_jobs: int = 0
) -> tuple[str, str]:
    """Store and shrink a failed run outside a sweep.  Return its fingerprint and its directory.

    `until` is the monotonic time at which the caller wants to end.  Shrinking may use `idle_jobs` processes.
    """
    budget = budget_until(until, idle_jobs=idle_jobs, run_s=result.wall_s)
    shrunk = store_and_shrink(campaign, result, where, store, budget)
    return shrunk.fingerprint, shrunk.directory
