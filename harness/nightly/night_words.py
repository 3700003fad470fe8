"""A nightly run on a terminal: returned bugs, what ran, the claims, each failure, and the smallest schedule."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from harness.explain.schedule import folded
from harness.nightly.night_facts import full_machine, why_ticks_are_missed
from harness.nightly.record import Night
from harness.outcome.words import claim_lines
from harness.run.records.store import VERDICT, safe_name
from harness.search.failures.stored_failures import is_open_failure
from harness.search.summary.coverage import Statement
from harness.shrink.smallest import REPEAT, rank_for_explaining, shown_plans, stored_lines

NIGHT_WORDS = {"passed": "green", "unknown": "unknown", "failed": "red"}


def night_lines(night: Night, store: Path, *, verbose: bool = False) -> Iterator[str]:
    """Yield a line for each part.  Without `verbose`, skips are only counted, because the report has their reasons."""
    for bug in night.returned:
        yield from (f"a known bug has returned: {bug.bug}", f"run: {store / bug.run}", f"{REPEAT}{bug.command}", "")
    if night.commit is not None:
        yield f"commit: {night.commit}"
    for part in night.parts:
        said = f"{part.said}; --verbose names them" if part.reasons else part.said
        yield from Statement(part.name, said, tuple(part.reasons)).lines(verbose=verbose)
    if night.commit_cost is not None:
        yield f"ticks: {why_ticks_are_missed(night.commit_cost)}"
    if warning := full_machine(night.load):
        yield warning
    yield from night.reasons
    yield from night.accepted
    yield from claim_lines(night.claims)
    if not night.failures:
        return
    yield ""
    campaigns = {safe_name(campaign) for campaign, _ in night.seen_in.values()}
    runs = [path.parent for path in store.glob(f"*/*-*/{VERDICT}") if path.parents[1].name in campaigns]
    runs = [run for run in runs if is_open_failure(run)]
    for failure, (campaign, backend) in night.seen_in.items():
        plans = shown_plans(run for run in runs if run.parent.name == safe_name(campaign))
        yield f"failure in {campaign} on {backend}: {folded(failure, plans)}"
    if runs:
        yield from stored_lines(min(runs, key=lambda run: (rank_for_explaining(run), run.name)))
    yield ""
