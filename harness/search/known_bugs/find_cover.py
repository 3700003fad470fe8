"""Finds the *cover* of an accepted bug: the anomalies and the kinds of faults with which a failure counts as that bug.

`knhk keep --accept` calls `find_cover` once, and stores the result in the bug's corpus file.  The anomalies are those
of the bug's *smallest schedule* (its shrunk plan), which the user has seen.  Any other anomaly may be a second bug.
The faults are found by experiments, in two steps:

1. *Needed faults.*  Remove each kind of fault from the smallest schedule in turn.  The kind is needed if the bug then
   no longer shows, not even with other times and seeds.
2. *Alternatives.*  Replace each needed kind by each other kind that the subject's campaigns have.  So a bug that was
   found under a partition may also be covered under a pause.  Another fault may need a few more operations to show the
   bug, so the plan before shrinking is tried, too.

Step 2 uses only the bug's own plans.  If it learned from any failure of a campaign, the cover would grow to include
each other bug with the same anomaly.

A bug on real nodes gets only step 1, because those runs are slow, and a pass proves little.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import product
from pathlib import Path

from msgspec.structs import replace

from harness.backends.registry import has_virtual_time
from harness.backends.support import kind_named
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.campaign import read_campaign
from harness.plan.plan import Plan
from harness.run.execution import Result
from harness.run.records.counted_work import WorkMeter
from harness.run.target import with_changed_subject
from harness.search.failures.signature import Symptom, symptoms_of
from harness.search.known_bugs.accepted import with_ordinary_faults
from harness.search.known_bugs.corpus_entry import CorpusEntry
from harness.search.known_bugs.cover import (
    Cover,
    fault_kinds_in,
    kinds_per_fault,
    with_implied,
    with_only_kinds,
    without_kinds,
)
from harness.search.known_bugs.nearby import TryLimits, nearby_schedules
from harness.search.known_bugs.retest import run_if_possible
from harness.search.known_bugs.substitutes import samples_by_kind, substituted_plans
from harness.support.errors import BadInput
from harness.support.progress import state_of

NEARBY_TRIES = TryLimits(short=8, long=1)
"""How many variations of a plan must pass in step 1 before the removed fault counts as needed."""
SEEDS = 8
"""The number of plans to take from a campaign whose seeds differ much, such as a swarm."""
TIMING_KINDS = {kind_named("latency"), kind_named("slow-disk")}
"""The kinds of faults that only widen the races that any run has.  They stay where other faults are removed."""
STEP_WORK_S_MAX = 60.0
"""The limit of each step in work seconds, which are counted, and not timed.  A slow server gets a narrower cover."""
PROGRESS_EVERY_S = 10.0


def find_cover(bug: CorpusEntry, where: RunTarget, campaigns: Iterable[Path]) -> Cover | None:
    """Return the cover of a bug, or None if its plan no longer reproduces it.  `campaigns` are the project's files."""
    with state_of("which faults show the bug", every_s=PROGRESS_EVERY_S) as show_progress:
        return _Experiments(bug, where, show_progress).find_cover(campaigns)


class _Experiments:
    """The runs that find the cover of one bug."""

    def __init__(self, bug: CorpusEntry, where: RunTarget, show_progress: Callable[[float, str], None]) -> None:
        self._bug, self._where, self._show_progress = bug, where, show_progress
        self._is_simulated = has_virtual_time(where.backend)
        self._run_count = 0
        self._step = 0
        self._step_work = WorkMeter()
        self._own_symptoms: set[Symptom] = set()
        """The anomalies of the corpus entry, with the causes that they have today."""

    def find_cover(self, campaigns: Iterable[Path]) -> Cover | None:
        self._begin_step()
        smallest_run = self._reproduce()
        if smallest_run is None:
            return None
        symptoms = symptoms_of(smallest_run.plan, smallest_run.verdict)
        self._own_symptoms = {symptom for symptom in symptoms if symptom.anomaly in self._bug.anomalies}
        plan = self._with_needed_faults(with_ordinary_faults(smallest_run))
        needs = _fault_needs(plan)
        if not self._is_simulated:
            return Cover(symptoms, [with_implied(sorted(fault_kinds_in(plan)))] if needs else [])
        campaign_plans = list(_campaign_plans(campaigns, self._where))

        self._begin_step()
        bug_plans = [plan]
        if self._bug.before_shrinking is not None:
            before_shrinking, _ = with_changed_subject(self._bug.before_shrinking, self._where)
            campaign_plans.insert(0, before_shrinking)
            if (unshrunk := self._unshrunk_plan(before_shrinking, fault_kinds_in(plan))) is not None:
                bug_plans.append(unshrunk)
        return Cover(symptoms, [self._with_alternatives(kinds, bug_plans, campaign_plans) for kinds in needs])

    # Step 1

    def _reproduce(self) -> Result | None:
        """Return a run of the bug's plan that shows the bug, or None.  Prefer one with all checkers of its campaign."""
        plan, _ = with_changed_subject(self._bug.plan, self._where)
        all_checks = (self._bug.before_shrinking or plan).checks
        attempts = [replace(plan, checks=all_checks), plan] * self._bug.runs_per_test
        return next((run for run in self._run_each(attempts) if self._bug.is_reproduced_by(run.verdict)), None)

    def _with_needed_faults(self, plan: Plan) -> Plan:
        """Return a plan that shows the bug with as few kinds of faults as possible."""
        for kinds in kinds_per_fault(plan):
            run = self._run(without_kinds(plan, kinds))
            if run is None:
                continue
            if self._shows_bug(run):
                plan = run.plan
            elif self._is_simulated:
                nearby_plans = [nearby.plan for nearby in nearby_schedules(run, None, NEARBY_TRIES)]
                plan = self._first_with_bug(nearby_plans) or plan
        return plan

    # Step 2

    def _unshrunk_plan(self, before_shrinking: Plan, needed: set[str]) -> Plan | None:
        """Return the plan before shrinking with only the `needed` kinds of faults, for trying alternatives in it.

        Return None if that plan still shows the bug when a needed fault is removed.  It would then show the bug with
        any replacement, and so could not tell which kinds are true alternatives.
        """
        if not needed:
            return None
        run = self._run(before_shrinking)
        if run is None:
            return None
        unshrunk = with_only_kinds(with_ordinary_faults(run), needed | TIMING_KINDS)
        for kinds in _fault_needs(with_only_kinds(unshrunk, needed)):
            control = self._run(without_kinds(unshrunk, kinds))
            if control is None or self._shows_bug(control):
                return None
        return unshrunk

    def _with_alternatives(self, needed: Sequence[str], bug_plans: list[Plan], campaign_plans: list[Plan]) -> list[str]:
        """Return the `needed` kinds, plus each kind in `campaign_plans` that shows the bug when it replaces them."""
        kinds = with_implied(needed)
        for plan, (kind, samples) in product(bug_plans, samples_by_kind(campaign_plans).items()):
            if kind not in kinds and self._first_with_bug(substituted_plans(plan, needed, samples)):
                kinds = with_implied([*kinds, kind])
        return kinds

    # Running plans

    def _first_with_bug(self, plans: Iterable[Plan]) -> Plan | None:
        """Run the plans until one shows the bug, and return that one, or None."""
        return next((run.plan for run in self._run_each(plans) if self._shows_bug(run)), None)

    def _shows_bug(self, run: Result) -> bool:
        return not self._own_symptoms.isdisjoint(symptoms_of(run.plan, run.verdict))

    def _begin_step(self) -> None:
        self._step += 1
        self._step_work = WorkMeter()

    def _run_each(self, plans: Iterable[Plan]) -> Iterator[Result]:
        """Run the plans lazily, and skip those that cannot run."""
        return filter(None, map(self._run, plans))

    def _run(self, plan: Plan) -> Result | None:
        """Run a plan.  Return None if it cannot run, or if the current step has reached its limit of work."""
        if self._step_work.work_s > STEP_WORK_S_MAX:
            return None
        self._run_count += 1
        self._show_progress((self._step - 1) / 2, f"step {self._step} of 2, run {self._run_count}")
        return run_if_possible(plan, self._where, repeat=False)


def _fault_needs(plan: Plan) -> list[list[str]]:
    """Return the plan's faults in the form of `Cover.faults`: for each fault, the kinds that can take its place.

    A list is left out if it includes another one.  So a loss and a partition, which imply each other, make one list.
    """
    needs: list[list[str]] = []
    for kinds in sorted(map(with_implied, kinds_per_fault(plan)), key=len):
        if not any(set(narrower).issubset(kinds) for narrower in needs):
            needs.append(kinds)
    return needs


def _campaign_plans(campaigns: Iterable[Path], where: RunTarget) -> Iterator[Plan]:
    """Yield one plan of each campaign that the subject can run, or SEEDS plans if its seeds differ much."""
    for path in campaigns:
        with suppress(BadInput):  # a sweep says what is wrong with this campaign
            campaign = read_campaign(path)
            seeds = SEEDS if campaign.is_swarm or campaign.fit.opening else 1
            for seed in range(seeds):
                plan = plan_for(campaign, seed, where, source=path.name)
                if plan_obstacles(plan, where.backend, where.subject):
                    break
                yield plan
