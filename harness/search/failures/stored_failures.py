"""The failures that earlier searches have left in a store, and that no search has settled yet.

A failure is *settled* when it no longer shows, or when it is an accepted bug.  Its run stays in the store, with a file
that says so.  Later searches pass it over.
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
from harness.subjects.subject import REFERENCE, Subject
from harness.support.errors import BadInput
from harness.support.output import plain
from harness.support.places import HARNESS

SETTLED = "settled.json"


@dataclass
class StoredFailure:
    """A failed `run`.  `evidence` is the run of its smallest schedule, or else `run` again; `plan` is that one's."""

    run: Path
    evidence: Path
    plan: Plan
    backend: str
    fingerprint: str
    signature: FailureSignature
    duplicates: list[StoredFailure] = field(default_factory=list)
    """Older runs that look like this one.  They are tried only when this one no longer fails."""


class OpenFailures(NamedTuple):
    """`failures` are the subject's, the smallest first.  `unreadable` has a line for each run that cannot be read."""

    failures: list[StoredFailure]
    unreadable: list[str]
    other_subjects: list[str]
    """The names of the other subjects that have open failures."""


class Settled(msgspec.Struct, frozen=True, omit_defaults=True):
    """settled.json: `why` no search repeats this run's failure.  `accepted` is the file of its accepted bug."""

    why: str
    accepted: str = ""


def settle(run: Path, why: str, *, accepted: str = "") -> None:
    with suppress(OSError):  # the next search then tries the failure again
        (run / SETTLED).write_bytes(msgspec.json.encode(Settled(plain(why), accepted)) + b"\n")


def read_settled(run: Path) -> Settled | None:
    """Return None for a failure that is open."""
    with suppress(OSError, msgspec.DecodeError):
        return msgspec.json.decode((run / SETTLED).read_bytes(), type=Settled)
    return None


def read_failure(run: Path) -> StoredFailure:
    """Raises BadInput."""
    evidence = best_evidence(run)
    plan, verdict = read_plan(evidence / PLAN), read_verdict(evidence)
    signature = signature_of(plan, verdict, is_smallest=evidence != run and not (evidence / UNFINISHED).exists())
    return StoredFailure(run, evidence, plan, _header_of(evidence).backend, fingerprint(plan, verdict), signature)


def _header_of(run: Path) -> Header:
    try:
        return read_header(run / HISTORY)
    except (OSError, HistoryError) as error:
        raise BadInput(str(run / HISTORY), "", f"cannot be read: {error}") from None


def nightly_stores(nights: Path) -> list[Path]:
    """Return the stores in a folder of nightly runs, also those of runs that have broken off."""
    return [store for store in nights.glob("[0-9]*T*Z") if not store.is_symlink()]


def open_failures(stores: Iterable[Path], subject: Subject) -> OpenFailures:
    """Return the failures that no search has settled.  Of runs that look alike, the newest has the others."""
    found = OpenFailures([], [], [])
    runs = [verdict.parent for store in stores for verdict in store.glob(f"*/*/{VERDICT}")]
    for run in sorted(filter(_may_be_open, runs), key=lambda run: run.name, reverse=True):
        try:
            if not _has_failed(run):
                continue
            if other := _other_subject(run, subject):
                found.other_subjects.append(other)
            if other is not None:
                continue
            failure = read_failure(run)
        except BadInput as error:
            found.unreadable.append(f"{error}; to go on without this run, remove {run}")
            continue
        if newer := next((newer for newer in found.failures if _is_duplicate(failure, newer)), None):
            newer.duplicates.append(failure)
        else:
            found.failures.append(failure)
    found.failures.sort(key=lambda failure: size(failure.plan))
    return found


def is_open_failure(run: Path) -> bool:
    """Whether a stored run counts, has an unexpected verdict, and is not settled."""
    with suppress(BadInput):
        return _may_be_open(run) and not meets(read_plan(run / PLAN).expect, read_verdict(run))
    return False


def _may_be_open(run: Path) -> bool:
    is_copy = run.is_symlink() or run.name == LATEST
    counts = not ((run / RETRIED).exists() or why_skipped(run) or is_probe(run))
    return counts and not is_copy and read_settled(run) is None


def _has_failed(run: Path) -> bool:
    verdict = read_verdict(run)
    if verdict.validity != "invalid":
        return False
    plan = read_plan(run / PLAN)
    is_scripted = plan.shows == SCRIPT_SHOWS  # its test may have asked for the anomaly, and otherwise fails itself
    return not is_scripted and bool(unexpected_anomalies(plan, verdict))


def _other_subject(run: Path, subject: Subject) -> str | None:
    """Return None if the run is of `subject`, else the name of its subject, or "" if both are bundled."""
    header = _header_of(run)
    if header.subject is None:  # 0.1.0 named no subject, but its simulator ran only the reference mesh
        is_ours = subject.file is REFERENCE.file and has_virtual_time(header.backend)
        return None if is_ours else "a subject that the run does not name"
    if header.subject.identity == subject_entry(subject).identity:
        return None
    try:
        file = subject_file_of(header, run / HISTORY)
    except BadInput:  # its file is gone, and may have been renamed
        return None if header.subject.name == subject.name else header.subject.name
    if (file and file.resolve()) == subject.file:
        return None
    are_bundled = all(path is None or path.is_relative_to(HARNESS) for path in (file, subject.file))
    return "" if are_bundled else header.subject.name


def _is_duplicate(older: StoredFailure, newer: StoredFailure) -> bool:
    """A sweep does not shrink the failures of real nodes.  So there, the symptom and the campaign must do."""
    if older.signature.is_duplicate_of(newer.signature) or older.plan == newer.plan:
        return True
    is_real = older.backend == newer.backend and not has_virtual_time(older.backend)
    return is_real and (older.plan.campaign, older.signature.symptom) == (newer.plan.campaign, newer.signature.symptom)
