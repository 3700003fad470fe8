"""How the nightly page and the job summary show the row of a claim."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from harness.outcome.conclusion import ClaimRow
from harness.outcome.words import evidence_words
from harness.report.promises import TICKS, Promise, Status
from harness.subjects.claims import TICK_BUDGETS


class ShownClaim(NamedTuple):
    status: Status
    """It chooses the sign and the colour."""
    state: str
    evidence: str


def shown_claim(row: ClaimRow, promises: Sequence[Promise]) -> ShownClaim:
    """A row that cannot change the result is neither red nor a warning."""
    evidence = evidence_words(row)
    if row.state in ("not tested", "not claimed"):
        return ShownClaim("unknown" if row.counts else "not tested", row.state, evidence)
    if row.state == "broken":
        return ShownClaim("broken" if row.counts else "partly", row.state, evidence)
    misses_specification = any(promise.name == TICKS and promise.status == "partly" for promise in promises)
    if row.name == TICK_BUDGETS and misses_specification:
        return ShownClaim("partly", row.state, f"{evidence}; the campaigns' budgets held, but not the specification's")
    return ShownClaim("kept", row.state, evidence)
