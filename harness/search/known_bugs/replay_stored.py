"""Replays the open failures of the store at the start of a timed sweep or a nightly run.

The *store* is the folder of runs that earlier searches have left.  A failed run there is *open* until it is *settled*
by a file in its directory.  `retest` decides whether the failure is still there, and this module acts on the answer:

- A failure that reproduces stays open, and counts as a failed run of this search.
- A failure that is gone, can no longer run, or is an accepted bug is settled, and the output says so.
- A failure whose replay comes to no verdict stays open, and makes the search unknown.

Failures that look alike are replayed newest first, and only until one stays open.  But each is settled only by a run
of its own plan, because two bugs can look alike in every way.

`known_failures` has the time limit, and the state that this module shares with `replay_corpus`.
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
from harness.search.known_bugs.corpus import REPLAYS
from harness.search.known_bugs.corpus_entry import CorpusEntry, entry_from_run, unexpected_anomalies
from harness.search.known_bugs.known_failures import (
    EARLIER_FAILURES,
    PROGRESS_EVERY_S,
    Findings,
    KnownFailures,
    ReproducedFailure,
    has_own_steps,
    mark_as_smallest,
    seed_result_with_claims,
)
from harness.search.known_bugs.retest import Retest, retest, run_if_possible, stored_plan_obstacles
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput
from harness.support.progress import progress

HOW_TO_DISCARD = "a stored failure keeps its own checks. If a campaign or a claim was wrong, remove the run's directory"


def replay_stored(known: KnownFailures, stores: Iterable[Path]) -> Findings:
    """Test the open failures in the `stores`, record the results in `known`, and return their summary.

    Call this after `replay_corpus`, whose results it reuses for the failures that are in the corpus, too.
    """
    findings = Findings(EARLIER_FAILURES)
    failures, unreadable, other_subjects = open_failures(stores, read_subject(known.subject))
    for line in unreadable:
        findings.add("unknown", line)
    out_of_time = []
    for newest in progress(failures, total=len(failures), what=EARLIER_FAILURES, every_s=PROGRESS_EVERY_S):
        for failure in (newest, *newest.duplicates):
            if not known.has_time(findings) and _result_from_corpus(known, failure) is None:
                known.untested.append(failure)
                out_of_time.append(failure.plan.campaign)
                break
            among = len(failures) if failure is newest else None
            is_settled = _replay_failure(known, failure, findings, among=among)
            if not is_settled:
                break
    if known.reproduced:
        findings.lines.insert(0, f"{counted(len(known.reproduced), 'run')} of an earlier search failed again")
        findings.lines.append(HOW_TO_DISCARD)
    if other_subjects:
        names = ", ".join(dict.fromkeys(other_subjects))
        findings.lines.append(f"not tried: {counted(len(other_subjects), 'failure')} of another subject ({names})")
    known.finish(findings, out_of_time, advice="the next search goes on with them")
    return findings


def _replay_failure(known: KnownFailures, failure: StoredFailure, findings: Findings, *, among: int | None) -> bool:
    """Test one failure, record the result, and return whether the failure is settled now.

    `among` is the number of distinct failures in the stores.  A test may also run *nearby schedules*, which are
    variations of the failure's plan, and all failures share one limit for those.  `among` is None if `failure` is a
    duplicate of one that was just settled, and so needs no variations of its own.
    """
    where = where_to(failure.backend, known.subject)
    if any(returned.run == failure.run for returned in known.returned):  # `replay_corpus` has reported this very run
        return False
    try:
        result = _result_from_corpus(known, failure)
        if result is not None and result.state == "shows":
            known.reproduced_by_corpus.append(failure)
            return False
        if result is None and known.skip_if_unavailable(str(failure.run), where, findings):
            known.untested.append(failure)
            return False
        bug = entry_from_run(failure.evidence, known.subject)
        result = result or _retest(known, bug, where, among)
        return _record_result(known, failure, bug, result, findings, is_duplicate=among is None)
    except BadInput as error:
        _record_untested(known, failure, str(error), findings)
        return False


def _result_from_corpus(known: KnownFailures, failure: StoredFailure) -> Retest | None:
    """Return the result of a corpus bug with the same plan, if that result holds for the failure, too.  Else None."""
    plan_without_checks = replace(failure.plan, checks=())  # the checks may differ, because a retest adds one
    for path, result in known.results.items():
        bug = known.corpus[path]
        is_decided = result.state == "gone" or (result.state == "shows" and not bug.accepted)
        if is_decided and replace(bug.plan, checks=()) == plan_without_checks:
            return result
    return None


def _retest(known: KnownFailures, bug: CorpusEntry, where: RunTarget, among: int | None) -> Retest:
    """Test a stored failure, given as the entry `bug`.  For `among`, see `_replay_failure`."""
    if among is None:  # a duplicate need only pass its own plan, because the newest run's variations have passed
        run = run_if_possible(bug.plan, where)
        if run is not None and run.verdict.validity == "valid":
            return Retest("gone")
    if not has_virtual_time(where.backend):
        # Nobody has measured how often it reproduces.  Assume that it always does, which gives it the fewest runs.
        bug = replace(bug, replays=REPLAYS, shown=REPLAYS)
    return retest(bug, where, partial(known.accepted.accepts, where=where), among=among or 1)


def _record_result(
    known: KnownFailures,
    failure: StoredFailure,
    bug: CorpusEntry,
    result: Retest,
    findings: Findings,
    *,
    is_duplicate: bool,
) -> bool:
    """Act on the result of a failure's test, and return whether it is settled.  A settled duplicate gets no line."""
    where = where_to(failure.backend, known.subject)
    accepted_file = ""
    if result.state == "cannot run":
        why = f"cannot be replayed with the subject as it is now ({result.obstacles[0]})"
    elif result.state == "gone":
        why = _record_gone(known, failure, result)
    elif result.run is None or result.state == "unknown":
        _record_untested(known, failure, result.describe_nearby() or "its verdict is unknown", findings)
        return False
    elif result.nearby is None and (accepted_file := known.accepted.judge(result.run, where).file):
        known.now_accepted.add(failure.fingerprint)
        why = f"is the accepted bug {accepted_file}"
    else:
        stored = _store_replay(known, failure, bug, result)
        findings.add("failed")
        if result.nearby:
            findings.lines.append(f"{_describe(failure)}: {result.describe_nearby()}")
        _record_reproduced(known, stored, result.run, where)
        if known.takes_over and stored.run != failure.run:
            settle(failure.run, f"has failed again in {stored.run}")
        return False
    _replay_unshrunk_run(known, failure, findings)
    findings.add("passed")
    if not is_duplicate:
        findings.lines.append(f"{_describe(failure)} {why}")
    if failure.fingerprint in known.not_fixed:
        findings.is_partial = True
    settle(failure.run, why, accepted=accepted_file)
    return True


def _record_gone(known: KnownFailures, failure: StoredFailure, result: Retest) -> str:
    """Return the reason for settling a failure that no longer shows.

    If a correction of the simulator may have made it pass, and not a fix, also add it to `known.not_fixed`.
    """
    where = where_to(failure.backend, known.subject)
    if not has_virtual_time(where.backend):
        return "no longer shows, which proves no fix, because real nodes differ from run to run"
    if predates_corrections(failure.plan, where):
        known.not_fixed.add(failure.fingerprint)
        return NOT_FIXED
    return f"no longer shows ({result.describe_nearby()})" if result.tried else "no longer shows"


def _replay_unshrunk_run(known: KnownFailures, failure: StoredFailure, findings: Findings) -> None:
    """Before a shrunk, simulated failure is settled, replay its plan from before shrinking.

    That run may have shown a second bug, which shrinking has removed.  If it still fails, it becomes a new failure.
    """
    if failure.evidence == failure.run:  # it was never shrunk
        return
    plan, where, _ = read_replay(failure.run, backend=None, subject=known.subject)
    if not has_virtual_time(where.backend) or stored_plan_obstacles(plan, where):
        return
    run = run_if_possible(plan, where)
    if run is None or not unexpected_anomalies(plan, run.verdict):
        return
    judgement = known.accepted.judge(run, where)
    if judgement.file:
        return
    directory = RunDirectory.in_store(known.store, plan.campaign, plan.seed)
    store_outcome(judgement.run, directory)
    findings.add("failed")
    _record_reproduced(known, read_failure(directory.path), judgement.run, where)


def _record_untested(known: KnownFailures, failure: StoredFailure, why: str, findings: Findings) -> None:
    """Record that a failure could not be tested, which makes the search unknown."""
    known.untested.append(failure)
    runs = " ".join(str(stored.run) for stored in (failure, *failure.duplicates))
    findings.add("unknown", f"{_describe(failure)} could not be tested: {why}. To give it up, remove {runs}")


def _record_reproduced(known: KnownFailures, stored: StoredFailure, run: Result, where: RunTarget) -> None:
    """Count a failed replay once, like any other failed run of this search.  The report counts it so, too."""
    if any(stored.run == other.stored.run for other in known.reproduced):
        return
    result = seed_result_with_claims(run, where, stored.run, is_smallest=stored.evidence != stored.run)
    campaign = run.plan.campaign
    known.ledger.add(Judged(campaign, result))
    known.add_explanation(stored.run, where, EARLIER_FAILURES, campaign)
    known.coverage.add(campaign, where, result)
    known.reproduced.append(ReproducedFailure(stored, result, where))


def _store_replay(known: KnownFailures, failure: StoredFailure, bug: CorpusEntry, result: Retest) -> StoredFailure:
    """Store the failed replay in this search's store, and return it as a failure.

    So the user always gets a run of today's code.  The old run is reused if it is in that store, with the same trace.
    """
    assert result.run is not None
    has_same_trace = bug.trace_hash is not None and result.run.trace_hash == bug.trace_hash
    if has_same_trace and failure.run.parent.parent == known.store and not bug.plan.corrections:
        return failure
    directory = known.store_run(result.run)
    was_shrunk = failure.evidence != failure.run
    if was_shrunk and result.state == "shows" and has_own_steps(result):
        mark_as_smallest(directory, bug, is_finished=failure.signature.shape is not None)
    return read_failure(directory)


def _describe(failure: StoredFailure) -> str:
    """Return the failure's name and its directory, for the output."""
    return f"{folded(failure.fingerprint, [failure.plan])} ({failure.run})"
