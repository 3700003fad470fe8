"""Decides which failed runs of a timed sweep are shrunk, which stay in the store, and which are only counted.

One bug may fail thousands of seeds.  The user should get it once, but must not miss a second bug with the same anomaly.
Only shrinking can tell the two apart: it reduces a failed run to its *smallest schedule*, and `signature` compares
those.  `timed_sweep` passes each finished run to `Triage.add_run`, asks `next_shrink` when a worker is idle, and calls
`close` at the end.

Failures with the same main anomaly form a *group*, whatever their campaigns.  A failed run is in one of these states:

    waiting     It is stored, and not shrunk.  The summary lists it as "not compared yet".
    shrinking   A worker searches for its smallest schedule.
    distinct    It stays in the store with its smallest schedule, and the summary reports it.
    unfinished  Its shrink ran out of time.  It stays, too, and is "not compared yet" unless it is its group's first.
    counted     It duplicates a run that stays.  Its directory is removed, and one line in counted.jsonl remains.

So a run is counted only when its signature shows a duplicate, and not because it has a known anomaly.  There are three
exceptions:

- A group keeps at most NOT_COMPARED_MAX runs that are not compared, from as many campaigns as possible.  Further runs
  are counted.
- A failed run on real nodes always stays, because it cannot be replayed exactly.
- A duplicate stays if it has a further anomaly that no stored run has.

When the run that stays no longer fails, its counted duplicates are not assumed to be fixed.  A later sweep runs their
seeds again.

A *fingerprint* is the name of a failure in the output, such as "durability/lost-write: add, kill".

`shrink_time` says when a shrink may begin, and `_shrink_priority` which run is next.
"""

from __future__ import annotations

import time
from collections import Counter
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
from harness.search.failures.shrink_time import CLOSING_RUNS, SHRINK_S_MIN, ShrinkTime, budget_until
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
"""The maximum number of stored runs in a group that have not been compared with the others."""
WORK_COUNTED_SHRINKS = 3
"""The maximum number of shrinks per group in a sweep that counts work in place of time (`knhk sweep --runs`)."""
WORK_COUNTED_BUDGET = Budget(30.0, longest_s=180.0, counts_work=True)
"""The budget of each of those shrinks."""


@dataclass(eq=False)
class _Failure:
    """A failed run, with what the triage has learned about it."""

    campaign: str
    where: RunTarget
    run: SeedResult
    progress: CampaignProgress | None
    """The campaign for which its shrink is scheduled.  For a run of an earlier search, that is any campaign or None."""
    is_from_earlier_search: bool = False
    stored: StoredFailure | None = None
    """What the store has about it.  None until its shrink has ended."""
    stays_for_new_anomaly: bool = False
    """Whether it is a duplicate that stays only because it has a further anomaly."""

    @property
    def name(self) -> str:
        return f"{self.campaign} seed {self.run.seed}"

    @property
    def has_smallest(self) -> bool:
        """Whether the store has a shrunk schedule of it, even an unfinished one."""
        return self.stored is not None and self.stored.evidence != self.stored.run

    @property
    def is_compared(self) -> bool:
        """Whether its signature has shown that it is a distinct failure."""
        return self.stored is not None and self.stored.signature.is_complete and not self.stays_for_new_anomaly


@dataclass
class _Group:
    """The stored failures that have the same main anomaly, by their states."""

    waiting: list[_Failure] = field(default_factory=list)
    shrinking: list[_Failure] = field(default_factory=list)
    shrunk: list[_Failure] = field(default_factory=list)
    """The distinct and the unfinished failures."""
    fingerprint: str = ""
    """The fingerprint of the first failure in `shrunk`."""
    shrinks_begun: int = 0

    @property
    def has_had_shrink(self) -> bool:
        """Whether one of its stored failures is being shrunk, or has been."""
        return bool(self.shrinking or self.shrunk)

    def failures(self) -> list[_Failure]:
        return [*self.shrunk, *self.shrinking, *self.waiting]

    def not_compared(self) -> list[_Failure]:
        """Return the failures that may or may not be duplicates.  The group's first failure is never one of them."""
        return [failure for failure in self.failures()[1:] if not self._is_known_distinct(failure)]

    def _is_known_distinct(self, failure: _Failure) -> bool:
        return failure in self.shrunk and failure.is_compared


class ShrinkResult(NamedTuple):
    """What a worker returns for a shrink: the failure's name in the output, the run's directory, and the time used."""

    fingerprint: str
    directory: str
    seconds: float


@dataclass
class Triage:
    """The failures of one sweep.  It writes what the summary needs into `totals`."""

    totals: SweepTotals
    store: Path
    shrink_time: ShrinkTime
    keep_all: bool = False
    """Whether all runs stay in the store, as with `--keep-all`."""
    jobs_at_end: int = 0
    """If the sweep ends at its first failure, the number of workers for that failure's shrink.  Otherwise 0."""
    counts_work: bool = False
    """Whether the sweep ends after a number of runs (`--runs`), and not after a time.  It then shrinks at its end."""
    _groups: dict[tuple[str, ...], _Group] = field(default_factory=dict)

    # Adding runs

    def add_run(self, progress: CampaignProgress, run: SeedResult) -> None:
        """Add the result of any seed.  A run that passed is counted, and a skipped seed is ignored."""
        failure = _Failure(progress.campaign.name, progress.where, run, progress)
        if run.as_expected:
            self._count_and_remove(failure)
        elif not run.lacking:
            self.shrink_time.note_failure()
            self._add_failure(failure)

    def _add_failure(self, failure: _Failure) -> None:
        group = self._group_of(failure)
        is_duplicate = _group_is_one_failure(failure.run) and bool(group.failures())
        if is_duplicate and not self._has_new_anomaly(failure):
            self._count_in_group(failure, group)
            return
        group.waiting.append(failure)
        if len(group.not_compared()) > NOT_COMPARED_MAX and (surplus := self._least_needed(group)):
            group.waiting.remove(surplus)
            self.totals.beyond_limit += 1
            self._count_in_group(surplus, group)

    def add_earlier_failure(self, reproduced: ReproducedFailure, any_progress: CampaignProgress | None) -> None:
        """Add a failure of an earlier search that still fails, so that this sweep does not store duplicates of it.

        Its own campaign may not be part of this sweep, so a shrink of it is scheduled under `any_progress`.
        """
        self.shrink_time.note_failure()
        stored = reproduced.stored
        failure = _Failure(
            stored.plan.campaign, reproduced.where, reproduced.run, any_progress, is_from_earlier_search=True
        )
        group = self._group_of(failure)
        was_shrunk = stored.evidence != stored.run
        if was_shrunk and (stored.signature.is_complete or not group.shrunk):
            failure.stored = stored
            self._add_shrunk(failure, group, stored.fingerprint)
        else:
            group.waiting.append(failure)

    def _group_of(self, failure: _Failure) -> _Group:
        """Return the failure's group, which is created if it is new.  The key includes the cause of a crash."""
        key = failure.where.backend, failure_of(failure.run)
        if not failure.run.anomalies:  # the reason for such a verdict, usually unknown, differs between campaigns
            return self._groups.setdefault((failure.campaign, *key), _Group())
        return self._groups.setdefault(key, _Group())

    def _all_failures(self) -> list[_Failure]:
        return [failure for group in self._groups.values() for failure in group.failures()]

    def _has_new_anomaly(self, failure: _Failure) -> bool:
        """Return whether the run has an anomaly that no other stored run has.

        A run is grouped and shrunk by one anomaly, but its other anomalies may come from a second bug.
        """
        others = [other for other in self._all_failures() if other is not failure]
        known_anomalies = {anomaly for other in others for anomaly in other.run.anomalies}
        return not known_anomalies.issuperset(failure.run.anomalies)

    def _least_needed(self, group: _Group) -> _Failure | None:
        """Return the waiting run to remove from a full group, or None if all must stay.

        Prefer a likely duplicate, then a run from the campaign with the most runs in the group, then the newest run.
        """
        runs_by_campaign = Counter(failure.campaign for failure in group.failures())
        removable = [failure for failure in reversed(group.waiting) if self._is_removable(failure)]
        return max(
            removable,
            key=lambda failure: (_is_likely_duplicate(failure, group), runs_by_campaign[failure.campaign]),
            default=None,
        )

    def _is_removable(self, failure: _Failure) -> bool:
        is_simulated = has_virtual_time(failure.where.backend)
        return is_simulated and not failure.is_from_earlier_search and not self._has_new_anomaly(failure)

    def _count_in_group(self, failure: _Failure, group: _Group) -> None:
        """Count an unshrunk run under its group's fingerprint, or under its own if the group has none yet."""
        self._count_and_remove(failure, group.fingerprint or _fingerprint_before_shrinking(failure))

    def _count_and_remove(self, failure: _Failure, duplicate_of: str = "") -> None:
        """Replace the run's directory by a line in counted.jsonl, unless the run must stay.

        `duplicate_of` is the fingerprint under which a failed run is counted, or "" for a run that passed.
        """
        is_real_failure = bool(duplicate_of) and not has_virtual_time(failure.where.backend)
        if self.keep_all or failure.run.retried or is_real_failure:
            return
        write_error = count_result(self.store, failure.campaign, failure.where, failure.run, duplicate_of)
        if write_error is not None:
            self.totals.ledger.unstored = write_error
        elif failure.run.kept is not None:
            remove_run(Path(failure.run.kept))
            self.totals.ledger.campaigns[failure.campaign].forget_run(failure.run.kept)

    # Shrinking

    def next_shrink(self, *, has_new_runs: bool) -> Job | None:
        """Return the shrink that may begin now, or None.

        `has_new_runs` says whether the sweep still starts new seeds.  Once it does not, only a group without any shrink
        gets one, so that the sweep ends soon.
        """
        waiting = [(failure, group) for group in self._groups.values() for failure in group.waiting if failure.progress]
        if self.counts_work:
            return None if has_new_runs else self._next_work_counted_shrink(waiting)
        if not waiting:
            return None
        failure, group = min(waiting, key=lambda pair: _shrink_priority(*pair))
        budget = self._budget_beside_new_runs(failure, group) if has_new_runs else self._budget_at_end(failure, group)
        return None if budget is None else self._begin_shrink(failure, group, budget)

    def _budget_beside_new_runs(self, failure: _Failure, group: _Group) -> Budget | None:
        """Return the budget of a shrink that takes its time from new runs, or None if the shrink must wait."""
        if not failure.run.anomalies:  # there is nothing to shrink, so the job only stores the run
            return Budget(0.0)
        if group.has_had_shrink and self.shrink_time.is_over_share:
            return None
        begun = [other for each in self._groups.values() for other in (*each.shrunk, *each.shrinking)]
        is_first_shrink = not any(other.run.anomalies for other in begun)
        # A budget normally reserves time for the few runs with which a shrink ends.  The first shrink reserves none,
        # because a sweep that fails should show at least one schedule, even if it then ends late.
        budget = self.shrink_time.budget(run_s=0.0 if is_first_shrink else failure.run.wall_s)
        return budget if budget.seconds >= SHRINK_S_MIN else None

    def _budget_at_end(self, failure: _Failure, group: _Group) -> Budget | None:
        """Return the budget of a shrink after the last new seed has begun, or None if the group has had a shrink."""
        if group.has_had_shrink:
            return None
        idle_jobs = self.jobs_at_end if failure.run.validity != "unknown" else 0
        return budget_until(self.shrink_time.ends_at, idle_jobs=idle_jobs, run_s=failure.run.wall_s)

    def _next_work_counted_shrink(self, waiting: list[tuple[_Failure, _Group]]) -> Job | None:
        """Return the next shrink of a sweep that `counts_work`, or None.

        A group has one shrink at a time, because each result decides which of its failures is next.
        """
        shrinks_max = 1 if self.jobs_at_end else WORK_COUNTED_SHRINKS
        candidates = [
            (failure, group) for failure, group in waiting if not group.shrinking and group.shrinks_begun < shrinks_max
        ]
        if not candidates:
            return None
        failure, group = min(candidates, key=lambda pair: _shrink_priority(*pair))
        return self._begin_shrink(failure, group, WORK_COUNTED_BUDGET._replace(jobs=self.jobs_at_end or 1))

    def _begin_shrink(self, failure: _Failure, group: _Group, budget: Budget) -> Job:
        """Mark the failure as shrinking, charge the most time that this may take, and return the job for a worker."""
        assert failure.progress is not None
        group.waiting.remove(failure)
        group.shrinking.append(failure)
        group.shrinks_begun += 1
        charged_s = 0.0
        if failure.run.anomalies:
            charged_s = max(budget.seconds, budget.longest_s) + CLOSING_RUNS * failure.run.wall_s
        self.shrink_time.charged_s += charged_s
        call = partial(
            store_and_shrink,
            campaign=failure.progress.campaign,
            result=failure.run,
            where=failure.where,
            store=self.store,
            budget=budget,
        )
        on_result = partial(self._finish_shrink, failure, group, charged_s)
        return Job(failure.progress, [failure.run.seed], call, then=on_result)

    def _finish_shrink(self, failure: _Failure, group: _Group, charged_s: float, result: ShrinkResult) -> None:
        """Refund the unused time.  Then count the failure if it has turned out to be a duplicate, or else keep it."""
        self.shrink_time.charged_s += result.seconds - charged_s
        failure.run = replace(failure.run, kept=result.directory)
        with suppress(BadInput):  # a full disk may have lost a file
            failure.stored = read_failure(Path(result.directory))
        self._break_claims_about_needed_faults(failure)
        original = _original_of(failure, group)
        failure.stays_for_new_anomaly = original is not None and self._has_new_anomaly(failure)
        group.shrinking.remove(failure)
        if original is not None and not failure.stays_for_new_anomaly:
            self._count_and_remove(failure, original.fingerprint)
        else:
            self._add_shrunk(failure, group, result.fingerprint)

    def _add_shrunk(self, failure: _Failure, group: _Group, name: str) -> None:
        """Keep a shrunk failure.  If it is distinct, print it and add it to the totals under the fingerprint `name`."""
        group.shrunk.append(failure)
        group.fingerprint = group.fingerprint or name
        if failure in group.not_compared() or failure.run.kept is None:
            return
        say(f"{failure.name}: {_describe(failure, name)}", f"  {knhk('show', Path(failure.run.kept))}")
        totals = self.totals
        if name in totals.failures:  # a fingerprint tells neither a kill from a power loss, nor long schedules apart
            name = f"{name}{ALSO_IN}{failure.name}"
        totals.failures[name] = failure.campaign, failure.where.backend
        totals.kept[name] = failure.run.kept
        if failure.run.validity == "unknown":
            totals.only_unknown.add(name)

    def _break_claims_about_needed_faults(self, failure: _Failure) -> None:
        """For each fault in the run's smallest schedule, record that the subject's claim to tolerate it is broken."""
        if failure.stored is None or not failure.has_smallest:
            return
        facts = facts_of_plan(failure.stored.plan, simulated=has_virtual_time(failure.where.backend))
        claims = claims_about_faults(claims_of(failure.where.subject), facts)
        newly_broken = set(claims).difference(failure.run.claims_broken)
        self.totals.ledger.break_claims(newly_broken, failure.campaign, failure.run)

    # The end of the sweep

    def close(self) -> None:
        """Add the failures that were not reported yet to the totals, and an explanation for each failed campaign."""
        totals = self.totals
        for group in self._groups.values():
            for failure in group.not_compared():
                totals.not_compared[failure.name] = failure.run.kept or ""
            if not group.shrunk and (first := next(iter(group.failures()), None)):
                self._report_unshrunk(first)
            self._put_claims_in_doubt(group)
        for failure in self._best_explained_first():
            if failure.run.kept is not None and failure.campaign not in totals.ledger.explanations:
                totals.ledger.explanations[failure.campaign] = stored_lines(Path(failure.run.kept), failure.where)

    def _report_unshrunk(self, failure: _Failure) -> None:
        """Add the first failure of a group in which no shrink has ended to the totals."""
        self.totals.unshrunk.append(failure.name)
        if failure.run.main_anomaly:
            self.totals.unshrunk_anomalies[failure.name] = failure.run.main_anomaly
        if failure.run.kept is not None:
            self.totals.kept_whole[failure.name] = failure.run.kept

    def _put_claims_in_doubt(self, group: _Group) -> None:
        """If no invalid run of the group was shrunk, keep the summary from saying that its faults are tolerated.

        Only a smallest schedule shows which faults a failure needs.  Without one, any fault of the group's first
        invalid run may be to blame, so the subject's claims about those faults are marked as in doubt.
        """
        invalid = [failure for failure in group.failures() if failure.run.validity == "invalid"]
        if not invalid or any(failure.has_smallest for failure in invalid):
            return
        first = invalid[0]
        reason = f"{first.name} failed under such a fault, and has no smallest schedule"
        if first.run.kept is not None:
            reason = f"{reason}; {knhk('shrink', Path(first.run.kept))} shows whether it needs the fault"
        for claim in claims_in_doubt(claims_of(first.where.subject), first.run.kinds):
            evidence = self.totals.ledger.evidence_for(claim)
            evidence.in_doubt = evidence.in_doubt or reason

    def _best_explained_first(self) -> list[_Failure]:
        """Return the failures with anomalies: first the distinct ones, then the other shrunk ones, then the rest."""
        failures = [failure for failure in self._all_failures() if failure.run.anomalies]
        return sorted(failures, key=lambda failure: (not failure.is_compared, failure.stored is None))


def _group_is_one_failure(run: SeedResult) -> bool:
    """Return whether all runs in this run's group are duplicates, so that no shrink is needed to compare them.

    That holds for runs without an anomaly, and for crashes at a known place in the code, which is in the group's key.
    """
    return not run.anomalies or run.has_crash_place


def _original_of(failure: _Failure, group: _Group) -> StoredFailure | None:
    """Return the shrunk failure of which `failure` is a duplicate, or None."""
    if failure.stored is None:
        return None
    for other in group.shrunk:
        if other.stored is not None and failure.stored.signature.is_duplicate_of(other.stored.signature):
            return other.stored
    return None


def _is_likely_duplicate(failure: _Failure, group: _Group) -> bool:
    """Return whether the run has all faults of one of the group's smallest schedules.  This only orders the runs."""
    shapes = [other.stored.signature.shape for other in group.shrunk if other.stored is not None]
    return any(shape.faults.issubset(failure.run.kinds) for shape in shapes if shape is not None)


def _shrink_priority(failure: _Failure, group: _Group) -> tuple[bool, bool, bool, int]:
    """Return the key that sorts the waiting failures, so that the one most likely to be a new bug is shrunk first.

    In order of weight, prefer a group without any shrink, a verdict other than unknown, a run that is no likely
    duplicate, and the campaign with the fewest shrinks in the group.
    """
    shrinks_of_campaign = sum(other.campaign == failure.campaign for other in (*group.shrunk, *group.shrinking))
    is_unknown = failure.run.validity == "unknown"
    return group.has_had_shrink, is_unknown, _is_likely_duplicate(failure, group), shrinks_of_campaign


def _fingerprint_before_shrinking(failure: _Failure) -> str:
    """Return the fingerprint of the whole run.  For a crash, or a run without an anomaly, shrinking keeps it."""
    if failure.run.kept is not None:
        run = Path(failure.run.kept)
        with suppress(BadInput):
            return fingerprint(read_plan(run / PLAN), read_verdict(run))
    return failure_of(failure.run)


def _describe(failure: _Failure, name: str) -> str:
    """Return the line that announces a new failure with the fingerprint `name`."""
    maelstrom = words_of_workload(failure.where.subject.maelstrom_workload)
    if failure.stored is None:
        return folded(name, [], maelstrom)
    if not failure.has_smallest:
        return folded(name, [failure.stored.plan], maelstrom)
    return shrunk_failure(name, failure.stored.plan, maelstrom)


def store_and_shrink(
    campaign: Campaign, result: SeedResult, where: RunTarget, store: Path, budget: Budget
) -> ShrinkResult:
    """Search for the smallest schedule of a failed run, in a worker.  A run that is not stored is first run again."""
    begun = time.monotonic()
    if result.kept is not None:
        path = Path(result.kept)
        plan = read_plan(path / PLAN)  # do not plan again: a Dask worker has fitted this plan to its own machine
    else:
        plan = plan_for(campaign, result.seed, where, source=campaign.name)
        directory = RunDirectory.in_store(store, campaign.name, result.seed)
        path = directory.path
        try:
            execute(plan, backend=where.backend, subject=where.subject, directory=directory)
        except BaseException:
            remove_run(path)
            raise
    smallest = find_smallest(
        plan,
        result.anomalies,
        where=where,
        beside=path,
        budget_s=budget.seconds,
        longest_s=budget.longest_s,
        jobs=budget.jobs,
        counts_work=budget.counts_work,
    )
    if smallest is None:
        name = fingerprint(plan, read_verdict(path))
    else:
        name = fingerprint(smallest.outcome.plan, smallest.outcome.verdict)
    return ShrinkResult(name, str(path), time.monotonic() - begun)
