"""Repeats the bugs of the corpus at the beginning of a search.  `known_failures` has the rules."""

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
    note_as_smallest,
    with_broken_claims,
)
from harness.search.known_bugs.retest import Retest
from harness.support.errors import BadInput
from harness.support.progress import progress

NAMES_SHOWN = 5


def replay_corpus(known: KnownFailures) -> Findings:
    """Test each bug of the subject.  One that has returned gets a run in the store, and breaks its claims."""
    findings = Findings(KNOWN_BUGS)
    bugs, of_other_subjects = [], []
    for path, bug, where in _readable_bugs(known, findings):
        if where.subject.file == (known.subject and known.subject.resolve()):
            bugs.append((path, bug, where))
        else:
            of_other_subjects.append(path)
    known.corpus = {path: bug for path, bug, _ in bugs}
    late, passed = [], 0
    for path, bug, where in progress(bugs, total=len(bugs), what=KNOWN_BUGS, every_s=PROGRESS_EVERY_S):
        if known.is_left_out(path.stem, where, findings):
            continue
        if not known.has_time(findings):
            late.append(path.stem)
            continue
        try:
            passed += _repeat_bug(known, path, bug, where, findings)
        except BadInput as error:
            findings.add("unknown", f"{path.stem}: {error}")
    if findings.result == "passed" and passed:
        findings.lines.insert(0, f"{passed} tried, and none is back")
    if known.accepted.bugs and not findings.lines:
        findings.lines.append("all are accepted")
    findings.lines += _not_tried(known, of_other_subjects)
    known.close(findings, late, advice="pytest runs all")
    return findings


def _not_tried(known: KnownFailures, of_other_subjects: list[Path]) -> Iterator[str]:
    if of_other_subjects:
        yield f"not tried, because they are of another subject: {_names(of_other_subjects)}; pytest runs all"
    if others := other_files(known.project.corpus):
        yield f"not tried, because they have no key of a known bug: {_names(others)}"


def _names(files: list[Path]) -> str:
    names = ", ".join(path.name for path in files[:NAMES_SHOWN])
    return f"{names} and {len(files) - NAMES_SHOWN} more" if len(files) > NAMES_SHOWN else names


def _readable_bugs(known: KnownFailures, findings: Findings) -> Iterator[tuple[Path, CorpusEntry, RunTarget]]:
    bundled = entry_files(CORPUS) if known.subject is None else []
    kept = [path for folder in corpus_folders(known.project, known.subject) for path in entry_files(folder)]
    for path in dict.fromkeys([*bundled, *kept]):
        try:
            bug = read_entry(path)
            where = entry_target(bug, path, known.project)
        except BadInput as error:
            findings.add("failed", str(error))
        else:
            yield path, bug, where


def _repeat_bug(known: KnownFailures, path: Path, bug: CorpusEntry, where: RunTarget, findings: Findings) -> bool:
    """Return whether the bug is gone."""
    result = known.results[path] = retest_entry(bug, path, where, known.accepted, among=len(known.corpus))
    if bug.accepted and result.state != "fails otherwise":
        _take_accepted(known, entry_name(path), result, where)
        return False
    if result.state != "gone":
        _take_problem(known, bug, result, where, findings)
        return False
    remarks = [remark for remark in (result.describe_nearby(), caveat(bug, where)) if remark]
    findings.add("passed", *(f"{path.stem}: {remark}" for remark in remarks))
    findings.is_partial |= predates_corrections(bug.plan, where)
    return True


def _take_accepted(known: KnownFailures, file: str, result: Retest, where: RunTarget) -> None:
    if result.state == "gone":
        known.ledger.accepted[file].is_gone = True
    elif result.state == "shows" and result.run is not None:
        run = with_broken_claims(result.run, where, None, is_smallest=True)
        known.ledger.add_accepted(file, run.claims_broken)
    else:
        known.ledger.accepted[file].covers = NO_COVER


def _take_problem(known: KnownFailures, bug: CorpusEntry, result: Retest, where: RunTarget, findings: Findings) -> None:
    headline = f"{HEADLINES[result.state]}: {bug.bug}"
    details = [*result.obstacles, *filter(None, [result.describe_nearby()])]
    if result.run is None or result.state == "unknown":
        findings.add("unknown", "; ".join([headline, *details]))
        return
    findings.add("failed", "; ".join([headline, *details]))
    directory = known.store_run(result.run)
    is_smallest = bug.before_shrinking is not None and result.state == "shows" and has_own_steps(result)
    if is_smallest:
        note_as_smallest(directory, bug, is_finished=size(bug.plan) <= EVENTS_SHOWN)
    campaign = result.run.plan.campaign
    run = with_broken_claims(result.run, where, directory, is_smallest=has_own_steps(result))
    known.ledger.break_claims(run.claims_broken, campaign, run)
    known.explain(directory, where, KNOWN_BUGS, campaign)
    words = bug.bug if result.state == "shows" else headline
    known.returned.append(ReturnedBug(words, directory, campaign, run, where))
