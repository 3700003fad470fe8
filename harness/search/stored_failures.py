"""The failures that earlier searches have left in a store, and that no search has settled yet.

A failure is *settled* when it no longer shows, or when it is an accepted bug.  Its run stays in the store, with a file
that says so.  Later searches pass it over.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import msgspec

from checkers.history import HistoryError, read_header
from checkers.verdict import Verdict
from harness.backends.registry import has_virtual_time
from harness.explain.probes import is_probe
from harness.explain.schedule import fingerprint, size
from harness.plan.plan import SCRIPT_SHOWS, Plan
from harness.plan.stored_plan import read_plan
from harness.run.execution import meets
from harness.run.header import subject_entry
from harness.run.store import HISTORY, LATEST, PLAN, RETRIED, VERDICT, read_verdict
from harness.search.known_bug import best_evidence, unexpected_anomalies
from harness.search.likeness import Shape, crash_places, shape_of
from harness.search.skipped_runs import why_skipped
from harness.shrink.smallest import UNFINISHED
from harness.subjects.subject import REFERENCE, Subject
from harness.support.errors import BadInput
from harness.support.output import plain

SETTLED = "settled.json"


@dataclass
class StoredFailure:
    """A failed `run`.  `evidence` is the run of its smallest schedule, or else `run` again; `plan` is that one's."""

    run: Path
    evidence: Path
    plan: Plan
    backend: str
    fingerprint: str
    crash_place: str
    shape: Shape | None
    """None unless shrinking has finished."""
    alike: list[Path] = field(default_factory=list)
    """The other runs for which this one stands."""

    @property
    def is_compared(self) -> bool:
        return bool(self.crash_place) or self.shape is not None

    def is_same(self, other: StoredFailure) -> bool:
        """The fingerprint has the order of the steps.  So a store errs on the side of keeping two runs of one bug."""
        if self.fingerprint != other.fingerprint:
            return False
        if self.crash_place:
            return True
        return self.shape is not None and other.shape is not None and self.shape.is_like(other.shape)

    def settle(self, why: str, *, accepted: str = "") -> None:
        for run in (self.run, *self.alike):
            settle(run, why, accepted=accepted)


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
    try:
        backend = read_header(evidence / HISTORY).backend
    except (OSError, HistoryError) as error:
        raise BadInput(str(evidence / HISTORY), "", f"cannot be read: {error}") from None
    is_finished = evidence != run and not (evidence / UNFINISHED).exists()
    shape = shape_of(plan) if is_finished else None
    return StoredFailure(run, evidence, plan, backend, fingerprint(plan, verdict), _first_place(verdict), shape)


def _first_place(verdict: Verdict) -> str:
    return next(iter(crash_places(verdict)), "")


def stores_of_nights(nights: Path) -> list[Path]:
    """Return the stores in a folder of nightly runs, also those of runs that have broken off."""
    return [store for store in nights.glob("[0-9]*T*Z") if not store.is_symlink()]


def open_failures(stores: Iterable[Path], subject: Subject) -> tuple[list[StoredFailure], list[str]]:
    """Return the subject's distinct failures, the smallest first, and a line for each run that cannot be read.

    Of runs that are one failure, the newest stands for all.
    """
    distinct: list[StoredFailure] = []
    unreadable = []
    runs = [verdict.parent for store in stores for verdict in store.glob(f"*/*/{VERDICT}")]
    for run in sorted(filter(_may_be_open, runs), key=lambda run: run.name, reverse=True):
        try:
            if not _is_failure_of(run, subject):
                continue
            failure = read_failure(run)
        except BadInput as error:
            unreadable.append(f"{error}; to go on without this run, remove {run}")
            continue
        if newer := next((other for other in distinct if _stands_for(other, failure)), None):
            newer.alike.append(run)
        else:
            distinct.append(failure)
    return sorted(distinct, key=lambda failure: size(failure.plan)), unreadable


def is_open_failure(run: Path) -> bool:
    """Whether a stored run counts, has an unexpected verdict, and is not settled."""
    with suppress(BadInput):
        return _may_be_open(run) and not meets(read_plan(run / PLAN).expect, read_verdict(run))
    return False


def _may_be_open(run: Path) -> bool:
    is_copy = run.is_symlink() or run.name == LATEST
    counts = not ((run / RETRIED).exists() or why_skipped(run) or is_probe(run))
    return counts and not is_copy and read_settled(run) is None


def _is_failure_of(run: Path, subject: Subject) -> bool:
    verdict = read_verdict(run)
    if verdict.validity != "invalid":
        return False
    try:
        header = read_header(run / HISTORY)
    except (OSError, HistoryError) as error:
        raise BadInput(str(run / HISTORY), "", f"cannot be read: {error}") from None
    if header.subject is None:  # 678abb5 named no subject, but its simulator ran only the reference mesh
        is_of_subject = subject.file is REFERENCE.file and has_virtual_time(header.backend)
    else:
        is_of_subject = header.subject.identity == subject_entry(subject).identity
    if not is_of_subject:
        return False
    plan = read_plan(run / PLAN)
    is_scripted = plan.shows == SCRIPT_SHOWS  # its test may have asked for the anomaly, and otherwise fails itself
    return not is_scripted and bool(unexpected_anomalies(plan, verdict))


def _stands_for(newer: StoredFailure, older: StoredFailure) -> bool:
    """A sweep stores each failed run of real nodes, and cannot compare them.  To repeat all would take hours."""
    if newer.is_same(older) or newer.plan == older.plan:
        return True
    if has_virtual_time(newer.backend) or newer.backend != older.backend:
        return False
    return (newer.plan.campaign, newer.fingerprint) == (older.plan.campaign, older.fingerprint)
