"""What a timed sweep does with its failed runs: which are shrunk, which stay in the store, and which are only counted.

The failures with one anomaly form a group, whatever their campaigns.  A failed run is in one of these states:

    waiting     It is stored whole, and is "not compared yet".
    shrinking   A worker searches for its smallest schedule.
    distinct    It stays in the store with its smallest schedule.
    unfinished  Its shrink has stopped early.  It stays, too, and is "not compared yet" unless it is its group's first.
    counted     It has only a line in the store, because a run that stays is the same failure (`signature`).

So no run is counted for looking like another one.  The exception is the limit: of a group's runs that are not
compared, NOT_COMPARED_MAX stay, from as many campaigns as possible.  A run on real nodes always stays, because it
cannot be made again.

A duplicate stays, too, if it has an anomaly that no stored run has.  A counted duplicate is not closed with the run
that stays: a later sweep runs its seed again.

`shrink_time` says when a shrink may begin.  The first failure of each group goes first.  Next is the failure that is
most likely another bug: one that lacks a fault of each known smallest schedule.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from harness.backends.registry import has_virtual_time
from harness.explain.maelstrom_words import words_of_workload
from harness.explain.schedule import fingerprint, folded, shrunk_failure
from harness.fit.fit import RunTarget, plan_for
from harness.outcome.evidence import claims_about_faults, claims_in_doubt, facts_of_plan
from harness.plan.campaign import Campaign
from harness.plan.stored_plan import read_plan
from harness.run.execution import execute
from harness.run.records.store import PLAN, RunDirectory, read_verdict, remove_run
from harness.search.failures.shrink_time import CLOSING_RUNS, USEFUL_S, ShrinkTime, budget_until
from harness.search.failures.stored_failures import StoredFailure, read_failure
from harness.search.known_bugs.known_failures import ReproducedFailure
from harness.search.seeds.seed import SeedResult, count_result
from harness.search.summary.results import ALSO_IN, SweepTotals, failure_of
from harness.search.work import CampaignProgress, Job
from harness.shrink.budget import Budget
from harness.shrink.smallest import find_smallest, knhk, stored_lines
from harness.subjects.claims import claims_of
from harness.support.errors import BadInput
from harness.support.output import say

NOT_COMPARED_MAX = 10
COUNTED_SHRINKS = 3
COUNTED_BUDGET = Budget(30.0, longest_s=180.0, counts_work=True)


@dataclass(eq=False)
class _Failed:
    """A failed run of `campaign`.  If an earlier search has found it, `progress` is that of any campaign."""

    campaign: str
    where: RunTarget
    run: SeedResult
    progress: CampaignProgress | None
    is_earlier: bool = False
    stored: StoredFailure | None = None
    """It is read after the run's shrink."""
    has_more: bool = False
    """Whether it is a known failure, and stays only for a further anomaly."""

    @property
    def name(self) -> str:
        return f"{self.campaign} seed {self.run.seed}"

    @property
    def has_smallest(self) -> bool:
        return self.stored is not None and self.stored.evidence != self.stored.run

    @property
    def is_compared(self) -> bool:
        return self.stored is not None and self.stored.signature.is_complete and not self.has_more


@dataclass
class _Group:
    """The failed runs that have the same anomaly."""

    waiting: list[_Failed] = field(default_factory=list)
    shrinking: list[_Failed] = field(default_factory=list)
    shrunk: list[_Failed] = field(default_factory=list)
    """Those that are distinct or unfinished."""
    fingerprint: str = ""
    """That of the first of them."""
    shrinks_begun: int = 0

    @property
    def has_begun(self) -> bool:
        return bool(self.shrinking or self.shrunk)

    def all_runs(self) -> list[_Failed]:
        return [*self.shrunk, *self.shrinking, *self.waiting]

    def not_compared(self) -> list[_Failed]:
        unfinished = [failed for failed in self.shrunk[1:] if not failed.is_compared]
        others = [*unfinished, *self.shrinking, *self.waiting]
        return others if self.shrunk else others[1:]


class ShrinkResult(NamedTuple):
    fingerprint: str
    directory: str
    seconds: float


@dataclass
class Triage:
    """With `keep_all`, no run is removed.  A sweep that ends at its first failure shrinks that with `jobs_at_end`.

    A sweep that `counts_work` has no time to share.  It shrinks after its last run, a fixed number of each group.
    """

    totals: SweepTotals
    store: Path
    shrink_time: ShrinkTime
    keep_all: bool = False
    jobs_at_end: int = 0
    counts_work: bool = False
    _groups: dict[tuple[str, ...], _Group] = field(default_factory=dict)

    # Taking failures

    def add_run(self, progress: CampaignProgress, run: SeedResult) -> None:
        """Take any seed that has ended."""
        failed = _Failed(progress.campaign.name, progress.where, run, progress)
        if run.as_expected:
            self._count(failed)
        elif not run.lacking:
            self.shrink_time.note_failure()
            self._take_failure(failed)

    def _take_failure(self, failed: _Failed) -> None:
        group = self._group_of(failed)
        if _is_decided_by_key(failed.run) and group.all_runs() and not self._has_new_anomaly(failed):
            self._count_beside(failed, group)
            return
        group.waiting.append(failed)
        if len(group.not_compared()) > NOT_COMPARED_MAX and (spare := self._least_needed(group)):
            group.waiting.remove(spare)
            self.totals.beyond_limit += 1
            self._count_beside(spare, group)

    def add_earlier_failure(self, failing: ReproducedFailure, any_progress: CampaignProgress | None) -> None:
        """Take a failure of an earlier search, so that this one does not store it a second time."""
        self.shrink_time.note_failure()
        stored = failing.stored
        failed = _Failed(stored.plan.campaign, failing.where, failing.run, any_progress, is_earlier=True)
        group = self._group_of(failed)
        if stored.evidence != stored.run and (stored.signature.is_complete or not group.shrunk):
            failed.stored = stored
            self._add_shrunk(failed, group, stored.fingerprint)
        else:
            group.waiting.append(failed)

    def _group_of(self, failed: _Failed) -> _Group:
        key = failed.where.backend, failure_of(failed.run)
        if not failed.run.anomalies:  # its reason belongs to its campaign
            return self._groups.setdefault((failed.campaign, *key), _Group())
        return self._groups.setdefault(key, _Group())

    def _has_new_anomaly(self, failed: _Failed) -> bool:
        """A run is shrunk for one anomaly, and may show a second bug beside it."""
        others = [other for group in self._groups.values() for other in group.all_runs() if other is not failed]
        return not {name for other in others for name in other.run.anomalies}.issuperset(failed.run.anomalies)

    def _least_needed(self, group: _Group) -> _Failed | None:
        """Return a waiting run that has the faults of a known failure, if any, from the campaign that has the most."""
        runs_of = Counter(failed.campaign for failed in group.all_runs())
        spare = [
            failed
            for failed in reversed(group.waiting)
            if not failed.is_earlier and has_virtual_time(failed.where.backend) and not self._has_new_anomaly(failed)
        ]
        return max(spare, key=lambda failed: (_may_be_known(failed, group), runs_of[failed.campaign]), default=None)

    def _count_beside(self, failed: _Failed, group: _Group) -> None:
        """The line in the store names the fingerprint of the group's first run, which may not be known yet."""
        if group.fingerprint:
            self._count(failed, group.fingerprint)
        else:
            self._count(failed, _fingerprint_before_shrinking(failed))

    def _count(self, failed: _Failed, same_as: str = "") -> None:
        """Count a run in the store, and remove its directory.  Do nothing if the run must stay."""
        is_real_failure = bool(same_as) and not has_virtual_time(failed.where.backend)
        if self.keep_all or failed.run.retried or is_real_failure:
            return
        problem = count_result(self.store, failed.campaign, failed.where, failed.run, same_as)
        if problem is not None:
            self.totals.ledger.unstored = problem
        elif failed.run.kept is not None:
            remove_run(Path(failed.run.kept))
            self.totals.ledger.campaigns[failed.campaign].forget_run(failed.run.kept)

    # Shrinking

    def next_shrink(self, *, has_new_runs: bool) -> Job | None:
        """Return the shrink that may begin now.  Without new runs, the sweep ends as soon as each group has had one."""
        waiting = [(failed, group) for group in self._groups.values() for failed in group.waiting if failed.progress]
        if self.counts_work:
            return None if has_new_runs else self._counted_shrink(waiting)
        if not waiting:
            return None
        failed, group = min(waiting, key=lambda pair: _rank(*pair))
        if not has_new_runs:
            if group.has_begun:
                return None
            idle_jobs = self.jobs_at_end if failed.run.validity != "unknown" else 0
            budget = budget_until(self.shrink_time.ends_at, idle_jobs=idle_jobs, run_s=failed.run.wall_s)
            return self._shrink(failed, group, budget)
        if not failed.run.anomalies:  # it is only stored
            return self._shrink(failed, group, Budget(0.0))
        if group.has_begun and self.shrink_time.is_ahead:
            return None
        begun = [run for other in self._groups.values() for run in (*other.shrunk, *other.shrinking)]
        is_first = not any(other.run.anomalies for other in begun)  # a red sweep needs one schedule
        budget = self.shrink_time.budget(run_s=0.0 if is_first else failed.run.wall_s)
        return self._shrink(failed, group, budget) if budget.seconds >= USEFUL_S else None

    def _counted_shrink(self, waiting: list[tuple[_Failed, _Group]]) -> Job | None:
        """A group has one shrink at a time, because each result decides which of its failures is next."""
        shrinks_max = 1 if self.jobs_at_end else COUNTED_SHRINKS
        due = [
            (failed, group) for failed, group in waiting if not group.shrinking and group.shrinks_begun < shrinks_max
        ]
        if not due:
            return None
        failed, group = min(due, key=lambda pair: _rank(*pair))
        return self._shrink(failed, group, COUNTED_BUDGET._replace(jobs=self.jobs_at_end or 1))

    def _shrink(self, failed: _Failed, group: _Group, budget: Budget) -> Job:
        assert failed.progress is not None
        group.waiting.remove(failed)
        group.shrinking.append(failed)
        group.shrinks_begun += 1
        charged_s = (
            max(budget.seconds, budget.longest_s) + CLOSING_RUNS * failed.run.wall_s if failed.run.anomalies else 0.0
        )
        self.shrink_time.charged_s += charged_s
        call = partial(
            store_and_shrink,
            campaign=failed.progress.campaign,
            result=failed.run,
            where=failed.where,
            store=self.store,
            budget=budget,
        )
        return Job(failed.progress, [failed.run.seed], call, then=partial(self._take_shrunk, failed, group, charged_s))

    def _take_shrunk(self, failed: _Failed, group: _Group, charged_s: float, shrunk: ShrinkResult) -> None:
        self.shrink_time.charged_s += shrunk.seconds - charged_s
        failed.run = replace(failed.run, kept=shrunk.directory)
        with suppress(BadInput):  # a full disk may have lost a file
            failed.stored = read_failure(Path(shrunk.directory))
        self._blame_faults(failed)
        original = _original_of(failed, group)
        failed.has_more = original is not None and self._has_new_anomaly(failed)
        group.shrinking.remove(failed)
        if original is not None and not failed.has_more:
            self._count(failed, original.fingerprint)
            return
        self._add_shrunk(failed, group, shrunk.fingerprint)

    def _add_shrunk(self, failed: _Failed, group: _Group, name: str) -> None:
        group.shrunk.append(failed)
        group.fingerprint = group.fingerprint or name
        if failed in group.not_compared() or failed.run.kept is None:
            return
        say(f"{failed.name}: {_in_words(failed, name)}", f"  {knhk('show', Path(failed.run.kept))}")
        totals = self.totals
        if name in totals.failures:  # a fingerprint does not tell a kill from a power loss, nor two long schedules
            name = f"{name}{ALSO_IN}{failed.name}"
        totals.failures[name] = failed.campaign, failed.where.backend
        totals.kept[name] = failed.run.kept
        if failed.run.validity == "unknown":
            totals.only_unknown.add(name)

    def _blame_faults(self, failed: _Failed) -> None:
        """Break the claims about the faults that the run's smallest schedule needs."""
        if failed.stored is None or not failed.has_smallest:
            return
        facts = facts_of_plan(failed.stored.plan, simulated=has_virtual_time(failed.where.backend))
        names = claims_about_faults(claims_of(failed.where.subject), facts)
        self.totals.ledger.break_claims(set(names).difference(failed.run.claims_broken), failed.campaign, failed.run)

    # The end

    def close(self) -> None:
        """Give the totals each failure that has no fingerprint, and each failed campaign an explanation."""
        totals = self.totals
        for group in self._groups.values():
            for failed in group.not_compared():
                totals.not_compared[failed.name] = failed.run.kept or ""
            if not group.shrunk and (first := next(iter(group.all_runs()), None)):
                self._note_unshrunk(first)
            self._doubt_faults(group)
        for failed in self._smallest_first():
            if failed.run.kept is not None and failed.campaign not in totals.ledger.explanations:
                totals.ledger.explanations[failed.campaign] = stored_lines(Path(failed.run.kept), failed.where)

    def _note_unshrunk(self, failed: _Failed) -> None:
        self.totals.unshrunk.append(failed.name)
        if failed.run.main_anomaly:
            self.totals.unshrunk_anomalies[failed.name] = failed.run.main_anomaly
        if failed.run.kept is not None:
            self.totals.kept_whole[failed.name] = failed.run.kept

    def _doubt_faults(self, group: _Group) -> None:
        """Without a smallest schedule, a failure may need any of its faults.  So no claim about these has held."""
        runs = [failed for failed in group.all_runs() if failed.run.validity == "invalid"]
        if not runs or any(failed.has_smallest for failed in runs):
            return
        first = runs[0]
        words = f"{first.name} failed under such a fault, and has no smallest schedule"
        if first.run.kept is not None:
            words = f"{words}; {knhk('shrink', Path(first.run.kept))} shows whether it needs the fault"
        for name in claims_in_doubt(claims_of(first.where.subject), first.run.kinds):
            evidence = self.totals.ledger.evidence_for(name)
            evidence.in_doubt = evidence.in_doubt or words

    def _smallest_first(self) -> Iterator[_Failed]:
        failures = [failed for group in self._groups.values() for failed in group.all_runs() if failed.run.anomalies]
        yield from sorted(failures, key=lambda failed: (not failed.is_compared, failed.stored is None))


def _is_decided_by_key(run: SeedResult) -> bool:
    """Whether all runs of this one's group are one failure.  The group of a crash has its place."""
    return not run.anomalies or run.has_crash_place


def _original_of(failed: _Failed, group: _Group) -> StoredFailure | None:
    """Return the stored failure of which this one is a duplicate."""
    for other in group.shrunk:
        if failed.stored and other.stored and failed.stored.signature.is_duplicate_of(other.stored.signature):
            return other.stored
    return None


def _may_be_known(failed: _Failed, group: _Group) -> bool:
    """Whether the run has all faults of one of the group's smallest schedules.  That only orders the runs."""
    shapes = [other.stored.signature.shape for other in group.shrunk if other.stored is not None]
    return any(shape.faults.issubset(failed.run.kinds) for shape in shapes if shape is not None)


def _rank(failed: _Failed, group: _Group) -> tuple[bool, bool, bool, int]:
    """The least rank is shrunk first, and False is less than True."""
    from_its_campaign = sum(other.campaign == failed.campaign for other in (*group.shrunk, *group.shrinking))
    return group.has_begun, failed.run.validity == "unknown", _may_be_known(failed, group), from_its_campaign


def _fingerprint_before_shrinking(failed: _Failed) -> str:
    """That is the fingerprint of a crash, and of a run without an anomaly, also after shrinking."""
    if failed.run.kept is not None:
        with suppress(BadInput):
            return fingerprint(read_plan(Path(failed.run.kept, PLAN)), read_verdict(Path(failed.run.kept)))
    return failure_of(failed.run)


def _in_words(failed: _Failed, name: str) -> str:
    maelstrom = words_of_workload(failed.where.subject.maelstrom_workload)
    if failed.stored is None:
        return folded(name, [], maelstrom)
    if failed.stored.evidence == failed.stored.run:
        return folded(name, [failed.stored.plan], maelstrom)
    return shrunk_failure(name, failed.stored.plan, maelstrom)


def store_and_shrink(
    campaign: Campaign, result: SeedResult, where: RunTarget, store: Path, budget: Budget
) -> ShrinkResult:
    """Store a failed run of `campaign`, unless it is stored, and search for its smallest schedule."""
    begun = time.monotonic()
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
    seconds, longest_s, jobs, counts_work = budget
    smallest = find_smallest(
        plan,
        result.anomalies,
        where=where,
        beside=path,
        budget_s=seconds,
        longest_s=longest_s,
        jobs=jobs,
        counts_work=counts_work,
    )
    if smallest is None:
        name = fingerprint(plan, read_verdict(path))
    else:
        name = fingerprint(smallest.outcome.plan, smallest.outcome.verdict)
    return ShrinkResult(name, str(path), time.monotonic() - begun)
