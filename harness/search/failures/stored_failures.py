"""Reads the failures that earlier searches have left in a store, and marks them as settled.

A *store* is the folder of stored runs, with one directory CAMPAIGN/RUN for each.  A failed run there is *open* until a
search has replayed it, and has found that it no longer fails, can no longer run, or is an accepted bug.  Then it is
*settled*: the run stays in the store, with a file settled.json that says why, and later searches skip it.

`known_bugs.replay_stored` calls `open_failures` at the start of a sweep or a nightly run, so that a failure keeps the
search red until it is fixed or accepted.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

import msgspec

from checkers.history import Header, HistoryError, read_header
from harness.backends.registry import has_virtual_time
from harness.explain.probes import is_probe
from harness.explain.schedule import fingerprint, size
from harness.plan.plan import SCRIPT_SHOWS, Plan
from harness.plan.stored_plan import read_plan
from harness.run.execution import meets
from harness.run.records.header import subject_entry
from harness.run.records.store import HISTORY, LATEST, PLAN, RETRIED, VERDICT, read_verdict
from harness.run.target import subject_file_of
from harness.search.failures.signature import FailureSignature, signature_of
from harness.search.known_bugs.corpus_entry import best_evidence, unexpected_anomalies
from harness.search.seeds.skipped_runs import why_skipped
from harness.shrink.smallest import UNFINISHED
from harness.subjects.subject import Subject
from harness.support.errors import BadInput
from harness.support.output import plain
from harness.support.places import HARNESS

SETTLED = "settled.json"


@dataclass
class StoredFailure:
    """A failed run in a store."""

    run: Path
    """The directory of the run as the search found it, before any shrinking."""
    evidence: Path
    """The directory of the run of its smallest schedule.  If it was not shrunk, this equals `run`."""
    plan: Plan
    """The plan of `evidence`."""
    backend: str
    fingerprint: str
    """The name of the failure in the output, such as "durability/lost-write: add, kill"."""
    signature: FailureSignature
    duplicates: list[StoredFailure] = field(default_factory=list)
    """Older runs that look like this one.  They are replayed only after this one is settled."""


class OpenFailures(NamedTuple):
    """What `open_failures` has found in the stores."""

    failures: list[StoredFailure]
    """The open failures of the subject under test, with the smallest plan first."""
    unreadable: list[str]
    """An error message for each run that cannot be read."""
    other_subjects: list[str]
    """For each open failure of another subject, the name of that subject."""


class Settled(msgspec.Struct, frozen=True, omit_defaults=True):
    """The content of settled.json."""

    why: str
    """Why no search replays this failure any more."""
    accepted: str = ""
    """The name of the corpus file, if the failure is an accepted bug."""


def settle(run: Path, why: str, *, accepted: str = "") -> None:
    """Mark the failure in the directory `run` as settled."""
    with suppress(OSError):  # the next search then replays the failure again
        (run / SETTLED).write_bytes(msgspec.json.encode(Settled(plain(why), accepted)) + b"\n")


def read_settled(run: Path) -> Settled | None:
    """Return why the failure in the directory `run` is settled, or None if it is not."""
    with suppress(OSError, msgspec.DecodeError):
        return msgspec.json.decode((run / SETTLED).read_bytes(), type=Settled)
    return None


def read_failure(run: Path) -> StoredFailure:
    """Read the failed run in the directory `run`.  Raises BadInput."""
    evidence = best_evidence(run)
    plan, verdict = read_plan(evidence / PLAN), read_verdict(evidence)
    is_fully_shrunk = evidence != run and not (evidence / UNFINISHED).exists()
    signature = signature_of(plan, verdict, is_smallest=is_fully_shrunk)
    return StoredFailure(run, evidence, plan, _header_of(evidence).backend, fingerprint(plan, verdict), signature)


def _header_of(run: Path) -> Header:
    try:
        return read_header(run / HISTORY)
    except (OSError, HistoryError) as error:
        raise BadInput(str(run / HISTORY), "", f"cannot be read: {error}") from None


def nightly_stores(nights: Path) -> list[Path]:
    """Return the store of each nightly run in the folder `nights`, including the runs that were interrupted."""
    return [store for store in nights.glob("[0-9]*T*Z") if not store.is_symlink()]


def open_failures(stores: Iterable[Path], subject: Subject) -> OpenFailures:
    """Return the open failures in the `stores`.  Of several duplicates, the newest is listed, and holds the others."""
    found = OpenFailures([], [], [])
    runs = [verdict.parent for store in stores for verdict in store.glob(f"*/*/{VERDICT}")]
    newest_first = sorted(filter(_may_be_open, runs), key=lambda run: run.name, reverse=True)
    for run in newest_first:
        try:
            if not _has_failed(run):
                continue
            other_subject = _other_subject(run, subject)
            if other_subject is not None:
                if other_subject:
                    found.other_subjects.append(other_subject)
                continue
            failure = read_failure(run)
        except BadInput as error:
            found.unreadable.append(f"{error}; to go on without this run, remove {run}")
            continue
        original = next((newer for newer in found.failures if _is_duplicate(failure, newer)), None)
        if original is None:
            found.failures.append(failure)
        else:
            original.duplicates.append(failure)
    found.failures.sort(key=lambda failure: size(failure.plan))
    return found


def is_open_failure(run: Path) -> bool:
    """Return whether a stored run has an unexpected verdict that still counts.  An unknown verdict counts, too."""
    with suppress(BadInput):
        return _may_be_open(run) and not meets(read_plan(run / PLAN).expect, read_verdict(run))
    return False


def _may_be_open(run: Path) -> bool:
    """Return whether a run would be an open failure if it had failed.

    Besides settled runs, this excludes the link to a campaign's latest run, attempts that were retried, skipped runs,
    and the probes of `knhk check-subject`, some of which fail on purpose.
    """
    is_link = run.is_symlink() or run.name == LATEST
    is_ignored = (run / RETRIED).exists() or why_skipped(run) or is_probe(run)
    return not is_ignored and not is_link and read_settled(run) is None


def _has_failed(run: Path) -> bool:
    """Return whether a run is invalid, with an anomaly that its campaign does not allow.  Raises BadInput."""
    verdict = read_verdict(run)
    if verdict.validity != "invalid":
        return False
    plan = read_plan(run / PLAN)
    if plan.shows == SCRIPT_SHOWS:  # a Python test made this run: it expects the anomaly, or else it fails by itself
        return False
    return bool(unexpected_anomalies(plan, verdict))


def _other_subject(run: Path, subject: Subject) -> str | None:
    """Return None if `run` has tested `subject`.  Otherwise return the name of the subject that it has tested.

    The name is "" if both subjects come with the harness, because the output need not mention that case.
    """
    header = _header_of(run)
    if header.subject is None:
        return "a subject that the run does not name"
    if header.subject.identity == subject_entry(subject).identity:
        return None
    try:
        subject_file = subject_file_of(header, run / HISTORY)
    except BadInput:  # the subject file is gone.  It may have been renamed, so compare the subjects' names
        return None if header.subject.name == subject.name else header.subject.name
    if (subject_file and subject_file.resolve()) == subject.file:
        return None
    are_bundled = all(path is None or path.is_relative_to(HARNESS) for path in (subject_file, subject.file))
    return "" if are_bundled else header.subject.name


def _is_duplicate(older: StoredFailure, newer: StoredFailure) -> bool:
    """Return whether `older` looks like `newer`, and so need not be replayed while `newer` still fails."""
    if older.signature.is_duplicate_of(newer.signature) or older.plan == newer.plan:
        return True
    # Failures on real nodes are seldom shrunk, so there are no smallest schedules to compare.  Compare the campaigns.
    is_same_real_backend = older.backend == newer.backend and not has_virtual_time(older.backend)
    is_same_campaign = older.plan.campaign == newer.plan.campaign
    return is_same_real_backend and is_same_campaign and older.signature.symptom == newer.signature.symptom
