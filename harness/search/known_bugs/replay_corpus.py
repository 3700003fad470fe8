"""Replays the bugs of the corpus at the start of a timed sweep or a nightly run.

The *corpus* is the project's folder of regression tests, with one file for each known bug.  `retest` decides whether a
bug is gone, and this module turns the answer into a result of the search:

- A bug that is gone passes.
- A bug that shows again, or whose plan now fails in another way, makes the search red.  Its run is stored.
- A bug that cannot be tested makes the search unknown.
- An *accepted* bug, which the team lives with, is only listed in the summary, unless its plan fails in another way.

`known_failures` has the time limit, and the state that this module shares with `replay_stored`.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from harness.explain.schedule import EVENTS_SHOWN, size
from harness.fit.fit import RunTarget
from harness.run.target import predates_corrections
from harness.search.known_bugs.accepted import NO_COVER
from harness.search.known_bugs.corpus import (
    CORPUS,
    HEADLINES,
    caveat,
    corpus_folders,
    entry_files,
    entry_name,
    entry_target,
    other_files,
    retest_entry,
)
from harness.search.known_bugs.corpus_entry import CorpusEntry, read_entry
from harness.search.known_bugs.known_failures import (
    KNOWN_BUGS,
    PROGRESS_EVERY_S,
    Findings,
    KnownFailures,
    ReturnedBug,
    has_own_steps,
    mark_as_smallest,
    seed_result_with_claims,
)
from harness.search.known_bugs.retest import Retest
from harness.support.errors import BadInput
from harness.support.progress import progress

NAMES_SHOWN = 5
"""The maximum number of file names in one line of the output."""


def replay_corpus(known: KnownFailures) -> Findings:
    """Test each bug of the subject, record the results in `known`, and return their summary."""
    findings = Findings(KNOWN_BUGS)
    subject_file = known.subject.resolve() if known.subject else None
    bugs, of_other_subjects = [], []
    for path, bug, where in _read_bugs(known, findings):
        if where.subject.file == subject_file:
            bugs.append((path, bug, where))
        else:
            of_other_subjects.append(path)
    known.corpus = {path: bug for path, bug, _ in bugs}
    out_of_time, passed = [], 0
    for path, bug, where in progress(bugs, total=len(bugs), what=KNOWN_BUGS, every_s=PROGRESS_EVERY_S):
        if known.skip_if_unavailable(path.stem, where, findings):
            continue
        if not known.has_time(findings):
            out_of_time.append(path.stem)
            continue
        try:
            if _replay_bug(known, path, bug, where, findings):
                passed += 1
        except BadInput as error:
            findings.add("unknown", f"{path.stem}: {error}")
    if findings.result == "passed" and passed:
        findings.lines.insert(0, f"{passed} tried, and none is back")
    if known.accepted.bugs and not findings.lines:
        findings.lines.append("all are accepted")
    findings.lines += _lines_about_skipped_files(known, of_other_subjects)
    known.finish(findings, out_of_time, advice="pytest runs all")
    return findings


def _read_bugs(known: KnownFailures, findings: Findings) -> Iterator[tuple[Path, CorpusEntry, RunTarget]]:
    """Yield the file, the entry and the target of each bug of any subject.  A damaged file is a failure."""
    of_reference_mesh = entry_files(CORPUS) if known.subject is None else []
    of_project = [path for folder in corpus_folders(known.project, known.subject) for path in entry_files(folder)]
    for path in dict.fromkeys([*of_reference_mesh, *of_project]):
        try:
            bug = read_entry(path)
            where = entry_target(bug, path, known.project)
        except BadInput as error:
            findings.add("failed", str(error))
        else:
            yield path, bug, where


def _replay_bug(known: KnownFailures, path: Path, bug: CorpusEntry, where: RunTarget, findings: Findings) -> bool:
    """Test one bug, and record the result.  Return whether it has passed; an accepted bug never counts as passed."""
    result = retest_entry(bug, path, where, known.accepted, among=len(known.corpus))
    known.results[path] = result
    if bug.accepted and result.state != "fails otherwise":
        _record_accepted(known, entry_name(path), result, where)
        return False
    if result.state != "gone":
        _record_problem(known, bug, result, where, findings)
        return False
    remarks = [remark for remark in (result.describe_nearby(), caveat(bug, where)) if remark]
    findings.add("passed", *(f"{path.stem}: {remark}" for remark in remarks))
    if predates_corrections(bug.plan, where):  # it may pass only because the simulator has changed
        findings.is_partial = True
    return True


def _record_accepted(known: KnownFailures, file: str, result: Retest, where: RunTarget) -> None:
    """Tell the ledger whether the accepted bug in `file` is gone, still shows, or could not be tested."""
    if result.state == "gone":
        known.ledger.accepted[file].is_gone = True
    elif result.state == "shows" and result.run is not None:
        run = seed_result_with_claims(result.run, where, None, is_smallest=True)
        known.ledger.add_accepted(file, run)
        known.ledger.accepted[file].covers = known.accepted.describe_cover(file)
    else:
        known.ledger.accepted[file].covers = NO_COVER


def _record_problem(
    known: KnownFailures, bug: CorpusEntry, result: Retest, where: RunTarget, findings: Findings
) -> None:
    """Record a test that has not passed.  If a run has failed, store it, and mark the claims that it breaks."""
    headline = f"{HEADLINES[result.state]}: {bug.bug}"
    line = "; ".join([headline, *result.obstacles, *filter(None, [result.describe_nearby()])])
    if result.run is None or result.state == "unknown":
        findings.add("unknown", line)
        return
    findings.add("failed", line)
    directory = known.store_run(result.run)
    if bug.before_shrinking is not None and result.state == "shows" and has_own_steps(result):
        # An entry does not say whether its shrink had finished.  Assume so if the plan is short enough to be printed.
        mark_as_smallest(directory, bug, is_finished=size(bug.plan) <= EVENTS_SHOWN)
    campaign = result.run.plan.campaign
    run = seed_result_with_claims(result.run, where, directory, is_smallest=has_own_steps(result))
    known.ledger.break_claims(run.claims_broken, campaign, run)
    known.add_explanation(directory, where, KNOWN_BUGS, campaign)
    description = bug.bug if result.state == "shows" else headline
    known.returned.append(ReturnedBug(description, directory, campaign, run, where))


def _lines_about_skipped_files(known: KnownFailures, of_other_subjects: list[Path]) -> Iterator[str]:
    if of_other_subjects:
        yield f"not tried, because they are of another subject: {_list_names(of_other_subjects)}; pytest runs all"
    if no_entries := other_files(known.project.corpus):
        yield f"not tried, because they have no key of a known bug: {_list_names(no_entries)}"


def _list_names(files: list[Path]) -> str:
    names = ", ".join(path.name for path in files[:NAMES_SHOWN])
    return f"{names} and {len(files) - NAMES_SHOWN} more" if len(files) > NAMES_SHOWN else names
