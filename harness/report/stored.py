"""Reads the runs of a store.  A run that cannot be read, or was never judged, is unknown: it is shown, not skipped."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

import msgspec

from checkers.evidence.evidence import Evidence
from checkers.history import HistoryError, read_history
from checkers.verdict import Anomaly, CheckResult, Verdict
from harness.errors import BadInput
from harness.plan.plan import Plan
from harness.plan.reading import decode, read_bytes
from harness.plan.stored_plan import read_plan
from harness.run.execution import meets
from harness.run.store import HISTORY, PLAN, VERDICT
from harness.tools.render import failing_anomalies
from harness.tools.shrink import SHRINK_BADLY, size
from harness.tools.smallest import EVENTS_SHOWN, SMALLEST, fingerprint, knhk, schedule_lines


class StoredRun(NamedTuple):
    """A run as it was stored.  `smallest` is the run of its smallest schedule, if there is one."""

    path: Path
    plan: Plan
    verdict: Verdict
    evidence: Evidence | None
    smallest: StoredRun | None = None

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
        """The smallest schedule as lines of text.  Empty if there is none, or if it is long."""
        if self.smallest is None or size(self.smallest.plan) > EVENTS_SHOWN:
            return []
        return [one.strip() for one in schedule_lines(self.smallest.plan)]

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
    found = [one for one in verdict.results if one.anomalies]
    return sorted(found, key=lambda one: one.checker in SHRINK_BADLY)


def first_anomaly(run: StoredRun) -> Anomaly | None:
    return next((one.anomalies[0] for one in explaining_first(run.verdict)), None)


def unknown_notes(verdict: Verdict) -> list[str]:
    """The reasons for an unknown verdict."""
    notes = [f"{one.checker}: {note}" for one in verdict.results if one.validity == "unknown" for note in one.notes]
    return [*notes, *verdict.notes]


def run_directories(store: Path) -> list[Path]:
    """The directories of all runs in a store."""
    return [one.parent for one in sorted(store.glob(f"*/*/{PLAN}")) if not one.parent.is_symlink()]  # `latest` is one


def read_run(path: Path) -> StoredRun:
    """The run in a directory.  Raises BadInput if its plan, verdict or history is damaged."""
    smallest = read_run(path / SMALLEST) if (path / SMALLEST / VERDICT).is_file() else None
    return StoredRun(
        path=path,
        plan=read_plan(path / PLAN),
        verdict=_verdict(path / VERDICT),
        evidence=_evidence(path / HISTORY),
        smallest=smallest if smallest is not None and failing_anomalies(smallest.verdict) else None,
    )


def _verdict(path: Path) -> Verdict:
    if not path.is_file():
        return Verdict("unknown", [], ["the run has no verdict: it was interrupted, or still runs"])
    return decode(read_bytes(path), Verdict, msgspec.json.decode, source=str(path), kind="a verdict")


def _evidence(path: Path) -> Evidence | None:
    if not path.is_file():
        return None
    try:
        return Evidence(read_history(path))
    except HistoryError as error:
        raise BadInput(str(path.parent), "", str(error)) from None
