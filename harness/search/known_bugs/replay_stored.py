"""Repeats the open failures of a store at the beginning of a search.  `known_failures` has the rules.

A failure that shows again counts as a failed run of this search.  One that is gone or accepted is named, and settled.
Each run is settled only by a run of its own plan, however much it looks like another one.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from checkers.words import counted
from harness.backends.registry import has_virtual_time
from harness.explain.schedule import folded
from harness.fit.fit import RunTarget
from harness.outcome.outcome import Judged
from harness.run.execution import Result, store_outcome
from harness.run.records.store import RunDirectory
from harness.run.target import NOT_FIXED, predates_corrections, read_replay, where_to
from harness.search.failures.stored_failures import StoredFailure, open_failures, read_failure, settle
from harness.search.known_bugs.corpus import (
    REPLAYS,
)
from harness.search.known_bugs.corpus_entry import CorpusEntry, entry_from_run, unexpected_anomalies
from harness.search.known_bugs.known_failures import (
    EARLIER_FAILURES,
    PROGRESS_EVERY_S,
    Findings,
    KnownFailures,
    ReproducedFailure,
    has_own_steps,
    note_as_smallest,
    with_broken_claims,
)
from harness.search.known_bugs.retest import Retest, retest, run_if_possible, stored_plan_obstacles
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput
from harness.support.progress import progress

TO_GIVE_UP = "a stored failure keeps its own checks. If a campaign or a claim was wrong, remove the run's directory"


def replay_stored(known: KnownFailures, stores: Iterable[Path]) -> Findings:
    """Call this after `replay_corpus`, because the corpus has some of these failures, too."""
    findings = Findings(EARLIER_FAILURES)
    failures, unreadable, other_subjects = open_failures(stores, read_subject(known.subject))
    for line in unreadable:
        findings.add("unknown", line)
    late = []
    for newest in progress(failures, total=len(failures), what=EARLIER_FAILURES, every_s=PROGRESS_EVERY_S):
        for failure in (newest, *newest.duplicates):
            if not known.has_time(findings) and _result_in_corpus(known, failure) is None:
                known.untested.append(failure)
                late.append(failure.plan.campaign)
                break
            if not _is_closed(known, failure, findings, among=len(failures) if failure is newest else None):
                break
    if known.reproduced:
        findings.lines.insert(0, f"{counted(len(known.reproduced), 'run')} of an earlier search failed again")
        findings.lines.append(TO_GIVE_UP)
    if other_subjects:
        names = ", ".join(dict.fromkeys(other_subjects))
        findings.lines.append(f"not tried: {counted(len(other_subjects), 'failure')} of another subject ({names})")
    known.close(findings, late, advice="the next search goes on with them")
    return findings


def _is_closed(known: KnownFailures, failure: StoredFailure, findings: Findings, *, among: int | None) -> bool:
    """Test one failure, and return whether it is settled now.  `among` is None for a duplicate of a settled failure."""
    where = where_to(failure.backend, known.subject)
    if any(returned.run == failure.run for returned in known.returned):
        return False
    try:
        result = _result_in_corpus(known, failure)
        if result is not None and result.state == "shows":
            known.reproduced_by_corpus.append(failure)
            return False
        if result is None and known.is_left_out(str(failure.run), where, findings):
            known.untested.append(failure)
            return False
        bug = entry_from_run(failure.evidence, known.subject)
        result = result or _retest(known, bug, where, among)
        return _take_result(known, failure, bug, result, findings, is_named=among is not None)
    except BadInput as error:
        _take_doubt(known, failure, str(error), findings)
        return False


def _result_in_corpus(known: KnownFailures, failure: StoredFailure) -> Retest | None:
    """Return the result of the bug in the corpus that has the failure's schedule, if that result holds for it, too."""
    steps = replace(failure.plan, checks=())  # a retest adds a check
    for path, result in known.results.items():
        bug = known.corpus[path]
        is_decided = result.state == "gone" or (result.state == "shows" and not bug.accepted)
        if is_decided and replace(bug.plan, checks=()) == steps:
            return result
    return None


def _retest(known: KnownFailures, bug: CorpusEntry, where: RunTarget, among: int | None) -> Retest:
    """A duplicate gets only its own schedule, because the nearby schedules of the newest run have passed."""
    if among is None:
        run = run_if_possible(bug.plan, where)
        if run is not None and run.verdict.validity == "valid":
            return Retest("gone")
    if not has_virtual_time(where.backend):
        bug = replace(bug, replays=REPLAYS, shown=REPLAYS)  # it was not measured, and gets the fewest runs
    return retest(bug, where, partial(known.accepted.accepts, where=where), among=among or 1)


def _take_result(
    known: KnownFailures,
    failure: StoredFailure,
    bug: CorpusEntry,
    result: Retest,
    findings: Findings,
    *,
    is_named: bool,
) -> bool:
    """Return whether the failure is settled."""
    where = where_to(failure.backend, known.subject)
    accepted = ""
    if result.state == "cannot run":
        why = f"cannot be repeated with the subject as it is now ({result.obstacles[0]})"
    elif result.state == "gone":
        why = _gone(known, failure, result)
    elif result.run is None or result.state == "unknown":
        _take_doubt(known, failure, result.describe_nearby() or "its verdict is unknown", findings)
        return False
    elif result.nearby is None and (accepted := known.accepted.judge(result.run, where).file):
        known.now_accepted.add(failure.fingerprint)
        why = f"is the accepted bug {accepted}"
    else:
        stored = _renewed(known, failure, bug, result)
        findings.add("failed", *([f"{_in_words(failure)}: {result.describe_nearby()}"] if result.nearby else []))
        _record_reproduced(known, stored, result.run, where)
        if known.takes_over and stored.run != failure.run:
            settle(failure.run, f"has failed again in {stored.run}")
        return False
    _repeat_whole_run(known, failure, findings)
    findings.add("passed", *([f"{_in_words(failure)} {why}"] if is_named else []))
    findings.is_partial |= failure.fingerprint in known.not_fixed
    settle(failure.run, why, accepted=accepted)
    return True


def _gone(known: KnownFailures, failure: StoredFailure, result: Retest) -> str:
    where = where_to(failure.backend, known.subject)
    if not has_virtual_time(where.backend):
        return "no longer shows, which proves no fix, because real nodes differ from run to run"
    if predates_corrections(failure.plan, where):
        known.not_fixed.add(failure.fingerprint)
        return NOT_FIXED
    return f"no longer shows ({result.describe_nearby()})" if result.tried else "no longer shows"


def _repeat_whole_run(known: KnownFailures, failure: StoredFailure, findings: Findings) -> None:
    """Run the plan from before shrinking.  It may have shown a second bug, which then becomes a failure of its own."""
    if failure.evidence == failure.run:
        return
    plan, where, _ = read_replay(failure.run, backend=None, subject=known.subject)
    if not has_virtual_time(where.backend) or stored_plan_obstacles(plan, where):
        return
    outcome = run_if_possible(plan, where)
    if outcome is None or not unexpected_anomalies(plan, outcome.verdict):
        return
    file, outcome, _ = known.accepted.judge(outcome, where)
    if file:
        return
    directory = RunDirectory.in_store(known.store, plan.campaign, plan.seed)
    store_outcome(outcome, directory)
    findings.add("failed")
    _record_reproduced(known, read_failure(directory.path), outcome, where)


def _take_doubt(known: KnownFailures, failure: StoredFailure, why: str, findings: Findings) -> None:
    known.untested.append(failure)
    runs = " ".join(str(stored.run) for stored in (failure, *failure.duplicates))
    findings.add("unknown", f"{_in_words(failure)} could not be tested: {why}. To give it up, remove {runs}")


def _record_reproduced(known: KnownFailures, stored: StoredFailure, outcome: Result, where: RunTarget) -> None:
    """The run counts like any other failed run, as it does in the report's table of campaigns."""
    if any(stored.run == other.stored.run for other in known.reproduced):
        return
    run = with_broken_claims(outcome, where, stored.run, is_smallest=stored.evidence != stored.run)
    campaign = outcome.plan.campaign
    known.ledger.add(Judged(campaign, run))
    known.explain(stored.run, where, EARLIER_FAILURES, campaign)
    known.coverage.add(campaign, where, run)
    known.reproduced.append(ReproducedFailure(stored, run, where))


def _renewed(known: KnownFailures, failure: StoredFailure, bug: CorpusEntry, result: Retest) -> StoredFailure:
    """Return the failure as this search's store has it.  Its evidence is always a run of today's subject."""
    assert result.run is not None
    is_unchanged = bug.trace_hash is not None and result.run.trace_hash == bug.trace_hash
    if is_unchanged and failure.run.parent.parent == known.store:
        return failure
    directory = known.store_run(result.run)
    is_smallest = failure.evidence != failure.run and result.state == "shows" and has_own_steps(result)
    if is_smallest:
        note_as_smallest(directory, bug, is_finished=failure.signature.shape is not None)
    return read_failure(directory)


def _in_words(failure: StoredFailure) -> str:
    return f"{folded(failure.fingerprint, [failure.plan])} ({failure.run})"
