"""What a nightly run records about the failures that it knew before it began.  `KnownFailures` repeats them."""

from __future__ import annotations

from pathlib import Path

from harness.nightly.record import Night, Part, ReturnedBug
from harness.plan.reading import read_lines
from harness.run.records.store import COUNTED, Counted
from harness.search.known_bugs.known_failures import Findings, KnownFailures
from harness.shrink.smallest import knhk


def part_of(findings: Findings) -> Part:
    """A part that is unknown has no verdict.  Its check in the ledger keeps the night from being green."""
    ok = {"passed": True, "failed": False}.get(findings.result or "")
    said = "; ".join(findings.lines) or "the corpus has none of this subject"
    return Part(findings.name, ok, said, partial=findings.is_partial)


def returned_bugs(known: KnownFailures) -> list[ReturnedBug]:
    return [
        ReturnedBug(returned.bug, returned.run.relative_to(known.store).as_posix(), knhk("replay", returned.run))
        for returned in known.returned
    ]


def untested_failures(last: Night, store: Path, passed: set[tuple[str, str]]) -> dict[str, tuple[str, str]]:
    """Return the failures that `last` left open, and whose campaign has not run on their backend tonight.

    `passed` has the campaigns and backends whose runs were stored instead of counted.
    Return all if the store of `last` is missing, because their smallest schedules were not repeated then.
    """
    left_open = last.untested | last.seen_in
    if not store.with_name(last.name).is_dir():
        return left_open
    tested = passed | {(one.campaign, one.backend) for one in read_lines(store / COUNTED, Counted)}
    return {failure: place for failure, place in left_open.items() if place not in tested}
