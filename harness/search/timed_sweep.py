"""Runs ever new seeds of many campaigns until a time is over: `sweep --for`, and the nightly run.

`turns` decides which campaign is next, and `loop` how many seeds it gets.  Each campaign counts its seeds upwards from
the first seed, and leaves out those that have a verdict in the store.  So the next sweep into that store goes on with
other seeds.

A run with the expected verdict leaves one line in the store.  A failure is stored with its smallest schedule, which is
searched after the opening, while the sweep goes on.  Of failures with the same fingerprint, one is kept, and the others
are counted.  On real nodes, every failure and every repeated try is kept, because such a run cannot be made again.

Only shrinking gives a fingerprint, and it is costly.  So failures that look alike are shrunk once.  The failures with
one anomaly form a group, whatever their campaigns.  A later failure is *explained* if it has all kinds of faults that
one of the group's smallest schedules needs, and is then only counted.  Any other failure waits until the group's search
has ended, and is shrunk if it is still not explained.  So a bug that every power loss shows does not hide other bugs.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from math import ceil
from pathlib import Path
from statistics import median
from typing import NamedTuple

from msgspec.structs import replace

from harness.backends.registry import BACKENDS, has_virtual_time
from harness.explain.maelstrom_words import words_of_workload
from harness.explain.schedule import fingerprint, folded, shrunk_failure
from harness.fit.fit import Where, plan_for
from harness.fit.obstacles import campaign_obstacles, runnable_campaigns
from harness.outcome.evidence import claims_about_faults, facts_of_plan
from harness.outcome.ledger import Ledger
from harness.outcome.testable import claims_to_test
from harness.plan.bundled import large
from harness.plan.campaign import Campaign, read_campaign
from harness.plan.stored_plan import read_plan
from harness.run.execution import execute
from harness.run.store import PLAN, RunDirectory, read_verdict, remove_run, seeds_run
from harness.search.results import SweepTotals, failure_of
from harness.search.search import search
from harness.search.seed import SeedResult, count_result
from harness.search.turns import in_opening, next_campaign, opening_has_ended, unfinished_opening
from harness.search.work import CampaignProgress, Job, Until, Work
from harness.shrink.shrink import BUDGET_S
from harness.shrink.smallest import AT_ONCE_S, SMALLEST, UNFINISHED, find_smallest, knhk, needed_faults, shown_plans
from harness.subjects.claims import claims_of
from harness.support.errors import BadInput
from harness.support.output import say
from harness.workers.room import processors

LARGE_S = 60.0
"""A large campaign that was not named begins no run in the last LARGE_S, so that the sweep ends in time."""
OPENING_MARGIN = 1.5
SHRINK_SHARE = 0.25
"""One search may take this share of the sweep's remaining time."""
SHRINK_LONGEST_S = 300.0
CLOSING_RUNS = 3
"""A search leaves the time for so many runs: its last candidate, and the stored run of its result."""


@dataclass
class SweepOptions:
    """The campaigns of a timed sweep, and its workers: `jobs` processes, or those of the scheduler at `dask`.

    With `jobs` None, the machine decides.  `with_large` adds the large campaigns in the simulator.  With
    `needs_fault`, no campaign was named, and the sweep must test the subject's claims.  `obstacles` says why other
    campaigns cannot run.  `watch` is called about once a second.
    """

    campaigns: Sequence[tuple[Campaign, Where]]
    jobs: int | None = 1
    gives_way: bool = False
    dask: str | None = None
    with_large: bool = False
    needs_fault: bool = False
    watch: Callable[[], None] | None = None
    obstacles: Mapping[str, str] = field(default_factory=dict)
    named: bool = False
    already_run: Collection[str] = ()
    """The campaigns that the opening leaves to another part of a nightly run."""
    in_real_time: Sequence[tuple[Campaign, Where]] = ()
    """Beside simulated campaigns: those that get one seed on real nodes, before the simulator fills the machine."""


def sweep_for(
    seconds: float,
    options: SweepOptions,
    *,
    store: Path,
    first_seed: int = 0,
    keep_all: bool = False,
    until_caught: bool = False,
) -> SweepTotals:
    """Run new seeds of the campaigns until the time is over, or until Ctrl-C.  `keep_all` stores every run."""

    def with_new_seeds(campaign: Campaign, where: Where, margin_s: float = 0.0) -> CampaignProgress:
        stored_seeds = seeds_run(store, campaign.name)
        seeds = (seed for seed in count(first_seed) if seed not in stored_seeds)
        stored_runs = len(stored_seeds)
        return CampaignProgress(campaign, where, seeds, named=options.named, margin_s=margin_s, stored_runs=stored_runs)

    totals = SweepTotals()
    campaigns: list[CampaignProgress] = []
    try:
        campaigns = [with_new_seeds(campaign, where) for campaign, where in options.campaigns]
        if campaigns and options.with_large and seconds > LARGE_S:
            large_campaigns = _large_campaigns(campaigns[0].where, totals)
            campaigns += [with_new_seeds(campaign, where, margin_s=LARGE_S) for campaign, where in large_campaigns]
        totals.ledger.merge(ledger_before_runs(options))
        _choose_opening(campaigns, totals.ledger, options)
        if real := [with_new_seeds(campaign, where) for campaign, where in options.in_real_time]:
            seconds = max(seconds - _run_once(real, store, totals, seconds), seconds / 2)
            if until_caught and totals.has_failure:
                totals.ledger.ended_by_failure = True
                return totals
        gives_way = options.gives_way or options.dask is not None
        work = _NewSeeds(
            campaigns,
            options.jobs,
            store,
            totals,
            keep_all=keep_all,
            dask=options.dask,
            gives_way=gives_way,
            seconds=seconds,
            watch=options.watch,
            ends_at_failure=until_caught,
        )
        until = Until(seconds, failure_ends="search" if until_caught else "nothing")
        list(search(work, until))
    except KeyboardInterrupt:
        totals.ledger.interrupted = True
    if not totals.ledger.ended_by_failure:
        totals.opening_left = unfinished_opening(campaigns)
        totals.opening_spent_s = sum(progress.first_run_s for progress in campaigns if in_opening(progress))
        if totals.opening_left:
            totals.ledger.more_time = for_option(opening_needs_s(totals, seconds))
    return totals


def _run_once(campaigns: Sequence[CampaignProgress], store: Path, totals: SweepTotals, seconds: float) -> float:
    """Run one seed of each campaign to its end, however long the sweep's `seconds` are.  Return the time taken."""
    begun = time.monotonic()
    for progress in campaigns:
        progress.seeds_left = 1
        say(f"{progress.name} runs first, on {progress.where.backend}: the simulator measures only waits")
    list(search(_NewSeeds(campaigns, 1, store, totals, seconds=seconds), Until()))
    return time.monotonic() - begun


def real_time_runs(campaigns: Sequence[tuple[Campaign, Where]]) -> list[tuple[Campaign, Where]]:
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
    if not options.needs_fault:
        return ledger
    ledger.must_test_claims = True
    by_backend = {where.backend: where for _, where in options.campaigns}
    for where in by_backend.values():
        runnable = {campaign.name: campaign for campaign, there in options.campaigns if there.backend == where.backend}
        ledger.expect_claims(claims_to_test(where, runnable, options.obstacles))
    for campaign, where in options.in_real_time:
        there = claims_to_test(where, {campaign.name: campaign}, options.obstacles)
        ledger.expect_claims({name: claim for name, claim in there.items() if campaign.name in claim.runs})
    return ledger


def _choose_opening(campaigns: Sequence[CampaignProgress], ledger: Ledger, options: SweepOptions) -> None:
    """The opening has the short runs of the claims, and the user's campaigns that ask for it."""
    of_claims = {run for claim in ledger.claims.values() for run in claim.runs}.difference(options.already_run)
    for progress in campaigns:
        campaign = progress.campaign
        if campaign.is_bundled and ledger.claims:
            progress.opens = campaign.name in of_claims
        else:
            progress.opens = campaign.fit.opening


def opening_needs_s(totals: SweepTotals, seconds: float) -> float:
    """Return a time in which the opening would end.  The runs that it has had in `seconds` give only a rough pace."""
    return max(seconds * 1.5, seconds + OPENING_MARGIN * sum(totals.opening_left.values()))


def for_option(seconds: float) -> str:
    """Round up to a time that a person would choose."""
    if seconds <= 50:
        return f"--for {10 * ceil(seconds / 10)}s"
    return f"--for {ceil(seconds / 60)}m"


def _large_campaigns(where: Where, totals: SweepTotals) -> list[tuple[Campaign, Where]]:
    """Return the large campaigns that can run, and note the others as skipped.  Real nodes get none."""
    if not has_virtual_time(where.backend) or not where.subject.kind.large_campaigns:
        return []
    runnable, skipped = runnable_campaigns(large().values(), where)
    for name, reason in skipped:
        totals.coverage.skip(name, where, reason)
        totals.ledger.expect(name, obstacle=reason)
    return runnable


def campaigns_to_sweep(
    paths: Iterable[Path], where: Where, dask: str | None
) -> tuple[list[tuple[Campaign, Where]], list[tuple[str, str]]]:
    """Return what `runnable_campaigns` does.  For real nodes on dask, return all, because the workers decide."""
    if dask is None or has_virtual_time(where.backend):
        return runnable_campaigns(paths, where)
    return [(read_campaign(path), where) for path in paths], []


class _Shrunk(NamedTuple):
    """A smallest schedule, with the `kinds` of its faults."""

    fingerprint: str
    kinds: frozenset[str]
    is_finished: bool

    def explains(self, run: SeedResult) -> bool:
        """A search that has stopped early does not know which of its faults matter, so each may be the cause."""
        if self.kinds.issubset(run.kinds):
            return True
        return not self.is_finished and not self.kinds.isdisjoint(run.kinds)


@dataclass
class _FailureGroup:
    """The failed runs that have the same anomaly."""

    is_searching: bool = False
    shrunk: list[_Shrunk] = field(default_factory=list)
    waiting: deque[tuple[CampaignProgress, SeedResult]] = field(default_factory=deque)

    def explanation_of(self, run: SeedResult) -> str | None:
        return next((shrunk.fingerprint for shrunk in self.shrunk if shrunk.explains(run)), None)


def _group_key(progress: CampaignProgress, run: SeedResult) -> tuple[str, ...]:
    """A run without an anomaly has a reason that belongs to its campaign."""
    if not run.anomalies:
        return *progress.key, failure_of(run)
    return progress.where.backend, failure_of(run)


@dataclass
class _NewSeeds(Work):
    """The work of a timed sweep that lasts `seconds`."""

    store: Path = Path()
    seconds: float = 0.0
    ends_at_failure: bool = False
    groups: dict[tuple[str, ...], _FailureGroup] = field(default_factory=dict)
    restarts: dict[str, list[float]] = field(default_factory=dict)
    """For each backend, how long its nodes took to serve again after kills."""
    endless = True

    def choose(self, campaigns: Sequence[CampaignProgress]) -> CampaignProgress:
        self._note_missing_evidence()
        return next_campaign(campaigns)

    def may_shrink(self) -> bool:
        """A failure waits for the end of the opening.  Otherwise a few slow failures could take a claim's time."""
        return opening_has_ended(self.campaigns)

    def _note_missing_evidence(self) -> None:
        """A claim whose short run has failed needs no further seed of it."""
        ledger = self.totals.ledger
        open_claims = [claim for name, claim in ledger.claims.items() if name not in ledger.evidence]
        may_still_show = {progress.campaign.name for progress in self.campaigns if progress.batches_running}
        owing = {
            run
            for claim in open_claims
            if not claim.optional and may_still_show.isdisjoint(claim.runs)
            for run in claim.runs
        }
        for progress in filter(in_opening, self.campaigns):
            has_not_passed = progress.last_run is not None and not progress.last_run.as_expected
            has_faults = bool(progress.campaign.faults)
            progress.owes_evidence = progress.campaign.name in owing and has_faults and not has_not_passed

    def take(self, progress: CampaignProgress, run: SeedResult) -> None:
        for earlier in run.retried:
            say(f"{progress.campaign.name} seed {run.seed}: {earlier.line()}")
        if self.totals.opening_ended_s is None and in_opening(progress) and opening_has_ended(self.campaigns):
            self.totals.opening_ended_s = time.monotonic() - self.totals.begun
        if run.restart_s is not None:
            self._pace_swarms(progress.where.backend, run.restart_s)
        if run.operation_s is not None:
            self._size_loads(progress.where.backend, run.operation_s)
        if run.as_expected:
            self._count(progress, run)
        elif not run.lacking:
            group = self.groups.setdefault(_group_key(progress, run), _FailureGroup())
            group.waiting.append((progress, run))
            self._triage(group)

    def _pace_swarms(self, backend: str, restart_s: float) -> None:
        """Let the swarms' later plans leave the nodes the time that a restart takes."""
        measured = self.restarts.setdefault(backend, [])
        measured.append(restart_s)
        for progress in self.campaigns:
            if progress.campaign.swarm and progress.where.backend == backend:
                progress.where = replace(progress.where, restart_s=median(measured))

    def _size_loads(self, backend: str, operation_s: float) -> None:
        """The lowest figure counts, because each one includes the start, and the faults of its run."""
        for progress in self.campaigns:
            known_s = progress.where.operation_s
            if progress.where.backend == backend and (not known_s or operation_s < known_s):
                progress.where = replace(progress.where, operation_s=operation_s)

    def _triage(self, group: _FailureGroup) -> None:
        """Shrink or count each waiting run, or let it wait for a running search, which may explain it."""
        for _ in range(len(group.waiting)):
            progress, run = group.waiting.popleft()
            if known_fingerprint := group.explanation_of(run):
                self._count(progress, run, known_fingerprint)
            elif group.is_searching:
                group.waiting.append((progress, run))
            else:
                self._shrink(progress, run, group)

    def _shrink(self, progress: CampaignProgress, run: SeedResult, group: _FailureGroup) -> None:
        group.is_searching = True
        # The sweep may end before the search does, and must name this failure even then.
        name = f"{progress.campaign.name} seed {run.seed}"
        self.totals.unshrunk.append(name)
        if run.kept is not None:
            self.totals.kept_whole[name] = run.kept
        sweep_ends_at = self.totals.begun + self.seconds
        ends_sweep = self.ends_at_failure and run.validity != "unknown"
        idle_jobs = (self.jobs or processors()) if ends_sweep else 0
        call = partial(keep, progress.campaign, run, progress.where, self.store, sweep_ends_at, idle_jobs)
        self.shrinks.append(Job(progress, [run.seed], call, then=partial(self._take_shrunk, progress, run, group)))

    def _take_shrunk(
        self, progress: CampaignProgress, run: SeedResult, group: _FailureGroup, shrunk: tuple[str, str]
    ) -> None:
        """Take what `keep` has returned for this run."""
        new_fingerprint, directory = shrunk
        needed_kinds = needed_faults(Path(directory)).intersection(run.kinds)
        is_finished = not Path(directory, SMALLEST, UNFINISHED).exists()
        group.shrunk.append(_Shrunk(new_fingerprint, needed_kinds, is_finished))
        group.is_searching = False
        self._blame_faults(progress, run, Path(directory))
        totals = self.totals
        name = f"{progress.campaign.name} seed {run.seed}"
        totals.unshrunk.remove(name)
        totals.kept_whole.pop(name, None)
        if new_fingerprint in totals.failures:
            self._count(progress, replace(run, kept=directory), new_fingerprint)
        else:
            totals.failures[new_fingerprint] = progress.key
            totals.kept[new_fingerprint] = directory
            if run.validity == "unknown":
                totals.only_unknown.add(new_fingerprint)
            maelstrom = words_of_workload(progress.where.subject.maelstrom_workload)
            plans = list(shown_plans([Path(directory)]))
            if plans and Path(directory, SMALLEST).is_dir():
                in_words = shrunk_failure(new_fingerprint, plans[0], maelstrom)
            else:
                in_words = folded(new_fingerprint, plans, maelstrom)
            say(f"{name}: {in_words}", f"  {knhk('show', Path(directory))}")
        self._triage(group)

    def _blame_faults(self, progress: CampaignProgress, run: SeedResult, directory: Path) -> None:
        """Break the claims about the faults that the run's smallest schedule needs."""
        try:
            smallest = read_plan(directory / SMALLEST / PLAN)
        except BadInput:  # there is none
            return
        facts = facts_of_plan(smallest, simulated=has_virtual_time(progress.where.backend))
        names = claims_about_faults(claims_of(progress.where.subject), facts)
        self.totals.ledger.break_claims(set(names).difference(run.claims_broken), progress.campaign.name, run)

    def _count(self, progress: CampaignProgress, run: SeedResult, fingerprint: str = "") -> None:
        """Count a run in the store, and remove its directory if it has one.  Do nothing if the run must stay."""
        is_real_failure = bool(fingerprint) and not has_virtual_time(progress.where.backend)
        if self.keep_all or run.retried or is_real_failure:
            return
        problem = count_result(self.store, progress.campaign.name, progress.where, run, fingerprint)
        if problem is not None:
            self.totals.ledger.unstored = problem
        elif run.kept is not None:
            remove_run(Path(run.kept))


def keep(
    campaign: Campaign, result: SeedResult, where: Where, store: Path, until: float, idle_jobs: int = 0
) -> tuple[str, str]:
    """Store a failed run with its smallest schedule.  Return its fingerprint and its directory.

    The search takes a share of the time before `until`, so that a short sweep can still find other failures.  If the
    sweep ends with this failure, slow runs get its `idle_jobs`, and all its time.
    """
    if result.kept is not None:
        path = Path(result.kept)
        plan = read_plan(path / PLAN)  # a dask worker has fitted the plan to its own machine
    else:
        plan = plan_for(campaign, result.seed, where, source=campaign.name)
        directory = RunDirectory.in_store(store, campaign.name, result.seed)
        path = directory.path
        try:
            execute(plan, backend=where.backend, subject=where.subject, directory=directory)
        except BaseException:
            remove_run(path)
            raise
    left_s = until - time.monotonic()
    budget_s = max(AT_ONCE_S, min(BUDGET_S, left_s * SHRINK_SHARE))
    longest_s = left_s - CLOSING_RUNS * result.wall_s if idle_jobs else left_s * SHRINK_SHARE
    longest_s = max(0.0, min(SHRINK_LONGEST_S, longest_s))
    smallest = find_smallest(
        plan, result.anomalies, where=where, beside=path, budget_s=budget_s, longest_s=longest_s, jobs=idle_jobs or 1
    )
    if smallest is None:
        return fingerprint(plan, read_verdict(path)), str(path)
    return fingerprint(smallest.outcome.plan, smallest.outcome.verdict), str(path)
