"""A nightly run on a terminal: what ran, then each distinct failure, then the smallest schedule of all."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

from checkers.words import counted
from harness.explain.schedule import folded
from harness.nightly.night import Night, Part
from harness.run.store import safe_name
from harness.search.smallest import SMALLEST, smallest_size, stored_lines

SKIPS_SHOWN = 3


def night_lines(night: Night, store: Path) -> Iterator[str]:
    """Yield a line for each part.  Many reasons for skipped campaigns become one line, because the report has them."""
    skipped = [part for part in night.parts if part.names_skipped_campaigns]
    for part in night.parts:
        if len(skipped) <= SKIPS_SHOWN or part not in skipped:
            yield f"{part.name}: {part.said}"
        elif part is skipped[0]:
            count = counted(sum(map(_campaigns_in, skipped)), "campaign")
            yield f"skipped: {count}, for {counted(len(skipped), 'reason')}; the report lists them"
    if not night.failures:
        return
    yield ""
    for failure, (campaign, backend) in night.seen_in.items():
        yield f"failure in {campaign} on {backend}: {folded(failure)}"
    campaigns = {safe_name(campaign) for campaign, _ in night.seen_in.values()}
    runs = [path.parent for path in store.glob(f"*/*-*/{SMALLEST}") if path.parents[1].name in campaigns]
    if runs:
        yield from stored_lines(min(runs, key=lambda run: (smallest_size(run), run.name)))
    yield ""


def _campaigns_in(part: Part) -> int:
    """Count the campaigns in a name such as "skipped a, b and 18 more"."""
    more = re.search(r" and (\d+) more$", part.name)
    return len(part.name.split(", ")) + (int(more[1]) if more else 0)
