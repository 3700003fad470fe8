"""A nightly run on a terminal: what ran, then each distinct failure, then the smallest schedule of all."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from harness.explain.schedule import folded
from harness.nightly.crdt_laws import CRDT_LAWS, crdt_answer
from harness.nightly.night import Night
from harness.nightly.night_facts import full_machine, why_ticks_are_missed
from harness.run.store import safe_name
from harness.search.coverage import Statement
from harness.shrink.smallest import SMALLEST, shown_plans, smallest_size, stored_lines


def night_lines(night: Night, store: Path, *, verbose: bool = False) -> Iterator[str]:
    """Yield a line for each part.  Without `verbose`, skips are only counted, because the report has their reasons."""
    if night.commit is not None:
        yield f"commit: {night.commit}"
    for part in night.parts:
        yield from Statement(part.name, part.said, tuple(part.reasons)).lines(verbose=verbose)
    if night.commit_cost is not None:
        yield f"ticks: {why_ticks_are_missed(night.commit_cost)}"
    if night.properties is not None and not night.properties.left_out:
        _, answer = crdt_answer(night)
        yield f"{CRDT_LAWS}: {answer}"
    if warning := full_machine(night.load):
        yield warning
    if not night.failures:
        return
    yield ""
    campaigns = {safe_name(campaign) for campaign, _ in night.seen_in.values()}
    runs = [path.parent for path in store.glob(f"*/*-*/{SMALLEST}") if path.parents[1].name in campaigns]
    for failure, (campaign, backend) in night.seen_in.items():
        plans = shown_plans(run for run in runs if run.parent.name == safe_name(campaign))
        yield f"failure in {campaign} on {backend}: {folded(failure, plans)}"
    if runs:
        yield from stored_lines(min(runs, key=lambda run: (smallest_size(run), run.name)))
    yield ""
