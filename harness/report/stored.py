"""Reads the runs of a store.  A run that cannot be read, or was never judged, is unknown: it is shown, not skipped."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime
from filecmp import cmp
from pathlib import Path
from typing import NamedTuple

import msgspec

from checkers.compose import traits_of
from checkers.evidence.evidence import Evidence
from checkers.history import History, HistoryError, SubjectEntry
from checkers.service.crashes import TASK_FAILED
from checkers.verdict import Anomaly, CheckResult, Verdict
from harness.explain.event_words import EventWords
from harness.explain.probes import is_probe
from harness.explain.render import failing_anomalies
from harness.explain.schedule import EVENTS_SHOWN, final_lines, fingerprint, schedule_lines, size
from harness.plan.plan import Plan
from harness.plan.reading import decode, read_bytes
from harness.plan.stored_plan import read_plan
from harness.run.execution import meets
from harness.run.records.store import (
    HISTORY,
    LATEST,
    PLAN,
    RETRIED,
    VERDICT,
    Retried,
    messages_if_readable,
    read_verdict_file,
)
from harness.search.recheck import stored_history
from harness.shrink.smallest import SMALLEST, UNFINISHED, knhk
from harness.support.errors import BadInput, require

NOT_RECORDED = SubjectEntry("not recorded")
"""Stands for the subject of a run whose files do not name it."""
STOPPED_EARLY = "Shrinking stopped early, so a smaller schedule may show the same failure."


class StoredRun(NamedTuple):
    """A run as it was stored.  `smallest` is the run of its smallest schedule, if there is one.

    `retried` is set if another try of the same plan followed.  With `shrinking_stopped`, `smallest` is only as far as
    the search came.
    """

    path: Path
    plan: Plan
    verdict: Verdict
    evidence: Evidence | None
    smallest: StoredRun | None = None
    retried: Retried | None = None
    shrinking_stopped: bool = False

    @property
    def subject(self) -> SubjectEntry:
        if self.evidence is None:
            return NOT_RECORDED
        return self.evidence.header.subject or NOT_RECORDED

    @property
    def as_expected(self) -> bool:
        return meets(self.plan.expect, self.verdict)

    @property
    def backend(self) -> str:
        return self.evidence.header.backend if self.evidence is not None else "unknown"

    @property
    def when(self) -> str:
        """The time when the run began, which is in the name of its directory."""
        stamp = self.path.name.partition("-")[0]
        try:
            return datetime.strptime(stamp, "%Y%m%dT%H%M%S.%fZ").replace(tzinfo=UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
        except ValueError:
            return "unknown"

    @property
    def schedule(self) -> list[str]:
        """The smallest schedule as lines of text with its results, folded if it is long.  Empty if there is none."""
        if self.smallest is None:
            return []
        plan, evidence, anomaly = self.smallest.plan, self.smallest.evidence, first_anomaly(self.smallest)
        if evidence is None or anomaly is None:
            return [line.strip() for line in schedule_lines(plan)]
        words = EventWords(History(evidence.header, evidence.events))
        steps = schedule_lines(plan, words, cited=anomaly.events, messages=messages_if_readable(self.smallest.path))
        lines = [*steps, *final_lines(words, anomaly.events)]
        return [line.strip() for line in lines]

    @property
    def is_shrunk(self) -> bool:
        """Whether the run has a smallest schedule whose search has finished: of few steps, or with a whole load."""
        if self.smallest is None or self.shrinking_stopped:
            return False
        verdict = self.smallest.verdict
        has_whole_load = any(traits_of(found.checker, verdict).needs_whole_load for found in explaining_first(verdict))
        return has_whole_load or size(self.smallest.plan) <= EVENTS_SHOWN

    @property
    def repeat(self) -> str:
        """The command that replays the smallest schedule, or else the whole run."""
        return knhk("replay", (self.smallest or self).path)

    @property
    def fingerprint(self) -> str:
        """A text that is equal for runs whose failures have the same cause, as far as their smallest schedules tell."""
        shown = self.smallest or self
        return fingerprint(shown.plan, shown.verdict)


def explaining_first(verdict: Verdict) -> list[CheckResult]:
    """The results with anomalies.  First come those that may explain the others."""

    def rank(found: CheckResult) -> tuple[bool, bool, bool]:
        traits = traits_of(found.checker, verdict)
        return not traits.explains_others, found.anomalies[0].name == TASK_FAILED, traits.needs_whole_run

    return sorted((found for found in verdict.results if found.anomalies), key=rank)


def first_anomaly(run: StoredRun) -> Anomaly | None:
    return next((one.anomalies[0] for one in explaining_first(run.verdict)), None)


def unknown_notes(verdict: Verdict) -> list[str]:
    """The reasons for an unknown verdict."""
    notes = [f"{one.checker}: {note}" for one in verdict.results if one.validity == "unknown" for note in one.notes]
    listed_apart = {remark.note for remark in verdict.remarks if remark.topic == "not-tested"}
    return [*notes, *(note for note in verdict.notes if note not in listed_apart)]


def run_directories(store: Path) -> list[Path]:
    """The directories of all runs in a store, without the probes of `check-subject`."""
    runs = [plan.parent for plan in sorted(store.glob(f"*/*/{PLAN}"))]
    return [run for run in runs if not _is_alias(run) and not is_probe(run)]


def _judged_runs(store: Path) -> list[Path]:
    """The runs with a verdict at any depth below `store`, the newest first.  Probes of `check-subject` are left out."""
    runs = [path.parent for path in store.rglob(VERDICT) if path.parent.name != SMALLEST]
    runs = [run for run in runs if not _is_alias(run) and not is_probe(run)]
    return sorted(runs, key=lambda run: run.name, reverse=True)


def newest_failure(store: Path) -> Path:
    """The newest run below `store` with an unexpected verdict, also of a nightly run.  Raises BadInput.

    An unknown run is chosen only if there is no other failure.
    """
    unknown = []
    for run in _judged_runs(store):
        with suppress(BadInput):
            verdict = _verdict(run / VERDICT)
            if not (run / RETRIED).exists() and not meets(read_plan(run / PLAN).expect, verdict):
                if verdict.validity != "unknown":
                    return run
                unknown.append(run)
    require(bool(unknown), str(store), "", "has no failed run; name the directory of a run")
    return unknown[0]


def run_to_keep(named: Path) -> Path:
    """The run itself, or the newest run of a store with an anomaly that its campaign does not expect.

    Raises BadInput.
    """
    if (named / PLAN).is_file():
        return named
    for run in _judged_runs(named):
        verdict = read_verdict_file(run / VERDICT)
        if verdict.validity != "invalid":
            continue
        allowed = read_plan(run / PLAN).expect.allowed
        if any(anomaly.name not in allowed for result in verdict.results for anomaly in result.anomalies):
            return run
    raise BadInput(str(named), "", "is no failed run, and has none below it")


def _is_alias(run: Path) -> bool:
    """Whether `run` is a link such as `latest`, or the copy that a CI artifact has in place of that link."""
    if run.is_symlink():
        return True
    if run.name != LATEST or not (run / HISTORY).is_file():
        return False
    others = (history for history in run.parent.glob(f"*/{HISTORY}") if history.parent != run)
    return any(cmp(history, run / HISTORY, shallow=False) for history in others)


def read_run(path: Path) -> StoredRun:
    """The run in a directory.  Raises BadInput if its plan, verdict or history is damaged."""
    smallest = read_run(path / SMALLEST) if (path / SMALLEST / VERDICT).is_file() else None
    plan, verdict, evidence = read_plan(path / PLAN), _verdict(path / VERDICT), _evidence(path / HISTORY)
    if smallest is not None and not failing_anomalies(smallest.verdict):
        smallest = None
    return StoredRun(
        path=path,
        plan=plan,
        verdict=verdict,
        evidence=evidence,
        retried=_retried(path / RETRIED),
        smallest=smallest,
        shrinking_stopped=smallest is not None and (smallest.path / UNFINISHED).exists(),
    )


def _retried(path: Path) -> Retried | None:
    if not path.is_file():
        return None
    return decode(read_bytes(path), Retried, msgspec.json.decode, source=str(path), kind="the record of an attempt")


def _verdict(path: Path) -> Verdict:
    if not path.is_file():
        return Verdict("unknown", [], ["the run has no verdict: it was interrupted, or still runs"])
    return read_verdict_file(path)


def _evidence(path: Path) -> Evidence | None:
    if not path.is_file():
        return None
    try:
        return Evidence(stored_history(path))
    except HistoryError as error:
        raise BadInput(str(path.parent), "", str(error)) from None
