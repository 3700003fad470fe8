"""Compares a night with those before it: which failures are new, gone, or come and go, and how the figures change."""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import UTC, datetime
from pathlib import Path
from statistics import median

import msgspec

from checkers.history import SubjectEntry
from harness.nightly.commit import Commit
from harness.nightly.commit_cost import CommitCost
from harness.nightly.record import NAME, MachineLoad, Night, Part, ReturnedBug
from harness.nightly.stored_nights import read_nights
from harness.outcome.claim_rows import ClaimRow
from harness.outcome.ledger import Result
from harness.report.stored import NOT_RECORDED
from harness.run.target import NOT_FIXED
from harness.search.summary.results import ALSO_IN

_BEFORE_STEPS = re.compile(r"(\S+/\S+): ")
NIGHTS_MAX = 30
"""Earlier nights are not compared."""
TRENDS_SHOWN = 9
"""Each campaign has its own trends, so there are many.  Only the first get a chart, and the others are folded."""
SIGNS = {True: "✓", False: "✗", None: "–"}
RESULT_SIGNS: dict[Result, str] = {"passed": "✓", "unknown": "?", "failed": "✗"}
LEGEND = "✗ failed. ✓ passed. ◐ passed, but a part of it was left out or proves little. – has no verdict."


class Trend(msgspec.Struct, frozen=True, omit_defaults=True):
    """One figure of all nights.  It is None in a night that did not measure it, or did so on a full machine."""

    name: str
    values: list[float | None]
    disturbed: float | None = None
    """Tonight's value, if the machine was full."""

    @property
    def before(self) -> float | None:
        """The median of the earlier nights."""
        earlier = [one for one in self.values[:-1] if one is not None]
        return median(earlier) if earlier else None


class Compared(msgspec.Struct, frozen=True, kw_only=True):
    """A night beside the earlier ones.

    `seen` says in which nights each failure was seen.  `gone` says the same for failures of the night before that this
    night has not seen.  `times` are the beginnings of the nights, in seconds since 1970.
    """

    title: str
    parts: list[Part]
    seen: dict[str, str]
    gone: dict[str, str]
    times: list[float]
    trends: list[Trend]
    subject: SubjectEntry = NOT_RECORDED
    commit: Commit | None = None
    load: MachineLoad | None = None
    runs: int | None = None
    commit_cost: CommitCost | None = None
    result: Result = "passed"
    claims: list[ClaimRow] = []
    reasons: list[str] = []
    returned: list[ReturnedBug] = []
    accepted: list[str] = []

    def when_seen(self, fingerprint: str) -> str | None:
        return next((when for other, when in self.seen.items() if group_of(other) == group_of(fingerprint)), None)


def sign(part: Part) -> str:
    return "◐" if part.ok and part.partial else SIGNS[part.ok]


def part_line(part: Part) -> str:
    return f"{part.name}: {part.said}" if part.said else part.name


def by_urgency(parts: list[Part]) -> tuple[list[Part], list[Part]]:
    """Return the parts with the failed ones first, and separately those that only name skipped campaigns."""
    skipped = [part for part in parts if part.names_skipped_campaigns]
    others = (part for part in parts if part not in skipped)
    return sorted(others, key=lambda part: (False, True, None).index(part.ok)), skipped


def nights_until(store: Path) -> list[Night]:
    """Return the nights of one subject, up to the one that filled `store`.  Empty if no night has.  Raises BadInput."""
    nights = read_nights(store.resolve().parent)
    names = [one.name for one in nights]
    if store.resolve().name not in names:
        return []
    nights = nights[: names.index(store.resolve().name) + 1]
    tonight = nights[-1]
    return [night for night in nights if night.is_about(tonight.subject, tonight.subject_file)]


def compared(store: Path) -> Compared | None:
    """Compare the night that filled `store` with earlier nights.  None if no night has.  Raises BadInput."""
    return compare_last(nights_until(store))


def compare_last(nights: list[Night]) -> Compared | None:
    if not nights:
        return None
    nights = nights[-NIGHTS_MAX:]
    tonight = nights[-1]
    left_open = [one for last in nights[-2:-1] for one in (*last.failures, *last.untested)]
    times = [datetime.strptime(one.name, NAME).replace(tzinfo=UTC) for one in nights]
    return Compared(
        title=f"{RESULT_SIGNS[tonight.result]} Nightly run of {times[-1]:%Y-%m-%d}",
        subject=SubjectEntry(tonight.subject, tonight.subject_file or ""),
        parts=tonight.parts,
        seen={one: _when(one, nights) for one in tonight.failures},
        gone={one: _when(one, nights) for one in left_open if not _has_group(tonight.failures, one)},
        times=[one.timestamp() for one in times],
        trends=[_trend(name, nights) for name in tonight.figures],
        commit=tonight.commit,
        load=tonight.load,
        runs=tonight.runs,
        commit_cost=tonight.commit_cost,
        result=tonight.result,
        claims=tonight.claims,
        reasons=tonight.reasons,
        returned=tonight.returned,
        accepted=tonight.accepted,
    )


def _trend(figure: str, nights: list[Night]) -> Trend:
    values = [None if figure in night.disturbed else night.figures.get(figure) for night in nights]
    tonight = nights[-1]
    return Trend(_title(figure), values, tonight.figures[figure] if figure in tonight.disturbed else None)


def _title(figure: str) -> str:
    """The name of a figure is its key in nights.jsonl, so that cannot be reworded."""
    return figure.replace("seeds a second", "seeds per second")


def group_of(fingerprint: str) -> str:
    """Return a fingerprint without its steps.  Another campaign reaches the same bug by other steps."""
    anomaly = _BEFORE_STEPS.match(fingerprint)
    return anomaly[1] if anomaly else fingerprint.partition(ALSO_IN)[0]


def _has_group(fingerprints: Iterable[str], failure: str) -> bool:
    return group_of(failure) in map(group_of, fingerprints)


def _when(failure: str, nights: list[Night]) -> str:
    """Say whether a failure is new, is gone, was there in each of the last nights, or comes and goes.

    The failures with one anomaly form a group, which is as old as its oldest.
    """
    if failure in nights[-1].untested:
        return "not tested"
    if failure in nights[-1].not_fixed:
        return NOT_FIXED
    if failure in nights[-1].now_accepted:
        return "accepted"
    tested = [one for one in nights if _has_group(one.failures, failure) or not _has_group(one.untested, failure)]
    there = [_has_group(one.failures, failure) for one in tested]
    if not any(there):  # it was seen before the nights that are compared
        return "gone"
    since = there[there.index(True) :]
    pattern = "".join("●" if one else "○" for one in there)
    if sum(there) == 1 and there[-1]:
        return "new"
    if all(since):
        return f"in each of the last {len(since)} nightly runs {pattern}"
    if all(since[:-1]):
        return f"gone {pattern}"
    return f"comes and goes: in {sum(there)} of {len(there)} nightly runs {pattern}"
