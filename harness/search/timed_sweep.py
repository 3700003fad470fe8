"""Runs ever new seeds of many campaigns until a time is over, or for a number of runs: `sweep --for`,
`sweep --runs` and the nightly run.

`turns` decides which campaign is next, and `loop` how many seeds it gets.  Each campaign counts its seeds upwards from
the first seed, and leaves out those that have a verdict in the store.  So the next sweep into that store goes on with
other seeds.  A seed that was only counted as the duplicate of a failure runs again once that failure is closed.  But
`--runs` makes the same runs with any store: see `run_list`.

A sweep that names no campaign first repeats the subject's known failures (`known_failures`).  Of several shards, only
the first tests the corpus.  Each tests the failures of its own store, because the others may not have them.

A run with the expected verdict leaves one line in the store.  `triage` decides which failures are shrunk and kept,
while the sweep goes on.  On real nodes, every repeated try is kept, too.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from math import ceil, inf
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from harness.backends.registry import BACKENDS, has_virtual_time
from harness.fit.fit import RunTarget
from harness.fit.runnable.obstacles import campaign_obstacles, runnable_campaigns
from harness.outcome.ledger import Ledger
from harness.outcome.testable import claims_to_test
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
from harness.search.scheduling.feedback import Scheduler
from harness.search.scheduling.partial_fault_seeds import PartialFaultSeeds
from harness.search.scheduling.scheduler import in_opening, opening_has_ended, takes_single_seeds, unfinished_opening
from harness.search.scheduling.shard import UNSHARDED, Shard
from harness.search.search import search
from harness.search.seeds.seed import SeedResult
from harness.search.summary.results import SweepTotals
from harness.search.work import CampaignProgress, Until, Work
from harness.subjects.claims import claims_of
from harness.support.output import say
from harness.workers.room import processors

LARGE_S = 60.0
"""A large campaign that was not named begins no run in the last LARGE_S, so that the sweep ends in time."""
OPENING_MARGIN = 1.5
KNOWN_SHARE = 0.25
"""The known failures get this share of the time.  If they need more, the sweep takes longer."""


@dataclass
class SweepOptions:
    """The campaigns of a timed sweep, and its workers: `jobs` processes, or those of the scheduler at `dask`.

    With `jobs` None, the machine decides.  `with_large` adds the large campaigns in the simulator.  With
    `must_test_claims`, no campaign was named, and the sweep must test the subject's claims.  `obstacles` says why other
    campaigns cannot run.  `watch` is called about once a second.
    """

    campaigns: Sequence[tuple[Campaign, RunTarget]]
    jobs: int | None = 1
    gives_way: bool = False
    dask: str | None = None
    with_large: bool = False
    must_test_claims: bool = False
    watch: Callable[[], None] | None = None
    obstacles: Mapping[str, str] = field(default_factory=dict)
    named: bool = False
    already_run: Collection[str] = ()
    """The campaigns that the opening leaves to another part of a nightly run."""
    real_time_campaigns: Sequence[tuple[Campaign, RunTarget]] = ()
    """Beside simulated campaigns: those that get one seed on real nodes, before the simulator fills the machine."""
    earlier: Sequence[ReproducedFailure] = ()
    """The failures of earlier searches that the store has, and that still show."""
    runs: int | None = None
    """With a number of runs, the time of the sweep is infinite."""
    shard: Shard = UNSHARDED
    next_listed_seeds: Mapping[str, int] = field(default_factory=dict)
    """By backend, the seed of `partial-faults` at which the last nightly run has stopped."""


class KnownFailureScope(NamedTuple):
    """`subject` is a subject file.  With `only_backend`, its failures on other real backends are left out."""

    subject: Path | None
    only_backend: str | None = None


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
    """Run new seeds of the campaigns until the time is over, or until Ctrl-C.  `keep_all` stores every run.

    With `known_failure_scope`, the known failures of that subject come first.
    """

    def with_new_seeds(campaign: Campaign, where: RunTarget, min_budget_s: float = 0.0) -> CampaignProgress:
        stored_seeds = seeds_in_store.of(campaign.name) if seeds_in_store is not None else set()
        seeds = (seed for seed in options.shard.own_seeds(first_seed) if seed not in stored_seeds)
        resumed_at = options.next_listed_seeds.get(where.backend)
        walk = PartialFaultSeeds.of(campaign, where, first_seed, resumed_at=resumed_at)
        return CampaignProgress(
            campaign,
            where,
            seeds if walk is None else walk.seeds(options.shard, without=stored_seeds),
            named=options.named,
            min_budget_s=min_budget_s,
            stored_runs=len(stored_seeds),
            partial_fault_seeds=walk,
        )

    earlier = list(options.earlier)
    totals = SweepTotals(runs_asked=options.runs)
    totals.ledger.shard = options.shard.label
    is_counted = totals.ledger.counts_runs = options.runs is not None
    given_s = seconds
    triage = Triage(
        totals, store, ShrinkTime(inf, options.jobs or processors()), keep_all=keep_all, counts_work=is_counted
    )
    campaigns: list[CampaignProgress] = []
    try:
        totals.ledger.merge(ledger_before_runs(options))
        if known_failure_scope is not None:
            begun = time.monotonic()
            earlier += _repeat_known(
                known_failure_scope, store, totals, options.shard, until=begun + seconds * KNOWN_SHARE
            )
            seconds -= min(time.monotonic() - begun, seconds * KNOWN_SHARE)
        open_failures = {failing.stored.fingerprint for failing in earlier}
        seeds_in_store = None if is_counted else SeedsRun(store, open_failures)
        campaigns = [with_new_seeds(campaign, where) for campaign, where in options.campaigns]
        if campaigns and options.with_large and seconds > LARGE_S:
            large_campaigns = _large_campaigns(campaigns[0].where, totals)
            campaigns += [with_new_seeds(campaign, where, min_budget_s=LARGE_S) for campaign, where in large_campaigns]
        _choose_opening(campaigns, totals.ledger, options)
        for failure in earlier:
            triage.add_earlier_failure(failure, next(iter(campaigns), None))
        real = [with_new_seeds(campaign, where) for campaign, where in options.real_time_campaigns]
        if real and options.shard.is_first and not (until_caught and _has_failed(totals)):
            seconds = max(seconds - _run_once(real, triage), seconds / 2)
        if until_caught and _has_failed(totals):
            totals.ledger.ended_by_failure = True
            return totals
        totals.spent_before_s = 0.0 if is_counted else given_s - seconds
        triage.shrink_time.ends_at = time.monotonic() + seconds
        if until_caught:
            triage.jobs_at_end = options.jobs or processors()
        work = _TimedSweepWork(
            campaigns,
            options.jobs,
            store,
            totals,
            keep_all=keep_all,
            dask=options.dask,
            gives_way=options.gives_way,
            watch=options.watch,
            shard=options.shard,
            first_seed=first_seed,
            triage=triage,
        )
        list(
            search(work, Until(seconds, failure_ends="search" if until_caught else "nothing", runs=_own_runs(options)))
        )
    except KeyboardInterrupt:
        totals.ledger.interrupted = True
    finally:
        triage.close()
    if not totals.ledger.ended_by_failure:
        totals.opening_left = unfinished_opening(campaigns)
        totals.opening_spent_s = sum(progress.first_run_work_s for progress in campaigns if in_opening(progress))
        if options.runs is not None:
            opening_runs = sum(map(in_opening, campaigns))
            totals.ledger.more_time = runs_option(2 * max(options.runs, opening_runs))
        elif totals.opening_left:
            totals.ledger.more_time = for_option(totals.spent_before_s + estimate_opening_s(totals, seconds))
    return totals


def _own_runs(options: SweepOptions) -> float:
    """In the simulator, each shard goes through the whole list.  Real runs have no such list, so shards divide them."""
    if options.runs is None:
        return inf
    is_simulated = all(has_virtual_time(where.backend) for _, where in options.campaigns)
    return options.runs if is_simulated else options.shard.share_of(options.runs)


def _has_failed(totals: SweepTotals) -> bool:
    return totals.has_failure or any(check.result == "failed" for check in totals.ledger.checks)


def _repeat_known(
    known_failure_scope: KnownFailureScope, store: Path, totals: SweepTotals, shard: Shard, *, until: float
) -> list[ReproducedFailure]:
    """Repeat the corpus and the failures of `store`, also those of the nightly runs in it."""
    known = KnownFailures(
        find_project(),
        known_failure_scope.subject,
        store,
        totals.ledger,
        totals.coverage,
        until,
        known_failure_scope.only_backend,
    )
    if shard.is_first:
        totals.known += replay_corpus(known).terminal_lines()
    totals.known += replay_stored(known, [store, *nightly_stores(store / "nights")]).terminal_lines()
    for returned in known.returned:
        totals.returned.append(str(returned.run))
        totals.coverage.add(returned.campaign, returned.where, returned.result)
    return known.reproduced


def _run_once(campaigns: Sequence[CampaignProgress], triage: Triage) -> float:
    """Run one seed of each campaign to its end, however short the sweep is.  Return the time taken."""
    begun = triage.shrink_time.ends_at = time.monotonic()
    for progress in campaigns:
        progress.seeds_left = 1
        say(f"{progress.name} runs first, on {progress.where.backend}: the simulator measures only waits")
    work = _TimedSweepWork(campaigns, 1, triage.store, triage.totals, keep_all=triage.keep_all, triage=triage)
    list(search(work, Until()))
    return time.monotonic() - begun


def real_time_campaigns_of(campaigns: Sequence[tuple[Campaign, RunTarget]]) -> list[tuple[Campaign, RunTarget]]:
    """Return those of the simulated campaigns that a claim needs in real time, if this machine can run them so."""
    found = []
    for campaign, where in campaigns:
        is_needed = any(claim.needs.real_time and campaign.name in claim.runs for claim in claims_of(where.subject))
        if not (is_needed and campaign.is_bundled and has_virtual_time(where.backend)):
            continue
        real = replace(where, backend="local")
        if not BACKENDS[real.backend].setup_obstacle(where.subject) and not campaign_obstacles(
            campaign, real, source=campaign.name
        ):
            found.append((campaign, real))
    return found


def ledger_before_runs(options: SweepOptions) -> Ledger:
    """Return the ledger with the campaigns and claims of a sweep.  Raises BadInput."""
    ledger = Ledger()
    for campaign, _ in options.campaigns:
        ledger.expect(campaign.name)
    for name, obstacle in options.obstacles.items():
        ledger.expect(name, obstacle=obstacle)
    if not options.must_test_claims:
        return ledger
    ledger.must_test_claims = True
    by_backend = {where.backend: where for _, where in options.campaigns}
    for where in by_backend.values():
        runnable = {campaign.name: campaign for campaign, there in options.campaigns if there.backend == where.backend}
        ledger.expect_claims(claims_to_test(where, runnable, options.obstacles))
    for campaign, where in options.real_time_campaigns:
        there = claims_to_test(where, {campaign.name: campaign}, options.obstacles)
        ledger.expect_claims({name: claim for name, claim in there.items() if campaign.name in claim.runs})
    return ledger


def _choose_opening(campaigns: Sequence[CampaignProgress], ledger: Ledger, options: SweepOptions) -> None:
    """The opening has the short runs of the claims, and the user's campaigns that ask for it."""
    of_claims = {run for claim in ledger.claims.values() for run in claim.runs}.difference(options.already_run)
    for progress in campaigns:
        campaign = progress.campaign
        if campaign.is_bundled and ledger.claims:
            progress.in_opening = campaign.name in of_claims
        else:
            progress.in_opening = campaign.fit.opening


def estimate_opening_s(totals: SweepTotals, seconds: float) -> float:
    """Return a time in which the opening would end.  The runs that it has had in `seconds` give only a rough pace."""
    return max(seconds * 1.5, seconds + OPENING_MARGIN * sum(totals.opening_left.values()))


def for_option(seconds: float) -> str:
    """Round up to a time that a person would choose."""
    if seconds <= 50:
        return f"--for {10 * ceil(seconds / 10)}s"
    return f"--for {ceil(seconds / 60)}m"


def runs_option(runs: float) -> str:
    return f"--runs {10 * ceil(runs / 10)}"


def _large_campaigns(where: RunTarget, totals: SweepTotals) -> list[tuple[Campaign, RunTarget]]:
    """Return the large campaigns that can run, and note the others as skipped.  Real nodes get none."""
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
    """Return what `runnable_campaigns` does.  For real nodes on dask, return all, because the workers decide."""
    if dask is None or has_virtual_time(where.backend):
        return runnable_campaigns(paths, where)
    return [(read_campaign(path), where) for path in paths], []


@dataclass(kw_only=True)
class _TimedSweepWork(Work):
    """The work of a timed sweep."""

    triage: Triage
    is_open_ended = True

    def __post_init__(self) -> None:
        self._scheduler = Scheduler(self.campaigns, self.totals.ledger)

    def choose_campaign(self, campaigns: Sequence[CampaignProgress]) -> CampaignProgress:
        return self._scheduler.choose(campaigns)

    def takes_single_seeds(self, progress: CampaignProgress) -> bool:
        return takes_single_seeds(progress)

    def queue_shrinks(self, *, has_new_runs: bool, workers: int) -> None:
        """A failure waits for the end of the opening.  Otherwise a few slow failures could take a claim's time."""
        if self.dask is not None:
            self.triage.shrink_time.workers = max(1, workers)
        if self.shrinks or (has_new_runs and not opening_has_ended(self.campaigns)):
            return
        if job := self.triage.next_shrink(has_new_runs=has_new_runs):
            self.shrinks.append(job)

    def record_run(self, progress: CampaignProgress, run: SeedResult) -> None:
        for earlier in run.retried:
            say(f"{progress.campaign.name} seed {run.seed}: {earlier.line()}")
        if self.totals.opening_ended_s is None and in_opening(progress) and opening_has_ended(self.campaigns):
            self.totals.opening_ended_s = time.monotonic() - self.totals.begun
        self._scheduler.learn(progress, run)
        self.triage.add_run(progress, run)


def keep(
    campaign: Campaign, result: SeedResult, where: RunTarget, store: Path, until: float, idle_jobs: int = 0
) -> tuple[str, str]:
    """Store a failed run with its smallest schedule.  Return its fingerprint and its directory.

    `budget_until` explains `until` and `idle_jobs`.
    """
    budget = budget_until(until, idle_jobs=idle_jobs, run_s=result.wall_s)
    shrunk = store_and_shrink(campaign, result, where, store, budget)
    return shrunk.fingerprint, shrunk.directory
