"""Finds out what an accepted bug covers.  `keep --accept` does this once, and stores the result with the bug.

1. *Needed faults.*  Each kind of fault is taken out of the smallest schedule.  It is needed if the bug then no longer
   shows, not even in nearby schedules.
2. *Alternatives.*  Each other kind that the subject gets takes the place of a needed one, in the same schedule.  So a
   bug that was found under a partition may also be covered under a pause.  Another fault may need a few more steps, so
   the plan before shrinking is tried, too.
3. *Symptoms.*  One bug makes several checkers fail, and a long run has more anomalies than a schedule of three steps.
   So the subject's campaigns run.  An anomaly is covered if it needs just the bug's faults, and either comes together
   with the bug's own anomaly, or from the same checker, or is a lost write of another type, if the bug loses writes.
   A crash is covered only if the smallest schedule has it.

A sweep that learned from any failure would accept each other bug with the same anomaly.  That is why the alternatives
must show the bug in its own schedules.

Runs on real nodes are slow, and a pass proves little.  So they get only the first step.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import product
from pathlib import Path

from msgspec.structs import replace

from checkers.long_wait import LOSSES, UNCITED_LOSSES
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
from harness.search.known_bugs.nearby import Tries, nearby_schedules
from harness.search.known_bugs.retest import run_if_possible
from harness.search.known_bugs.substitutes import samples_by_kind, with_substitute
from harness.shrink.frozen import is_reactive
from harness.shrink.target import checker_of
from harness.support.errors import BadInput
from harness.support.progress import state_of

NEARBY_TRIES = Tries(short=8, long=1)
SEEDS = 8
RUNS_WITHOUT_NEWS = 40
"""The search for further symptoms ends after so many runs without a new one."""
ONLY_TIMING = {kind_named("latency"), kind_named("slow-disk")}
"""These faults only widen the races that any run has."""
LOST_WRITES = {f"{checker}/{name}" for checker, names in (LOSSES | UNCITED_LOSSES).items() for name in names}
STEP_S = 60.0
"""The work seconds after which a step ends early, for a slow server.  The cover is then narrower."""
PROGRESS_EVERY_S = 10.0


def find_cover(bug: CorpusEntry, where: RunTarget, campaigns: Iterable[Path]) -> Cover | None:
    """Return the cover of a bug, or None if its schedule does not show it.  `campaigns` are the project's."""
    with state_of("which faults show the bug", every_s=PROGRESS_EVERY_S) as show_progress:
        return _Experiments(bug, where, show_progress).find_cover(campaigns)


class _Experiments:
    def __init__(self, bug: CorpusEntry, where: RunTarget, show_progress: Callable[[float, str], None]) -> None:
        self._bug, self._where, self._show_progress = bug, where, show_progress
        self._is_simulated = has_virtual_time(where.backend)
        self._runs = self._steps = 0
        self._this_step = WorkMeter()
        self._own_symptoms: set[Symptom] = set()

    def find_cover(self, campaigns: Iterable[Path]) -> Cover | None:
        self._begin_step()
        smallest = self._reproduce()
        if smallest is None:
            return None
        symptoms = symptoms_of(smallest.plan, smallest.verdict)
        self._own_symptoms = {symptom for symptom in symptoms if symptom.anomaly in self._bug.anomalies}
        plan = self._with_needed_faults(with_ordinary_faults(smallest))
        needs = _needs_of(plan)
        if not self._is_simulated:
            return Cover(symptoms, [with_implied(sorted(fault_kinds_in(plan)))] if needs else [])
        plans = list(_plans_of(campaigns, self._where))
        self._begin_step()
        schedules = [plan]
        if self._bug.before_shrinking is not None:
            plans.insert(0, with_changed_subject(self._bug.before_shrinking, self._where)[0])
            schedules += self._whole_schedule(plans[0], fault_kinds_in(plan))
        cover = Cover(symptoms, [self._with_alternatives(kinds, schedules, plans) for kinds in needs])
        self._begin_step()
        return replace(cover, symptoms=list(dict.fromkeys([*symptoms, *self._further_symptoms(cover, plans)])))

    def _reproduce(self) -> Result | None:
        """Return a run that shows the bug, with all the checkers of its campaign."""
        plan, _ = with_changed_subject(self._bug.plan, self._where)
        whole = self._bug.before_shrinking or plan
        plans = [replace(plan, checks=whole.checks), plan] * self._bug.runs_per_test
        runs = filter(None, map(self._run, plans))
        return next((run for run in runs if self._bug.is_reproduced_by(run.verdict)), None)

    def _with_needed_faults(self, plan: Plan) -> Plan:
        """Return a plan that shows the bug with as few kinds of faults as possible."""
        for kinds in kinds_per_fault(plan):
            first = self._run(without_kinds(plan, kinds))
            if first is None:
                continue
            if self._shows_bug(first):
                plan = first.plan
                continue
            nearby = [near.plan for near in nearby_schedules(first, None, NEARBY_TRIES)] if self._is_simulated else []
            plan = self._first_with_bug(nearby) or plan
        return plan

    def _whole_schedule(self, before_shrinking: Plan, needed: set[str]) -> Iterator[Plan]:
        """Yield the plan before shrinking with only the `needed` faults, unless it shows the anomaly without them."""
        if not needed or (run := self._run(before_shrinking)) is None:
            return
        whole = with_only_kinds(with_ordinary_faults(run), needed | ONLY_TIMING)
        controls = (without_kinds(whole, kinds) for kinds in _needs_of(with_only_kinds(whole, needed)))
        if all(control is not None and not self._shows_bug(control) for control in map(self._run, controls)):
            yield whole

    def _with_alternatives(self, needed: Sequence[str], schedules: list[Plan], plans: list[Plan]) -> list[str]:
        """Return the `needed` kinds, and those of the `plans` that show the bug in their place in its `schedules`."""
        kinds = with_implied(needed)
        for schedule, (kind, samples) in product(schedules, samples_by_kind(plans).items()):
            if kind not in kinds and self._first_with_bug(with_substitute(schedule, needed, samples)):
                kinds = with_implied([*kinds, kind])
        return kinds

    def _further_symptoms(self, cover: Cover, plans: list[Plan]) -> Iterator[Symptom]:
        if cover.faults:
            telling = [plan for plan in plans if cover.is_possible_in(plan) or is_reactive(plan)]
        else:  # only a run without faults shows that an anomaly needs none
            telling = [with_only_kinds(plan, ONLY_TIMING) for plan in plans if not is_reactive(plan)]
        known = set(cover.symptoms)
        runs_left = RUNS_WITHOUT_NEWS
        for run in filter(None, map(self._run, _most_varied_first(telling))):
            symptoms = symptoms_of(run.plan, run.verdict)
            new = [symptom for symptom in symptoms if symptom not in known and not _is_crash(symptom)]
            if known.isdisjoint(symptoms):
                new = [symptom for symptom in new if any(_is_akin(symptom, own) for own in self._own_symptoms)]
            if new and cover.faults:
                new = self._needing(cover, run, new)
            known.update(new)
            yield from new
            runs_left = RUNS_WITHOUT_NEWS if new else runs_left - 1
            if not runs_left:
                return

    def _needing(self, cover: Cover, run: Result, symptoms: list[Symptom]) -> list[Symptom]:
        """Return those `symptoms` of the run that go with each of the bug's faults, and need no other fault."""
        plan = with_ordinary_faults(run)
        other_kinds = fault_kinds_in(plan).difference(*cover.faults)
        alone = self._run(with_only_kinds(plan, cover.kinds)) if other_kinds else run
        if alone is None or not cover.is_possible_in(alone.plan if other_kinds else plan):
            return []
        symptoms = [symptom for symptom in symptoms if symptom in symptoms_of(alone.plan, alone.verdict)]
        for kinds in cover.faults if symptoms else ():
            rest = self._run(without_kinds(plan, kinds))
            staying = symptoms_of(rest.plan, rest.verdict) if rest is not None else symptoms
            symptoms = [symptom for symptom in symptoms if symptom not in staying]
        return symptoms

    def _first_with_bug(self, plans: Iterable[Plan]) -> Plan | None:
        runs = filter(None, map(self._run, plans))
        return next((run.plan for run in runs if self._shows_bug(run)), None)

    def _shows_bug(self, run: Result) -> bool:
        return not self._own_symptoms.isdisjoint(symptoms_of(run.plan, run.verdict))

    def _begin_step(self) -> None:
        self._steps += 1
        self._this_step = WorkMeter()

    def _run(self, plan: Plan) -> Result | None:
        """Return None if the plan cannot run, or if this step has had its work."""
        if self._this_step.work_s > STEP_S:
            return None
        self._runs += 1
        self._show_progress((self._steps - 1) / 3, f"step {self._steps} of 3, run {self._runs}")
        return run_if_possible(plan, self._where, repeat=False)


def _needs_of(plan: Plan) -> list[list[str]]:
    """Return the kinds that can stand for each fault of the plan.  A loss and a partition make one list."""
    needs: list[list[str]] = []
    for kinds in sorted(map(with_implied, kinds_per_fault(plan)), key=len):
        if not any(set(narrower).issubset(kinds) for narrower in needs):
            needs.append(kinds)
    return needs


def _is_akin(symptom: Symptom, other: Symptom) -> bool:
    """Whether one checker reports both, or both are a lost write, for which each type has its own name."""
    return checker_of(symptom.anomaly) == checker_of(other.anomaly) or {symptom.anomaly, other.anomaly} <= LOST_WRITES


def _is_crash(symptom: Symptom) -> bool:
    return symptom.has_line or symptom.anomaly.startswith("crashes/")


def _plans_of(campaigns: Iterable[Path], where: RunTarget) -> Iterator[Plan]:
    """Yield a plan of each campaign that the subject can run, and several if its seeds draw much."""
    for path in campaigns:
        with suppress(BadInput):  # a sweep says what is wrong with this campaign
            campaign = read_campaign(path)
            for seed in range(SEEDS if campaign.is_swarm or campaign.fit.opening else 1):
                plan = plan_for(campaign, seed, where, source=path.name)
                if plan_obstacles(plan, where.backend, where.subject):
                    break
                yield plan


def _most_varied_first(plans: list[Plan]) -> Iterator[Plan]:
    """Yield the first plan, then each time the one whose features have had the fewest runs, or else the shortest."""
    runs_with = Counter[str]()
    left = [(plan, _features_of(plan)) for plan in plans]
    while left:
        novelty = [sum(1 / (1 + runs_with[feature]) ** 2 for feature in features) for _, features in left]
        best = max(range(len(left)), key=lambda index: (novelty[index], -len(left[index][0].operations)))
        plan, features = left.pop(best if runs_with else 0)
        runs_with.update(features)
        yield plan


def _features_of(plan: Plan) -> list[str]:
    """Return what decides which anomalies a run can have: its checkers, its types and the size of its cluster."""
    types = {f"{entry.type} on {plan.cluster.nodes} nodes" for entry in plan.objects}
    return sorted({plan.campaign, *types, *(check.name for check in plan.checks)})
