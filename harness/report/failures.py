"""Groups the failed runs of a store for its report.

`harness.search.failures.signature` says when two failures are one.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

import msgspec

from checkers.history import SubjectEntry
from checkers.verdict import Validity
from harness.report.nights import group_of
from harness.report.stored import NOT_RECORDED, StoredRun, first_anomaly, unknown_notes
from harness.run.records.store import Counted, Retried
from harness.search.failures.signature import FailureSignature, signature_of


class RunEntry(msgspec.Struct, frozen=True, kw_only=True):
    """One stored run.  `page` is its file in the report.  `retried` is set if another try followed.

    `skipped` says why the search has skipped the run's seed.  Such a run is listed, but not counted.
    """

    campaign: str
    backend: str
    seed: int
    when: str
    validity: Validity
    as_expected: bool
    virtual_s: float
    page: str
    subject: SubjectEntry = NOT_RECORDED
    retried: Retried | None = None
    untested: list[str] = []
    sometimes: dict[str, bool] = {}
    skipped: str = ""
    folder: str = ""
    """Its directory in the store."""
    accepted: str = ""
    """The file of the accepted bug that it has shown."""


class Failure(msgspec.Struct, kw_only=True):
    """Failed runs of one subject with the same cause, as far as their smallest schedules tell.

    The newest run explains the failure.  `alike` counts further runs that are not stored.  `is_shrunk` says that
    shrinking has finished, with few steps.  `shrinking_stopped` says that it has not finished.
    """

    fingerprint: str
    validity: Validity
    name: str
    message: str
    schedule: list[str]
    repeat: str
    runs: list[RunEntry]
    alike: int = 0
    is_shrunk: bool = False
    subject: SubjectEntry = NOT_RECORDED
    shrinking_stopped: bool = False
    not_compared: bool = False
    """Whether these runs only share their anomaly with another failure.  Each may be that one, or a further bug."""


class _FailureKey(NamedTuple):
    """The first run of a group.  `fingerprint` is only the anomaly if the runs cannot be compared."""

    subject: tuple[str, str]
    fingerprint: str
    signature: FailureSignature

    @property
    def is_compared(self) -> bool:
        return self.signature.symptom is None or self.signature.is_complete

    def groups_with(self, other: _FailureKey) -> bool:
        """The runs of one anomaly that were not shrunk to the end are one group, although they may be several bugs."""
        if self.subject != other.subject:
            return False
        if self.signature.is_complete or other.signature.is_complete:
            return self.signature.is_duplicate_of(other.signature)
        return self.fingerprint == other.fingerprint


def _key_of(run: StoredRun) -> _FailureKey:
    shown = run.smallest or run
    is_smallest = run.smallest is not None and not run.shrinking_stopped
    key = _FailureKey(
        run.subject.identity, run.fingerprint, signature_of(shown.plan, shown.verdict, is_smallest=is_smallest)
    )
    return key if key.is_compared else key._replace(fingerprint=group_of(run.fingerprint))


class Failures:
    def __init__(self) -> None:
        self._failures: dict[_FailureKey, Failure] = {}
        self._first_with: dict[tuple[tuple[str, str], str], _FailureKey] = {}
        """The group of each fingerprint.  The runs that were only counted have nothing else."""

    def take(self, run: StoredRun, entry: RunEntry) -> None:
        own = _key_of(run)
        key = next(filter(own.groups_with, self._failures), own)
        self._first_with.setdefault((own.subject, run.fingerprint), key)
        earlier = self._failures.get(key)
        runs = [*(earlier.runs if earlier is not None else []), entry]
        if earlier is None or _explains_better(run, earlier):
            self._failures[key] = _failure(run, runs)
        else:
            earlier.runs = runs

    def subjects_with(self, fingerprint: str) -> list[SubjectEntry]:
        return [self._failures[key].subject for (_, its_own), key in self._first_with.items() if its_own == fingerprint]

    def by_urgency(self, counted: Iterable[tuple[SubjectEntry, Counted]]) -> list[Failure]:
        """Return the failures, each with the number of its runs that were only `counted`."""
        alike = Counter(self._first_with.get((subject.identity, run.fingerprint)) for subject, run in counted)
        compared = {(key.subject, group_of(key.fingerprint)) for key in self._failures if key.is_compared}
        for key, failure in self._failures.items():
            failure.alike = alike[key]
            failure.not_compared = not key.is_compared and (key.subject, key.fingerprint) in compared
        return sorted(self._failures.values(), key=_urgency, reverse=True)


def _explains_better(run: StoredRun, failure: Failure) -> bool:
    """A run with a smallest schedule explains more than one without.  Otherwise the newer one does."""
    newest = max(earlier.when for earlier in failure.runs)
    return (run.smallest is not None, run.when) >= (bool(failure.schedule), newest)


def _urgency(failure: Failure) -> tuple[bool, bool, bool, str]:
    """A failure comes before an unknown run, a shrunk one before others, and among equals the newest."""
    began = min(run.when for run in failure.runs)
    return failure.validity != "unknown", not failure.not_compared, failure.is_shrunk, began


def _failure(run: StoredRun, runs: list[RunEntry]) -> Failure:
    found = first_anomaly(run.smallest or run)
    why = next(iter(unknown_notes(run.verdict)), "The checkers found nothing.")
    return Failure(
        fingerprint=run.fingerprint,
        validity=run.verdict.validity,
        name=found.name if found is not None else "unexpected verdict",
        message=found.message if found is not None else why,
        schedule=run.schedule,
        repeat=run.repeat,
        runs=runs,
        is_shrunk=run.is_shrunk,
        shrinking_stopped=run.shrinking_stopped,
        subject=run.subject,
    )
