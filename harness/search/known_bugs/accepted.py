"""Decides whether a failed run shows only bugs that the team has accepted, and so does not fail the search.

An accepted bug is a corpus entry with a reason to live with it (`knhk keep --accept`).  Its `Cover` lists the bug's
*symptoms* (anomalies, with the place of a crash), and the kinds of faults that it needs.  The worker that has made a
failed run calls `AcceptedBugs.judge`, so each command that searches gets the same answer.

A run is accepted if both of these hold:

1. Each of its symptoms is in the cover of an accepted bug, and the run has the faults that this bug needs.
2. A rerun passes once those faults are removed or made milder.  If the bug needs two kinds, it must pass without each.

For example, assume that a lost write under a power loss is accepted.  A run that loses a write is rerun with kills in
place of its power losses.  If it then passes, it is accepted.  If it still fails, the other accepted bugs judge the
rerun in the same way.  What they cannot explain is a new bug.  The rerun shows that bug alone, so the search reports it
in place of the first run.

An acceptance counts only while the bug's own plan still fails, so that plan is run once before the first comparison.
A symptom of the stored cover counts only if this run has it, too.  If the bug is a crash, this run also shows the line
at which it crashes today, after any edits of the code.

These rules cannot recognise a second bug that has the symptoms and the faults of an accepted one.  So the summary of
each search prints the covers, and the user can see what may be hidden.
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
from harness.run.target import predates_corrections
from harness.search.failures.signature import Symptom, symptoms_of
from harness.search.known_bugs.corpus_entry import CorpusEntry
from harness.search.known_bugs.cover import fault_kinds_in, with_only_kinds, without_kinds
from harness.search.known_bugs.retest import Retest, ran_to_completion, retest, run_if_possible
from harness.shrink.frozen import frozen, is_reactive
from harness.shrink.target import checker_of
from harness.support.errors import BadInput

NO_COVER = "nothing, because its own schedule came to no verdict"
"""The summary prints this in place of a bug's cover if the run of the bug's own plan came to no verdict."""


class Judgement(NamedTuple):
    """The result of comparing a failed run with the accepted bugs."""

    file: str
    """The corpus file of the accepted bug that explains the run, or "" if the run is not accepted."""
    run: Result
    """The run to report: the judged one, or a rerun that fails without the faults of an accepted bug."""
    symptoms: list[Symptom]
    """The symptoms of `run` that no accepted bug explains."""


@dataclass
class AcceptedBugs:
    """The accepted bugs of one subject.  It caches runs, so make a new one when the subject's code may have changed."""

    bugs: dict[str, CorpusEntry] = field(default_factory=dict)
    """The entries, by the names of their files."""
    _current_symptoms: dict[str, frozenset[Symptom]] = field(default_factory=dict)
    """For each bug whose own plan has run, the symptoms that it covers today.  It covers none if it no longer shows."""

    def add_to_ledger(self, ledger: Ledger) -> None:
        """Register each bug in the ledger of a search, so that the summary lists it with its cover."""
        for file, bug in self.bugs.items():
            ledger.expect_accepted(file, bug=bug.bug, reason=bug.accepted, covers=bug.cover.describe())

    def describe_cover(self, file: str) -> str:
        """Return what the bug in `file` covers today.  Call `retest` first."""
        symptoms = sorted(self._current_symptoms[file], key=str)
        return replace(self.bugs[file].cover, symptoms=symptoms).describe()

    def judge(self, run: Result, where: RunTarget) -> Judgement:
        """Compare a run that has unexpected anomalies with the accepted bugs.  This may take further runs."""
        return self._judge(run, where, list(self.bugs))

    def accepts(self, run: Result, where: RunTarget) -> bool:
        """Return whether a failed run shows only accepted bugs."""
        return bool(self.judge(run, where).file)

    def retest(self, file: str, where: RunTarget) -> Retest:
        """Run the plan of the accepted bug in `file`, and return the state of the bug.  Raises BadInput.

        - "shows": the bug is still there, and accepted bugs explain all symptoms of the run.
        - "fails otherwise": the run has a symptom that no accepted bug explains, whether or not this bug shows, too.
        - "gone": this bug no longer shows.  The run has passed, or has failed only with other accepted bugs.
        - "unknown" or "cannot run": the runs prove nothing, or the plan cannot run here.
        """
        result = self._retest(file, where)
        if result.state == "gone" and predates_corrections(self.bugs[file].plan, where):
            return Retest("unknown")
        return result

    def _retest(self, file: str, where: RunTarget) -> Retest:
        result = self._reproduce(file, where)
        if result.run is None or result.state not in ("shows", "fails otherwise"):
            return result
        judgement = self.judge(result.run, where)
        if not judgement.file:
            return result._replace(state="fails otherwise", run=judgement.run)
        if result.state == "fails otherwise":  # the run shows only other accepted bugs
            return Retest("gone")
        return result

    def _judge(self, run: Result, where: RunTarget, files: list[str]) -> Judgement:
        """Apply the module's two rules to the run, with only the bugs in `files`."""
        symptoms = symptoms_of(run.plan, run.verdict)
        plan = with_ordinary_faults(run)
        covered_by = {file: self._covered_symptoms(file, symptoms, plan, where) for file in files}

        def not_covered_by(bug_files: list[str]) -> list[Symptom]:
            return [symptom for symptom in symptoms if not any(symptom in covered_by[file] for file in bug_files)]

        if uncovered := not_covered_by(files):
            return Judgement("", run, uncovered)
        # A bug that needs no fault leaves nothing to remove, so its symptoms are accepted without a rerun.
        faultless_bugs = [file for file in files if covered_by[file] and not self.bugs[file].cover.faults]
        remaining_symptoms = not_covered_by(faultless_bugs)
        if not remaining_symptoms:
            return Judgement(next(iter(faultless_bugs), ""), run, [])
        file = next(file for file in files if remaining_symptoms[0] in covered_by[file])
        for kinds in self.bugs[file].cover.faults:
            if rejection := self._rerun_without(kinds, file, run, where, files):
                return rejection
        return Judgement(file, run, [])

    def _rerun_without(
        self, kinds: Collection[str], file: str, run: Result, where: RunTarget, files: list[str]
    ) -> Judgement | None:
        """Rerun the plan without the `kinds` of faults that the bug in `file` needs.

        Return None if the rerun passes, or shows only other bugs in `files`.  Otherwise return the failure to report.
        """
        plan = with_ordinary_faults(run)
        removed = ", ".join(kind for kind in kinds if kind in fault_kinds_in(plan))
        note = f"without the faults that the accepted bug {file} needs: {removed}"
        plan = without_kinds(replace(plan, fitted=(*plan.fitted, note)), kinds)
        rerun = run_if_possible(plan, where)
        if rerun is not None and symptoms_of(rerun.plan, rerun.verdict):
            judgement = self._judge(rerun, where, [other for other in files if other != file])
            return None if judgement.file else judgement
        if rerun is None or not _is_conclusive(rerun, run):  # without evidence, the first run stays a failure
            return Judgement("", run, symptoms_of(run.plan, run.verdict))
        return None

    def _covered_symptoms(self, file: str, symptoms: list[Symptom], plan: Plan, where: RunTarget) -> frozenset[Symptom]:
        """Return those `symptoms` that the bug in `file` can have caused in a run of `plan`."""
        cover = self.bugs[file].cover
        covered_anomalies = {symptom.anomaly for symptom in cover.symptoms}
        if not cover.is_possible_in(plan) or not any(symptom.anomaly in covered_anomalies for symptom in symptoms):
            return frozenset()
        if file not in self._current_symptoms:
            with suppress(BadInput):  # the bug's own test says what is wrong
                self._reproduce(file, where)
        return self._current_symptoms[file].intersection(symptoms)

    def _reproduce(self, file: str, where: RunTarget) -> Retest:
        """Run the bug's own plan on the bug's own backend, and cache what it covers today.  Raises BadInput."""
        bug = self.bugs[file]
        self._current_symptoms[file] = frozenset()
        where = replace(where, backend=bug.backend, transport=None)
        if has_virtual_time(bug.backend):
            where = replace(where, subject=where.subject.simulated())
        if obstacle := BACKENDS[bug.backend].setup_obstacle(where.subject):
            return Retest("cannot run", obstacles=(obstacle,))
        result = retest(_prepared_for_retest(bug), where)
        if result.state == "shows" and result.run is not None:
            self._current_symptoms[file] = _symptoms_today(bug, _all_symptoms(bug, result.run, where))
        return result


def with_ordinary_faults(run: Result) -> Plan:
    """Return the run's plan, with each reactive fault replaced by the kills, partitions and so on that it injected.

    A reactive fault decides during the run what to do, so the original plan does not say which kinds of faults there
    were.  In the returned plan they can be compared and removed.  The plan of a run on real nodes stays as it is.
    """
    if is_reactive(run.plan) and has_virtual_time(run.history.header.backend):
        return frozen(run.plan, run.history)
    return run.plan


def _is_conclusive(rerun: Result, failed: Result) -> bool:
    """Return whether each checker that found an anomaly in the `failed` run came to a verdict on its clean `rerun`."""
    if not any(op.writes for op in rerun.evidence.operations) and ran_to_completion(rerun):
        return True  # without writes, the checkers are unknown only because they have nothing to judge
    decided = {result.checker for result in rerun.verdict.results if result.validity != "unknown"}
    return decided.issuperset(result.checker for result in failed.verdict.results if result.anomalies)


def _prepared_for_retest(bug: CorpusEntry) -> CorpusEntry:
    """Return the entry without the further kinds of faults in its plan before shrinking, which may hit another bug."""
    unshrunk = bug.before_shrinking
    if unshrunk is None or is_reactive(unshrunk):
        return bug
    return replace(bug, before_shrinking=with_only_kinds(unshrunk, fault_kinds_in(bug.plan)))


def _all_symptoms(bug: CorpusEntry, run: Result, where: RunTarget) -> list[Symptom]:
    """Return the symptoms of a run that has shown the bug.  Its plan runs again if it lacks a checker of the cover.

    The retest itself must not have these checkers, because another bug could then end it before it shows this one.
    """
    symptoms = symptoms_of(run.plan, run.verdict)
    missing_checkers = {checker_of(symptom.anomaly) for symptom in bug.cover.symptoms}
    missing_checkers -= {check.name for check in run.plan.checks}
    further_checks = [check for check in (bug.before_shrinking or bug.plan).checks if check.name in missing_checkers]
    if not further_checks:
        return symptoms
    rerun = run_if_possible(replace(run.plan, checks=(*run.plan.checks, *further_checks)), where)
    return symptoms if rerun is None else [*symptoms, *symptoms_of(rerun.plan, rerun.verdict)]


def _symptoms_today(bug: CorpusEntry, observed: list[Symptom]) -> frozenset[Symptom]:
    """Return those of the symptoms that a new run of the bug's plan has shown, and that its cover lists."""
    covered: set[Symptom] = set()
    for stored in bug.cover.symptoms:
        if stored in observed:
            covered.add(stored)
        elif not stored.cause:  # the file has not recorded the cause, such as "too low"
            covered.update(found for found in observed if found.anomaly == stored.anomaly)
        elif stored.has_line and (moved := next(filter(stored.may_have_moved_to, observed), None)):
            covered.add(moved)
    return frozenset(covered)
