"""Whether a failed run shows only bugs that the team has accepted.

A run is accepted if both of these hold:

1. Each of its symptoms is in the `Cover` of an accepted bug, and the run has the faults that this bug needs.
2. It passes once those faults are removed or made milder.  If the bug needs two kinds, it must pass without each.

If the run still fails without those faults, it is judged by the other accepted bugs in the same way.  What they cannot
explain is a further bug.  The run without the faults shows that bug alone, so the search reports this run.

An acceptance counts only while the bug's own schedule still fails.  That run also shows where a crash is now, after
the code was edited.

This happens in the worker that made the run, so each command that searches gets the same answer.  It cannot see a
second bug that has the symptoms and the faults of an accepted one, so each summary says what is covered.
"""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass, field
from typing import NamedTuple

from msgspec.structs import replace

from harness.backends.registry import BACKENDS, has_virtual_time
from harness.fit.fit import RunTarget
from harness.outcome.ledger import Ledger
from harness.plan.plan import Plan
from harness.run.execution import Result
from harness.search.failures.signature import ON_SOME_NODES, Symptom, symptoms_of
from harness.search.known_bugs.corpus_entry import CorpusEntry
from harness.search.known_bugs.cover import fault_kinds_in, with_only_kinds, without_kinds
from harness.search.known_bugs.retest import Retest, came_to_its_end, retest, run_if_possible
from harness.shrink.frozen import frozen, is_reactive
from harness.shrink.target import traits_for
from harness.support.errors import BadInput

NO_COVER = "nothing, because its own schedule came to no verdict"


class Judgement(NamedTuple):
    """`file` is that of the accepted bug, or "" if the run is not accepted.

    Then `run` shows the failure best, and `symptoms` are those that no acceptance explains.
    """

    file: str
    run: Result
    symptoms: list[Symptom]


@dataclass
class AcceptedBugs:
    """The accepted bugs of one subject, by their files.  Make a new one when the subject's code may have changed."""

    bugs: dict[str, CorpusEntry] = field(default_factory=dict)
    _symptoms: dict[str, frozenset[Symptom]] = field(default_factory=dict)
    """What each bug that has been tested covers today.  That is nothing if it no longer shows."""

    def judge(self, run: Result, where: RunTarget) -> Judgement:
        """Judge a run that has unexpected anomalies."""
        return self._judge(run, where, list(self.bugs))

    def add_to_ledger(self, ledger: Ledger) -> None:
        for file, bug in self.bugs.items():
            ledger.expect_accepted(file, bug=bug.bug, reason=bug.accepted, covers=bug.cover.describe())

    def accepts(self, run: Result, where: RunTarget) -> bool:
        return bool(self.judge(run, where).file)

    def retest(self, file: str, where: RunTarget) -> Retest:
        """Test an accepted bug.  It "shows" only in a run that is accepted.  Raises BadInput."""
        result = self._reproduce(file, where)
        if result.run is None or result.state not in ("shows", "fails otherwise"):
            return result
        judgement = self.judge(result.run, where)
        if not judgement.file:
            return result._replace(state="fails otherwise", run=judgement.run)
        return result if result.state == "shows" else Retest("gone")

    def _judge(self, run: Result, where: RunTarget, files: list[str]) -> Judgement:
        symptoms = symptoms_of(run.plan, run.verdict)
        plan = with_ordinary_faults(run)
        covered = {file: self._covered_by(file, symptoms, plan, where) for file in files}
        if uncovered := [symptom for symptom in symptoms if not any(symptom in found for found in covered.values())]:
            return Judgement("", run, uncovered)
        needing_none = [file for file in files if covered[file] and not self.bugs[file].cover.faults]
        needing_faults = [symptom for symptom in symptoms if not any(symptom in covered[file] for file in needing_none)]
        if not needing_faults:
            return Judgement(next(iter(needing_none), ""), run, [])
        file = next(file for file in files if needing_faults[0] in covered[file])
        for kinds in self.bugs[file].cover.faults:
            if failure := self._failure_without(kinds, file, run, where, files):
                return failure
        return Judgement(file, run, [])

    def _failure_without(
        self, kinds: Collection[str], file: str, run: Result, where: RunTarget, files: list[str]
    ) -> Judgement | None:
        """Run the plan again without the `kinds` of faults that the bug in `file` needs.  Return None if it passes."""
        plan = with_ordinary_faults(run)
        removed = ", ".join(kind for kind in kinds if kind in fault_kinds_in(plan))
        note = f"without the faults that the accepted bug {file} needs: {removed}"
        plan = without_kinds(replace(plan, fitted=(*plan.fitted, note)), kinds)
        rest = run_if_possible(plan, where)
        if rest is not None and symptoms_of(rest.plan, rest.verdict):
            judgement = self._judge(rest, where, [other for other in files if other != file])
            return None if judgement.file else judgement
        if rest is None or not has_refuted(rest, run):
            return Judgement("", run, symptoms_of(run.plan, run.verdict))
        return None

    def _covered_by(self, file: str, symptoms: list[Symptom], plan: Plan, where: RunTarget) -> frozenset[Symptom]:
        """Return those `symptoms` that the bug can have caused in a run of `plan`."""
        cover = self.bugs[file].cover
        anomalies = {symptom.anomaly for symptom in cover.symptoms}
        if not cover.is_possible_in(plan) or not any(symptom.anomaly in anomalies for symptom in symptoms):
            return frozenset()
        if file not in self._symptoms:
            with suppress(BadInput):  # the bug's own test says what is wrong
                self._reproduce(file, where)
        covered = self._symptoms[file].intersection(symptoms)
        if cover.faults and any(traits_for(symptom.anomaly, None).explains_others for symptom in covered):
            return frozenset(symptoms)  # after a fork anything may follow, so only the run without its faults can tell
        return covered

    def _reproduce(self, file: str, where: RunTarget) -> Retest:
        """Run the bug's own schedule, and note what the bug covers today.  Raises BadInput."""
        bug = self.bugs[file]
        self._symptoms[file] = frozenset()
        where = replace(where, backend=bug.backend, transport=None)
        if has_virtual_time(bug.backend):
            where = replace(where, subject=where.subject.simulated())
        if obstacle := BACKENDS[bug.backend].setup_obstacle(where.subject):
            return Retest("cannot run", obstacles=(obstacle,))
        result = retest(_alone(bug), where)
        if result.state == "shows" and result.run is not None:
            self._symptoms[file] = _symptoms_today(bug, result.run)
        return result


def with_ordinary_faults(run: Result) -> Plan:
    """Return the plan of the run, in which each fault that reacts to the nodes is replaced by what it did."""
    if is_reactive(run.plan) and has_virtual_time(run.history.header.backend):
        return frozen(run.plan, run.history)
    return run.plan


def has_refuted(passed: Result, failed: Result) -> bool:
    """Whether each checker that has found an anomaly in the `failed` run has judged the `passed` run."""
    if not any(op.writes for op in passed.evidence.operations) and came_to_its_end(passed):
        return True  # its checkers are unknown because they have nothing to judge
    judges = {result.checker for result in passed.verdict.results if result.validity != "unknown"}
    return judges.issuperset(result.checker for result in failed.verdict.results if result.anomalies)


def _alone(bug: CorpusEntry) -> CorpusEntry:
    """Return the bug for a test in which only it can show: the plan before shrinking loses its other faults."""
    whole = bug.before_shrinking
    if whole is None:
        return bug
    if not is_reactive(whole):
        whole = with_only_kinds(whole, fault_kinds_in(bug.plan))
    checkers = {symptom.anomaly.partition("/")[0] for symptom in bug.cover.symptoms if symptom.has_line}
    checkers -= {check.name for check in bug.plan.checks}
    checks = (*bug.plan.checks, *(check for check in whole.checks if check.name in checkers))
    return replace(bug, plan=replace(bug.plan, checks=checks), before_shrinking=whole)


def _symptoms_today(bug: CorpusEntry, run: Result) -> frozenset[Symptom]:
    """Return the symptoms of the bug's cover, with the causes that they have in this run of its schedule."""
    shown = symptoms_of(run.plan, run.verdict)
    today: set[Symptom] = set()
    for symptom in bug.cover.symptoms:
        if bug.covers is None and not symptom.cause:  # such a file has only the causes of crashes
            today.update(found for found in shown if found.anomaly == symptom.anomaly)
            today.add(Symptom(symptom.anomaly, ON_SOME_NODES))
        if symptom in shown or not symptom.has_line:
            today.add(symptom)
        elif moved := next(filter(symptom.may_have_moved_to, shown), None):
            today.add(moved)
    return frozenset(today)
