"""Repeats the open failures of a store at the beginning of a search.  `known_failures` has the rules.

A failure that shows again counts as a failed run of this search.  One that is gone or accepted is named, and settled.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from msgspec.structs import replace

from checkers.words import counted
from harness.backends.registry import has_virtual_time
from harness.explain.render import failing_anomalies
from harness.explain.schedule import folded
from harness.fit.fit import Where
from harness.fit.obstacles import plan_obstacles
from harness.outcome.outcome import Judged
from harness.run.execution import Result, execute, store_outcome
from harness.run.store import RunDirectory, read_verdict
from harness.run.where import NOT_FIXED, predates_corrections, where_to
from harness.search.corpus import (
    REPLAYS,
    name_of,
)
from harness.search.known_bug import Entry, entry_of_run
from harness.search.known_failures import (
    EARLIER_FAILURES,
    FailingAgain,
    Findings,
    KnownFailures,
    has_own_steps,
    note_as_smallest,
    with_broken_claims,
)
from harness.search.retest import Retest, retest
from harness.search.stored_failures import StoredFailure, open_failures, read_failure
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput
from harness.support.progress import progress

TO_GIVE_UP = "a stored failure keeps its own checks. If a campaign or a claim was wrong, remove the run's directory"


def repeat_stored(known: KnownFailures, stores: Iterable[Path]) -> Findings:
    """Call this after `repeat_corpus`, because the corpus has some of these failures, too."""
    findings = Findings(EARLIER_FAILURES)
    failures, unreadable = open_failures(stores, read_subject(known.subject))
    for line in unreadable:
        findings.add("unknown", line)
    late = []
    for failure in progress(failures, total=len(failures), what=EARLIER_FAILURES):
        where = where_to(failure.backend, known.subject)
        try:
            if _take_from_corpus(known, failure, findings):
                continue
            if known.is_left_out(str(failure.run), where, findings):
                known.without_turn.append(failure)
            elif known.has_time(findings):
                _repeat_failure(known, failure, where, findings)
            else:
                known.without_turn.append(failure)
                late.append(failure.plan.campaign)
        except BadInput as error:
            _take_doubt(known, failure, str(error), findings)
    if known.failing_again:
        findings.lines.insert(0, f"{counted(len(known.failing_again), 'run')} of an earlier search failed again")
        findings.lines.append(TO_GIVE_UP)
    known.close(findings, late, advice="the next search goes on with them")
    return findings


def _take_from_corpus(known: KnownFailures, failure: StoredFailure, findings: Findings) -> bool:
    """If the corpus has the failure's schedule, give the failure that bug's result.  Return whether it has."""
    if any(returned.run == failure.run for returned in known.returned):
        return True
    steps = replace(failure.plan, checks=())  # a retest adds a check
    same = next(((path, bug) for path, bug in known.corpus.items() if replace(bug.plan, checks=()) == steps), None)
    if same is None:
        return False
    path, bug = same
    result = known.results.get(path)
    if bug.accepted:
        _settle_as_accepted(known, failure, name_of(path), findings)
    elif result is not None and result.state == "gone":
        _settle(known, failure, _gone(known, failure, Retest("gone")), findings)
    elif result is not None and result.state == "shows":
        known.returned_too.append(failure)
    else:
        known.without_turn.append(failure)
    return True


def _repeat_failure(known: KnownFailures, failure: StoredFailure, where: Where, findings: Findings) -> None:
    bug = entry_of_run(failure.evidence, known.subject)
    if not has_virtual_time(where.backend):
        bug = replace(bug, replays=REPLAYS, shown=REPLAYS)  # it was not measured, and gets the fewest runs
    result = retest(bug, where, lambda run: known.is_accepted(run, where))
    name = _in_words(failure)
    if result.state == "cannot run":
        _settle(known, failure, f"cannot be repeated with the subject as it is now ({result.obstacles[0]})", findings)
    elif result.state == "gone":
        _settle(known, failure, _gone(known, failure, result), findings)
    elif result.run is None or result.state == "unknown":
        _take_doubt(known, failure, result.about_nearby() or "its verdict is unknown", findings)
    elif result.nearby is None and (file := known.accepted_bug_of(result.run, where)):
        _settle_as_accepted(known, failure, file, findings)
    else:
        stored = _renewed(known, failure, bug, result)
        findings.add("failed", *([f"{name}: {result.about_nearby()}"] if result.nearby else []))
        _take_failing_again(known, stored, result.run, where)
        if known.takes_over and stored.run != failure.run:
            failure.settle(f"has failed again in {stored.run}")


def _gone(known: KnownFailures, failure: StoredFailure, result: Retest) -> str:
    where = where_to(failure.backend, known.subject)
    if not has_virtual_time(where.backend):
        return "no longer shows, which proves no repair, because real nodes differ from run to run"
    if predates_corrections(failure.plan, where):
        known.not_fixed.add(failure.fingerprint)
        return NOT_FIXED
    return f"no longer shows ({result.about_nearby()})" if result.tried else "no longer shows"


def _settle(known: KnownFailures, failure: StoredFailure, why: str, findings: Findings, *, accepted: str = "") -> None:
    for run in (failure.run, *failure.alike):
        _repeat_other_anomalies(known, run, failure, findings)
    findings.add("passed", f"{_in_words(failure)} {why}")
    findings.is_partial |= failure.fingerprint in known.not_fixed
    failure.settle(why, accepted=accepted)


def _repeat_other_anomalies(known: KnownFailures, run: Path, failure: StoredFailure, findings: Findings) -> None:
    """A run is shrunk for one anomaly.  If it still shows another one, that becomes a failure of its own."""
    whole = entry_of_run(run, known.subject)
    others = set(whole.anomalies).difference(failing_anomalies(read_verdict(failure.evidence)))
    where = where_to(whole.backend, known.subject)
    if not others or not has_virtual_time(where.backend) or plan_obstacles(whole.plan, where.backend, where.subject):
        return
    outcome = execute(whole.plan, backend=where.backend, subject=where.subject)
    if others.isdisjoint(failing_anomalies(outcome.verdict)) or known.is_accepted(outcome, where):
        return
    directory = RunDirectory.in_store(known.store, whole.plan.campaign, whole.plan.seed)
    store_outcome(outcome, directory)
    findings.add("failed")
    _take_failing_again(known, read_failure(directory.path), outcome, where)


def _settle_as_accepted(known: KnownFailures, failure: StoredFailure, file: str, findings: Findings) -> None:
    known.now_accepted.add(failure.fingerprint)
    _settle(known, failure, f"is the accepted bug {file}", findings, accepted=file)


def _take_doubt(known: KnownFailures, failure: StoredFailure, why: str, findings: Findings) -> None:
    known.without_turn.append(failure)
    runs = " ".join(map(str, [failure.run, *failure.alike]))
    findings.add("unknown", f"{_in_words(failure)} could not be tested: {why}. To give it up, remove {runs}")


def _take_failing_again(known: KnownFailures, stored: StoredFailure, outcome: Result, where: Where) -> None:
    """The run counts like any other failed run, as it does in the report's table of campaigns."""
    if any(stored.run == other.stored.run for other in known.failing_again):
        return
    run = with_broken_claims(outcome, where, stored.run, is_smallest=stored.evidence != stored.run)
    campaign = outcome.plan.campaign
    known.ledger.add(Judged(campaign, run))
    known.explain(stored.run, where, EARLIER_FAILURES, campaign)
    known.coverage.add(campaign, where, run)
    known.failing_again.append(FailingAgain(stored, run, where))


def _renewed(known: KnownFailures, failure: StoredFailure, bug: Entry, result: Retest) -> StoredFailure:
    """Return the failure as this search's store has it.  Its evidence is always a run of today's subject."""
    assert result.run is not None
    is_unchanged = bug.trace_hash is not None and result.run.trace_hash == bug.trace_hash
    if is_unchanged and failure.run.parent.parent == known.store:
        return failure
    directory = known.store_run(result.run)
    is_smallest = failure.evidence != failure.run and result.state == "shows" and has_own_steps(result)
    if is_smallest:
        note_as_smallest(directory, bug, is_finished=failure.shape is not None)
    return read_failure(directory)


def _in_words(failure: StoredFailure) -> str:
    return f"{folded(failure.fingerprint, [failure.plan])} ({failure.run})"
